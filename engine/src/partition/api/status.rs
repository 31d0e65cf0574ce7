//! A partition's status for other threads, mostly in atomics that its shard writes.

use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use palisade_engine_format::id::{Epoch, NodeId, Offset};
use palisade_engine_format::usage::Usage;
use palisade_engine_format::watermarks::SharedWatermarks;
use palisade_engine_io::disk::DiskError;
use palisade_engine_protocol::ReplicaLag;

use super::truncation_watch::TruncationWatches;

/// Why a replica is offline. An offline replica does not count towards the ack quorum and is not
/// elected owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReplicaFault {
    /// The engine could not open the partition; see [`SetAside`](palisade_engine_store::SetAside).
    SetAside,
    /// The replica's files are missing.
    Missing,
    /// A write or fsync failed. The replica is recovered when the partition or the engine is
    /// reopened.
    Stopped,
    /// The replica has halted, because it was asked to truncate committed records.
    Halted,
    /// The owner sent a batch that does not fit in this node's arena. Open the engine with a larger
    /// arena.
    TooLittleMemory,
    /// The disk is full. The replica accepts appends again once there is space.
    DiskFull,
    /// A file with some of the replica's records is missing or too short. The replica follows its
    /// owner, and fetches the records from the other replicas. If it was appending to that file, it
    /// has [stopped](crate::Partition::stopped), and must be reopened first.
    FilesLost,
}

/// The shared state of one open partition. An append touches only the first two fields.
#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct SharedStatus {
    pub(crate) watermarks: SharedWatermarks,
    /// The highest revoked epoch, even if the shard has not processed the revocation yet.
    revoked: AtomicU64,
    pub(crate) truncation_watches: TruncationWatches,
    /// One more than the first offset of an open transaction, or 0 if there is none.
    first_unstable: AtomicU64,
    is_replaying: AtomicBool,
    has_transactions: AtomicBool,
    /// One more than the byte of the log's usage, or 0 if that is unknown.
    usage: AtomicU8,
    /// Whether the program has opened the partition, and so has had the chance to state its limits.
    is_opened: AtomicBool,
    /// Whether the engine's own coordinator has appended to the partition.
    has_own_ends: AtomicBool,
    /// Whether a caller has submitted a close or a deletion.
    is_end_asked: AtomicBool,
    promised: AtomicU64,
    owned: AtomicU64,
    /// The owned epoch, once it is ready for appends.
    served: AtomicU64,
    /// The epoch in which the owner cannot reach an ack quorum. It does not apply to later epochs.
    lost_quorum: AtomicU64,
    /// The nodes that may elect themselves, from the promise's descriptor. Changes only with the
    /// promise.
    successors: Mutex<Vec<NodeId>>,
    /// How many of the successors seal their set.
    seal_quorum: AtomicUsize,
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
    has_lost_files: AtomicBool,
    is_repairable: AtomicBool,
    stopped: OnceLock<Arc<DiskError>>,
    /// The engine's flag, which is raised before any fault is published.
    has_had_fault: Arc<AtomicBool>,
}

impl SharedStatus {
    pub(crate) const APPEND_BYTES: usize = std::mem::offset_of!(Self, truncation_watches);

    pub(crate) fn new(has_had_fault: Arc<AtomicBool>) -> SharedStatus {
        SharedStatus { has_had_fault, ..SharedStatus::default() }
    }

    fn set_fault(&self, flag: &AtomicBool, is_set: bool) {
        if is_set {
            self.has_had_fault.store(true, Ordering::Release);
        }
        flag.store(is_set, Ordering::Release);
    }

    /// Records that the log's durable row has a transaction table.
    pub(crate) fn set_has_transactions(&self) {
        self.has_transactions.store(true, Ordering::Release);
    }

    pub(crate) fn has_transactions(&self) -> bool {
        self.has_transactions.load(Ordering::Acquire)
    }

    pub(crate) fn set_usage(&self, usage: Usage) {
        self.usage.store(usage.to_byte().map_or(0, |byte| byte + 1), Ordering::Release);
    }

    pub(crate) fn usage(&self) -> Usage {
        let byte = self.usage.load(Ordering::Acquire).checked_sub(1);
        byte.and_then(Usage::from_byte).unwrap_or(Usage::Unknown)
    }

    pub(crate) fn note_own_end(&self) {
        self.has_own_ends.store(true, Ordering::Release);
    }

    pub(crate) fn has_own_ends(&self) -> bool {
        self.has_own_ends.load(Ordering::Acquire)
    }

    pub(crate) fn note_end_asked(&self) {
        self.is_end_asked.store(true, Ordering::Release);
    }

    pub(crate) fn is_end_asked(&self) -> bool {
        self.is_end_asked.load(Ordering::Acquire)
    }

    pub(crate) fn set_opened(&self) {
        self.is_opened.store(true, Ordering::Release);
    }

    pub(crate) fn is_opened(&self) -> bool {
        self.is_opened.load(Ordering::Acquire)
    }

    /// Call this before the watermarks that it belongs to are published.
    pub(crate) fn set_first_unstable(&self, first: Option<Offset>, is_replaying: bool) {
        let stored = first.map_or(0, |first| first.0.saturating_add(1));
        self.first_unstable.store(stored, Ordering::Release);
        self.is_replaying.store(is_replaying, Ordering::Release);
    }

    /// After `false`, [`stable`](Self::stable) returns an offset from after the replay.
    pub(crate) fn is_replaying(&self) -> bool {
        self.is_replaying.load(Ordering::Acquire)
    }

