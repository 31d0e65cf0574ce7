//! The definition of the command line. The doc comments in this crate are the `--help` texts, and
//! the field names are flags that scripts rely on.
//!
//! This crate is internal to the `palisade` command. Its API may change.

#![expect(clippy::missing_errors_doc, reason = "every error here is a message for the user")]

mod backup;
pub mod bench;
mod cert;
mod client;
mod config;
mod group;
mod log;
mod node;
mod op;
mod partition;
mod queue;
mod rebalance;
mod recover;
mod start;
mod status;
mod stream;
mod torture;
mod user;
mod voter;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, FromArgMatches, Parser, Subcommand};
use palisade_process::paths::expand_path_arguments;
use palisade_process::quantities::parse_duration;
use palisade_sidecar::admin::AdminClient;

pub use backup::{ArchiveArgs, BackupCommand, BackupCreateArgs, RestoreArgs};
pub use cert::{CertCommand, CertIssueArgs};
pub use client::{ClientArgs, ConsumeArgs, Partitioner, ProduceArgs, ProducerName};
pub use config::{ConfigCommand, ConfigGetArgs, ConfigSetArgs};
pub use group::{GroupArgs, GroupCommand, GroupListArgs, GroupResetArgs};
pub use log::{
    DiskArgs, LogAppendArgs, LogCommand, LogDeleteArgs, LogDirectoryArgs, LogReadArgs,
    LogRepairArgs,
};
pub use node::{NodeAdminCommand, NodeCommand, NodeDutyArgs, NodeShowArgs};
pub use op::{OpCommand, OpShowArgs};
pub use palisade_process::args::{Io, SidecarCommand, parse_address};
pub use palisade_process::security::CredentialArgs;
pub use partition::{
    PartitionCommand, PartitionListArgs, PartitionRecoverArgs, PartitionShowArgs, parse_partition,
};
pub use queue::{QueueArgs, QueueCommand, QueueReceiveArgs, QueueSettleArgs, QueueWorkArgs};
pub use rebalance::RebalanceArgs;
pub use recover::{RecoverCommand, RecoverRetentionArgs, SnapshotCommand, SnapshotRestoreArgs};
pub use start::Start;
pub use status::StatusArgs;
pub use stream::{
    CompactionArgs, StreamAdoptArgs, StreamCommand, StreamCreateArgs, StreamDeleteArgs,
    StreamGrowArgs, StreamSetArgs, StreamShowArgs, StreamTrimArgs,
};
pub use torture::TortureArgs;
pub use user::{RightsArgs, UserCommand};
pub use voter::{
    CanStopArgs, DrillCommand, ExplainArgs, VoterChangeArgs, VoterCommand, VoterReplaceArgs,
};

/// Run and manage Palisade, a replicated partition log.
///
/// A cluster consists of nodes, which store the partitions, and voters, which keep the cluster
/// metadata in Raft. Run `palisade quickstart` to see a whole cluster on this machine.
///
/// Exit codes: 0 done, 1 failed, 2 usage error, 3 refused (nothing changed), 4 outcome unknown.
#[derive(Debug, Parser)]
#[command(name = "palisade", max_term_width = 100)]
pub struct Cli {
    /// Print the result as JSON on standard output.
    #[arg(long, global = true)]
    pub json: bool,

    #[command(subcommand)]
    pub command: Command,
}

