//! The journal (write-ahead log) of a shard, with the linger state and the reusable lists of its
//! frames.

use std::cell::{Cell, Ref, RefCell, RefMut};
use std::rc::{Rc, Weak};
use std::time::Duration;

use super::linger::Linger;
use crate::id::{Epoch, Offset};
use crate::io::arena::Extent;
use crate::io::disk::Disk;
use crate::journal::{FrameBuilder, FrameChunk, FrameNumber, Journal};

/// The offsets that one partition has in a frame.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FrameEntry {
    pub(crate) base_offset: Offset,
    pub(crate) next_offset: Offset,
    pub(crate) epoch: Epoch,
}

/// An entry of a frame, with its partition.
pub(crate) type FrameContent<L> = (Weak<L>, FrameEntry);

/// The journal of one shard. Its lists are reused, so that a frame allocates nothing in steady
/// state.
pub(crate) struct JournalWriter<D: Disk, L> {
    journal: RefCell<Journal<D, Weak<L>>>,
    linger: Cell<Linger>,
    chunks: Cell<Vec<FrameChunk<FrameContent<L>>>>,
    visited: Cell<Vec<Rc<L>>>,
    owners: Cell<Vec<Weak<L>>>,
}

impl<D: Disk, L> JournalWriter<D, L> {
    pub(crate) fn new(journal: Journal<D, Weak<L>>) -> JournalWriter<D, L> {
        JournalWriter {
            journal: RefCell::new(journal),
            linger: Cell::default(),
            chunks: Cell::default(),
            visited: Cell::default(),
            owners: Cell::default(),
        }
    }

    pub(crate) fn borrow(&self) -> Ref<'_, Journal<D, Weak<L>>> {
        self.journal.borrow()
    }

    pub(crate) fn borrow_mut(&self) -> RefMut<'_, Journal<D, Weak<L>>> {
        self.journal.borrow_mut()
    }

    /// Decides whether a frame below `target_bytes` lingers for one more loop iteration, to wait
    /// for the partitions that were in the last frame.
    pub(crate) fn lingers(&self, target_bytes: usize, now: impl FnOnce() -> Duration) -> bool {
        let journal = self.journal.borrow();
        let mut linger = self.linger.get();
        let lingers = journal.frames_in_flight() == 0
            && journal.waiting_bytes() < target_bytes
            && linger.should_linger(journal.waiting(), now);
        if lingers {
            linger.note_iteration();
            self.linger.set(linger);
        }
        lingers
    }

    /// Starts a frame in `extent`. Also returns an empty list for the partitions that fill it.
    pub(crate) fn begin_frame(
        &self,
        extent: Extent,
    ) -> (FrameBuilder<FrameContent<L>>, Vec<Rc<L>>) {
        (FrameBuilder::new(extent, self.chunks.take()), self.visited.take())
    }

    pub(crate) fn reuse_chunks(&self, chunks: Vec<FrameChunk<FrameContent<L>>>) {
        assert!(chunks.is_empty(), "a reused list must be empty");
        self.chunks.set(chunks);
    }

    pub(crate) fn reuse_visited(&self, visited: Vec<Rc<L>>) {
        assert!(visited.is_empty(), "a reused list must be empty");
        self.visited.set(visited);
    }

    /// Records that a frame is durable, and calls `advance` for each partition whose durable end
    /// may have moved.
    pub(crate) fn complete(&self, number: FrameNumber, now: Duration, advance: impl Fn(&Rc<L>)) {
        let submitted = self.journal.borrow().oldest_submitted().unwrap_or(now);
        let mut owners = self.owners.take();
        self.journal.borrow_mut().complete(number, &mut owners);
        let mut linger = self.linger.get();
        linger.record_acknowledged(owners.len(), now, now.saturating_sub(submitted));
        self.linger.set(linger);
        for log in owners.drain(..).filter_map(|owner| owner.upgrade()) {
            advance(&log);
        }
        self.owners.set(owners);
    }
}
