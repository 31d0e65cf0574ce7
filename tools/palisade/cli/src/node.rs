//! The arguments of `palisade node`.

use clap::{Args, Subcommand};
use palisade_process::args::NodeRunArgs;

use super::{AdminArgs, ChangeArgs};

#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// Run a data node until SIGTERM or SIGINT.
    Run(Box<NodeRunArgs>),
    #[command(flatten)]
    Admin(NodeAdminCommand),
}

/// The `node` subcommands that call the admin API of a running cluster.
#[derive(Debug, Subcommand)]
pub enum NodeAdminCommand {
    /// List the nodes.
    List(AdminArgs),
    /// Show one node.
    Show(NodeShowArgs),
    /// Put a new or drained node into service.
    Admit(NodeDutyArgs),
    /// Hand the partitions that a node owns over to other replicas, and assign it no new ones.
    ///
    /// A drained node still owns the partitions that no other replica can take. `node drain`, `node
    /// show` and `status` give the reason (JSON key `keeps`: `only_copy`, `copy_failed`,
    /// `node_away` or `node_drained`). `no_other_node` means that no node can take a replica: add
    /// one.
    Drain(NodeDrainArgs),
    /// Permanently remove a node from the cluster. It must be drained and have no replicas.
    Retire(NodeDutyArgs),
}

#[derive(Debug, Args)]
pub struct NodeShowArgs {
    /// The name of the node.
    pub name: String,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[derive(Debug, Args)]
pub struct NodeDrainArgs {
    /// Also move the node's replicas to other nodes, so that it can be retired. `node show` reports
    /// how many are left.
    #[arg(long)]
    pub replicas: bool,
    #[command(flatten)]
    pub node: NodeDutyArgs,
}

#[derive(Debug, Args)]
pub struct NodeDutyArgs {
    /// The name of the node, or of a host for all its nodes.
    pub name: String,
    /// Refuse the change unless the node still has this version (see `node show`).
    #[arg(long, value_name = "N")]
    pub expected_version: Option<u64>,
    #[command(flatten)]
    pub change: ChangeArgs,
}
