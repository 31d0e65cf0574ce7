//! The arguments of `palisade partition`. A partition is written as `STREAM/NUMBER`.

use clap::{Args, Subcommand};

use super::{AdminArgs, ChangeArgs, ConfirmArgs};

#[derive(Debug, Subcommand)]
pub enum PartitionCommand {
    /// List partitions with their owners and replicas.
    List(PartitionListArgs),
    /// Show one partition.
    Show(PartitionShowArgs),
    /// Show the past owners of a partition, and why each was elected.
    History(PartitionShowArgs),
    /// Make another replica the owner (leader) of a partition.
    Move(PartitionMoveArgs),
    /// Reassign a partition to a different set of nodes.
    Replicas(PartitionReplicasArgs),
    /// Force an unclean election from one replica. Acknowledged records may be lost.
    ///
    /// The partition continues from the log of the chosen replica. Records that only the other
    /// replicas have are dropped.
    Recover(PartitionRecoverArgs),
    /// Abort the transactions of a partition that will never end, because records were lost.
    ///
    /// After an unclean election, a partition may lack the end of a transaction, or the coordinator
    /// may have forgotten it. It then holds back all readers. Other partitions may have committed
    /// it. A transaction that its coordinator still knows is left alone, and so is every
    /// transaction while recovered metadata lacks the coordinators.
    Abort(PartitionShowArgs),
}

#[derive(Debug, Args)]
pub struct PartitionListArgs {
    /// List only the partitions of this stream.
    pub stream: Option<String>,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[derive(Debug, Args)]
pub struct PartitionShowArgs {
    /// The partition, for example `orders/3`.
    #[arg(value_name = "STREAM/NUMBER", value_parser = parse_partition)]
    pub partition: String,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[derive(Debug, Args)]
pub struct PartitionMoveArgs {
    /// The partition, for example `orders/3`.
    #[arg(value_name = "STREAM/NUMBER", value_parser = parse_partition)]
    pub partition: String,
    /// The new owner. The node must already have a replica of the partition.
    #[arg(long, value_name = "NODE")]
    pub to: String,
    /// Refuse the change unless the partition still has this epoch (see `partition show`).
    #[arg(long, value_name = "EPOCH")]
    pub expected_epoch: Option<String>,
    #[command(flatten)]
    pub change: ChangeArgs,
}

#[derive(Debug, Args)]
pub struct PartitionReplicasArgs {
    /// The partition, for example `orders/3`.
    #[arg(value_name = "STREAM/NUMBER", value_parser = parse_partition)]
    pub partition: String,
    /// The complete new replica set, separated by commas, with the preferred owner first.
    #[arg(long, value_name = "NODES", value_delimiter = ',', required = true)]
    pub nodes: Vec<String>,
    /// Refuse the change unless the partition still has this epoch (see `partition show`).
    #[arg(long, value_name = "EPOCH")]
    pub expected_epoch: Option<String>,
    #[command(flatten)]
    pub change: ChangeArgs,
}

#[derive(Debug, Args)]
pub struct PartitionRecoverArgs {
    /// The partitions, for example `orders/3`. The name of a stream stands for those of its
    /// partitions that cannot continue without a loss, and that have a replica on `--from`.
    #[arg(value_name = "STREAM[/NUMBER]", required = true)]
    pub partitions: Vec<String>,
    /// The node whose replica the partition continues from. It may be a former member.
    #[arg(long, value_name = "NODE")]
    pub from: String,
    /// The current epoch of each `STREAM/NUMBER`, separated by commas (see `partition show`).
    #[arg(long, value_name = "EPOCH", value_delimiter = ',')]
    pub expected_epoch: Vec<String>,
    #[command(flatten)]
    pub confirm: ConfirmArgs,
    #[command(flatten)]
    pub change: ChangeArgs,
}

/// Checks the syntax of `STREAM/NUMBER`.
///
/// # Errors
///
/// A text that says what is expected.
pub fn parse_partition(text: &str) -> Result<String, String> {
    match text.rsplit_once('/') {
        Some((stream, number)) if !stream.is_empty() && number.parse::<u32>().is_ok() => {
            Ok(text.to_owned())
        }
        _ => Err(
            "expected STREAM/NUMBER, for example orders/0; `palisade partition list STREAM` lists \
             the partitions"
                .to_owned(),
        ),
    }
}
