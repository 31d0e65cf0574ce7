//! The periodic duties of a shard towards its partitions. None of them walks all partitions.
//!
//! Code that changes a partition calls `note_changed`. The next inspection lists the partition for
//! the slower duties that concern it, and each duty keeps it for as long as there is work.
//!
//! Periodically writes the high watermarks of replicated partitions to their checkpoints.
//!
//! A replica halts when it is asked to truncate committed records (`PROTOCOL.md` 15), but after a
//! kill it knows only the high watermark in its checkpoint. Appends never wait for these writes.
//! They are rate-limited per shard, so with many partitions each is saved less often.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use palisade_engine_format::id::{Offset, PartitionId};
use palisade_engine_store::Inspection;

use super::Compactor;
use super::context::LogContext;
use super::log::PartitionLog;
use super::schedule::watch_lists::Duty;

/// The time between two rounds. An idle partition is saved in the second round that sees it.
const ROUND_PAUSE: Duration = Duration::from_millis(750);
/// The number of rounds after which a partition is saved even though it keeps committing.
const BUSY_ROUNDS: u32 = 12;
/// The most checkpoints that a shard writes in one round, one after the other.
const SAVED_PER_ROUND_MAX: usize = 16;

/// Decides which partitions to save. No I/O.
#[derive(Debug, Default)]
struct Schedule {
    /// Each partition's committed offset in the last round, and the number of rounds it has been
    /// unsaved.
    unsaved: HashMap<PartitionId, (Offset, u32)>,
}

impl Schedule {
    /// Takes the committed offsets that are currently unsaved, and returns the partitions to save.
    fn round(&mut self, unsaved: impl Iterator<Item = (PartitionId, Offset)>) -> Vec<PartitionId> {
        let before = std::mem::take(&mut self.unsaved);
        let mut due = Vec::new();
        for (id, committed) in unsaved {
            let known = before.get(&id);
            let rounds = known.map_or(0, |(_, rounds)| rounds.saturating_add(1));
            if known.is_some_and(|(last, _)| *last == committed) || rounds >= BUSY_ROUNDS {
                due.push((Reverse(rounds), id));
            }
            self.unsaved.insert(id, (committed, rounds));
        }
        due.sort();
        due.truncate(SAVED_PER_ROUND_MAX);
        for (_, id) in &due {
            self.unsaved.remove(id);
        }
        due.into_iter().map(|(_, id)| id).collect()
    }
}

impl LogContext {
    /// Saves committed offsets for as long as the shard runs, if it belongs to a cluster.
    pub(crate) fn save_committed_in_background(self: &Rc<Self>) {
        if self.is_standalone() {
            return;
        }
        let context = Rc::downgrade(self);
        let runtime = self.runtime.clone();
        self.runtime.spawn(Box::pin(async move {
            let mut schedule = Schedule::default();
            loop {
                runtime.sleep(ROUND_PAUSE).await;
                let Some(context) = context.upgrade().filter(|it| !it.store.env.is_closing())
                else {
                    return;
                };
                for log in context.due_logs(&mut schedule).iter().filter_map(Weak::upgrade) {
                    log.save_committed().await;
                }
            }
        }));
    }

    fn due_logs(&self, schedule: &mut Schedule) -> Vec<Weak<PartitionLog>> {
        let logs: Vec<_> = self.watched.take(Duty::SaveCommitted).collect();
        let unsaved = logs.iter().filter_map(|log| Some((log.id, log.unsaved_committed()?)));
        let due = schedule.round(unsaved);
        for log in &logs {
            if log.stored.saved_committed().is_none() || log.unsaved_committed().is_some() {
                log.watch(Duty::SaveCommitted);
            }
        }
        logs.iter().filter(|log| due.contains(&log.id)).map(Rc::downgrade).collect()
    }
}

impl PartitionLog {
    /// Lists the partition for the next inspection.
    #[inline]
    pub(crate) fn note_changed(&self) {
        self.watch(Duty::Inspect);
    }

    #[inline]
    pub(crate) fn watch(&self, duty: Duty) {
        self.context.watched.add(duty, self);
    }

    /// Returns whether a new record can give the shard's watchdog something to do.
    pub(crate) fn has_duties(&self) -> bool {
        !self.state.borrow().role.is_sole() || self.stored.settings().retention.is_limited()
    }

