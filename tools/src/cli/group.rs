//! The arguments of `palisade group`.

use clap::{Args, Subcommand};

use super::ClientArgs;
use crate::client::Start;

#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// List the consumer groups and their lag.
    List(GroupListArgs),
    /// Show a group's position and lag in each partition.
    Show(GroupArgs),
    /// Move a group's positions, or create the group. Its running consumer is fenced.
    Reset(GroupResetArgs),
    /// Delete a group's positions. Its running consumer is fenced.
    Delete(GroupArgs),
}

#[derive(Debug, Args)]
pub(crate) struct GroupListArgs {
    /// List only the groups of this stream. Without it, --admin is needed.
    #[arg(long, value_name = "NAME")]
    pub(crate) stream: Option<String>,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct GroupArgs {
    /// The name of the group.
    pub(crate) name: String,
    /// The group's stream [default: the only stream that has the group, found through --admin].
    #[arg(long, value_name = "NAME")]
    pub(crate) stream: Option<String>,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct GroupResetArgs {
    #[command(flatten)]
    pub(crate) group: GroupArgs,
    /// Where the group reads next: an offset, `start`, `end`, or a time as for `consume --from`.
    #[arg(long, value_name = "OFFSET|start|end|TIME")]
    pub(crate) to: Start,
    /// Move only the position in this partition.
    #[arg(long, value_name = "N")]
    pub(crate) partition: Option<u32>,
}
