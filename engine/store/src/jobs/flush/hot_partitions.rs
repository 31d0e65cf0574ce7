//! Decides which partitions have segment files of their own. A partition starts packed. It is
//! promoted when it is hot or the shard has very few partitions, and demoted when it is idle.
//!
//! Hot means 128 KiB of batches below 4 KiB in one flush (more in that of a large bulk file), or
//! half of every flush for 32 larger batches (1/16 without bulk files). It also needs a packed
//! segment of `first_segment_bytes`.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use palisade_engine_format::id::{Offset, PartitionId};

use super::traffic_share::{Traffic, TrafficShares};
use crate::log::StoredLog;
use crate::log::segment_set::promotion::has_few_partitions;
use crate::log::segment_set::state::Promotion;
use crate::store::Store;

/// The most partitions of a shard that get segment files for their rate alone.
const HOT_PARTITIONS_MAX: usize = 256;

/// The partitions of a shard that have, or are getting, an open segment file.
#[derive(Debug, Default)]
pub(crate) struct HotPartitions {
    /// Each comes with its log end at the last check for idleness.
    logs: RefCell<Vec<(Weak<StoredLog>, Option<Offset>)>>,
    shares: RefCell<TrafficShares>,
}

impl HotPartitions {
    pub(crate) fn all(&self) -> Vec<Weak<StoredLog>> {
        self.logs.borrow().iter().map(|(log, _)| log.clone()).collect()
    }

    /// Returns whether one more partition may get files for its rate alone.
    pub(crate) fn has_slot(&self) -> bool {
        self.logs.borrow().len() < HOT_PARTITIONS_MAX
    }

    pub(crate) fn insert(&self, log: &Rc<StoredLog>) {
        if !log.files.is_hot() {
            log.files.set_hot(true);
            self.logs.borrow_mut().push((Rc::downgrade(log), None));
        }
    }

    pub(super) fn begin_flush(&self, flush_bytes: u64, in_place_bytes: u64, has_bulk_files: bool) {
        self.shares.borrow_mut().begin_flush(flush_bytes, in_place_bytes, has_bulk_files);
    }

    /// Records a partition's part of the flush, and returns whether the partition is hot.
    pub(super) fn record(&self, partition: PartitionId, traffic: Traffic) -> bool {
        self.shares.borrow_mut().record(partition, traffic)
    }

    /// Demotes the partitions that have had no append since the last call.
    pub(crate) fn demote_idle(&self, store: &Store) {
        let may_demote = store.journal.borrow().is_ready() && !has_few_partitions(store);
        self.logs.borrow_mut().retain_mut(|(log, seen_end)| {
            let Some(log) = log.upgrade() else { return false };
            let state = log.state.borrow();
            let segments = &state.segments;
            let end = log.offsets.end();
            let has_files = segments.active().is_some() || segments.next().is_some();
            let is_coming = segments.promotion() != Promotion::None || log.lifecycle.is_starting();
            if log.lifecycle.has_ended() || !(has_files || is_coming) {
                log.files.set_hot(false);
                return false;
            }
            if seen_end.replace(end) == Some(end) && may_demote {
                let log = log.clone();
                store.env.runtime.spawn(Box::pin(async move {
                    if let Err(error) = log.demote().await {
                        tracing::warn!(partition = %log.id, %error,
                            "cannot close the segment of an idle partition");
                    }
                }));
            }
            true
        });
    }
}
