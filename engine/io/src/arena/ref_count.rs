//! The reference count of a run of arena blocks.
//!
//! It uses only atomics, so that a loom test can check every interleaving.

use std::sync::atomic::{AtomicU32, Ordering, fence};

/// A flag in the count's top bit, set once a reader has pinned part of the run. The last holder
/// clears it.
const PINNED: u32 = 1 << 31;

/// More holders than this indicate a leak. The margin ensures that no race can carry the count into
/// [`PINNED`].
const REFERENCES_MAX: u32 = PINNED / 2;

/// The atomic integer behind a count: the standard one, or loom's in tests.
pub(super) trait AtomicCount {
    fn load(&self, ordering: Ordering) -> u32;
    fn store(&self, value: u32, ordering: Ordering);
    fn swap(&self, value: u32, ordering: Ordering) -> u32;
    fn fetch_add(&self, value: u32, ordering: Ordering) -> u32;
    fn fetch_sub(&self, value: u32, ordering: Ordering) -> u32;
    fn fetch_or(&self, value: u32, ordering: Ordering) -> u32;
    fn fence(ordering: Ordering);
}

/// The state of a run after a reference is released.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Released {
    /// Other references remain.
    Shared,
    /// The last reference is gone, so the run must be returned to the arena.
    Free { was_pinned: bool },
}

/// The reference count of one run.
#[derive(Debug, Default)]
pub(super) struct RefCount<C = AtomicU32>(C);

impl<C: AtomicCount> RefCount<C> {
    /// Takes the first reference to a newly allocated run. Returns whether the count was zero.
    pub(super) fn acquire_first(&self) -> bool {
        self.0.swap(1, Ordering::Relaxed) == 0
    }

    /// Takes another reference. The caller must already hold one.
    pub(super) fn acquire(&self) {
        let before = self.0.fetch_add(1, Ordering::Relaxed) & !PINNED;
        assert!(before < REFERENCES_MAX, "an extent has {before} references");
    }

    /// Releases a reference.
    pub(super) fn release(&self) -> Released {
        // Release here, with Acquire for the last holder, orders every holder's accesses before the
        // next owner's writes. The return queue carries that ordering on to the arena's thread.
        let before = self.0.fetch_sub(1, Ordering::Release);
        if before & !PINNED != 1 {
            return Released::Shared;
        }
        C::fence(Ordering::Acquire);
        let was_pinned = before & PINNED != 0;
        if was_pinned {
            // No other thread can access the count, because none holds a reference.
            self.0.store(0, Ordering::Relaxed);
        }
        Released::Free { was_pinned }
    }

    /// Marks the run as pinned by a reader. Returns whether it was not pinned before.
    pub(super) fn mark_pinned(&self) -> bool {
        !self.is_pinned() && self.0.fetch_or(PINNED, Ordering::Relaxed) & PINNED == 0
    }

    pub(super) fn is_pinned(&self) -> bool {
        self.0.load(Ordering::Relaxed) & PINNED != 0
    }

    /// Returns whether the caller holds the only reference and the run is not pinned.
    pub(super) fn is_unique(&self) -> bool {
        self.0.load(Ordering::Acquire) == 1
    }
}

impl AtomicCount for AtomicU32 {
    fn load(&self, ordering: Ordering) -> u32 {
        AtomicU32::load(self, ordering)
    }

    fn store(&self, value: u32, ordering: Ordering) {
        AtomicU32::store(self, value, ordering);
    }

    fn swap(&self, value: u32, ordering: Ordering) -> u32 {
        AtomicU32::swap(self, value, ordering)
    }

    fn fetch_add(&self, value: u32, ordering: Ordering) -> u32 {
        AtomicU32::fetch_add(self, value, ordering)
    }

    fn fetch_sub(&self, value: u32, ordering: Ordering) -> u32 {
        AtomicU32::fetch_sub(self, value, ordering)
    }