impl Cli {
    /// Parses the process's arguments and environment with `command`, which is this type's
    /// definition with the version set. Exits on a usage error.
    pub fn from_arguments(command: clap::Command) -> Cli {
        let matches = expand_path_arguments(command).get_matches();
        Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a demo cluster on this machine, inject failures, and verify that no record is lost.
    Quickstart(QuickstartArgs),
    /// Kill, pause, restore and cut off the processes of a cluster on this machine, and check that
    /// nothing acknowledged is lost. Exits with 1 if a check fails.
    ///
    /// It fails if a record is lost, duplicated or reordered, a rule of the queue is broken, a
    /// process ends by itself, or recovery takes over two minutes. Ctrl-C ends the run after the
    /// current fault, and still checks it. The whole history stays in memory.
    ///
    /// Network faults and hung or full disks are skipped without root, `unshare`, `ip`, `nft`,
    /// `mkfs.ext4` and a loop device. They stay in the run's own namespaces. Firewall rules tell
    /// processes apart by a group id from 64900 up, which their files then have.
    Torture(TortureArgs),
    /// Measure throughput and latency on this machine.
    #[command(subcommand)]
    Bench(bench::BenchCommand),
    /// Read, write, verify or repair a data directory that is not in use.
    #[command(subcommand)]
    Log(LogCommand),
    /// Run a voter, a member of the Raft group that keeps the cluster metadata.
    #[command(subcommand)]
    Sidecar(SidecarCommand),
    /// Run a data node, or list, admit, drain and retire nodes.
    #[command(subcommand)]
    Node(NodeCommand),
    #[command(flatten)]
    Admin(AdminCommand),
    /// Append standard input to a stream, one record per line.
    ///
    /// Both `produce --key-separator` and `--key` choose the partition, but only the first stores
    /// the key. A UTF-8 byte order mark before a key is dropped, except with `--framed`. `consume
    /// --json` shows each record's `key`, `headers` and `timestamp`.
    Produce(ProduceArgs),
    /// Write the records of a stream to standard output.
    Consume(ConsumeArgs),
    /// List, show, reset and delete the consumer groups of `consume --group`.
    #[command(subcommand)]
    Group(GroupCommand),
    /// Receive and acknowledge the records of a queue, or run a command for each.
    #[command(subcommand)]
    Queue(QueueCommand),
    /// Create, list, verify and prune the backups of a running cluster.
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Create the streams of a backup, with the same offsets. It never overwrites a stream.
    Restore(RestoreArgs),
    /// Write the man pages and shell completions into a directory with the layout of /usr/share.
    #[command(hide = true)]
    WriteManuals { share: PathBuf },
}

#[derive(Debug, Subcommand)]
pub enum AdminCommand {
    /// Show whether the voters have a majority, and what is and is not being served.
    Status(StatusArgs),
    /// Create, show, change and delete streams.
    #[command(subcommand)]
    Stream(StreamCommand),
    /// Show partitions and their election history, or change their owners and replicas.
    #[command(subcommand)]
    Partition(PartitionCommand),
    /// Show or abort the transactions that hold readers back, or hand an ID over.
    #[command(subcommand)]
    Transaction(TransactionCommand),
    /// Spread replicas and owners evenly over the nodes.
    ///
    /// `rebalance` evens out the number of replicas and owned partitions per node, regardless of
    /// their size or traffic. It never reduces the number of racks that a partition spans, and it
    /// moves replicas that share a rack to an unused one. It skips drained nodes, and partitions
    /// that have no owner, an unavailable replica or a change in progress.
    ///
    /// The old replicas serve until the new ones have caught up, so appends pause only for the
    /// election. If you interrupt the command, the moves that it started still finish. Run it again
    /// for the rest.
    ///
    /// `palisade rebalance` exits with 1 if a move failed, with 3 if nothing could be moved, and
    /// with 4 if it has skipped a partition.
    ///
    /// `--json` prints `outcome`, `dry_run`, `nodes`, `skipped` and `moves`. Each move has
    /// `partition`, `replicas_before`, `replicas`, `owner_before`, `owner`, `state` (`planned`,
    /// `done` or `failed`) and, if it failed, `error`.
    Rebalance(RebalanceArgs),
    /// Show and change the cluster settings.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// List, add, remove and replace voters.
    #[command(subcommand)]
    Voter(VoterCommand),
    /// Create a certificate authority, and certificates for voters, nodes and users.
    #[command(subcommand)]
    Cert(CertCommand),
    /// Create, list and delete users, and change their rights and tokens.
    #[command(subcommand)]
    User(UserCommand),
    /// Check whether a voter or node can be stopped without causing an outage.
    ///
    /// `can-stop` counts only in-sync replicas. It waits for a node's missing report for 3 s, or
    /// half of `--deadline` if that is less, and then refuses with `cannot_know`.
    CanStop(CanStopArgs),
    /// Show what would keep working and what would stop if some voters or nodes were lost.
    Explain(ExplainArgs),
    /// Check the cluster for faults and risks. Exits with 1 if it finds any.
    ///
    /// Examples are an even number of voters, a shared failure domain and a slow disk.
    Doctor(AdminArgs),
    /// Rebuild the metadata from one surviving voter after a majority is permanently lost.
    #[command(subcommand)]
    Recover(RecoverCommand),
    /// Back up, inspect and restore the cluster metadata.
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Simulate an outage on a running cluster.
    #[command(subcommand)]
    Drill(DrillCommand),
    /// Look up the outcome of an admin change by its operation ID.
    #[command(subcommand)]
    Op(OpCommand),
}

#[derive(Debug, Subcommand)]
pub enum TransactionCommand {
    /// List the transactions that are open, or have not reached all their partitions.
    ///
    /// A transaction ends at its timeout. `palisade transaction abort` ends one sooner.
    List(AdminArgs),
    /// Abort the open transaction of a transactional ID, and fence its producer.
    ///
    /// The coordinator decides, so a transaction that has committed is never aborted. The command
    /// exits with 3 if the transaction has committed or none is open, and with 4 if the outcome is
    /// unknown.
    Abort(TransactionAbortArgs),
    /// Hand a transactional ID over to a user.
    ///
    /// The previous owner's producer is refused from then on. Its open transaction is aborted when
    /// the new owner starts a producer, or at its timeout.
    Assign(TransactionAssignArgs),
}

#[derive(Debug, Args)]
pub struct TransactionAbortArgs {
    /// The transactional ID, as `palisade transaction list` shows it.
    pub id: String,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[derive(Debug, Args)]
pub struct TransactionAssignArgs {
    /// The transactional ID.
    pub id: String,
    /// The new owner.
    #[arg(long, value_name = "USER")]
    pub to: String,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[derive(Debug, Args)]
pub struct QuickstartArgs {
    /// An empty directory for the files of the voters and nodes. By default, a temporary directory
    /// is used and removed at the end.
    #[arg(long, value_name = "D")]
    pub data_dir: Option<PathBuf>,

