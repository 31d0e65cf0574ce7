//! `palisade produce` and `palisade consume`.

use std::time::Duration;

use clap::Args;

use super::{parse_address, parse_duration};
use crate::client::Start;

/// How a client finds the cluster.
#[derive(Debug, Args)]
pub(crate) struct ClientArgs {
    /// Data addresses of some nodes; the others are learned.
    #[arg(
        long,
        env = "PALISADE_NODES",
        value_delimiter = ',',
        value_name = "HOST:PORT",
        value_parser = parse_address,
        required_unless_present = "admin"
    )]
    pub(crate) nodes: Vec<String>,
    /// Admin addresses to ask for the nodes: at the start unless --nodes is given, and whenever the
    /// nodes have moved.
    #[arg(long, env = "PALISADE_ADMIN", value_delimiter = ',', value_name = "URL")]
    pub(crate) admin: Vec<String>,
    /// How long to go on trying for one batch or read.
    #[arg(long, default_value = "10s", value_parser = parse_duration, value_name = "TIME")]
    pub(crate) deadline: Duration,
}

#[derive(Debug, Args)]
pub(crate) struct ProduceArgs {
    /// The stream.
    pub(crate) stream: String,
    /// Append everything to the partition of this key. Without it, batches go to the partitions in turn.
    #[arg(long, conflicts_with = "partition")]
    pub(crate) key: Option<String>,
    /// Append everything to this partition.
    #[arg(long, value_name = "N")]
    pub(crate) partition: Option<u32>,
    /// Act as if the stream had only its first N partitions. After `stream grow`, the former number
    /// keeps a --key on its partition and lets a --producer repeat its input safely.
    #[arg(long, value_name = "N", conflicts_with = "partition",
        value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) partitions: Option<u32>,
    /// Send as this producer: the same input sent again as the same producer, with the same --batch, is appended
    /// once. Other input needs another ID, or a higher RUN.
    #[arg(long, value_name = "ID[:RUN]")]
    pub(crate) producer: Option<ProducerName>,
    /// Nothing was ever sent as this producer and run. Needed where a partition has forgotten others, and so cannot tell.
    #[arg(long, requires = "producer")]
    pub(crate) first: bool,
    /// The most records of one batch.
    #[arg(long, default_value_t = 1000, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) batch: u32,
    /// Records are framed by a little-endian u32 length each, not by line ends.
    #[arg(long)]
    pub(crate) framed: bool,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ConsumeArgs {
    /// The stream.
    pub(crate) stream: String,
    /// Where to begin: an offset, `start`, `end`, or a time: `1h30m` ago, `2026-01-31T10:00:00Z`,
    /// or `@` and seconds since 1970.
    #[arg(long, default_value = "start", value_name = "OFFSET|start|end|TIME")]
    pub(crate) from: Start,
    /// Go on when the end is reached, and wait for more.
    #[arg(long)]
    pub(crate) follow: bool,
    /// Read only this partition.
    #[arg(long, value_name = "N")]
    pub(crate) partition: Option<u32>,
    /// Write a little-endian u32 length before each record, and no line end behind it.
    #[arg(long, conflicts_with = "json")]
    pub(crate) framed: bool,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

/// A producer that says who it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProducerName {
    /// Which; not 0.
    pub(crate) id: u64,
    /// Which run of it; a later one fences those before.
    pub(crate) run: u32,
}

impl std::str::FromStr for ProducerName {
    type Err = String;

    fn from_str(text: &str) -> Result<ProducerName, String> {
        let (id, run) = text.split_once(':').unwrap_or((text, "0"));
        match (id.parse::<u64>(), run.parse::<u32>()) {
            (Ok(id), Ok(run)) if id > 0 => Ok(ProducerName { id, run }),
            _ => {
                Err("ID is a number from 1 that you choose, RUN one from 0: `7` or `7:2`"
                    .to_owned())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn producer_may_name_its_run() {
        assert_eq!("7".parse(), Ok(ProducerName { id: 7, run: 0 }));
        assert_eq!("7:2".parse(), Ok(ProducerName { id: 7, run: 2 }));
        assert!("0".parse::<ProducerName>().is_err());
        assert!("seven".parse::<ProducerName>().is_err());
    }
}