    /// The end of the committed records that no open transaction holds back.
    pub(crate) fn stable(&self) -> Offset {
        let watermarks = self.watermarks.load();
        let first_unstable = Offset(self.first_unstable.load(Ordering::Acquire).wrapping_sub(1));
        first_unstable.clamp(watermarks.log_start, watermarks.committed)
    }

    /// Publishes the promised and owned epochs. Returns whether this ends the node's ownership.
    pub(crate) fn set_epochs(&self, promised: Epoch, owned: Option<Epoch>) -> bool {
        self.promised.store(promised.packed(), Ordering::Release);
        let packed = owned.unwrap_or(Epoch::NONE).packed();
        let before = self.owned.swap(packed, Ordering::AcqRel);
        owned.is_none() && before != Epoch::NONE.packed()
    }

    /// Publishes the epoch that accepts appends. Returns whether it has changed.
    pub(crate) fn set_served(&self, served: Option<Epoch>) -> bool {
        let packed = served.unwrap_or(Epoch::NONE).packed();
        self.served.swap(packed, Ordering::AcqRel) != packed
    }

    pub(crate) fn served(&self) -> Option<Epoch> {
        Some(Epoch::from_packed(self.served.load(Ordering::Acquire)))
            .filter(|it| *it != Epoch::NONE)
    }

    /// Revokes an epoch and all lower ones, with immediate effect on the gate. Any thread may call
    /// this.
    pub(crate) fn revoke(&self, epoch: Epoch) {
        self.revoked.fetch_max(epoch.packed(), Ordering::AcqRel);
    }

    /// The highest revoked epoch.
    pub(crate) fn revoked(&self) -> Epoch {
        Epoch::from_packed(self.revoked.load(Ordering::Acquire))
    }

    pub(crate) fn is_revoked(&self, epoch: Epoch) -> bool {
        epoch.packed() <= self.revoked.load(Ordering::Acquire)
    }

    /// Sets the epoch in which the ack quorum is unreachable. [`Epoch::NONE`] clears it.
    pub(crate) fn set_lost_quorum(&self, epoch: Epoch) {
        self.lost_quorum.store(epoch.packed(), Ordering::Release);
    }

    pub(crate) fn has_lost_quorum(&self) -> bool {
        self.owned().is_some_and(|owned| owned.packed() == self.lost_quorum.load(Ordering::Acquire))
    }

    pub(crate) fn set_successors(&self, successors: &[NodeId], seal_quorum: usize) {
        self.seal_quorum.store(seal_quorum, Ordering::Release);
        // The list is replaced as a whole, so a poisoned lock is harmless.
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

    pub(crate) fn set_lost_files(&self, has_lost_files: bool) {
        self.set_fault(&self.has_lost_files, has_lost_files);
    }

    /// Sets whether the log has stopped for a lost file whose records other replicas have.
    pub(crate) fn set_repairable(&self, is_repairable: bool) {
        self.is_repairable.store(is_repairable, Ordering::Release);
    }

    pub(crate) fn set_disk_full(&self, is_full: bool) {
        self.set_fault(&self.disk_full, is_full);
    }

    pub(crate) fn set_closed(&self) {
        self.closed.store(true, Ordering::Release);
    }

    pub(crate) fn set_deleted(&self) {
        self.deleted.store(true, Ordering::Release);
    }

    /// Sets whether the replica has halted because it was asked to truncate committed records.
    pub(crate) fn set_halted(&self, is_halted: bool) {
        self.set_fault(&self.halted, is_halted);
    }

    /// Records that a batch from the owner does not fit in the arena.
    pub(crate) fn set_lacks_memory(&self) {
        self.set_fault(&self.lacks_memory, true);
    }

    /// Records the error that stopped the log. Later errors are only consequences, and are ignored.
    pub(crate) fn stop(&self, error: &Arc<DiskError>) {
        self.has_had_fault.store(true, Ordering::Release);
        self.stopped.get_or_init(|| error.clone());
    }

    pub(crate) fn promised(&self) -> Epoch {
        Epoch::from_packed(self.promised.load(Ordering::Acquire))
    }

    pub(crate) fn owned(&self) -> Option<Epoch> {
        let epoch = Epoch::from_packed(self.owned.load(Ordering::Acquire));
        (epoch != Epoch::NONE && !self.is_revoked(epoch)).then_some(epoch)
    }

    pub(crate) fn successors(&self) -> Vec<NodeId> {
        self.successors.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn seal_quorum(&self) -> usize {
        self.seal_quorum.load(Ordering::Acquire)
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

    /// Returns whether the partition was deleted. Remaining handles see it as closed.
    pub(crate) fn is_deleted(&self) -> bool {
        self.deleted.load(Ordering::Acquire)
    }

    /// Returns why the replica is offline, or `None` if it is healthy.
    pub(crate) fn fault(&self) -> Option<ReplicaFault> {
        if self.stopped().is_some() {
            let is_repairable = self.is_repairable.load(Ordering::Acquire);
            return Some(if is_repairable {
                ReplicaFault::FilesLost
            } else {
                ReplicaFault::Stopped
            });
        }
        if self.halted.load(Ordering::Acquire) {
            return Some(ReplicaFault::Halted);
        }
        if self.has_lost_files.load(Ordering::Acquire) {
            return Some(ReplicaFault::FilesLost);
        }
        if self.lacks_memory.load(Ordering::Acquire) {
            return Some(ReplicaFault::TooLittleMemory);
        }
        self.is_disk_full().then_some(ReplicaFault::DiskFull)
    }

    pub(crate) fn stopped(&self) -> Option<&Arc<DiskError>> {
        self.stopped.get()
    }
}
