//! Keeps a queue's log short: writes snapshots, copies old records forward, and trims.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use palisade_engine_format::id::Offset;

use super::machine::Machine;
use super::records::{Records, encode_copy};
use super::survey::Survey;
use crate::keyed::StateError;
use crate::keyed::log::StateLog;

/// The time between two passes while the queue is in use.
const PASS_INTERVAL: Duration = Duration::from_secs(2);
/// The time between two steps of a pass while no request arrives.
const STEP_INTERVAL: Duration = Duration::from_millis(1);
/// A snapshot follows at least this many times its size of log.
const LOG_BYTES_PER_SNAPSHOT_BYTE: usize = 2;
/// Between passes, a snapshot follows this much log, which bounds the replay after a failover.
const SNAPSHOT_AFTER_BYTES: usize = 32 << 20;
/// The limits of the copies in one step, during which the queue serves no requests.
const COPIED_RUNS_MAX: usize = 1024;
const COPIED_BYTES_FULL: usize = 4 << 20;

#[derive(Debug, Default)]
pub(super) struct Compaction {
    /// The monotonic time of the next pass. An idle queue has none.
    due: Option<Duration>,
    /// The cursor and the log end at the start of the last pass. Only runs below that cursor are
    /// old.
    cursor: u64,
    log_end: Offset,
    survey: Survey,
    /// The offsets of the runs that this pass has yet to copy.
    chosen: VecDeque<Range<u64>>,
    /// The size of the copies since the last trim.
    copied_bytes: usize,
}

impl Compaction {
    /// Schedules a pass if there may be work for one, and returns the time of the next step.
    pub(super) fn schedule(
        &mut self,
        machine: &Machine,
        log_end: Offset,
        now: Duration,
    ) -> Option<Duration> {
        if self.is_in_pass() {
            return Some(now + STEP_INTERVAL);
        }
        // A survey ends at the cursor of the pass before, so it takes two passes to see all runs.
        let has_unsurveyed = machine.run_count() > 0 && machine.cursor() != self.survey.end();
        if log_end != self.log_end || has_unsurveyed {
            self.due.get_or_insert(now + PASS_INTERVAL);
        }
        self.due
    }

    /// Does the work that is due. The machine's changes must have been passed to the log.
    pub(super) async fn run(
        &mut self,
        (machine, log, records): (&mut Machine, &mut StateLog, &mut Records),
        log_end: Offset,
        now: Duration,
    ) -> Result<(), StateError> {
        let starts = self.due.take_if(|due| *due <= now).is_some();
        if starts {
            self.survey.start(machine, std::mem::replace(&mut self.cursor, machine.cursor()));
            self.log_end = log_end;
        }
        let done = if starts || self.is_in_pass() {
            self.step(machine, log, records).await
        } else if log.replay_bytes() > SNAPSHOT_AFTER_BYTES {
            snapshot_if_paid_for(machine, log).await
        } else {
            Ok(())
        };
        match done {
            Err(error) if error.is_disk_full() => {
                self.end_pass();
                self.due.get_or_insert(now + PASS_INTERVAL);
                trim(machine, log).await
            }
            done => done,
        }
    }

    fn is_in_pass(&self) -> bool {
        self.survey.is_walking() || !self.chosen.is_empty()
    }

    fn end_pass(&mut self) {
        self.survey.stop();
        self.chosen.clear();
    }

    async fn step(
        &mut self,
        machine: &mut Machine,
        log: &mut StateLog,
        records: &mut Records,
    ) -> Result<(), StateError> {
        if self.chosen.is_empty() {
            self.chosen = self.survey.step(machine, records).await?.into();
        }
        self.copy_forward(machine, log, records).await?;
        // A long pass frees the originals as it goes, so that it needs little extra space.
        if !self.is_in_pass() || self.copied_bytes >= COPIED_BYTES_FULL {
            self.copied_bytes = 0;
            records.clear();
            snapshot_if_paid_for(machine, log).await?;
            trim(machine, log).await?;
        }
        Ok(())
    }

    /// Copies some of the chosen runs. A copy counts only once the state refers to it, so a crash
    /// in between leaves an attachment that nothing reads.
    async fn copy_forward(
        &mut self,
        machine: &mut Machine,
        log: &mut StateLog,
        records: &mut Records,
    ) -> Result<(), StateError> {
        let mut bodies = Vec::new();
        let mut ranges = Vec::new();
        while bodies.len() < COPIED_RUNS_MAX
            && self.copied_bytes < COPIED_BYTES_FULL
            && let Some(offsets) = self.chosen.pop_front()
        {
            let Some((start, run)) = machine.first_within(&offsets) else { continue };
            let found = records.of_run(start, run).await?.records(start..run.end);
            let Some((body, count)) = encode_copy(found, log.body_bytes_max()) else {
                // A record that is damaged or too large stays, so copying later ones frees nothing.
                self.end_pass();
                break;
            };
            self.copied_bytes += body.len();
            bodies.push(body);
            ranges.push(start..start + count);
            self.chosen.push_front(start + count..offsets.end);
        }
        if bodies.is_empty() {
            return Ok(());
        }
        for (offsets, copy) in ranges.into_iter().zip(log.attach(bodies).await?) {
            machine.copied(offsets, copy.0);
        }
        machine.take_changes(|key, value| log.change(key, value));
        log.write().await
    }
}

async fn snapshot_if_paid_for(machine: &mut Machine, log: &mut StateLog) -> Result<(), StateError> {
    if log.replay_bytes() >= LOG_BYTES_PER_SNAPSHOT_BYTE * machine.snapshot_bytes() {
        log.snapshot(machine.pairs()).await?;
        machine.note_stored();
    }
    Ok(())
}

/// Deletes the records that the committed state no longer needs.
async fn trim(machine: &Machine, log: &mut StateLog) -> Result<(), StateError> {
    log.flush().await?;
    if log.refusal().is_none() {
        log.trim(Some(Offset(machine.needed_start())));
    }
    Ok(())
}