    fn fetch_or(&self, value: u32, ordering: Ordering) -> u32 {
        AtomicU32::fetch_or(self, value, ordering)
    }

    fn fence(ordering: Ordering) {
        fence(ordering);
    }
}

#[cfg(test)]
mod tests {
    use loom::cell::UnsafeCell;
    use loom::sync::Arc;
    use loom::sync::atomic::{AtomicBool, AtomicU32 as ModelledU32, fence as modelled_fence};
    use loom::thread;

    use super::*;

    impl AtomicCount for ModelledU32 {
        fn load(&self, ordering: Ordering) -> u32 {
            ModelledU32::load(self, ordering)
        }

        fn store(&self, value: u32, ordering: Ordering) {
            ModelledU32::store(self, value, ordering);
        }

        fn swap(&self, value: u32, ordering: Ordering) -> u32 {
            ModelledU32::swap(self, value, ordering)
        }

        fn fetch_add(&self, value: u32, ordering: Ordering) -> u32 {
            ModelledU32::fetch_add(self, value, ordering)
        }

        fn fetch_sub(&self, value: u32, ordering: Ordering) -> u32 {
            ModelledU32::fetch_sub(self, value, ordering)
        }

        fn fetch_or(&self, value: u32, ordering: Ordering) -> u32 {
            ModelledU32::fetch_or(self, value, ordering)
        }

        fn fence(ordering: Ordering) {
            modelled_fence(ordering);
        }
    }

    /// A model of one run of blocks. Loom fails if an access to `bytes` is not ordered after a
    /// write.
    struct Run {
        ref_count: RefCount<ModelledU32>,
        bytes: UnsafeCell<()>,
        /// Models the return queue for this single run.
        is_returned: AtomicBool,
        pinned: ModelledU32,
    }

    impl Run {
        fn allocated() -> Arc<Run> {
            let ref_count = RefCount(ModelledU32::new(0));
            assert!(ref_count.acquire_first());
            let is_returned = AtomicBool::new(false);
            let pinned = ModelledU32::new(0);
            Arc::new(Run { ref_count, bytes: UnsafeCell::new(()), is_returned, pinned })
        }

        fn read_and_release(&self, is_reader: bool) {
            if is_reader && self.ref_count.mark_pinned() {
                self.pinned.fetch_add(1, Ordering::Relaxed);
            }
            self.bytes.with(|_| ());
            if let Released::Free { was_pinned } = self.ref_count.release() {
                if was_pinned {
                    self.pinned.fetch_sub(1, Ordering::Relaxed);
                }
                let was_returned = self.is_returned.swap(true, Ordering::Release);
                assert!(!was_returned, "a run is returned only once");
            }
        }
    }

    #[test]
    fn run_is_returned_once_and_only_after_all_reads() {
        let mut model = loom::model::Builder::new();
        // All interleavings take ten seconds, so only the full sweeps try them.
        if std::env::var_os("PALISADE_FULL_SWEEPS").is_none() {
            model.preemption_bound = Some(3);
        }
        model.check(|| {
            let run = Run::allocated();
            run.bytes.with_mut(|_| ());
            let readers = [true, true].map(|is_reader| {
                run.ref_count.acquire();
                let run = run.clone();
                thread::spawn(move || run.read_and_release(is_reader))
            });
            run.read_and_release(false);

            // The arena may reallocate the run as soon as it is returned, even if the reader
            // threads are still running.
            if run.is_returned.load(Ordering::Acquire) {
                assert!(run.ref_count.acquire_first(), "a returned run has no references");
                assert!(run.ref_count.is_unique());
                run.bytes.with_mut(|_| ());
            }
            for reader in readers {
                reader.join().unwrap();
            }
            assert!(run.is_returned.load(Ordering::Acquire));
            assert_eq!(run.pinned.load(Ordering::Relaxed), 0, "a returned run is not pinned");
        });
    }
}
