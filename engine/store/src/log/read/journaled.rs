//! Reads the journal entries of a packed partition that its tail cache no longer has.

use std::ops::Range;
use std::path::PathBuf;

use bytes::Bytes;
use futures_util::stream::{self, StreamExt};
use palisade_engine_format::WallTime;
use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::pack::Run;
use palisade_engine_format::runs::BatchRuns;
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::DiskFile;

use super::disk_read::segment_read_error;
use super::packed::READ_BYTES_MAX;
use crate::error::ReadError;
use crate::log::StoredLog;
use crate::parts::device::gate::ReadPriority;
use crate::parts::pack::run_reader::{READS_AT_ONCE, take_batches};
use crate::parts::pack::writer::describe_entry;
use crate::parts::segment::SegmentReadError;

enum RunSource {
    Memory(Bytes),
    File(AnyFile),
}

/// Reads `offsets`, up to `bytes_max` but at least one batch, and verifies the checksums. Also
/// returns the offset after the batches. Returns `None` if the first offset is not read from the
/// journal, which a flush can also cause during the read.
pub(super) async fn read_journaled(
    log: &StoredLog,
    offsets: Range<Offset>,
    bytes_max: usize,
) -> Result<Option<(BatchRuns, Offset)>, ReadError> {
    let is_in_journal = || log.state.borrow().is_read_from_journal(offsets.start);
    if !is_in_journal() {
        return Ok(None);
    }
    let gate = &log.store.env.gate;
    let bytes_max = bytes_max.min(gate.window_bytes().unwrap_or(usize::MAX)).min(READ_BYTES_MAX);
    let _permit = gate.acquire(bytes_max.max(1), ReadPriority::Demand).await;
    let io = &log.store.packs.reader.io;
    let load = async |(run, source): (Run, RunSource)| match source {
        RunSource::Memory(bytes) => (PathBuf::new(), run, Ok(bytes)),
        RunSource::File(file) => {
            let bytes = io.read_shared(&file, run.position, run.bytes as usize).await;
            (file.path().to_path_buf(), run, bytes)
        }
    };
    let runs = find_runs(log, offsets.clone(), bytes_max);
    let loaded = stream::iter(runs).map(load).buffered(READS_AT_ONCE);
    let read = take_batches(loaded, offsets.clone(), bytes_max).await;
    // After a flush, the file may have been collected and reused.
    if !is_in_journal() {
        return Ok(None);
    }
    // Only the records of a pack can be repaired, or be scanned for many partitions at once.
    let is_damaged = matches!(read, Err(SegmentReadError::Corrupt { .. }));
    let is_far_behind = log.store.journal.borrow().has_outgrown_memory();
    if is_damaged || (is_far_behind && !log.store.flusher.is_running()) {
        log.request_flush_if_durable(&log.state.borrow());
    }
    read.map(Some).map_err(segment_read_error)
}

fn find_runs(log: &StoredLog, offsets: Range<Offset>, bytes_max: usize) -> Vec<(Run, RunSource)> {
    let frames = &log.store.journal.borrow().frames;
    let mut runs = Vec::new();
    let mut bytes = 0;
    for entry in log.state.borrow().journaled.entries_in(frames, offsets) {
        bytes += entry.bytes();
        if bytes > bytes_max && !runs.is_empty() {
            break;
        }
        let source = match entry.in_file() {
            Some(batches) => RunSource::File(batches.file.clone()),
            None => RunSource::Memory(Bytes::copy_from_slice(frames.batches(entry))),
        };
        runs.push((describe_entry(SegmentId(0), frames, entry).1, source));
    }
    runs
}

/// The result of one step of a search by time.
pub(super) enum TimeSearch {
    Found(Offset),
    ContinueAt(Offset),
    /// These records cannot be read. The search continues after them.
    Damaged(Range<Offset>),
}

/// Looks for the first batch of `offsets` that was appended at or after `time`. The first offset
/// must be read from the journal.
pub(super) async fn find_journaled_time(
    log: &StoredLog,
    offsets: Range<Offset>,
    time: WallTime,
) -> Result<TimeSearch, ReadError> {
    let late_entry = {
        let frames = &log.store.journal.borrow().frames;
        let entries = log.state.borrow().journaled.entries_in(frames, offsets.clone());
        let mut runs = entries.iter().map(|entry| describe_entry(SegmentId(0), frames, entry).1);
        runs.find(|run| run.last_time >= time)
    };
    let Some(run) = late_entry else { return Ok(TimeSearch::ContinueAt(offsets.end)) };
    let from = run.base_offset.max(offsets.start);
    match read_journaled(log, from..run.next_offset, READ_BYTES_MAX).await {
        Ok(Some((runs, next_offset))) => {
            let batches = runs.decode();
            let found = batches.iter().find(|batch| batch.append_time() >= time);
            Ok(found.map_or(TimeSearch::ContinueAt(next_offset), |batch| {
                TimeSearch::Found(batch.base_offset())
            }))
        }
        Ok(None) => Ok(TimeSearch::ContinueAt(offsets.start)),
        Err(ReadError::Corrupt { offsets, .. }) => Ok(TimeSearch::Damaged(offsets)),
        Err(error) => Err(error),
    }
}
