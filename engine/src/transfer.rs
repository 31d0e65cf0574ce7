//! Copies batches out of one log and into another, at the same offsets. This is the engine's part
//! of a backup. It changes with the backup's needs, so applications use `palisade-backup` instead.

use std::ops::Range;
use std::time::Duration;

use bytes::{Buf, Bytes};
use palisade_engine_format::compaction::{Gap, without_role};
use palisade_engine_format::id::{PartitionId, StreamId, StreamName};
use palisade_engine_protocol::AppendTerms;

use crate::error::{AppendError, BatchError, ChangeError, CreateError, FormatError, ReadError};
pub use crate::handles::Restoring;
use crate::handles::{Engine, Gate};
use crate::keyed::{StateError, entry};
use crate::partition::TruncationWatch;
pub use crate::queue::unfinished::{QueueReplay, UnfinishedJobs};
pub use crate::transactions::commit_hold::Held;
use crate::{
    AppendOptions, Isolation, Offset, Partition, RECORDS_PER_BATCH_MAX, Read, RecordBatch,
    StoredBatch, WallTime,
};

/// The payload of the batches that take the offsets below the log start, until they are trimmed.
const FILLER: &[u8] = b"PFILLER";

/// Committed batches, and the compaction marks that held during the whole read.
#[derive(Debug)]
pub struct Exported {
    /// The batches, in the order of their offsets.
    pub batches: Vec<StoredBatch>,
    /// The offset below which compaction may have removed tombstones.
    pub purged: u64,
    /// The offset up to which compaction has removed replaced records.
    pub cleaned: u64,
    /// The offset below which compaction may have removed records.
    pub horizon: u64,
}

/// The append times that imported batches get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendTimes {
    /// The times that the batches had in their first log.
    Original,
    /// The time of the import.
    New,
}

