//! Periodically writes the high watermarks of replicated partitions to their checkpoints.
//!
//! A replica halts when it is asked to truncate committed records (`PROTOCOL.md` 15), but after a
//! kill it knows only the high watermark in its checkpoint. Appends never wait for these writes.
//! They are rate-limited per shard, so with many partitions each is saved less often.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use crate::id::{Offset, PartitionId};
use crate::partition::context::LogContext;
use crate::partition::log::PartitionLog;
use crate::resources::Duty;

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
    unsaved: BTreeMap<PartitionId, (Offset, u32)>,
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
        due.sort_unstable();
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
        let (context, runtime) = (Rc::downgrade(self), self.runtime.clone());
        self.runtime.spawn(Box::pin(async move {
            let mut schedule = Schedule::default();
            loop {
                runtime.sleep(ROUND_PAUSE).await;
                let Some(context) = context.upgrade().filter(|it| !it.store.is_closing()) else {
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
            if log.stored.is_persisting() || log.unsaved_committed().is_some() {
                log.watch(Duty::SaveCommitted);
            }
        }
        logs.iter().filter(|log| due.contains(&log.id)).map(Rc::downgrade).collect()
    }
}

impl PartitionLog {
    /// The committed offset, if the checkpoint has a lower one. A sole replica never needs saving,
    /// because it treats its whole log as committed.
    fn unsaved_committed(&self) -> Option<Offset> {
        let state = self.state.borrow();
        let is_replicated = state.fence.descriptor().is_some_and(|it| it.set.members.len() > 1);
        let is_open = !self.stored.lifecycle.has_ended();
        let committed =
            state.sequencer.watermarks().committed.min(state.sequencer.watermarks().durable);
        // Skip the partition while a checkpoint is being written, which already has a recent
        // offset.
        let saved = self.stored.saved_committed()?;
        (is_replicated && is_open && committed > saved).then_some(committed)
    }

    async fn save_committed(&self) {
        // Do not make other partitions wait for a long change to this one. A later round retries.
        let Ok(_changing) = self.stored.changing.try_lock() else { return };
        if self.unsaved_committed().is_some()
            && let Err(error) = self.stored.persist_state().await
        {
            tracing::warn!(partition = %self.id, %error, "the committed offset was not saved");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{PartitionIndex, StreamId};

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
