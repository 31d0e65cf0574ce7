//! The arguments of `palisade log`, which works directly on a data directory.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use palisade_process::quantities::parse_count;

use super::Io;
use crate::Start;

#[derive(Debug, Subcommand)]
pub enum LogCommand {
    /// Append standard input to a partition, one record per line. All records are synced before the
    /// command exits.
    Append(LogAppendArgs),
    /// Print the records of a partition that `consume` would print, one per line.
    Read(LogReadArgs),
    /// List the partitions in a data directory.
    Show(LogDirectoryArgs),
    /// Check all data, and report the file and position of any corruption.
    Verify(LogDirectoryArgs),
    /// Run crash recovery: truncate torn writes and quarantine corrupt ranges.
    ///
    /// This does the same as a normal startup, and nothing more.
    Repair(LogRepairArgs),
    /// Delete a partition and its records from a standalone directory.
    ///
    /// This also frees the name of a partition whose files are missing.
    Delete(LogDeleteArgs),
    /// List or print the records that `partition recover` removed from the log.
    ///
    /// A replica that returns after `partition recover` saves the records that it has to truncate.
    /// Those records may have been acknowledged. This command is safe to use while the node is
    /// running.
    Kept {
        /// A data directory, to list its files of saved records, or one such file, to print it.
        path: PathBuf,
        /// Also print the deleted and the aborted records, and those of a transaction whose end is
        /// not in the file. Each is marked: `[deleted]`, `[aborted]` or `[undecided]`.
        #[arg(long)]
        raw: bool,
    },
}

/// The flag of the commands that write records, backups or metadata to a disk.
#[derive(Clone, Copy, Debug, Args)]
pub struct DiskArgs {
    /// Use a disk whose syncs are known not to flush, such as ext4 with `nobarrier`. A power cut
    /// can then lose what the command has written.
    #[arg(long, env = "PALISADE_ALLOW_UNFLUSHED_SYNCS")]
    pub allow_unflushed_syncs: bool,
}

#[derive(Debug, Args)]
pub struct LogAppendArgs {
    /// The data directory. It is created if it does not exist.
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// The partition, for example `orders/3`. It is created if it does not exist.
    pub partition: String,
    /// The maximum number of records in a batch.
    #[arg(
        long,
        default_value_t = 1000,
        value_parser = clap::value_parser!(u32).range(1..=1_048_576)
    )]
    pub batch: u32,
    /// The I/O backend.
    #[arg(long, value_enum, default_value = "auto")]
    pub io: Io,
    #[command(flatten)]
    pub disk: DiskArgs,
}

#[derive(Debug, Args)]
pub struct LogReadArgs {
    /// The data directory.
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// The partition, for example `orders/3`.
    pub partition: String,
    /// Where to start: an offset, `start`, or a time. A time is an age (`1h30m`), a timestamp
    /// (`2026-01-31T10:00:00Z`), or `@` followed by Unix seconds.
    #[arg(long, default_value = "start", value_name = "OFFSET|start|TIME")]
    pub from: Start,
    /// The maximum number of records to print.
    #[arg(long, value_name = "N", value_parser = parse_count)]
    pub limit: Option<u64>,
    /// Also print the stored records that `consume` hides. Each is marked: `[deleted]`,
    /// `[aborted]`, `[undecided]` in an open transaction, or `[held-back]` behind one.
    #[arg(long)]
    pub raw: bool,
}

#[derive(Debug, Args)]
pub struct LogRepairArgs {
    /// The data directory. Recovery always covers all of its partitions.
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    #[command(flatten)]
    pub disk: DiskArgs,
}

#[derive(Debug, Args)]
pub struct LogDeleteArgs {
    /// The data directory.
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// The partition, for example `orders/3`, or its id if two partitions have that name.
    pub partition: String,
    #[command(flatten)]
    pub disk: DiskArgs,
}

#[derive(Debug, Args)]
pub struct LogDirectoryArgs {
    /// The data directory.
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// Look at this partition only, for example `orders/3`.
    pub partition: Option<String>,
}
