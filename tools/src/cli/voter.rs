//! `palisade voter ...`, and what is asked about voters and nodes before one touches them.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::{AdminArgs, ChangeArgs, parse_duration};

#[derive(Debug, Subcommand)]
pub(crate) enum VoterCommand {
    /// List the voters, and who is still learning.
    List(AdminArgs),
    /// Take in a voter that was started with --join; it votes once it has caught up.
    Add(VoterAddArgs),
    /// Remove a voter for good.
    Remove(VoterRemoveArgs),
    /// Put a new voter, started with --join, in the place of another one.
    Replace(VoterReplaceArgs),
    /// Record the address at which a voter runs now, on its own directory.
    SetAddress(VoterAddArgs),
    /// Make a voter the leader.
    Transfer(VoterNameArgs),
    /// Say that a voter is about to stop for a while, if the rest can go on without it.
    Maintenance(VoterMaintenanceArgs),
}

/// A change of the voters may have to wait for an election or for a learner.
#[derive(Debug, Args)]
pub(crate) struct VoterChangeArgs {
    /// Say what would be answered, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Ask under this id: repeating a change under its id returns the first answer.
    #[arg(long, value_name = "UUID")]
    operation_id: Option<uuid::Uuid>,
    #[command(flatten)]
    admin: VoterAdminArgs,
}

/// Whom to ask, with the patience that takes.
#[derive(Debug, Args)]
pub(crate) struct VoterAdminArgs {
    /// Admin addresses of voters or nodes, tried in turn.
    #[arg(
        long,
        env = "PALISADE_ADMIN",
        value_delimiter = ',',
        value_name = "URL",
        required = true
    )]
    admin: Vec<String>,
    /// When to give up waiting.
    #[arg(long, default_value = "30s", value_parser = parse_duration, value_name = "TIME")]
    deadline: Duration,
}

impl VoterChangeArgs {
    pub(crate) fn change(&self) -> ChangeArgs {
        let admin = self.admin.admin();
        ChangeArgs { dry_run: self.dry_run, operation_id: self.operation_id, admin }
    }
}

impl VoterAdminArgs {
    pub(crate) fn admin(&self) -> AdminArgs {
        AdminArgs { admin: self.admin.clone(), deadline: self.deadline }
    }
}

#[derive(Debug, Args)]
pub(crate) struct VoterAddArgs {
    /// The name it was started with.
    pub(crate) name: String,
    /// Its --listen address, as the other voters reach it.
    #[arg(value_name = "HOST:PORT")]
    pub(crate) address: String,
    #[command(flatten)]
    pub(crate) change: VoterChangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct VoterRemoveArgs {
    /// Its name.
    pub(crate) name: String,
    /// Accept that the others survive no further failure. The majority itself is never given up.
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) change: VoterChangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct VoterReplaceArgs {
    /// Who goes.
    pub(crate) old: String,
    /// Who comes; may have the same name, if the old one is down.
    pub(crate) new: String,
    /// The new one's --listen address, as the other voters reach it.
    #[arg(value_name = "HOST:PORT")]
    pub(crate) address: String,
    /// Say what would be answered, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) admin: VoterAdminArgs,
}

#[derive(Debug, Args)]
pub(crate) struct VoterNameArgs {
    /// Its name.
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) change: VoterChangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct VoterMaintenanceArgs {
    /// Its name.
    pub(crate) name: String,
    /// It is back.
    #[arg(long)]
    pub(crate) end: bool,
    #[command(flatten)]
    pub(crate) change: VoterChangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CanStopArgs {
    /// A voter or node.
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// Voters and nodes to do without; none: as it is now.
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    pub(crate) if_lost: Vec<String>,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DrillCommand {
    /// Make every voter behave for a while as if the majority were lost: no change is admitted, no lease renewed.
    LoseMajority {
        /// For how long, at most 10m; `0s` ends it.
        #[arg(long = "for", default_value = "60s", value_parser = parse_duration, value_name = "TIME")]
        lasts: Duration,
        #[command(flatten)]
        admin: AdminArgs,
    },
}
