//! The arguments of `palisade group`.

use clap::{Args, Subcommand};

use super::ClientArgs;
use crate::Start;

#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// List the consumer groups and their lag.
    List(GroupListArgs),
    /// Show a group's position and lag in each partition.
    Show(GroupArgs),
    /// Move a group's positions, or create the group. A running `consume --group` is fenced. It is
    /// refused while the group has Kafka members.
    Reset(GroupResetArgs),
    /// Delete a group's positions. A running `consume --group` is fenced. It is refused while the
    /// group has Kafka members.
    Delete(GroupArgs),
}

#[derive(Debug, Args)]
pub struct GroupListArgs {
    /// List only the groups of this stream. Without it, --admin is needed.
    #[arg(long, value_name = "NAME")]
    pub stream: Option<String>,
    #[command(flatten)]
    pub client: ClientArgs,
}

#[derive(Debug, Args)]
pub struct GroupArgs {
    /// The name of the group.
    pub name: String,
    /// The group's stream [default: the only stream that has the group, found through --admin].
    #[arg(long, value_name = "NAME")]
    pub stream: Option<String>,
    #[command(flatten)]
    pub client: ClientArgs,
}

#[derive(Debug, Args)]
pub struct GroupResetArgs {
    #[command(flatten)]
    pub group: GroupArgs,
    /// Where the group reads next: an offset, `start`, `end`, or a time as for `consume --from`.
    #[arg(long, value_name = "OFFSET|start|end|TIME")]
    pub to: Start,
    /// Move only the position in this partition.
    #[arg(long, value_name = "N")]
    pub partition: Option<u32>,
}
