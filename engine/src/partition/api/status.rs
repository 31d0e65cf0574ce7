//! What other threads may know of a partition, in atomics that only its shard writes.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use super::truncation_watch::CutWatches;
use crate::id::{Epoch, NodeId};
use crate::io::disk::DiskError;
use crate::partition::replication::lag_meter::ReplicaLag;
use crate::partition::sequencing::watermarks::SharedWatermarks;

/// Why a copy takes no part in its partition: it neither acknowledges nor is elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CopyFault {
    /// It was set aside when the engine opened.
    SetAside,
    /// Its files are gone.
    Missing,
    /// Its device failed. It is looked at when the partition or the engine is opened again.
    Stopped,
    /// It was asked to give up what is committed, and has halted.
    Halted,
    /// A batch of its owner is longer than this node's memory: open the engine with a larger arena.
    TooLittleMemory,
    /// Its disk is full: it takes no appends until there is room.
    DiskFull,
}

/// The shared state of one open partition.
#[derive(Debug, Default)]
pub(crate) struct SharedStatus {
    pub(crate) watermarks: SharedWatermarks,
    pub(crate) cuts: CutWatches,
    promised: AtomicU64,
    owned: AtomicU64,
    /// The highest epoch that was taken back, whether the shard has come to that or not.
    taken_back: AtomicU64,
    /// The epoch in which its owner reaches too few copies. It says nothing of a later one.
    cut_off: AtomicU64,
    /// Who may elect itself, by the descriptor stored with the promise. Changes with the promise only.
    successors: Mutex<Vec<NodeId>>,
    /// The replicas that were not in sync at the owner's last sample.
    lagging: Mutex<Vec<ReplicaLag>>,
    segments: AtomicU64,
    segment_bytes: AtomicU64,
    preallocated_bytes: AtomicU64,
    damaged_segments: AtomicU64,
    disk_full: AtomicBool,
    closed: AtomicBool,
    deleted: AtomicBool,
    halted: AtomicBool,
    lacks_memory: AtomicBool,
    stopped: OnceLock<Arc<DiskError>>,
}

impl SharedStatus {
    /// Returns whether an epoch of this run has ended, and none has taken its place.
    pub(crate) fn set_epochs(&self, promised: Epoch, owned: Option<Epoch>) -> bool {
        self.promised.store(promised.packed(), Ordering::Release);
        let packed = owned.unwrap_or(Epoch::NONE).packed();
        let before = self.owned.swap(packed, Ordering::AcqRel);
        owned.is_none() && before != Epoch::NONE.packed()
    }

    /// Ends an epoch and all lower ones. Called by any thread.
    pub(crate) fn take_back(&self, epoch: Epoch) {
        self.taken_back.fetch_max(epoch.packed(), Ordering::AcqRel);
    }

    /// The highest epoch that was taken back.
    pub(crate) fn taken_back(&self) -> Epoch {
        Epoch::from_packed(self.taken_back.load(Ordering::Acquire))
    }

    pub(crate) fn is_taken_back(&self, epoch: Epoch) -> bool {
        epoch.packed() <= self.taken_back.load(Ordering::Acquire)
    }

    /// Notes in which epoch too few copies are reached; [`Epoch::NONE`]: they are back.
    pub(crate) fn set_cut_off(&self, epoch: Epoch) {
        self.cut_off.store(epoch.packed(), Ordering::Release);
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        self.owned().is_some_and(|owned| owned.packed() == self.cut_off.load(Ordering::Acquire))
    }

    pub(crate) fn set_successors(&self, successors: &[NodeId]) {
        // Assigned as a whole, so a panic elsewhere harms nothing.
        successors.clone_into(&mut self.successors.lock().unwrap_or_else(PoisonError::into_inner));
    }

    pub(crate) fn set_lagging(&self, lagging: Vec<ReplicaLag>) {
        *self.lagging.lock().unwrap_or_else(PoisonError::into_inner) = lagging;
    }

    pub(crate) fn lagging(&self) -> Vec<ReplicaLag> {
        self.lagging.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set_segments(&self, count: usize, bytes: u64) {
        self.segments.store(count as u64, Ordering::Relaxed);
        self.segment_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn set_preallocated(&self, bytes: u64) {
        self.preallocated_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn set_damaged(&self, segments: usize) {
        self.damaged_segments.store(segments as u64, Ordering::Relaxed);
    }

    pub(crate) fn set_disk_full(&self, is_full: bool) {
        self.disk_full.store(is_full, Ordering::Release);
    }

    pub(crate) fn set_closed(&self) {
        self.closed.store(true, Ordering::Release);
    }

    pub(crate) fn set_deleted(&self) {
        self.deleted.store(true, Ordering::Release);
    }

    /// Notes whether the copy has halted: it was asked to give up what is committed.
    pub(crate) fn set_halted(&self, is_halted: bool) {
        self.halted.store(is_halted, Ordering::Release);
    }

    /// Notes that a batch of the owner is too long for this run's memory.
    pub(crate) fn set_lacks_memory(&self) {
        self.lacks_memory.store(true, Ordering::Release);
    }

    /// Notes the first error; later ones are consequences.
    pub(crate) fn stop(&self, error: &Arc<DiskError>) {
        self.stopped.get_or_init(|| error.clone());
    }

    pub(crate) fn promised(&self) -> Epoch {
        Epoch::from_packed(self.promised.load(Ordering::Acquire))
    }

    pub(crate) fn owned(&self) -> Option<Epoch> {
        let epoch = Epoch::from_packed(self.owned.load(Ordering::Acquire));
        (epoch != Epoch::NONE && !self.is_taken_back(epoch)).then_some(epoch)
    }

    pub(crate) fn successors(&self) -> Vec<NodeId> {
        self.successors.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn segments(&self) -> u64 {
        self.segments.load(Ordering::Relaxed)
    }

    pub(crate) fn segment_bytes(&self) -> u64 {
        self.segment_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn preallocated_bytes(&self) -> u64 {
        self.preallocated_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn damaged_segments(&self) -> u64 {
        self.damaged_segments.load(Ordering::Relaxed)
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        self.disk_full.load(Ordering::Acquire)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Whether there is no such partition any more: whoever still has a handle meets a closed one.
    pub(crate) fn is_deleted(&self) -> bool {
        self.deleted.load(Ordering::Acquire)
    }

    /// Why the copy takes no part in its partition; `None`: it does.
    pub(crate) fn fault(&self) -> Option<CopyFault> {
        if self.stopped().is_some() {
            return Some(CopyFault::Stopped);
        }
        if self.halted.load(Ordering::Acquire) {
            return Some(CopyFault::Halted);
        }
        if self.lacks_memory.load(Ordering::Acquire) {
            return Some(CopyFault::TooLittleMemory);
        }
        self.is_disk_full().then_some(CopyFault::DiskFull)
    }

    pub(crate) fn stopped(&self) -> Option<&Arc<DiskError>> {
        self.stopped.get()
    }
}
