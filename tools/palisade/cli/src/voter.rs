//! The arguments of `palisade voter`, `can-stop`, `explain` and `drill`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::CredentialArgs;
use super::{AdminArgs, ChangeArgs, parse_duration};

#[derive(Debug, Subcommand)]
pub enum VoterCommand {
    /// List the voters, including learners that are still catching up.
    List(AdminArgs),
    /// Add a voter that was started with --join. It starts to vote once it has caught up.
    Add(VoterAddArgs),
    /// Remove a voter permanently.
    Remove(VoterRemoveArgs),
    /// Replace a voter with a new one that was started with --join.
    ///
    /// The command checks that the new voter answers within 3 s and is waiting to join, and then
    /// makes two membership changes. Exit code 3 means that nothing changed. Exit code 1 after the
    /// first change means that the second was rejected; repeat the command to continue.
    Replace(VoterReplaceArgs),
    /// Record the new address of a voter that has moved with its data directory.
    SetAddress(VoterAddArgs),
    /// Transfer the Raft leadership to a voter.
    Transfer(VoterNameArgs),
    /// Announce that a voter is about to stop for a while. This is refused if the other voters
    /// cannot keep a majority without it.
    Maintenance(VoterMaintenanceArgs),
}

/// The flags of a membership change, which may have to wait for an election or a learner.
#[derive(Debug, Args)]
pub struct VoterChangeArgs {
    /// Check whether the change would be admitted, without making it.
    #[arg(long)]
    dry_run: bool,
    /// An ID that makes the change safe to retry. Repeating the change with the same ID returns the
    /// original result.
    #[arg(long, value_name = "UUID")]
    operation_id: Option<uuid::Uuid>,
    #[command(flatten)]
    admin: VoterAdminArgs,
}

/// Like `AdminArgs`, but with a longer default deadline.
#[derive(Debug, Args)]
pub struct VoterAdminArgs {
    /// Admin API addresses of voters or nodes, separated by commas. They are tried in order.
    #[arg(
        long,
        env = "PALISADE_ADMIN",
        value_delimiter = ',',
        value_name = "URL",
        required = true
    )]
    admin: Vec<String>,
    /// How long to wait for a response.
    #[arg(long, default_value = "30s", value_parser = parse_duration, value_name = "TIME")]
    deadline: Duration,
    #[command(flatten)]
    credentials: CredentialArgs,
}

impl VoterChangeArgs {
    pub fn change(&self) -> ChangeArgs {
        let admin = self.admin.admin();
        ChangeArgs { dry_run: self.dry_run, operation_id: self.operation_id, admin }
    }
}

impl VoterAdminArgs {
    pub fn admin(&self) -> AdminArgs {
        AdminArgs {
            admin: self.admin.clone(),
            deadline: self.deadline,
            credentials: self.credentials.clone(),
        }
    }
}

#[derive(Debug, Args)]
pub struct VoterAddArgs {
    /// The --name that the voter was started with.
    pub name: String,
    /// The address at which the other voters reach it.
    #[arg(value_name = "HOST:PORT")]
    pub address: String,
    #[command(flatten)]
    pub change: VoterChangeArgs,
}

#[derive(Debug, Args)]
pub struct VoterRemoveArgs {
    /// The name of the voter.
    pub name: String,
    /// Remove the voter even if the rest could then not survive another failure. A removal that
    /// would lose the majority is always refused.
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub change: VoterChangeArgs,
}

#[derive(Debug, Args)]
pub struct VoterReplaceArgs {
    /// The name of the voter to remove.
    pub old: String,
    /// The name of the new voter. It may be the same as the old name if the old voter is down.
    pub new: String,
    /// The address at which the other voters reach the new voter.
    #[arg(value_name = "HOST:PORT")]
    pub address: String,
    /// Check whether the change would be admitted, without making it.
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub admin: VoterAdminArgs,
}

#[derive(Debug, Args)]
pub struct VoterNameArgs {
    /// The name of the voter.
    pub name: String,
    #[command(flatten)]
    pub change: VoterChangeArgs,
}

#[derive(Debug, Args)]
pub struct VoterMaintenanceArgs {
    /// The name of the voter.
    pub name: String,
    /// End the maintenance, once the voter is running again.
    #[arg(long)]
    pub end: bool,
    #[command(flatten)]
    pub change: VoterChangeArgs,
}

#[derive(Debug, Args)]
pub struct CanStopArgs {
    /// The name of a voter, a node or a host.
    pub name: String,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[derive(Debug, Args)]
pub struct ExplainArgs {
    /// The voters, nodes and hosts to assume lost, separated by commas. By default, the current
    /// state is explained.
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    pub if_lost: Vec<String>,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[derive(Debug, Subcommand)]
pub enum DrillCommand {
    /// Make all voters act as if the majority were lost. They refuse changes and renew no leases,
    /// so `fail-closed` streams really stop.
    LoseMajority {
        /// How long the drill lasts, at most 10m. `0s` ends a running drill.
        #[arg(
            long = "for",
            default_value = "60s",
            value_parser = parse_duration,
            value_name = "TIME"
        )]
        lasts: Duration,
        #[command(flatten)]
        admin: AdminArgs,
    },
}
