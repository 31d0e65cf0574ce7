//! The arguments of `palisade queue`.

use std::ffi::OsString;
use std::time::Duration;

use clap::{Args, Subcommand, value_parser};
use palisade_process::quantities::parse_duration;

use super::ClientArgs;

#[derive(Debug, Subcommand)]
pub enum QueueCommand {
    /// Lock and print ready records, each after its receipt.
    Receive(QueueReceiveArgs),
    /// Acknowledge records, so that they are never delivered again.
    Ack(QueueSettleArgs),
    /// Give records back for a retry after their backoff.
    Release(QueueSettleArgs),
    /// Make records dead at once, without further retries.
    Reject(QueueSettleArgs),
    /// Keep records locked for longer.
    Extend(QueueExtendArgs),
    /// Show the settings of a queue, and count its records.
    Show(QueueArgs),
    /// Return dead records to the queue, also from its dead-letter stream.
    ///
    /// A queue that was deleted and created again gets none of its predecessor's letters. A
    /// dead-letter log that was created again is read from its start, and with its first letter,
    /// `dead` stops counting those of the deleted log.
    Redrive(QueueArgs),
    /// Run a command for each record, and acknowledge the record if it exits with 0.
    ///
    /// The command reads the record from standard input. Its environment has PALISADE_QUEUE,
    /// PALISADE_RECEIPT, PALISADE_DELIVERIES and, if the record has a key, PALISADE_KEY. It lacks
    /// PALISADE_TOKEN; to let the command use the worker's token, set PALISADE_TOKEN_FILE. The lock
    /// is extended while the command runs. Any other exit releases the record for a retry.
    ///
    /// While a partition is down, `work` serves the others. If its token is revoked, it waits up to
    /// `--deadline` for a new one in `--token-file`.
    ///
    /// On SIGINT or SIGTERM, `work` waits for its commands. A second signal sends them SIGTERM, and
    /// `work` exits with 1. If `work` is killed, a command still reads its whole record, which is
    /// later delivered again. Each command has its own process group, so it cannot read from the
    /// terminal.
    Work(QueueWorkArgs),
}

#[derive(Debug, Args)]
pub struct QueueArgs {
    /// The name of the queue.
    pub name: String,
    #[command(flatten)]
    pub client: ClientArgs,
}

#[derive(Debug, Args)]
pub struct QueueReceiveArgs {
    #[command(flatten)]
    pub queue: QueueArgs,
    /// The most records to receive.
    #[arg(long, default_value_t = 1, value_name = "N")]
    #[arg(value_parser = value_parser!(u32).range(1..))]
    pub max: u32,
    /// How long to wait if no record is ready.
    #[arg(long, default_value = "0s", value_name = "TIME", value_parser = parse_duration)]
    pub wait: Duration,
}

#[derive(Debug, Args)]
pub struct QueueSettleArgs {
    #[command(flatten)]
    pub queue: QueueArgs,
    /// The receipts from `queue receive`.
    #[arg(required = true, value_name = "RECEIPT")]
    pub receipts: Vec<String>,
}

#[derive(Debug, Args)]
pub struct QueueExtendArgs {
    #[command(flatten)]
    pub settle: QueueSettleArgs,
    /// How long from now the lock lasts [default: the queue's visibility].
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub by: Option<Duration>,
}

#[derive(Debug, Args)]
pub struct QueueWorkArgs {
    #[command(flatten)]
    pub queue: QueueArgs,
    /// How many commands run at once.
    #[arg(long, default_value_t = 1, value_name = "N")]
    #[arg(value_parser = value_parser!(u32).range(1..=256))]
    pub concurrency: u32,
    /// Exit after this many deliveries [default: no limit].
    #[arg(long, value_name = "N")]
    pub max: Option<u64>,
    /// Exit once there has been nothing to do for this long [default: wait until a signal]. The
    /// exit code is 4 if a partition is unavailable then, because records may wait there.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub wait: Option<Duration>,
    /// The command and its arguments, after `--`.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}