/// The reason why an import has stopped.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The log does not end where the import has left it.
    #[error("another writer has changed the log, which now ends at offset {end}")]
    Diverged {
        /// The end of the log.
        end: Offset,
    },
    /// A stream with another id has the name.
    #[error("another stream has this name")]
    NameTaken,
    /// The partition could not be created.
    #[error(transparent)]
    Create(#[from] CreateError),
    /// The input is damaged.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// A batch could not be built.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The log refused a batch.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The log could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The log could not be trimmed or configured.
    #[error(transparent)]
    Change(#[from] ChangeError),
}

/// Verifies batches that lie back to back.
///
/// # Errors
///
/// A batch is damaged or cut off.
pub fn split(mut bytes: Bytes) -> Result<Vec<StoredBatch>, FormatError> {
    let mut batches = Vec::new();
    while !bytes.is_empty() {
        let batch = StoredBatch::decode(&bytes)?;
        bytes.advance(batch.bytes().len());
        batches.push(batch);
    }
    Ok(batches)
}

/// Notices the truncations of a standalone engine, which a log's bounds do not show.
#[derive(Debug)]
pub struct Truncations(TruncationWatch);

impl Truncations {
    /// Starts to watch a partition.
    pub fn of(partition: &Partition) -> Truncations {
        Truncations(partition.watch_truncations())
    }

    /// Returns the lowest end since the last call.
    pub fn take(&self) -> Option<Offset> {
        self.0.take()
    }
}

/// Returns whether a queue, groups or keyed state is open on the partition. Such a log is valid
/// only up to a recent end, because its writer trims it up to its last snapshot.
pub fn has_open_state(partition: &Partition) -> bool {
    partition.has_open_state()
}

/// Returns the stream of an offline partition, if its name could be read.
pub fn offline_stream(engine: &Engine, id: PartitionId) -> Option<StreamName> {
    engine.offline_stream(id)
}

/// Returns the ends that logs of one engine had at one instant during the call.
///
/// A record that was appended because of another has a later append time. So the cut is made by
/// time, but it never leaves out a record that was committed before the call.
pub async fn ends_at_one_instant(partitions: &[Partition]) -> Vec<Result<Offset, ReadError>> {
    let earlier: Vec<_> = partitions.iter().map(|it| it.watermarks().committed).collect();
    let Some(now) = partitions.first().map(|it| it.clock().wall()) else { return Vec::new() };
    let mut ends = Vec::new();
    for (partition, earlier) in partitions.iter().zip(earlier) {
        ends.push(if partition.watermarks().committed == earlier {
            Ok(earlier)
        } else {
            partition.offset_at(now).await.map(|end| end.max(earlier))
        });
    }
    ends
}

/// Returns the stable offset, or `None` if the log has never taken part in a transaction.
pub fn stable_offset(partition: &Partition) -> Option<Offset> {
    partition.has_transactions().then(|| partition.stable_offset())
}

/// Makes the commits of a standalone engine wait for at most `length`, or lets them go on if that is
/// zero. Returns the state of each open coordinator.
///
/// # Errors
///
/// A coordinator cannot read its state.
pub async fn hold_commits(engine: &Engine, length: Duration) -> Result<Vec<Held>, StateError> {
    crate::transactions::hold_commits(engine, length).await
}

/// Prepares a node's replicas of a stream for [`AppendTimes::Original`]. Call it before each grant.
pub fn set_backdated(gate: &Gate, stream: StreamId, is_backdated: bool) {
    gate.backdated().set(stream, is_backdated);
}

/// Reads the batches from `from` on as they would be without transactions. It waits while an open
/// transaction holds `from` back.
///
/// # Errors
///
/// The errors of [`Partition::read`].
pub async fn export(
    partition: &Partition,
    from: Offset,
    bytes_max: usize,
) -> Result<Exported, ReadError> {
    let partition = &partition.clone().with_isolation(Isolation::Stable);
    // The timeout of an open transaction ends this wait.
    if (partition.stable_offset()..partition.watermarks().committed).contains(&from) {
        partition.wait_for(from).await?;
    }
    let exported = read_with_marks(partition, from, bytes_max).await?;
    // A pass may have joined a gap with the batches that the caller already has.
    let clip = |batch| Gap::clip(batch, from..Offset(u64::MAX), WallTime::UNKNOWN);
    let batches = exported.batches.iter().map(without_role).map(clip).collect();
    Ok(Exported { batches, ..exported })
}

/// Like [`export`], but returns the batches as they are stored, with their roles in transactions
/// and beyond the stable offset too.
///
/// # Errors
///
/// The errors of [`Partition::read`].
pub async fn export_raw(
    partition: &Partition,
    from: Offset,
    bytes_max: usize,
) -> Result<Exported, ReadError> {
    read_with_marks(&partition.clone().with_isolation(Isolation::Raw), from, bytes_max).await
}

async fn read_with_marks(
    partition: &Partition,
    from: Offset,
    bytes_max: usize,
) -> Result<Exported, ReadError> {
    let before = partition.compaction().await?;
    let read = partition.read_stored(Read { bytes_max, ..Read::from(from) }).await?;
    let after = partition.compaction().await?;
    Ok(Exported {
        batches: read.batches,
        purged: before.purged.max(after.purged).0,
        cleaned: before.cleaned.min(after.cleaned).0,
        horizon: before.horizon.max(after.horizon).0,
    })
}

/// Commits those of the batches that the log lacks, and makes it start at `start`. The call is safe
/// to repeat, but fails if the log ends among the batches with anything else.
///
/// # Errors
///
/// [`ImportError`]. The log keeps the batches that it has committed before the error.
pub async fn import(
    partition: &Partition,
    start: Offset,
    batches: Bytes,
    times: AppendTimes,
) -> Result<(), ImportError> {
    let time_of = |batch: &StoredBatch| match times {
        AppendTimes::Original if batch.append_time() != WallTime::UNKNOWN => batch.append_time(),
        _ => AppendTerms::NOW,
    };
    let batches = split(batches)?;
    let mut end = partition.sync().await?;
    let first = batches.first().map_or(start, StoredBatch::base_offset);
    if first <= start && end <= first {
        fill(partition, end..first, batches.first().map_or(AppendTerms::NOW, time_of)).await?;
        end = first;
    }
    let mut appender = partition.appender();
    for stored in batches {
        let base = stored.base_offset();
        let next = stored.next_offset();
        let batch =
            entry::for_another_log(&stored).unwrap_or_else(|| RecordBatch::copy_of(&stored))?;
        if base == end {
            let options = AppendOptions { client_time: stored.client_time(), ..at(base) };
            appender.backdate(time_of(&stored));
            appender.send(batch, options).await?;
            end = next;
        } else if next == end {
            check_last(partition, end, batch.payload()).await?;
        } else if next > end {
            return Err(ImportError::Diverged { end });
        }
    }
    appender.flush().await?;
    if first <= start && start > Offset::ZERO {
        partition.trim(start).await?;
    }
    Ok(())
}

/// Moves the end of a log without records across `offsets`.
async fn fill(
    partition: &Partition,
    offsets: Range<Offset>,
    time: WallTime,
) -> Result<(), ImportError> {
    let Range { start: mut end, end: to } = offsets;
    check_last(partition, end, FILLER).await?;
    if end == to {
        return Ok(());
    }
    match partition.start_at(to).await {
        Err(ChangeError::StandaloneOnly) => {}
        started => return Ok(started?),
    }
    let mut appender = partition.appender();
    appender.backdate(time);
    while end < to {
        let records = u32::try_from(to.0 - end.0).unwrap_or(u32::MAX).min(RECORDS_PER_BATCH_MAX);
        appender.send(RecordBatch::opaque(FILLER.into(), records)?, at(end)).await?;
        end.0 += u64::from(records);
    }
    Ok(appender.flush().await?)
}

async fn check_last(partition: &Partition, end: Offset, payload: &[u8]) -> Result<(), ImportError> {
    if end <= partition.watermarks().log_start {
        return Ok(());
    }
    let read = partition.read(Read { bytes_max: 1, ..Read::from(Offset(end.0 - 1)) }).await?;
    match read.batches.first() {
        Some(last) if last.payload() == payload => Ok(()),
        _ => Err(ImportError::Diverged { end }),
    }
}

fn at(offset: Offset) -> AppendOptions {
    AppendOptions { expected_offset: Some(offset), ..AppendOptions::default() }
}