    /// Updates the partition's gauges and lists it for its duties. Returns when its oldest write in
    /// flight was submitted, on CLOCK_BOOTTIME.
    fn inspect(&self) -> Option<Duration> {
        let state = self.state.borrow();
        let Inspection { preallocated_bytes, oldest_write } = self.stored.inspect();
        self.status.set_preallocated(preallocated_bytes);
        // The failed write of a stopped log stays at the front of its queue.
        if self.has_ended() {
            return None;
        }
        let duties = [
            (Duty::Inspect, oldest_write.is_some()),
            (Duty::SampleLag, state.role.is_leader()),
            (Duty::Repair, self.stored.damage().is_some()),
            (Duty::Retention, self.stored.settings().retention.is_limited()),
            (Duty::Compaction, self.stored.needs_keys()),
            (Duty::SaveCommitted, !self.context.is_standalone()),
        ];
        for (duty, _) in duties.into_iter().filter(|(_, is_needed)| *is_needed) {
            self.watch(duty);
        }
        oldest_write
    }

    /// The committed offset, if the checkpoint has a lower one. A sole replica never needs saving,
    /// because it treats its whole log as committed.
    fn unsaved_committed(&self) -> Option<Offset> {
        let state = self.state.borrow();
        let is_replicated = state.fence.descriptor().is_some_and(|it| it.set.members.len() > 1);
        let is_open = !self.has_ended();
        let committed =
            state.sequencer.watermarks().committed.min(state.sequencer.watermarks().durable);
        // Skip the partition while a checkpoint is being written, which already has a recent
        // offset.
        let saved = self.stored.saved_committed()?;
        (is_replicated && is_open && committed > saved).then_some(committed)
    }

    async fn save_committed(&self) {
        // Do not make other partitions wait for a long change to this one. A later round retries.
        let Some(change) = self.stored.try_change() else { return };
        if self.unsaved_committed().is_some()
            && let Err(error) = change.save().await
        {
            tracing::warn!(partition = %self.id, %error, "the committed offset was not saved");
        }
    }
}

impl LogContext {
    /// Inspects the partitions that have changed, and publishes the shard's gauges. Lease renewals
    /// report a stalled disk by the age of the oldest write.
    pub(crate) fn inspect_changed(&self) {
        let oldest = self.watched.take(Duty::Inspect).filter_map(|log| log.inspect());
        let oldest = oldest.chain(self.store.oldest_write()).min();
        let micros =
            oldest.map_or(0, |at| u64::try_from(at.as_micros()).unwrap_or(u64::MAX).max(1));
        self.counters.oldest_write_us.set(micros);
        self.store.publish_preallocated();
    }

    /// Samples the replica lag of the owned partitions that have changed or are lagging. The
    /// previous round was at `before`. Both times are on CLOCK_BOOTTIME.
    pub(crate) fn sample_lag(&self, before: Duration, now: Duration) {
        self.watched.take(Duty::SampleLag).for_each(|log| log.sample_lag(before, now));
    }

    /// Starts or retries the repair of damaged segments.
    pub(crate) fn start_repairs(&self) {
        self.watched.take(Duty::Repair).for_each(|log| log.repair_if_due());
    }

    pub(crate) fn start_compaction(&self) {
        self.watched.take(Duty::Compaction).for_each(|log| Compactor(log).start_if_due());
    }

    /// Starts retention for the partitions that have changed, or whose oldest record has expired.
    pub(crate) fn start_retention(&self) {
        if self.retention.has_timers() {
            let now = self.retention_time();
            while let Some(log) = self.retention.pop_expired(now) {
                log.watch(Duty::Retention);
            }
        }
        self.watched.take(Duty::Retention).for_each(|log| log.apply_retention_if_due());
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::{PartitionIndex, StreamId};

    use super::*;

    fn id(index: u32) -> PartitionId {
        PartitionId { stream: StreamId(1), index: PartitionIndex(index) }
    }

    #[test]
    fn busy_partition_is_saved_rarely() {
        let mut schedule = Schedule::default();

        let is_saved =
            |round: &u64| !schedule.round([(id(0), Offset(*round))].into_iter()).is_empty();
        let saved: Vec<u64> = (0..30).filter(is_saved).collect();

        assert_eq!(saved, [12, 25]);
    }

    #[test]
    fn many_idle_partitions_take_turns_within_the_bound() {
        let mut schedule = Schedule::default();
        let mut round = || schedule.round((0..32).map(|index| (id(index), Offset(5))));

        assert_eq!(round(), []);
        assert_eq!(round(), (0..16).map(id).collect::<Vec<_>>());
        assert_eq!(round(), (16..32).map(id).collect::<Vec<_>>());
    }
}
