//! The arguments of `palisade rebalance`.

use std::time::Duration;

use clap::Args;

use super::{AdminArgs, parse_duration};

#[derive(Debug, Args)]
pub struct RebalanceArgs {
    /// Print the plan without moving anything.
    #[arg(long)]
    pub dry_run: bool,
    /// How many partitions to move at a time. Without this and --pause, it moves 4 large
    /// partitions at a time, and 256 that have at most 1 MiB or only change their owner.
    #[arg(long, value_name = "N",
        value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub parallel: Option<u16>,
    /// How long to pause after each move before starting the next one.
    #[arg(long, default_value = "0s", value_parser = parse_duration, value_name = "TIME")]
    pub pause: Duration,
    /// The time limit for moving one partition, including copying its records. If a move takes
    /// longer, no further moves are started.
    #[arg(long, default_value = "1h", value_parser = parse_duration, value_name = "TIME")]
    pub move_within: Duration,
    #[command(flatten)]
    pub admin: AdminArgs,
}
