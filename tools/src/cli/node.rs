//! The arguments of `palisade node`.

use clap::{Args, Subcommand};
use palisade_process::args::NodeRunArgs;

use super::{AdminArgs, ChangeArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Run a data node until SIGTERM or SIGINT.
    Run(Box<NodeRunArgs>),
    #[command(flatten)]
    Admin(NodeAdminCommand),
}

/// The `node` subcommands that call the admin API of a running cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum NodeAdminCommand {
    /// List the nodes.
    List(AdminArgs),
    /// Show one node.
    Show(NodeShowArgs),
    /// Put a new or drained node into service.
    Admit(NodeDutyArgs),
    /// Hand the partitions that a node owns over to other replicas, and assign it no new ones.
    Drain(NodeDrainArgs),
    /// Permanently remove a node from the cluster. It must be drained and have no replicas.
    Retire(NodeDutyArgs),
}

#[derive(Debug, Args)]
pub(crate) struct NodeShowArgs {
    /// The name of the node.
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}

#[derive(Debug, Args)]
pub(crate) struct NodeDrainArgs {
    /// Also move the node's replicas to other nodes, so that it can be retired. `node show` reports
    /// how many are left.
    #[arg(long)]
    pub(crate) replicas: bool,
    #[command(flatten)]
    pub(crate) node: NodeDutyArgs,
}

#[derive(Debug, Args)]
pub(crate) struct NodeDutyArgs {
    /// The name of the node.
    pub(crate) name: String,
    /// Refuse the change unless the node still has this version (see `node show`).
    #[arg(long, value_name = "N")]
    pub(crate) expected_version: Option<u64>,
    #[command(flatten)]
    pub(crate) change: ChangeArgs,
}
