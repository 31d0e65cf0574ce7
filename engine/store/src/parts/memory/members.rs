//! The list of a shard's partitions, and the trait through which resources reach them without
//! knowing the type of a log.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use palisade_engine_format::LogPoint;

/// The calls that a shard makes to a partition when memory or file descriptors run short.
pub trait ShardMember: 'static {
    /// Evicts cached groups up to `point`. Returns `false`, having done nothing, if the partition's
    /// state is borrowed.
    fn evict_tail(&self, point: LogPoint) -> bool;

    /// Closes the files that are open only because they may be needed later.
    fn close_idle_files(&self);
}

/// The live partitions of a shard, in the order they were opened.
pub struct Members<L>(RefCell<Vec<Weak<L>>>);

impl<L> Default for Members<L> {
    fn default() -> Self {
        Members(RefCell::default())
    }
}

impl<L> Members<L> {
    pub fn add(&self, log: &Rc<L>) {
        let mut logs = self.0.borrow_mut();
        if logs.len() == logs.capacity() {
            logs.retain(|log| log.strong_count() > 0);
        }
        logs.push(Rc::downgrade(log));
    }

    pub fn all(&self) -> Vec<Rc<L>> {
        self.0.borrow().iter().filter_map(Weak::upgrade).collect()
    }
}
