//! `palisade consume`: writes the records of a stream to standard output. Order is kept within each
//! partition.

mod backlog;
mod printer;
mod scan;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use anyhow::bail;
use futures_util::stream::{self, StreamExt};
use palisade_cli::{ConsumeArgs, Start};
use palisade_process::quantities::counted;
use palisade_sidecar::client::{DataClient, DataError, ReadGroup};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::{Instant, sleep};

use self::backlog::Backlog;
use self::printer::{Event, Printer};
use self::scan::Scans;
use super::positions::{LOOKUPS_AT_ONCE, Positions};
use super::{GROWTH_PAUSE, is_transient};
use crate::outcome::{Outcome, Refusal};

pub(crate) async fn run(args: &ConsumeArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = super::connect(&args.client, &args.stream).await?;
    let client = if args.stale { client.with_stale_reads() } else { client };
    let read = super::partitions(&client, &args.client, &args.stream, args.partition).await?;
    if client.is_queue(&args.stream).await.map_err(super::classify)? {
        return Err(super::classify(DataError::NotALog.into()));
    }
    // Without a voter, only the partitions that a node currently serves are known.
    let known = client.partitions(&args.stream).await.map_err(super::classify)?;
    let is_complete =
        args.partition.is_some() || known.is_some_and(|all| all as usize == read.len());
    args.from.warn_if_ahead();
    if let (Start::Offset(offset), false) = (args.from, args.follow) {
        check_offset(&client, &args.stream, &read, offset, is_complete).await?;
    }
    let positions = Positions::new(&client, args);
    let starts = positions.join(&read, args.from).await.map_err(super::classify)?;
    // The backlog limits the channel.
    let backlog = Arc::<Backlog>::default();
    let (events, arriving) = unbounded_channel();
    let scans = Arc::new(Scans {
        client,
        stream: args.stream.clone(),
        shared: (read.len() > 1).then(ReadGroup::default),
        is_followed: args.follow,
        positions: positions.clone(),
        timeout_after: args.client.deadline,
        backlog: backlog.clone(),
        events,
        progressed_at: Mutex::new(Instant::now()),
    });
    if args.follow && args.partition.is_none() {
        let from = if is_complete { Start::Oldest } else { args.from };
        tokio::spawn(follow_growth(scans.clone(), from, read.into_iter().collect()));
    }
    tokio::spawn(scans.run(starts));
    let outcome = Printer::new(args, json, &positions, &backlog).run(arriving).await?;
    Ok(if is_complete { outcome } else { Outcome::Unknown })
}

/// Refuses an offset beyond the end of every partition, because it is probably a mistyped time.
/// Prints a warning if it is beyond the end of only some.
async fn check_offset(
    client: &DataClient,
    stream: &str,
    partitions: &[u32],
    offset: u64,
    is_complete: bool,
) -> anyhow::Result<()> {
    let ask = |partition| client.watermarks(stream, partition);
    let asking = stream::iter(partitions.to_vec()).map(ask).buffer_unordered(LOOKUPS_AT_ONCE);
    // A partition that does not respond is reported when it is read.
    let ends = asking.collect::<Vec<_>>().await.into_iter().flatten().map(|marks| marks.log_end);
    let short: Vec<u64> = ends.filter(|end| *end < offset).collect();
    let Some(end) = short.iter().max() else { return Ok(()) };
    if is_complete && short.len() == partitions.len() {
        let what = match partitions {
            [only] => format!("{stream}/{only}"),
            _ => format!("the longest partition of {stream}"),
        };
        bail!(Refusal(format!(
            "offset {offset} is beyond the end of {what}, which is at {end}; for a time write \
             @SECONDS or 2026-01-31T10:00:00Z, and to wait for the offset add --follow"
        )));
    }
    let short = short.len();
    let all = counted(partitions.len(), "partition");
    eprintln!("{stream}: offset {offset} is beyond the end in {short} of {all}");
    Ok(())
}

/// Starts a scan at `from` for each partition that is discovered and is not in `read` yet. Once a
/// voter has reported the partition count, any further partition is new and is read from its first
/// record.
async fn follow_growth(scans: Arc<Scans>, mut from: Start, mut read: BTreeSet<u32>) {
    while !scans.events.is_closed() {
        sleep(GROWTH_PAUSE).await;
        // A failed lookup is retried in the next iteration.
        let Ok(known) = scans.client.owners(&scans.stream).await else { continue };
        let served = known.owners.iter().map(|owner| owner.index);
        let new: BTreeSet<_> =
            served.chain(0..known.partitions).filter(|index| !read.contains(index)).collect();
        let new = Vec::from_iter(new);
        let starts = match scans.positions.join(&new, from).await {
            Ok(starts) => starts,
            Err(error) if is_transient(&error) => continue,
            Err(error) => return scans.report(Event::Failed(super::classify(error))),
        };
        read.extend(new);
        tokio::spawn(scans.clone().run(starts));
        if known.partitions > 0 {
            from = Start::Oldest;
        }
    }
}
