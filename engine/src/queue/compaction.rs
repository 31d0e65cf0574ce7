//! Keeps a queue's log short: writes snapshots, copies old records forward, and trims.

use std::time::Duration;

use super::machine::Machine;
use super::records::{Records, encode_copy};
use crate::id::Offset;
use crate::keyed::StateError;
use crate::keyed::log::StateLog;

/// The time between two passes while the queue is in use.
const PASS_INTERVAL: Duration = Duration::from_secs(2);
/// Between passes, a snapshot follows this much log, which bounds the replay after a failover.
const SNAPSHOT_AFTER_BYTES: usize = 32 << 20;
/// The limits of the copies in one pass, during which the queue serves no requests.
const COPIED_RUNS_MAX: usize = 1024;
const COPIED_BYTES_FULL: usize = 8 << 20;

#[derive(Debug, Default)]
pub(super) struct Compaction {
    /// The monotonic time of the next pass. An idle queue has none.
    due: Option<Duration>,
    /// The cursor and the log end after the last pass. Only runs below that cursor are old.
    cursor: u64,
    log_end: Offset,
    /// The scanner's byte count at the last snapshot.
    scanned_bytes: usize,
}

impl Compaction {
    /// Schedules a pass if there may be work for one, and returns its time.
    pub(super) fn schedule(
        &mut self,
        machine: &Machine,
        log_end: Offset,
        now: Duration,
    ) -> Option<Duration> {
        if log_end != self.log_end || (machine.run_count() > 0 && machine.cursor() != self.cursor) {
            self.due.get_or_insert(now + PASS_INTERVAL);
        }
        self.due
    }

    /// Does the work that is due. The machine's changes must have been passed to the log.
    pub(super) async fn run(
        &mut self,
        (machine, log, records): (&mut Machine, &mut StateLog, &mut Records),
        (log_end, scanned_bytes): (Offset, usize),
        now: Duration,
    ) -> Result<(), StateError> {
        if self.due.take_if(|due| *due <= now).is_some() {
            let old_end = std::mem::replace(&mut self.cursor, machine.cursor());
            let has_copied = copy_forward(machine, log, records, old_end).await?;
            records.clear();
            if has_copied || log_end != self.log_end {
                let snapshot = log.snapshot(machine.pairs()).await?;
                log.trim(snapshot.start.min(Offset(machine.needed_start())));
                (self.log_end, self.scanned_bytes) = (snapshot.end, scanned_bytes);
            }
        } else if scanned_bytes - self.scanned_bytes > SNAPSHOT_AFTER_BYTES {
            log.snapshot(machine.pairs()).await?;
            self.scanned_bytes = scanned_bytes;
        }
        Ok(())
    }
}

/// Copies the records that keep many finished ones in the log. A copy counts only once the state
/// refers to it, so a crash in between leaves an attachment that nothing reads.
async fn copy_forward(
    machine: &mut Machine,
    log: &mut StateLog,
    records: &mut Records,
    old_end: u64,
) -> Result<bool, StateError> {
    let (mut bodies, mut ranges, mut bytes) = (Vec::new(), Vec::new(), 0);
    'runs: for (mut start, run) in machine.pinning(old_end, COPIED_RUNS_MAX) {
        while start < run.end {
            let chunk = records.of_run(start, run).await?;
            // A record that is damaged or too large stays, so copying later ones frees nothing.
            let copy = encode_copy(chunk.records(start..run.end), log.body_bytes_max());
            let Some((body, count)) = copy.filter(|_| bytes < COPIED_BYTES_FULL) else {
                break 'runs;
            };
            bytes += body.len();
            bodies.push(body);
            ranges.push(start..start + count);
            start += count;
        }
    }
    if bodies.is_empty() {
        return Ok(false);
    }
    for (offsets, copy) in ranges.into_iter().zip(log.attach(&bodies).await?) {
        machine.copied(offsets, copy.0);
    }
    machine.take_changes(|key, value| log.change(key, value));
    Ok(true)
}
