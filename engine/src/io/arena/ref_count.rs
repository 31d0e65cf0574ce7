//! The reference count of a run of arena blocks.
//!
//! It uses only atomics, so that a loom test can check every interleaving.

use std::sync::atomic::{AtomicU32, Ordering, fence};

/// A flag in the count's top bit, set once a reader has pinned part of the run. The last holder
/// clears it.
const LENT: u32 = 1 << 31;

/// More holders than this indicate a leak. The margin ensures that no race can carry the count into
/// [`LENT`].
const HOLDERS_MAX: u32 = LENT / 2;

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
pub(super) enum Left {
    /// Other references remain.
    Held,
    /// The last reference is gone, so the run must be returned to the arena.
    Free { was_lent: bool },
}

/// The reference count of one run.
#[derive(Debug, Default)]
pub(super) struct Holders<C = AtomicU32>(C);

impl<C: AtomicCount> Holders<C> {
    /// Takes the first reference to a newly allocated run. Returns whether the count was zero.
    pub(super) fn begin(&self) -> bool {
        self.0.swap(1, Ordering::Relaxed) == 0
    }

    /// Takes another reference. The caller must already hold one.
    pub(super) fn join(&self) {
        let before = self.0.fetch_add(1, Ordering::Relaxed) & !LENT;
        assert!(before < HOLDERS_MAX, "an extent is held {before} times");
    }

    /// Releases a reference.
    pub(super) fn leave(&self) -> Left {
        // Release here, with Acquire for the last holder, orders every holder's accesses before the
        // next owner's writes. The return queue carries that ordering on to the arena's thread.
        let before = self.0.fetch_sub(1, Ordering::Release);
        if before & !LENT != 1 {
            return Left::Held;
        }
        C::fence(Ordering::Acquire);
        let was_lent = before & LENT != 0;
        if was_lent {
            // No other thread can access the count, because none holds a reference.
            self.0.store(0, Ordering::Relaxed);
        }
        Left::Free { was_lent }
    }

    /// Marks the run as pinned by a reader. Returns whether it was not pinned before.
    pub(super) fn mark_lent(&self) -> bool {
        !self.is_lent() && self.0.fetch_or(LENT, Ordering::Relaxed) & LENT == 0
    }

    pub(super) fn is_lent(&self) -> bool {
        self.0.load(Ordering::Relaxed) & LENT != 0
    }

    /// Returns whether the caller holds the only reference and the run is not pinned.
    pub(super) fn is_only(&self) -> bool {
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
        holders: Holders<ModelledU32>,
        bytes: UnsafeCell<()>,
        /// Models the return queue for this single run.
        is_home: AtomicBool,
        lent: ModelledU32,
    }

    impl Run {
        fn lent_to_one() -> Arc<Run> {
            let holders = Holders(ModelledU32::new(0));
            assert!(holders.begin());
            let (is_home, lent) = (AtomicBool::new(false), ModelledU32::new(0));
            Arc::new(Run { holders, bytes: UnsafeCell::new(()), is_home, lent })
        }

        fn read_and_leave(&self, is_reader: bool) {
            if is_reader && self.holders.mark_lent() {
                self.lent.fetch_add(1, Ordering::Relaxed);
            }
            self.bytes.with(|_| ());
            if let Left::Free { was_lent } = self.holders.leave() {
                if was_lent {
                    self.lent.fetch_sub(1, Ordering::Relaxed);
                }
                let was_home = self.is_home.swap(true, Ordering::Release);
                assert!(!was_home, "a run comes home once");
            }
        }
    }

    #[test]
    fn run_comes_home_once_and_after_all_who_read_it() {
        loom::model(|| {
            let run = Run::lent_to_one();
            run.bytes.with_mut(|_| ());
            let readers = [true, true].map(|is_reader| {
                run.holders.join();
                let run = run.clone();
                thread::spawn(move || run.read_and_leave(is_reader))
            });
            run.read_and_leave(false);

            // The arena may reallocate the run as soon as it is returned, even if the reader
            // threads are still running.
            if run.is_home.load(Ordering::Acquire) {
                assert!(run.holders.begin(), "nobody holds what is home");
                assert!(run.holders.is_only());
                run.bytes.with_mut(|_| ());
            }
            for reader in readers {
                reader.join().unwrap();
            }
            assert!(run.is_home.load(Ordering::Acquire));
            assert_eq!(run.lent.load(Ordering::Relaxed), 0, "what is home is lent to nobody");
        });
    }
}
