//! The arguments of `palisade torture`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::{Io, parse_duration};

#[derive(Debug, Args)]
pub struct TortureArgs {
    /// An empty directory on the disk to test. It is kept. By default, a temporary directory below
    /// the current one is used, and removed unless a check fails.
    #[arg(long, value_name = "D")]
    pub data_dir: Option<PathBuf>,
    /// How long new faults are started; there is at least one. The last one, and the checks, take
    /// a little longer.
    #[arg(long, default_value = "1m", value_parser = parse_duration, value_name = "TIME")]
    pub runtime: Duration,
    /// Chooses the faults and their lengths. The timing of real processes still varies [default: a
    /// random one].
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Write a timeline of the faults, the owners and the throughput to this file.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Have the owners acknowledge records before they are replicated, to see the check fail.
    #[arg(long)]
    pub break_rule: bool,
    /// Use TLS on every connection, and have the clients log in as a user.
    #[arg(long)]
    pub tls: bool,
    /// Take backups during the faults, and check what the last one restores.
    #[arg(long)]
    pub backup: bool,
    /// The I/O backend of the nodes.
    #[arg(long, value_enum, default_value = "auto")]
    pub io: Io,
}