    /// A file with one record per line, or `-` for standard input. By default, the text files in
    /// the current directory are repeated to make a million records. Without any, the records
    /// are generated.
    #[arg(long, value_name = "FILE")]
    pub input: Option<PathBuf>,

    /// Keep the cluster running after the demo, until Ctrl-C.
    #[arg(long)]
    pub hold: bool,

    /// The I/O backend of the nodes.
    #[arg(long, value_enum, default_value = "auto")]
    pub io: Io,
}

#[derive(Debug, Args)]
pub struct AdminArgs {
    /// Admin API addresses of voters or nodes, separated by commas. They are tried in order.
    #[arg(
        long,
        env = "PALISADE_ADMIN",
        value_delimiter = ',',
        value_name = "URL",
        required = true
    )]
    pub admin: Vec<String>,
    /// How long to wait for a response.
    #[arg(long, default_value = "2s", value_parser = parse_duration, value_name = "TIME")]
    pub deadline: Duration,
    #[command(flatten)]
    pub credentials: CredentialArgs,
}

impl AdminArgs {
    pub fn client(&self) -> anyhow::Result<AdminClient> {
        Ok(AdminClient::with_credentials(self.admin.clone(), self.credentials.load()?))
    }
}

/// The flag of the commands that delete records.
#[derive(Debug, Args)]
pub struct ConfirmArgs {
    /// Do not ask before deleting anything. Scripts are never asked.
    #[arg(long, short)]
    pub yes: bool,
}

/// The flags that every metadata change accepts.
#[derive(Debug, Args)]
pub struct ChangeArgs {
    /// Check whether the change would be admitted, without making it.
    #[arg(long)]
    pub dry_run: bool,
    /// An ID that makes the change safe to retry. Repeating the change with the same ID returns the
    /// original result.
    #[arg(long, value_name = "UUID")]
    pub operation_id: Option<uuid::Uuid>,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn command_line_is_consistent() {
        expand_path_arguments(Cli::command()).debug_assert();
    }
}
