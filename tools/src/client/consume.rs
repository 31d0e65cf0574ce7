//! `palisade consume`: writes the records of a stream to standard output. Order is kept within each
//! partition.

use std::collections::BTreeSet;
use std::io::{BufWriter, Write};
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use futures_util::future::join_all;
use palisade_cli::ConsumeArgs;
use palisade_cli::Start;
use palisade_process::quantities::counted;
use palisade_sidecar::client::{
    ClientError, DataClient, DataError, PartitionReader, ReadGroup, ReadOutcome, TransactionCalls,
    Watermarks,
};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::{Instant, sleep};

use super::framing::Framing;
use super::positions::Positions;
use super::{GROWTH_PAUSE, UNREACHABLE_PAUSE, is_transient};
use crate::kafka_batch::{Shown, for_each_record};
use crate::outcome::{Outcome, Refusal};

/// The maximum size of one read.
const READ_BYTES: usize = 1 << 20;

/// How long one read waits for new records with `--follow`.
const FOLLOW_WAIT: Duration = Duration::from_secs(5);

/// How often to poll a partition that has not reached the start offset yet.
const SHORT_PAUSE: Duration = Duration::from_millis(500);

/// The maximum number of read results that wait to be printed.
const READS_WAITING_MAX: usize = 4;

/// A partition, the offset that was requested, and the result of the read.
type Answer = (u32, u64, Result<ReadOutcome, ClientError>);

pub(crate) async fn run(args: &ConsumeArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = super::connect(&args.client, &args.stream).await?;
    let client = if args.stale { client.with_stale_reads() } else { client };
    let read = super::partitions(&client, &args.client, &args.stream, args.partition).await?;
    if client.is_queue(&args.stream).await.map_err(super::classify)? {
        return Err(super::classify(DataError::NotALog.into()));
    }
    let (answers, arriving) = channel(READS_WAITING_MAX);
    let positions = Positions::new(&client, &args.stream, args.group.clone());
    // A consumer group commits after each read, which makes large reads of one partition cheaper.
    let shared = (read.len() > 1 && args.group.is_none()).then(ReadGroup::default);
    let is_held_back = Arc::<AtomicBool>::default();
    let scan = |partition, from| Scan {
        client: client.clone(),
        stream: args.stream.clone(),
        partition,
        from,
        shared: shared.clone(),
        is_followed: args.follow,
        positions: positions.clone(),
        timeout_after: args.client.deadline,
        is_held_back: is_held_back.clone(),
    };
    // Without a voter, only the partitions that a node currently serves are known.
    let known = client.partitions(&args.stream).await.map_err(super::classify)?;
    let is_complete =
        args.partition.is_some() || known.is_some_and(|all| all as usize == read.len());
    args.from.warn_if_ahead();
    if let (Start::Offset(offset), false) = (args.from, args.follow) {
        check_offset(&client, &args.stream, &read, offset, is_complete).await?;
    }
    let starts = positions.join(&read, args.from).await.map_err(super::classify)?;
    for (partition, from) in read.iter().zip(starts) {
        tokio::spawn(scan(*partition, from).run(answers.clone()));
    }
    if args.follow && args.partition.is_none() {
        let later = scan(0, if is_complete { Start::Oldest } else { args.from });
        tokio::spawn(follow_growth(later, read.into_iter().collect(), answers.clone()));
    }
    drop(answers);
    write_out(arriving, &positions, args, json).await?;
    let is_complete = is_complete && !is_held_back.load(Ordering::Relaxed);
    Ok(if is_complete { Outcome::Done } else { Outcome::Unknown })
}

