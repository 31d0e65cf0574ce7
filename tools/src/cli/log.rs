//! `palisade log ...`: on a data directory, with no cluster running on it.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::Io;
use crate::client::Start;
use crate::input::parse_count;

#[derive(Debug, Subcommand)]
pub(crate) enum LogCommand {
    /// Append standard input to a partition, one record a line, synced before this command ends.
    Append(LogAppendArgs),
    /// Print the records of a partition, one a line.
    Read(LogReadArgs),
    /// Show what a data directory holds.
    Show(LogDirectoryArgs),
    /// Read every byte and name the file and position of each fault.
    Verify(LogDirectoryArgs),
    /// Do what recovery would do: cut torn tails, quarantine damaged ranges. Nothing else.
    Repair(LogRepairArgs),
    /// List or print the records that replicas kept aside after `partition recover`.
    ///
    /// They may have been acknowledged. The node may be running.
    Kept {
        /// A data directory, to list its files of kept records; or one of them, to print it.
        path: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct LogAppendArgs {
    /// The data directory; made if missing.
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// The partition, for example `orders/3`; made if missing.
    pub(crate) partition: String,
    /// Records a batch, at most.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=1_048_576))]
    pub(crate) batch: u32,
    /// How to do I/O.
    #[arg(long, value_enum, default_value = "auto")]
    pub(crate) io: Io,
}

#[derive(Debug, Args)]
pub(crate) struct LogReadArgs {
    /// The data directory.
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// The partition, for example `orders/3`.
    pub(crate) partition: String,
    /// Where to begin: an offset, `start`, or a time: `1h30m` ago, `2026-01-31T10:00:00Z`, or `@`
    /// and seconds since 1970.
    #[arg(long, default_value = "start", value_name = "OFFSET|start|TIME")]
    pub(crate) from: Start,
    /// How many records to print, at most.
    #[arg(long, value_name = "N", value_parser = parse_count)]
    pub(crate) limit: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct LogRepairArgs {
    /// The data directory: all of it.
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct LogDirectoryArgs {
    /// The data directory.
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// One partition only, for example `orders/3`.
    pub(crate) partition: Option<String>,
}
