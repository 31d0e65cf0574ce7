//! Reads the partitions of `palisade consume`, each in order, and reports to the printer.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use palisade_cli::Start;
use palisade_sidecar::client::{
    ClientError, DataClient, DataError, PartitionReader, ReadGroup, TransactionCalls, Watermarks,
};
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::backlog::Backlog;
use super::printer::Event;
use crate::client::positions::Positions;
use crate::client::{UNREACHABLE_PAUSE, classify, is_transient};

/// The maximum size of one read.
const READ_BYTES: usize = 1 << 20;

/// How long one read waits for new records with `--follow`.
const FOLLOW_WAIT: Duration = Duration::from_secs(5);

/// How often to poll a partition that has not reached the start offset yet.
const SHORT_PAUSE: Duration = Duration::from_millis(500);

/// The most partitions that start to read together. Unless the scans never end, the next wave waits
/// until most of them are done.
const WAVE_MAX: usize = 8192;

/// The most partitions that are being opened at once.
const OPENS_MAX: usize = 4096;

/// A wave starts without the partitions that are still being opened after a silence this long.
const STRAGGLER_WAIT: Duration = Duration::from_millis(100);

/// What the scans of all partitions share.
pub(super) struct Scans {
    pub(super) client: DataClient,
    pub(super) stream: String,
    pub(super) shared: Option<ReadGroup>,
    pub(super) is_followed: bool,
    pub(super) positions: Positions,
    /// How long to wait for records that exist, but that a transaction holds back.
    pub(super) timeout_after: Duration,
    pub(super) backlog: Arc<Backlog>,
    pub(super) events: UnboundedSender<Event>,
    /// When any scan has last got further.
    pub(super) progressed_at: Mutex<Instant>,
}

impl Scans {
    /// Reads each partition from its start.
    pub(super) async fn run(self: Arc<Scans>, starts: Vec<(u32, Start)>) {
        if let Err(error) = self.run_in_waves(starts).await {
            self.report(Event::Failed(error));
        }
    }

    /// Opens the partitions of a wave, and then starts to read them together. A node reads such a
    /// wave in one pass over its disk, but needs a read for each partition that comes alone.
    async fn run_in_waves(self: &Arc<Scans>, starts: Vec<(u32, Start)>) -> anyhow::Result<()> {
        let mut waiting = starts.into_iter();
        let mut opening = JoinSet::new();
        let mut wave = Vec::new();
        let mut reading = JoinSet::<Result<(), ClientError>>::new();
        loop {
            while opening.len() < OPENS_MAX.min(WAVE_MAX - wave.len())
                && let Some((partition, from)) = waiting.next()
            {
                opening.spawn(Scan { scans: self.clone(), partition, from }.open());
            }
            let has_room = self.is_followed || reading.len() <= WAVE_MAX / 4;
            let is_complete = opening.is_empty();
            let gathered = async {
                if !is_complete {
                    sleep(STRAGGLER_WAIT).await;
                }
            };
            tokio::select! {
                biased;
                Some(opened) = opening.join_next() => wave.extend(opened?.map_err(classify)?),
                Some(ended) = reading.join_next() => ended?.map_err(classify)?,
                () = gathered, if has_room && !wave.is_empty() => {
                    for (scan, reader) in wave.drain(..) {
                        reading.spawn(Scan::read_to_end(scan, reader));
                    }
                }
                else => return Ok(()),
            }
        }
    }

    pub(super) fn report(&self, event: Event) {
        // If the printer is gone, the command is ending.
        drop(self.events.send(event));
    }

    fn note_progress(&self) {
        *self.progressed_at.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    /// Returns whether a scan tries again after its call has failed. While other scans get further,
    /// the call may only have waited behind theirs.
    fn outlasts(&self, error: &ClientError) -> bool {
        let progressed_at = *self.progressed_at.lock().unwrap_or_else(PoisonError::into_inner);
        is_transient(error)
            && (self.is_followed || progressed_at.elapsed() < self.timeout_after / 2)
    }
}

/// Reads one partition in order.
struct Scan {
    scans: Arc<Scans>,
    partition: u32,
    from: Start,
}

impl Scan {
    /// Returns the scan with its reader, unless there is nothing to read.
    async fn open(self) -> Result<Option<(Scan, PartitionReader)>, ClientError> {
        let reader = loop {
            match self.try_open().await {
                Err(error) if self.scans.outlasts(&error) => sleep(UNREACHABLE_PAUSE).await,
                opened => break opened?,
            }
        };
        self.scans.note_progress();
        let has_records = reader.position() < reader.watermarks().committed;
        // Otherwise the position behind the records is stored.
        if !has_records && self.from == Start::Oldest && self.scans.positions.has_group() {
            let offset = reader.position();
            self.scans.report(Event::Began { partition: self.partition, offset });
        }
        let has_work = self.scans.is_followed || has_records;
        Ok(has_work.then_some((self, reader)))
    }

