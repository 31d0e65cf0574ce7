//! The rules of a queue, as a state machine that does no I/O and reads no clock.
//!
//! Two offsets divide the log. Below `cursor`, a record is either in a run or finished. From
//! `cursor` to `scanned` lies the backlog, which is only counted; its delayed and dead records
//! already have runs. Nothing is known about the log after `scanned`.

use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;

use palisade_engine_format::WallTime;
use palisade_engine_format::id::{Offset, StreamId};

use super::headers::Death;
use super::lock_note::HeldLock;
use super::progress::Progress;
use super::receipt::GENERATION_SHIFT;
use super::run::{DeadReason, Phase, Run};
use super::run_table::RunTable;
use super::settings::{QueueSettings, microseconds};

/// The most runs of one partition. A run is a batch, or a part of one, that is in flight, delayed
/// or dead. At this limit the partition delivers no new records. Delays may use half of it.
pub const RUNS_MAX: usize = 1 << 18;
/// With this many delayed runs, a partition refuses further delays.
pub(super) const DELAYED_RUNS_FULL: usize = RUNS_MAX / 2;
/// With this many delayed and ready runs, the scan pauses. The margin is for the records that were
/// accepted before the scan had seen the earlier ones.
const SCANNED_RUNS_MAX: usize = RUNS_MAX / 8 * 7;
/// With this many runs beside the delayed ones, a record that arrives dead counts as an ordinary
/// one. A table that is full of runs in the backlog could never move its cursor again.
const DEAD_ARRIVALS_FULL: usize = RUNS_MAX / 4;
/// The size of a snapshot without runs, and of each run in it.
const SNAPSHOT_BYTES_MIN: usize = 82;
const SNAPSHOT_BYTES_PER_RUN: usize = 52;

/// How long records that could not be read wait for a repair.
const UNREADABLE_PAUSE: Duration = Duration::from_secs(5);
/// A wall clock that goes back by less than this only lengthens the waits by as much.
const CLOCK_STEP_MIN: Duration = Duration::from_secs(1);

pub(super) const SETTINGS_KEY: &[u8] = b"s";
pub(super) const PROGRESS_KEY: &[u8] = b"p";
/// Followed by the run's first offset, big-endian.
pub(super) const RUN_PREFIX: &[u8] = b"r";

/// What a consumer does with a record that it has received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Settlement {
    /// The record is done, and is never delivered again.
    Acknowledge,
    /// The work has failed. The record is retried after its backoff, or is dead if this was its
    /// last delivery.
    Release,
    /// The work can never succeed. The record is dead at once.
    Reject,
    /// The work was not started. The record is ready again, and this delivery does not count.
    Return,
    /// The work continues. The lock now ends after this time, or after the visibility for `None`.
    Extend(Option<Duration>),
}

/// The number of records in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueStats {
    /// Records that wait for a consumer.
    pub ready: u64,
    /// Records that a consumer has locked.
    pub in_flight: u64,
    /// Records that wait for their delay or their backoff.
    pub delayed: u64,
    /// Dead records that were not redriven, whether they are still here or were forwarded.
    pub dead: u64,
    /// The time since the append of the oldest record that is neither acknowledged nor dead.
    pub oldest_age: Option<Duration>,
    /// The offset that was last passed to [`Queue::note_redriven`](super::Queue::note_redriven).
    pub redriven_end: Offset,
    /// Whether new records are not delivered, because too many are delayed, in flight or dead.
    pub is_stalled: bool,
}

/// The new records that a queue has room for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Room {
    #[default]
    Any,
    Undelayed,
    None,
}

/// Delays follow the wall clock, because they outlive the process. Locks must not.
#[derive(Clone, Copy, Debug)]
pub(super) struct Now {
    pub(super) wall: WallTime,
    pub(super) monotonic: Duration,
}

#[derive(Debug)]
pub(super) struct Machine {
    settings: QueueSettings,
    progress: Progress,
    /// The cursor in the last changes, which is where a restart may continue.
    stored_cursor: u64,
    runs: RunTable,
    /// The latest wall time since the clock last went back.
    wall_last: WallTime,
    /// After the wall clock has gone back: the runs from this offset on may be due too late.
    unchecked_start: Option<u64>,
}

impl Machine {
    pub(super) fn new(settings: QueueSettings, start: u64) -> Machine {
        let progress = Progress { cursor: start, scanned: start, ..Progress::default() };
        Machine {
            settings,
            progress,
            stored_cursor: start,
            runs: RunTable::default(),
            wall_last: WallTime(0),
            unchecked_start: None,
        }
    }