/// Prints the records as they arrive, and commits each read after it was flushed.
async fn write_out(
    mut arriving: Receiver<Answer>,
    positions: &Positions,
    args: &ConsumeArgs,
    json: bool,
) -> anyhow::Result<()> {
    let mut output = BufWriter::new(std::io::stdout().lock());
    let framing = Framing::of(args.framed);
    let mut left = args.max.unwrap_or(u64::MAX);
    while left > 0
        && let Some((partition, from, answer)) = arriving.recv().await
    {
        let answer = answer.map_err(super::classify)?;
        let mut end = answer.next_offset;
        for batch in &answer.batches {
            let show = |shown: Shown<'_>| {
                let Some(fewer) = left.checked_sub(1) else { return Ok(Break(shown.offset)) };
                left = fewer;
                if json {
                    let line = shown.to_json(partition, batch.head().append_time_us);
                    writeln!(output, "{line}").map(Continue)
                } else {
                    framing.write(&mut output, shown.record.value()).map(Continue)
                }
            };
            let shape = (batch.layout(), batch.head().records);
            let flow = for_each_record(shape, batch.full_records(), from, show);
            if let Break(offset) = flow.context("writing a record")? {
                end = offset;
                break;
            }
        }
        output.flush().context("writing records")?;
        match positions.commit(partition, end).await {
            // The partition's next read commits again, even if it is empty.
            Err(error) if args.follow && left > 0 && is_transient(&error) => {
                eprintln!("the position in partition {partition} was not committed: {error}");
            }
            committed => committed.map_err(super::classify)?,
        }
    }
    Ok(())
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
    let asking = partitions.iter().map(|partition| client.watermarks(stream, *partition));
    // A partition that does not respond is reported when it is read.
    let ends = join_all(asking).await.into_iter().flatten().map(|marks| marks.log_end);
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

/// Starts a scan, based on `later`, for each partition that is discovered and is not in `read` yet.
/// Once a voter has reported the partition count, any further partition is new and is read from its
/// first record.
async fn follow_growth(mut later: Scan, mut read: BTreeSet<u32>, answers: Sender<Answer>) {
    while !answers.is_closed() {
        sleep(GROWTH_PAUSE).await;
        // A failed lookup is retried in the next iteration.
        let Ok(known) = later.client.owners(&later.stream).await else { continue };
        let served = known.owners.iter().map(|owner| owner.index);
        let new: BTreeSet<_> =
            served.chain(0..known.partitions).filter(|it| !read.contains(it)).collect();
        let new = Vec::from_iter(new);
        let starts = match later.positions.join(&new, later.from).await {
            Ok(starts) => starts,
            Err(error) if is_transient(&error) => continue,
            // If the receiver is gone, it has already reported its own error.
            Err(error) => return drop(answers.send((0, 0, Err(error))).await),
        };
        for (partition, from) in new.into_iter().zip(starts) {
            read.insert(partition);
            tokio::spawn(Scan { partition, from, ..later.clone() }.run(answers.clone()));
        }
        if known.partitions > 0 {
            later.from = Start::Oldest;
        }
    }
}

/// Reads one partition in order.
#[derive(Clone)]
struct Scan {
    client: DataClient,
    stream: String,
    partition: u32,
    from: Start,
    shared: Option<ReadGroup>,
    is_followed: bool,
    positions: Positions,
    /// How long to wait for records that exist, but that a transaction holds back or a new owner of
    /// an earlier release denies.
    timeout_after: Duration,
    /// Whether any scan has ended at an open transaction.
    is_held_back: Arc<AtomicBool>,
}

impl Scan {
    async fn run(self, answers: Sender<Answer>) {
        if let Err(error) = self.read_to_end(&answers).await {
            // If the receiver is gone, it has already reported its own error.
            drop(answers.send((self.partition, 0, Err(error))).await);
        }
    }

    async fn open(&self) -> Result<PartitionReader, ClientError> {
        let client = &self.client;
        let stream = &self.stream;
        let partition = self.partition;
        let mut reader = PartitionReader::open(client.clone(), stream, partition).await?;
        self.shared.iter().for_each(|group| reader.share(group));
        match self.from {
            Start::Oldest => {}
            Start::End => {
                let committed = reader.watermarks().committed;
                let calls = TransactionCalls(client.clone());
                reader.seek(calls.stable_end(stream, partition, committed).await?);
            }
            from => reader.seek(from.offset_in(client, stream, partition).await?),
        }
        let offset = reader.position();
        let Watermarks { committed, log_end, .. } = reader.watermarks();
        // The partition was down at the join, and has come back without records that the group had
        // read. Or a Kafka client has stored this offset.
        if offset > log_end && self.positions.stored(partition).await.is_some() {
            return Err(DataError::PositionBeyondEnd { partition, offset, committed }.into());
        }
        Ok(reader)
    }

