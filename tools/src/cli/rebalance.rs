//! `palisade rebalance`.

use std::time::Duration;

use clap::Args;

use super::{AdminArgs, parse_duration};

#[derive(Debug, Args)]
pub(crate) struct RebalanceArgs {
    /// Show the plan, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// How many partitions are moved at a time.
    #[arg(long, default_value_t = 4, value_name = "N",
        value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(crate) parallel: u16,
    /// How long to pause after a partition has moved, before the next one takes its turn.
    #[arg(long, default_value = "0s", value_parser = parse_duration, value_name = "TIME")]
    pub(crate) pause: Duration,
    /// How long one partition may take, the copying of its records included. After that no further
    /// move is started.
    #[arg(long, default_value = "1h", value_parser = parse_duration, value_name = "TIME")]
    pub(crate) move_within: Duration,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}