    /// Rebuilds the machine from its stored pairs, with only the locks that were handed over.
    /// `settings` replace the stored ones. Returns `None` if the pairs are malformed or contradict
    /// each other.
    pub(super) fn load<'a>(
        pairs: impl Iterator<Item = (&'a [u8], &'a [u8])>,
        mut settings: Option<QueueSettings>,
        locks: impl Iterator<Item = HeldLock>,
        now: Now,
    ) -> Option<Machine> {
        let mut progress = None;
        let mut runs = Vec::new();
        for (key, value) in pairs {
            match key {
                PROGRESS_KEY => progress = Some(Progress::decode(value)?),
                SETTINGS_KEY => settings = settings.or(QueueSettings::decode(value)),
                _ => {
                    let start = u64::from_be_bytes(key.strip_prefix(RUN_PREFIX)?.try_into().ok()?);
                    runs.push((start, Run::decode(value)?));
                }
            }
        }
        // The previous owner's clock may have been ahead.
        let mut machine =
            Machine { progress: progress?, unchecked_start: Some(0), ..Machine::new(settings?, 0) };
        let mut last_end = 0;
        let Progress { cursor, scanned, .. } = machine.progress;
        let locks: HashMap<_, _> = locks.map(|held| (held.start, held)).collect();
        for (start, mut run) in runs {
            let is_ordered = last_end <= start && start < run.end && run.end <= scanned;
            if !is_ordered || (start..run.end).contains(&cursor) {
                return None;
            }
            last_end = run.end;
            if run.phase == Phase::Ready && run.deliveries > 0 {
                if let Some(held) = locks.get(&start) {
                    run.phase = Phase::Locked { lock: held.lock, until: now.monotonic + held.left };
                } else if run.deliveries >= machine.settings.deliveries_max {
                    run.phase = Phase::dead(DeadReason::TimedOut);
                }
            }
            machine.runs.insert(start, run);
        }
        machine.runs.take_changed();
        machine.stored_cursor = cursor;
        let generation = (machine.progress.lock_last >> GENERATION_SHIFT) + 1;
        machine.progress.lock_last = generation << GENERATION_SHIFT;
        Some(machine)
    }

    pub(super) fn settings(&self) -> &QueueSettings {
        &self.settings
    }

    /// Iterates over all stored pairs, for a snapshot.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        let fixed =
            [(PROGRESS_KEY, self.progress.encode()), (SETTINGS_KEY, self.settings.encode())];
        let runs = self.runs.from(0).map(|(start, run)| (run_key(start), run.encode()));
        fixed.into_iter().map(|(key, value)| (key.to_vec(), value)).chain(runs)
    }

    pub(super) fn snapshot_bytes(&self) -> usize {
        SNAPSHOT_BYTES_MIN + SNAPSHOT_BYTES_PER_RUN * self.runs.len()
    }

    /// Returns the locks, for a handover.
    pub(super) fn locks(&self, now: Now) -> Vec<HeldLock> {
        let held = |(start, run): (u64, Run)| match run.phase {
            Phase::Locked { lock, until } => {
                HeldLock { start, lock, left: until.saturating_sub(now.monotonic) }
            }
            _ => unreachable!("{run:?} is not locked"),
        };
        self.runs.locked().map(held).collect()
    }

    pub(super) fn run_count(&self) -> usize {
        self.runs.len()
    }

    pub(super) fn changed_runs(&self) -> usize {
        self.runs.changed_len()
    }

    /// Passes on the pairs that have changed, which must be stored atomically.
    pub(super) fn take_changes(&mut self, mut change: impl FnMut(&[u8], Option<&[u8]>)) {
        for start in self.runs.take_changed() {
            change(&run_key(start), self.runs.get(start).map(|run| run.encode()).as_deref());
        }
        change(PROGRESS_KEY, Some(&self.progress.encode()));
        self.note_stored();
    }

    /// Notes that the log has the current state.
    pub(super) fn note_stored(&mut self) {
        self.stored_cursor = self.progress.cursor;
    }

    pub(super) fn scanned(&self) -> u64 {
        self.progress.scanned
    }

    pub(super) fn may_scan(&self) -> bool {
        self.runs.delayed_len() + self.runs.ready_len() < SCANNED_RUNS_MAX
    }

    pub(super) fn room(&self) -> Room {
        match self.runs.delayed_len() {
            ..DELAYED_RUNS_FULL => Room::Any,
            DELAYED_RUNS_FULL..SCANNED_RUNS_MAX => Room::Undelayed,
            _ => Room::None,
        }
    }

    /// Counts the log up to `end`, which has `records` records without a delay.
    pub(super) fn scan(&mut self, records: u64, end: u64) {
        assert!(end >= self.progress.scanned, "the scan goes back to {end}");
        self.progress.waiting += records;
        self.progress.scanned = end;
        self.skip_runs();
    }

    /// Holds the next records of the log back, up to `end`.
    pub(super) fn scan_delayed(&mut self, end: u64, appended: WallTime, delay: Duration) {
        let phase = Phase::Delayed { due: later(appended, delay) };
        self.runs.insert(self.progress.scanned, Run::new(end, appended, phase));
        self.scan(0, end);
    }

    /// Makes the next records of the log dead, up to `end`.
    pub(super) fn scan_dead(&mut self, end: u64, appended: WallTime, death: Death) {
        let start = self.progress.scanned;
        if self.runs.len() - self.runs.delayed_len() >= DEAD_ARRIVALS_FULL {
            return self.scan(end - start, end);
        }
        let run = Run::new(end, appended, Phase::dead(death.reason));
        self.runs.insert(start, Run { deliveries: death.deliveries, ..run });
        self.scan(0, end);
    }

    /// Returns the first offset of the backlog, if there is a backlog and room for another run.
    pub(super) fn next_waiting(&self) -> Option<u64> {
        let Progress { cursor, scanned, .. } = self.progress;
        (cursor < scanned && self.runs.len() < RUNS_MAX).then_some(cursor)
    }

    /// Makes the start of the backlog ready. Its batch has records up to `records_end`, and ends at
    /// `batch_end`.
    pub(super) fn admit(&mut self, records_end: u64, batch_end: u64, appended: WallTime) {
        let start = self.progress.cursor;
        let end = self.within_backlog(records_end);
        if start < end {
            self.runs.insert(start, Run::new(end, appended, Phase::Ready));
            self.progress.waiting = self.progress.waiting.saturating_sub(end - start);
        } else {
            self.progress.cursor = self.within_backlog(batch_end);
        }
        self.skip_runs();
    }

    /// Sets the start of the backlog aside, because it cannot be read up to `end`.
    pub(super) fn admit_unreadable(&mut self, end: u64, now: Now) {
        let phase = Phase::Delayed { due: later(now.wall, UNREADABLE_PAUSE) };
        self.runs.insert(self.progress.cursor, Run::new(self.within_backlog(end), now.wall, phase));
        self.skip_runs();
    }

    fn within_backlog(&self, end: u64) -> u64 {
        let next_run = self.runs.from(self.progress.cursor).next();
        end.min(next_run.map_or(self.progress.scanned, |(start, _)| start))
    }

    fn skip_runs(&mut self) {
        let progress = &mut self.progress;
        while let Some(run) = self.runs.get(progress.cursor) {
            progress.cursor = run.end;
        }
        if progress.waiting == 0 || progress.cursor == progress.scanned {
            (progress.cursor, progress.waiting) = (progress.scanned, 0);
        }
        assert!(progress.cursor <= progress.scanned, "{progress:?}");
    }

    /// Returns the run to deliver next. A run in the backlog waits for the cursor, which must not
    /// find it gone and deliver it again.
    pub(super) fn next_ready(&self) -> Option<(u64, Run)> {
        self.runs.containing(self.runs.first_ready().filter(|start| *start < self.progress.cursor)?)
    }

    /// Returns a lock number that no answered delivery has had.
    pub(super) fn new_lock(&mut self) -> u64 {
        self.progress.lock_last += 1;
        self.progress.lock_last
    }

    /// Locks the start of a ready run, and returns the number of this delivery.
    pub(super) fn deliver(&mut self, offsets: Range<u64>, lock: u64, now: Now) -> u32 {
        let until = now.monotonic + self.settings.visibility;
        let deliver = |run: &mut Run| {
            assert_eq!(run.phase, Phase::Ready);
            run.phase = Phase::Locked { lock, until };
            run.deliveries = run.deliveries.saturating_add(1);
        };
        self.runs.update(offsets, deliver).deliveries
    }

    /// Pauses a part of a run that cannot be read.
    pub(super) fn postpone(&mut self, offsets: Range<u64>, now: Now) {
        let due = later(now.wall, UNREADABLE_PAUSE);
        self.runs.update(offsets, |run| run.phase = Phase::Delayed { due });
    }

    /// Drops a part of a run that has turned out to hold no records.
    pub(super) fn discard(&mut self, offsets: Range<u64>) {
        self.runs.cut(offsets);
    }

    /// Settles as many of `offsets` as `lock` holds in one run, and returns how many those are.
    pub(super) fn settle(
        &mut self,
        offsets: Range<u64>,
        lock: u64,
        how: Settlement,
        now: Now,
    ) -> u64 {
        let is_held = |(_, run): &(u64, Run)| match run.phase {
            Phase::Locked { lock: held, until } => held == lock && now.monotonic < until,
            _ => false,
        };
        let Some((_, run)) = self.runs.containing(offsets.start).filter(is_held) else { return 0 };
        let start = offsets.start;
        let end = offsets.end.min(run.end);
        let mut run = self.runs.cut(start..end);
        run.phase = match how {
            Settlement::Acknowledge => return end - start,
            Settlement::Release => self.retry(run.deliveries, DeadReason::Released, now),
            Settlement::Reject => Phase::dead(DeadReason::Rejected),
            Settlement::Return => {
                run.deliveries -= 1;
                Phase::Ready
            }
            Settlement::Extend(by) => Phase::Locked {
                lock,
                until: now.monotonic + by.unwrap_or(self.settings.visibility),
            },
        };
        self.runs.insert(start, run);
        end - start
    }

    fn retry(&self, deliveries: u32, reason: DeadReason, now: Now) -> Phase {
        if deliveries >= self.settings.deliveries_max {
            return Phase::dead(reason);
        }
        let waited =
            if reason == DeadReason::TimedOut { self.settings.visibility } else { Duration::ZERO };
        match self.settings.backoff(deliveries).saturating_sub(waited) {
            Duration::ZERO => Phase::Ready,
            pause => Phase::Delayed { due: later(now.wall, pause) },
        }
    }

    /// Restarts one wait that was set by a clock that was ahead. Returns whether there was one.
    fn restart_wait(&mut self, now: WallTime) -> bool {
        if later(now, CLOCK_STEP_MIN) < self.wall_last {
            (self.wall_last, self.unchecked_start) = (now, Some(0));
        }
        self.wall_last = self.wall_last.max(now);
        let too_late = |(start, run): (u64, Run)| {
            let Phase::Delayed { due } = run.phase else { return None };
            let wait = match run.deliveries {
                0 => Duration::from_micros(due.0.saturating_sub(run.appended.0)),
                deliveries => self.settings.backoff(deliveries).max(UNREADABLE_PAUSE),
            };
            (due > later(now, wait)).then(|| (start..run.end, later(now, wait)))
        };
        let found = self.unchecked_start.and_then(|start| self.runs.from(start).find_map(too_late));
        self.unchecked_start = found.as_ref().map(|(offsets, _)| offsets.end);
        let Some((offsets, due)) = found else { return false };
        self.runs.update(offsets, |run| {
            (run.appended, run.phase) = (run.appended.min(now), Phase::Delayed { due })
        });
        true
    }

    /// Takes one step that time has made necessary, such as ending a lock or a delay. Returns
    /// whether there was one.
    pub(super) fn expire(&mut self, now: Now) -> bool {
        if self.restart_wait(now.wall) {
            return true;
        }
        let lock = self.runs.first_expiry().filter(|(until, _)| *until <= now.monotonic);
        let delay = self.runs.first_due().filter(|(due, _)| *due <= now.wall);
        let start = lock.map(|(_, start)| start).or(delay.map(|(_, start)| start));
        let Some((start, run)) = start.and_then(|start| self.runs.containing(start)) else {
            return false;
        };
        let phase = match run.phase {
            Phase::Locked { .. } => self.retry(run.deliveries, DeadReason::TimedOut, now),
            _ => Phase::Ready,
        };
        self.runs.update(start..run.end, |run| run.phase = phase);
        true
    }

    /// Returns the time until the next lock or delay ends.
    pub(super) fn next_expiry(&self, now: Now) -> Option<Duration> {
        let lock = self.runs.first_expiry().map(|(until, _)| until.saturating_sub(now.monotonic));
        let delay = self.runs.first_due().map(|(due, _)| due.0.saturating_sub(now.wall.0));
        lock.into_iter().chain(delay.map(Duration::from_micros)).min()
    }

    /// Returns the first dead run that can be forwarded and ends after `from`. As in
    /// [`next_ready`](Self::next_ready), a run in the backlog waits for the cursor.
    pub(super) fn next_dead(&self, from: u64) -> Option<(u64, Run)> {
        let start = self.runs.containing(from).map_or(from, |(start, _)| start);
        self.runs
            .containing(self.runs.next_dead(start).filter(|start| *start < self.progress.cursor)?)
    }

    /// Stops offering a part of a dead run as dead letters. It stays in the queue.
    pub(super) fn mark_stuck(&mut self, offsets: Range<u64>) {
        self.runs.update(offsets, |run| {
            if let Phase::Dead { is_stuck, .. } = &mut run.phase {
                *is_stuck = true;
            }
        });
    }

    /// Drops a record that the dead-letter stream has, unless it was redriven meanwhile.
    pub(super) fn forwarded(&mut self, offset: u64) {
        if self
            .runs
            .containing(offset)
            .is_some_and(|(_, run)| matches!(run.phase, Phase::Dead { .. }))
        {
            self.runs.cut(offset..offset + 1);
            self.progress.forwarded += 1;
        }
    }

    /// Revives the first dead run at or after `from`, and returns its offsets.
    pub(super) fn redrive(&mut self, from: u64) -> Option<Range<u64>> {
        let (start, run) =
            self.runs.from(from).find(|(_, it)| matches!(it.phase, Phase::Dead { .. }))?;
        self.runs.update(start..run.end, |run| (run.phase, run.deliveries) = (Phase::Ready, 0));
        Some(start..run.end)
    }

    pub(super) fn note_redriven(&mut self, records: u64, end: Offset) {
        self.progress.forwarded = self.progress.forwarded.saturating_sub(records);
        self.progress.redriven_end = end.0;
    }

    /// Notes that the next dead letters go to `stream`, at or after `end`. Returns whether that has
    /// changed anything.
    pub(super) fn note_letter_stream(&mut self, stream: StreamId, end: Offset) -> bool {
        let before = self.progress;
        let progress = &mut self.progress;
        if progress.letter_stream.replace(stream).is_some_and(|known| known != stream) {
            (progress.forwarded, progress.redriven_end) = (0, 0);
        }
        // A log that was recovered after a loss uses some offsets again.
        progress.redriven_end = progress.redriven_end.min(end.0);
        *progress != before
    }

    /// Returns the lowest offset that the queue may still read, also after a restart.
    pub(super) fn needed_start(&self) -> u64 {
        let runs = self.runs.from(0).map(|(start, run)| run.copy.unwrap_or(start));
        runs.fold(self.stored_cursor, u64::min)
    }

    pub(super) fn cursor(&self) -> u64 {
        self.progress.cursor
    }

    /// Returns the offsets of the runs whose records lie below `end`, each after the offset at
    /// which its records lie, in the order of the log.
    pub(super) fn located_below(&self, end: u64) -> Vec<(u64, Range<u64>)> {
        let runs =
            self.runs.from(0).map(|(start, run)| (run.copy.unwrap_or(start), start..run.end));
        let mut old: Vec<_> = runs.filter(|(location, _)| *location < end).collect();
        old.sort_by_key(|(location, _)| *location);
        old
    }

    /// Returns the first part of a run that lies within `offsets`. Runs are split and never joined,
    /// so this finds what is left of an earlier run.
    pub(super) fn first_within(&self, offsets: &Range<u64>) -> Option<(u64, Run)> {
        let containing = self.runs.containing(offsets.start).map(|(_, run)| (offsets.start, run));
        containing.or_else(|| self.runs.from(offsets.start).next()).filter(|it| it.0 < offsets.end)
    }

    /// Notes that the attachment at `copy` holds these records of one run.
    pub(super) fn copied(&mut self, offsets: Range<u64>, copy: u64) {
        self.runs.update(offsets, |run| run.copy = Some(copy));
    }

    /// The age is right only if the backlog is empty or some run is [ready](Self::next_ready).
    pub(super) fn stats(&self, now: Now) -> QueueStats {
        let counts = self.runs.counts();
        let oldest = self.runs.from(0).find(|(_, run)| !matches!(run.phase, Phase::Dead { .. }));
        let age =
            |(_, run): (u64, Run)| Duration::from_micros(now.wall.0.saturating_sub(run.appended.0));
        QueueStats {
            ready: counts.ready + self.progress.waiting,
            in_flight: counts.locked,
            delayed: counts.delayed,
            dead: counts.dead + self.progress.forwarded,
            oldest_age: oldest.map(age),
            redriven_end: Offset(self.progress.redriven_end),
            is_stalled: self.room() == Room::None
                || (self.runs.len() >= RUNS_MAX && self.next_ready().is_none()),
        }
    }
}

fn run_key(start: u64) -> Vec<u8> {
    [RUN_PREFIX, &start.to_be_bytes()].concat()
}

fn later(time: WallTime, by: Duration) -> WallTime {
    WallTime(time.0.saturating_add(microseconds(by)))
}