    /// Handles a partition that does not serve the records which it had when this command started.
    /// A transaction holds them back, or else they are lost.
    async fn end_early(&self, next: u64) -> Result<(), ClientError> {
        let Scan { stream, partition, .. } = self;
        let calls = TransactionCalls(self.client.clone());
        if !matches!(calls.holding_back(stream, *partition, next).await, Ok(Some(_))) {
            return Err(DataError::BeyondEnd { committed: next }.into());
        }
        eprintln!(
            "{stream}/{partition}: an open transaction holds back the records from offset {next} on"
        );
        self.is_held_back.store(true, Ordering::Relaxed);
        Ok(())
    }

    async fn read_to_end(&self, answers: &Sender<Answer>) -> Result<(), ClientError> {
        let stream = &self.stream;
        let partition = self.partition;
        let mut reader = loop {
            match self.open().await {
                Err(error) if self.is_followed && is_transient(&error) => {
                    sleep(UNREACHABLE_PAUSE).await
                }
                opened => break opened?,
            }
        };
        let end = if self.is_followed { u64::MAX } else { reader.watermarks().committed };
        let wait = if self.is_followed { FOLLOW_WAIT } else { Duration::ZERO };
        // An offset that a node has reported exists, even if a new owner denies it before it is
        // ready.
        let mut is_known = !matches!(self.from, Start::Offset(_)) || !self.is_followed;
        let mut missing_since = None;
        let mut has_warned = false;
        if end == 0 {
            // A stream that is being restored can look empty, and refuses only reads.
            self.client.read(stream, partition, end, 1, Duration::ZERO).await?;
        }
        while reader.position() < end {
            let next = reader.position();
            match reader.read(READ_BYTES, wait).await {
                Ok(answer) if !self.is_followed && answer.next_offset == next => {
                    if missing_since.get_or_insert_with(Instant::now).elapsed() > self.timeout_after
                    {
                        return self.end_early(next).await;
                    }
                    sleep(UNREACHABLE_PAUSE).await;
                }
                Ok(answer) => {
                    (is_known, has_warned, missing_since) = (true, false, None);
                    if answers.send((partition, next, Ok(answer))).await.is_err() {
                        return Ok(());
                    }
                }
                Err(ClientError::Data(DataError::BelowLogStart { log_start })) => {
                    eprintln!(
                        "{stream}/{partition}: offset {next} has been trimmed; continuing at \
                         {log_start}"
                    );
                    reader.seek(log_start);
                }
                // A group's consumer is fenced by the loss, and its next run goes back.
                Err(lost @ ClientError::Truncated { to, .. })
                    if self.is_followed && !self.positions.has_group() =>
                {
                    eprintln!("{lost}; continuing at {to}");
                }
                // Another partition may be longer, and this one may still reach the offset.
                Err(ClientError::Data(DataError::BeyondEnd { committed })) if !is_known => {
                    if !has_warned {
                        eprintln!("{stream}/{partition} ends at {committed}; waiting for {next}");
                    }
                    has_warned = true;
                    sleep(SHORT_PAUSE).await;
                }
                Err(ClientError::Data(DataError::BeyondEnd { .. }))
                    if missing_since.get_or_insert_with(Instant::now).elapsed()
                        < self.timeout_after =>
                {
                    sleep(UNREACHABLE_PAUSE).await;
                }
                // The owner will come back, or another replica will take over.
                Err(error) if self.is_followed && is_transient(&error) => {
                    if !has_warned {
                        eprintln!("{stream}/{partition} is unavailable; retrying: {error}");
                    }
                    has_warned = true;
                    sleep(UNREACHABLE_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
