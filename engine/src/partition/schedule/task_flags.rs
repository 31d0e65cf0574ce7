//! Keeps a partition from scheduling the same deferred task twice.

use std::cell::Cell;

/// Deferred work that a partition schedules at most once at a time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Task {
    /// Send new entries to the followers at the end of the loop iteration.
    Send,
    /// Send the committed offset to idle followers.
    AnnounceCommit,
    /// Trim to the owner's log start.
    Trim,
    /// Apply retention.
    Retention,
    /// Compact the log.
    Compaction,
    /// Clear the lost-tail flag.
    ClearLostTail,
    /// Admit the queued appends before a close. No further append is queued meanwhile.
    AdmitBeforeClose,
    /// Start a follower's log again, once it may get file descriptors.
    Restart,
    /// Replay the batches that the transaction table lacks.
    Replay,
}

/// The tasks that one partition has scheduled.
#[derive(Debug, Default)]
pub(crate) struct TaskFlags(Cell<u16>);

impl TaskFlags {
    /// Marks a task as scheduled. Returns `false` if it is scheduled already.
    pub(crate) fn claim(&self, task: Task) -> bool {
        let bit = 1 << task as u8;
        self.0.replace(self.0.get() | bit) & bit == 0
    }

    pub(crate) fn is_scheduled(&self, task: Task) -> bool {
        self.0.get() & (1 << task as u8) != 0
    }

    /// Allows a task to be scheduled again.
    pub(crate) fn finish(&self, task: Task) {
        self.0.set(self.0.get() & !(1 << task as u8));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_are_claimed_independently() {
        let flags = TaskFlags::default();
        assert!(flags.claim(Task::AnnounceCommit));
        assert!(flags.claim(Task::ClearLostTail));

        flags.finish(Task::AnnounceCommit);

        assert!(flags.claim(Task::AnnounceCommit));
        assert!(!flags.claim(Task::ClearLostTail));
    }
}