    async fn try_open(&self) -> Result<PartitionReader, ClientError> {
        let Scans { client, stream, shared, positions, is_followed, .. } = &*self.scans;
        let partition = self.partition;
        let mut reader = PartitionReader::open(client.clone(), stream, partition).await?;
        shared.iter().for_each(|group| reader.share(group));
        let Watermarks { committed, log_end, .. } = reader.watermarks();
        match self.from {
            Start::Oldest => {}
            Start::End => {
                let calls = TransactionCalls(client.clone());
                reader.seek(calls.stable_end(stream, partition, committed).await?);
            }
            from => reader.seek(from.offset_in(client, stream, partition).await?),
        }
        let offset = reader.position();
        // The partition was down at the join, and has come back without records that the group had
        // read. Or a Kafka client has stored this offset.
        if offset > log_end && positions.stored(partition).await.is_some() {
            return Err(DataError::PositionBeyondEnd { partition, offset, committed }.into());
        }
        if committed == 0 && !*is_followed {
            // A stream that is being restored can look empty, and refuses only reads.
            client.read(stream, partition, 0, 1, Duration::ZERO).await?;
        }
        Ok(reader)
    }

    /// Handles a partition that does not serve the records which it had when this command started.
    /// A transaction holds them back, or else they are lost.
    async fn end_early(&self, next: u64) -> Result<(), ClientError> {
        let partition = self.partition;
        let calls = TransactionCalls(self.scans.client.clone());
        if !matches!(calls.holding_back(&self.scans.stream, partition, next).await, Ok(Some(_))) {
            return Err(DataError::BeyondEnd { committed: next }.into());
        }
        self.scans.report(Event::HeldBack { partition, from: next });
        Ok(())
    }

    async fn read_to_end(self, mut reader: PartitionReader) -> Result<(), ClientError> {
        let scans = &*self.scans;
        let stream = &scans.stream;
        let partition = self.partition;
        let end = if scans.is_followed { u64::MAX } else { reader.watermarks().committed };
        let wait = if scans.is_followed { FOLLOW_WAIT } else { Duration::ZERO };
        // An offset that a node has reported exists, even if a new owner denies it before it is
        // ready.
        let mut is_known = !matches!(self.from, Start::Offset(_)) || !scans.is_followed;
        let mut wants_oldest = self.from == Start::Oldest;
        let mut missing_since = None;
        let mut has_warned = false;
        while reader.position() < end {
            let next = reader.position();
            let reading = scans.backlog.unless_full(reader.read(READ_BYTES, wait));
            let Some(answer) = reading.await else { continue };
            match answer {
                Ok(read) if !scans.is_followed && read.next_offset == next => {
                    if missing_since.get_or_insert_with(Instant::now).elapsed()
                        > scans.timeout_after
                    {
                        return self.end_early(next).await;
                    }
                    sleep(UNREACHABLE_PAUSE).await;
                }
                Ok(read) => {
                    is_known = true;
                    wants_oldest = false;
                    has_warned = false;
                    missing_since = None;
                    scans.note_progress();
                    scans.backlog.add(&read);
                    scans.report(Event::Read { partition, from: next, read });
                }
                Err(ClientError::Data(DataError::BelowLogStart { log_start })) => {
                    if !wants_oldest {
                        scans.report(Event::Trimmed { partition, from: next, to: log_start });
                    }
                    reader.seek(log_start);
                }
                // A group's consumer is fenced by the loss, and its next run goes back.
                Err(lost @ ClientError::Truncated { to, .. })
                    if scans.is_followed && !scans.positions.has_group() =>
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
                        < scans.timeout_after =>
                {
                    sleep(UNREACHABLE_PAUSE).await;
                }
                // The owner will come back, or another replica will take over.
                Err(error) if scans.outlasts(&error) => {
                    if !has_warned && scans.is_followed {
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
