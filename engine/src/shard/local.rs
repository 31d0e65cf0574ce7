//! A thread-local registry of shards, so that calls on a shard's own thread bypass the mailbox.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::request::Request;

/// Accepts requests on the shard's own thread.
pub(crate) trait LocalShard {
    /// Handles one request, now or after those deferred to the next loop iteration.
    fn dispatch(self: Rc<Self>, request: Request);

    /// Runs a loop iteration and its write now, for a caller that would only wait for them.
    fn run_inline(self: Rc<Self>);
}

/// Identifies a shard across all engines of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShardKey(pub(crate) u64);

thread_local! {
    // One entry per shard. In simulation, one thread runs several shards.
    static SHARDS: RefCell<Vec<(ShardKey, Rc<dyn LocalShard>)>> =
        const { RefCell::new(Vec::new()) };
    static IS_OTHER_THREAD: Cell<bool> = const { Cell::new(false) };
}

/// Returns the shard if it runs on this thread.
pub(crate) fn find(key: ShardKey) -> Option<Rc<dyn LocalShard>> {
    let found = SHARDS.try_with(|shards| {
        let shards = shards.borrow();
        let (_, shard) = shards.iter().find(|(other, _)| *other == key)?;
        (!IS_OTHER_THREAD.get()).then(|| shard.clone())
    });
    // A handle in a thread-local variable can be dropped after the registry.
    found.ok().flatten()
}

/// Calls [`LocalShard::run_inline`] for each shard of this thread.
pub(crate) fn run_inline() {
    let shard_at = |index: usize| {
        let found = SHARDS.try_with(|shards| Some(shards.borrow().get(index)?.1.clone()));
        found.ok().flatten()
    };
    (0..).map_while(shard_at).for_each(LocalShard::run_inline);
}

/// Makes the calls of `work` go through the mailboxes. The test kit runs a whole process on the
/// shards' thread, where an append would otherwise take effect before the call returns.
pub fn as_other_thread<T>(work: impl FnOnce() -> T) -> T {
    let before = IS_OTHER_THREAD.replace(true);
    let result = work();
    IS_OTHER_THREAD.set(before);
    result
}

/// Says whether this thread's shards are paused. Their tasks cannot be spawned then, so calls go
/// through the mailboxes.
pub(crate) fn set_paused(is_paused: bool) {
    IS_OTHER_THREAD.set(is_paused);
}

/// Keeps a shard in this thread's registry until dropped.
#[derive(Debug)]
pub(crate) struct Registration(ShardKey);

impl Registration {
    pub(crate) fn new(key: ShardKey, shard: Rc<dyn LocalShard>) -> Registration {
        SHARDS.with_borrow_mut(|shards| shards.push((key, shard)));
        Registration(key)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        // Remove the entry first, because the shard's destructor may access the registry.
        let gone = SHARDS.try_with(|shards| {
            let mut shards = shards.borrow_mut();
            let index = shards.iter().position(|(key, _)| *key == self.0)?;
            Some(shards.swap_remove(index))
        });
        drop(gone);
    }
}
