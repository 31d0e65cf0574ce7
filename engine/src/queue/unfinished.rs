//! Finds the unfinished jobs in a copy of a queue's log, in two passes over its batches. No I/O.

#![expect(clippy::missing_errors_doc, reason = "internal to backups")]

use std::collections::BTreeMap;

use palisade_engine_format::id::Offset;
use palisade_engine_format::{
    Record, RecordBatch, RecordBatchBuilder, RecordLayout, StoredBatch, WallTime,
};

use super::headers::{DEAD_HEADER, DELAY_HEADER, Death, delay_of};
use super::machine::{PROGRESS_KEY, RUN_PREFIX};
use super::progress::Progress;
use super::run::{Phase, Run};
use super::settings::microseconds;
use crate::keyed::StateError;
use crate::keyed::entry::{Entry, Purpose};
use crate::keyed::replay::Replay;

/// The first pass, which rebuilds the queue's state.
#[derive(Debug)]
pub struct QueueReplay {
    replay: Replay,
    log_start: Offset,
}

/// The second pass.
#[derive(Debug, Default)]
pub struct UnfinishedJobs {
    cursor: u64,
    runs: BTreeMap<u64, Run>,
}

impl QueueReplay {
    /// Begins at the start of the log.
    pub fn new(log_start: Offset) -> QueueReplay {
        QueueReplay { replay: Replay::new(Purpose::Queue), log_start }
    }

    /// Takes the next batch.
    pub fn apply(&mut self, batch: &StoredBatch) -> Result<(), StateError> {
        self.replay.apply(batch, self.log_start)
    }

    /// Ends at the end of the log.
    pub fn finish(self) -> Result<UnfinishedJobs, StateError> {
        let Some(state) = self.replay.finish()? else { return Ok(UnfinishedJobs::default()) };
        let decode = || {
            let mut runs = BTreeMap::new();
            for (key, value) in state.table.scan(RUN_PREFIX, None) {
                let start = key.strip_prefix(RUN_PREFIX)?.try_into().ok()?;
                runs.insert(u64::from_be_bytes(start), Run::decode(value)?);
            }
            let cursor = Progress::decode(state.table.get(PROGRESS_KEY)?)?.cursor;
            Some(UnfinishedJobs { cursor, runs })
        };
        decode().ok_or(StateError::Undecodable { offset: state.snapshot_start })
    }
}

impl UnfinishedJobs {
    /// Returns the unfinished jobs of a batch, each with the delay that it has left at `now`. Dead
    /// jobs get a header, which holds only if `producer_id` appends them. So the jobs may need more
    /// than one batch.
    pub fn jobs_in(
        &self,
        stored: &StoredBatch,
        now: WallTime,
        producer_id: u64,
    ) -> Result<Vec<RecordBatch>, StateError> {
        let offset = stored.base_offset();
        let jobs = match Entry::of(stored).map(|entry| entry.attachment()) {
            None => self.select(stored, None, now, producer_id),
            Some(None) => Some(Vec::new()),
            Some(Some(body)) => StoredBatch::decode(&body)
                .ok()
                .and_then(|copy| self.select(&copy, Some(offset.0), now, producer_id)),
        };
        jobs.ok_or(StateError::Undecodable { offset })
    }

    fn select(
        &self,
        batch: &StoredBatch,
        copy: Option<u64>,
        now: WallTime,
        producer_id: u64,
    ) -> Option<Vec<RecordBatch>> {
        let mut jobs = Vec::new();
        for (Offset(offset), record) in batch.full_records().ok()? {
            let run = self.runs.range(..=offset).next_back().map(|(_, run)| *run);
            let delay = delay_of(&record).map_or(0, microseconds);
            let (due, death) = match run.filter(|run| offset < run.end) {
                Some(run) if run.copy != copy => continue,
                Some(Run { phase: Phase::Delayed { due }, .. }) => (due.0, None),
                Some(Run { phase: Phase::Dead { reason, .. }, deliveries, .. }) => {
                    (0, Some(Death { reason, deliveries }))
                }
                Some(_) => (0, None),
                None if copy.is_some() || offset < self.cursor => continue,
                None => (
                    batch.append_time().0.saturating_add(delay),
                    Death::of(&record, batch.producer().id),
                ),
            };
            let left_ms = (due.saturating_sub(now.0).min(delay) / 1000).to_string();
            let kept = record.headers().filter(|(name, _)| *name != DEAD_HEADER);
            let headers = Vec::from_iter(kept.map(|(name, value)| {
                (name, if delay > 0 && name == DELAY_HEADER { left_ms.as_bytes() } else { value })
            }));
            let job = match batch.encoding().layout {
                RecordLayout::Plain => Record::new(record.value()),
                _ => record.with_headers(&headers),
            };
            if let Some(value) = death.map(|death| death.to_value(producer_id)) {
                let marked = [&headers[..], &[(DEAD_HEADER, value.as_bytes())]].concat();
                // A job at the limit of its size has no room for the header, but must not be lost.
                if push(&mut jobs, &job.with_headers(&marked)).is_some() {
                    continue;
                }
            }
            push(&mut jobs, &job)?;
        }
        Some(jobs.into_iter().map(RecordBatchBuilder::finish).collect())
    }
}

/// Adds a job to the last batch, or else to a new one. Returns `None` if it fits into no batch.
fn push(batches: &mut Vec<RecordBatchBuilder>, job: &Record<'_>) -> Option<()> {
    if batches.last_mut().is_none_or(|last| last.push_record(job).is_err()) {
        let mut batch = RecordBatch::builder();
        batch.push_record(job).ok()?;
        batches.push(batch);
    }
    Some(())
}
