//! The journal (write-ahead log) of a shard, with the linger state and the reusable lists of its
//! frames.

use std::cell::{Cell, Ref, RefCell, RefMut};
use std::rc::{Rc, Weak};
use std::time::Duration;

use palisade_engine_format::FrameSequence;

use crate::log::StoredLog;
use crate::log::write::linger::Linger;
use crate::parts::journal::queue::JournalQueue;
use crate::parts::journal::{EntrySpan, Journal};
use crate::signal::Signal;

/// The journal of one shard. Its lists are reused, so that a frame allocates nothing in steady
/// state.
pub(crate) struct JournalWriter {
    journal: RefCell<Journal<Weak<StoredLog>>>,
    linger: Cell<Linger>,
    /// The leaders with an entry in the open frame. They can send it once the frame is sealed.
    leaders: RefCell<Vec<Weak<StoredLog>>>,
    visited: Cell<Vec<Rc<StoredLog>>>,
    /// The packed partitions that wait for space.
    pub(crate) queue: JournalQueue<StoredLog>,
    /// Notified when the creation of the journal ends.
    pub(super) created: Signal,
    /// Notified when the write of a frame ends.
    pub(crate) frame_completed: Signal,
    /// A task waits for memory for the next frame.
    pub(super) awaits_memory: Cell<bool>,
    /// The shard needs more of the file than a log that is alone.
    pub(super) is_wanted_whole: Cell<bool>,
}

impl JournalWriter {
    pub(crate) fn new(journal: Journal<Weak<StoredLog>>) -> JournalWriter {
        JournalWriter {
            journal: RefCell::new(journal),
            linger: Cell::default(),
            leaders: RefCell::default(),
            visited: Cell::default(),
            queue: JournalQueue::default(),
            created: Signal::default(),
            frame_completed: Signal::default(),
            is_wanted_whole: Cell::new(false),
            awaits_memory: Cell::new(false),
        }
    }

    pub(crate) fn borrow(&self) -> Ref<'_, Journal<Weak<StoredLog>>> {
        self.journal.borrow()
    }

    pub(crate) fn borrow_mut(&self) -> RefMut<'_, Journal<Weak<StoredLog>>> {
        self.journal.borrow_mut()
    }

    /// Decides whether a frame below `target_bytes` lingers for one more loop iteration, to wait
    /// for the partitions that were in the last frame.
    pub(crate) fn lingers(&self, target_bytes: usize, now: impl FnOnce() -> Duration) -> bool {
        let journal = self.journal.borrow();
        let mut linger = self.linger.get();
        let lingers = journal.frames.in_flight() == 0
            && journal.pending_bytes() < target_bytes
            && linger.should_linger(|| journal.pending(), now);
        if lingers {
            linger.note_iteration();
            self.linger.set(linger);
        }
        lingers
    }

    pub(crate) fn add_leader(&self, log: &Rc<StoredLog>) {
        self.leaders.borrow_mut().push(Rc::downgrade(log));
    }

    /// Passes each leader of the frame that was just sealed to `send`.
    pub(crate) fn take_leaders(&self, send: impl Fn(&Rc<StoredLog>)) {
        let mut leaders = self.leaders.borrow_mut();
        leaders.drain(..).filter_map(|log| log.upgrade()).for_each(|log| send(&log));
    }

    /// Returns an empty list for the partitions that fill a frame.
    pub(crate) fn take_visited(&self) -> Vec<Rc<StoredLog>> {
        self.visited.take()
    }

    pub(crate) fn reuse_visited(&self, visited: Vec<Rc<StoredLog>>) {
        assert!(visited.is_empty(), "a reused list must be empty");
        self.visited.set(visited);
    }

    /// Records that a frame is written, and calls `advance` for each entry that has become durable.
    /// An entry whose write-back has started is skipped: its log may have been truncated since.
    pub(crate) fn complete(
        &self,
        sequence: FrameSequence,
        now: Duration,
        advance: impl Fn(&Rc<StoredLog>, EntrySpan),
    ) {
        let submitted = self.borrow().oldest_submitted().unwrap_or(now);
        let durable = self.borrow_mut().complete(sequence);
        let mut id = durable.start;
        let mut count = 0;
        while id < durable.end {
            let (log, span) = {
                let frames = &self.borrow().frames;
                (frames.owner(id).and_then(Weak::upgrade), frames.entry(id).span)
            };
            if let Some(log) = log {
                advance(&log, span);
            }
            (id, count) = (id.next(), count + 1);
        }
        let mut linger = self.linger.get();
        linger.record_acknowledged(count, now, now.saturating_sub(submitted));
        self.linger.set(linger);
    }
}
