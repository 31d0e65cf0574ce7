//! Syncs the groups that were written without being made durable: large ones that nobody waits for. When, says
//! `group_commit.rs`.

use std::rc::Rc;
use std::sync::Arc;

use super::group_commit::{
    UNDURABLE_SYNCS_MAX, UNSYNCED_ARENA_SHARE, UNSYNCED_BYTES_MAX, Unsynced, is_sync_due,
};
use super::work::Work;
use crate::io::disk::{Disk, DiskError};
use crate::partition::log::{LogContext, LogState, PartitionLog};
use crate::partition::replication::follower::Following;
use crate::partition::write::pipeline::AckAt;

impl<D: Disk> PartitionLog<D> {
    /// Begins a sync of the oldest segment that has such groups, if one is due and none is on its way.
    pub(super) fn sync_if_due(self: &Rc<Self>) {
        let file = {
            let mut state = self.state.borrow_mut();
            if state.lifecycle.is_stopped() || state.store.in_flight.is_syncing() {
                return;
            }
            let Some(oldest) = state.store.in_flight.oldest_written() else { return };
            let segment = oldest.segment;
            let is_retiring = state
                .store
                .segments
                .retiring()
                .is_some_and(|full| full.writer.segment() == segment);
            let unsynced = Unsynced {
                bytes: state.store.in_flight.written_bytes(),
                bytes_max: self.unsynced_bytes_max(),
                is_awaited: state.awaits_durable() || is_retiring,
                is_writing: state.store.in_flight.submitted() > 0,
            };
            if !is_sync_due(unsynced) {
                return;
            }
            state.store.in_flight.begin_sync(|end| end.segment == segment);
            let written = state.store.segments.find_written(segment);
            written.and_then(|written| written.file.clone()).expect("it was written in this run")
        };
        self.context.counters.group_syncs.add(1);
        self.context.carry_out(Work::Sync { log: self.clone(), file });
    }

    /// Tells whether so much is not synced yet that more must not be written. Completions bring the next decision.
    pub(super) fn is_sync_behind(&self, state: &LogState<D>) -> bool {
        state.store.in_flight.undurable_bytes() >= UNDURABLE_SYNCS_MAX * self.unsynced_bytes_max()
    }

    fn unsynced_bytes_max(&self) -> usize {
        let arena = self.context.disk.arena();
        UNSYNCED_BYTES_MAX.min(arena.capacity_bytes() / UNSYNCED_ARENA_SHARE)
    }

    pub(super) fn complete_sync(self: &Rc<Self>, synced: Result<(), DiskError>) {
        match self.context.failure_of(synced) {
            None => {
                self.state.borrow_mut().store.in_flight.complete_sync();
                self.advance();
            }
            Some(error) => self.stop(error),
        }
        self.resume();
    }
}

impl<D: Disk> LogContext<D> {
    /// Why a sync proves nothing, if so: it failed, or [one before it](crate::io::FailedSyncs) did, on whichever shard and whatever for.
    pub(in crate::partition::store) fn failure_of(
        &self,
        synced: Result<(), DiskError>,
    ) -> Option<Arc<DiskError>> {
        match synced {
            Ok(()) => self.disk.failed_syncs().first().cloned(),
            Err(error) => Some(Arc::new(error)),
        }
    }

    /// Tells whether groups may be written now and synced later.
    pub(in crate::partition::store) fn may_sync_later(&self) -> bool {
        self.disk.failed_syncs().first().is_none()
    }
}

impl<D: Disk> LogState<D> {
    /// Tells whether somebody waits for what was admitted to be durable: an append, a change, or a group in the journal
    /// that counts only behind what lies before it.
    pub(super) fn awaits_durable(&self) -> bool {
        let is_leader_waiting = |own: &Following| own.is_awaited(self.sequencer.points().last());
        self.lifecycle.is_paused()
            || self.pipeline.acks(AckAt::Durable) > 0
            || !self.store.journaled.is_empty()
            || self.pipeline.acks(AckAt::Quorum) > 0
            || self.role.follower().is_some_and(is_leader_waiting)
    }
}
