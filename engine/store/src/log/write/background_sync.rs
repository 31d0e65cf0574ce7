//! Deferred fsyncs of large groups that were written without one because nothing was waiting for
//! them. Group commit decides when.

use std::rc::Rc;
use std::sync::Arc;

use palisade_engine_io::disk::{Disk, DiskError};

use super::group_commit::{
    UNDURABLE_SYNCS_MAX, UNSYNCED_ARENA_SHARE, UNSYNCED_BYTES_MAX, Unsynced, is_sync_due,
};
use super::work::WriteWork;
use crate::listener::Demand;
use crate::log::StoredLog;
use crate::log::state::StoredState;
use crate::store::Store;

impl StoredLog {
    /// Starts an fsync of the oldest segment with unsynced groups, if one is due and none is in
    /// flight.
    pub(super) fn sync_if_due(self: &Rc<Self>, demand: &Demand) {
        let file = {
            let mut state = self.state.borrow_mut();
            if self.lifecycle.is_stopped() || state.in_flight.is_syncing() {
                return;
            }
            let Some(oldest) = state.in_flight.oldest_written() else { return };
            let segment = oldest.segment;
            let is_closing_full =
                state.segments.full_segment().is_some_and(|full| full.writer.segment() == segment);
            let unsynced = Unsynced {
                bytes: state.in_flight.written_bytes(),
                bytes_max: self.unsynced_bytes_max(),
                is_awaited: self.awaits_durable(&state, demand) || is_closing_full,
                is_writing: state.in_flight.submitted() > 0,
            };
            if !is_sync_due(unsynced) {
                return;
            }
            state.in_flight.begin_sync(|end| end.segment == segment);
            let written = state.segments.find_written(segment);
            written
                .and_then(|written| written.file.clone())
                .expect("a written segment's file is open")
        };
        self.store.env.counters.group_syncs.add(1);
        self.store.run_write(WriteWork::Sync { log: self.clone(), file });
    }

    /// Returns whether anything is waiting for admitted batches to be durable: an append, a change,
    /// replication, or a journaled group that counts as durable only after its predecessors.
    pub(super) fn awaits_durable(&self, state: &StoredState, demand: &Demand) -> bool {
        demand.awaits_durable || self.lifecycle.is_paused() || !state.journaled.is_empty()
    }

    /// Returns whether so much is unsynced that further writes must wait for an fsync.
    pub(super) fn is_sync_behind(&self, state: &StoredState) -> bool {
        state.in_flight.undurable_bytes() >= UNDURABLE_SYNCS_MAX * self.unsynced_bytes_max()
    }

    fn unsynced_bytes_max(&self) -> usize {
        let arena = self.store.env.disk.arena();
        UNSYNCED_BYTES_MAX.min(arena.capacity_bytes() / UNSYNCED_ARENA_SHARE)
    }

    pub(super) fn complete_sync(self: &Rc<Self>, failure: Option<Arc<DiskError>>) {
        match failure {
            None => {
                self.state.borrow_mut().in_flight.complete_sync();
                self.advance();
            }
            Some(error) => self.stop(error),
        }
        self.resume();
    }
}

impl Store {
    /// Returns the error that invalidates an fsync: its own, or that of [any earlier
    /// fsync](palisade_engine_io::FailedSyncs) on any shard. It waits for those that still run.
    pub(crate) async fn sync_failure(
        &self,
        synced: Result<(), DiskError>,
    ) -> Option<Arc<DiskError>> {
        if let Err(error) = synced {
            return Some(Arc::new(error));
        }
        let failed_syncs = self.env.disk.failed_syncs();
        failed_syncs.wait_for_running().await;
        failed_syncs.first().cloned()
    }

    /// Returns whether fsyncs may be deferred, which they may not after any has failed.
    pub(crate) fn may_sync_later(&self) -> bool {
        self.env.disk.failed_syncs().first().is_none()
    }
}
