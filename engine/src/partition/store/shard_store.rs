//! The part of the store that the partitions of a shard share. Only the store uses its fields.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Mutex;

use crate::id::JournalId;
use crate::io::AnyDisk;
use crate::io::disk::Disk;
use crate::io::runtime::Runtime;
use crate::journal::{Journal, Replay};
use crate::partition::store::import::promise_batches::FoundPromises;
use crate::partition::store::journal::write_back_queue::WriteBack;
use crate::partition::store::packs::shared_store::SharedStore;
use crate::partition::store::segments::allocator::SegmentAllocator;
use crate::partition::store::write::work::WriteWork;
use crate::resources::{FileCleaner, Gauge, JournalWriter, SharedSyncs, Signal, TaskPool};
use crate::shared::ParentSyncs;

/// The fraction (1/n) of the arena that journal frames may use.
const JOURNAL_MEMORY_SHARE: usize = 4;

/// The shard-wide state of the store. `L` is the type of a partition's log.
pub(crate) struct ShardStore<L> {
    pub(super) journal: JournalWriter<L>,
    pub(super) write_back: WriteBack<L>,
    pub(super) tasks: TaskPool<WriteWork<L>>,
    /// Notified when the creation of the journal ends.
    pub(super) journal_created: Signal,
    /// Notified when the write of a frame ends.
    pub(super) frame_completed: Signal,
    pub(crate) shared: SharedStore<L>,
    pub(super) found_promises: FoundPromises,
    pub(super) syncs: SharedSyncs,
    /// The fsyncs of the directories above those of the partitions.
    pub(super) parent_syncs: ParentSyncs,
    pub(super) cleaner: Rc<FileCleaner>,
    pub(super) allocator: SegmentAllocator,
    /// Small groups that are being written to segments.
    pub(super) small_writes: Gauge,
    /// Segments whose index is being rebuilt.
    pub(super) index_rebuilds: Gauge,
    /// Partitions that have accepted appends since the shard opened.
    pub(super) started: Gauge,
    /// The trims, truncations and deletions since the shard opened.
    pub(super) drops: Cell<u64>,
    /// Held by a recovery scan that is short of memory, so that such scans run one at a time.
    pub(super) large_scan: Mutex<()>,
    /// The journals of earlier incarnations, while partitions are recovered from them.
    pub(super) replays: Mutex<BTreeMap<JournalId, Rc<Replay>>>,
    /// A recovered partition found no disk space for its checkpoint.
    has_unsaved_recovery: Cell<bool>,
}

impl<L> ShardStore<L> {
    pub(crate) fn new(
        disk: &AnyDisk,
        runtime: Rc<dyn Runtime>,
        journal: JournalId,
        journal_bytes: u64,
        shared: SharedStore<L>,
    ) -> ShardStore<L> {
        let memory_bytes = disk.arena().capacity_bytes() / JOURNAL_MEMORY_SHARE;
        ShardStore {
            journal: JournalWriter::new(Journal::new(journal, journal_bytes, memory_bytes)),
            write_back: WriteBack::default(),
            tasks: TaskPool::default(),
            journal_created: Signal::default(),
            frame_completed: Signal::default(),
            shared,
            found_promises: FoundPromises::default(),
            syncs: SharedSyncs::new(disk.clone()),
            parent_syncs: ParentSyncs::default(),
            cleaner: FileCleaner::new(disk.clone(), runtime),
            allocator: SegmentAllocator::default(),
            small_writes: Gauge::default(),
            index_rebuilds: Gauge::default(),
            started: Gauge::default(),
            drops: Cell::new(0),
            large_scan: Mutex::default(),
            replays: Mutex::default(),
            has_unsaved_recovery: Cell::new(false),
        }
    }

    pub(super) fn note_drop(&self) {
        self.drops.set(self.drops.get() + 1);
    }

    /// Removes files that are no longer part of any log.
    pub(crate) fn cleaner(&self) -> &Rc<FileCleaner> {
        &self.cleaner
    }

    /// Returns whether a write is in flight that is short enough to poll for.
    pub(crate) fn has_short_write(&self) -> bool {
        self.small_writes.get() > 0 || self.journal.borrow().frames.in_flight() > 0
    }

    /// When the oldest shared write in flight was submitted, on CLOCK_BOOTTIME.
    pub(crate) fn oldest_write(&self) -> Option<Duration> {
        self.journal.borrow().oldest_submitted()
    }

    pub(super) fn note_unsaved_recovery(&self) {
        self.has_unsaved_recovery.set(true);
    }

    pub(super) fn has_unsaved_recovery(&self) -> bool {
        self.has_unsaved_recovery.get()
    }
}
