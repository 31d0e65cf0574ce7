//! CPU affinity: a shard is pinned to one core, near the device's interrupts, and its helper
//! threads may use all of the process's cores.
//!
//! A new thread inherits its parent's affinity. A helper left on the shard's core would run only
//! while the shard sleeps, which would delay the results that the shard waits for.

use std::cell::Cell;
use std::path::Path;

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use tokio::task::JoinHandle;

use super::interrupts;
use super::runtime::LocalFuture;

thread_local! {
    /// On a shard's thread: the cores that its helpers may use.
    static HELPERS: Cell<Option<CpuSet>> = const { Cell::new(None) };
    /// On a helper thread: whether its inherited affinity has been widened.
    static IS_UNPINNED: Cell<bool> = const { Cell::new(false) };
}

/// Pins this thread to the core for shard `index`, whose data is in `directory`, and returns the
/// core. Returns `None` and leaves the thread unpinned if pinning is not permitted.
pub fn pin_to_core(index: usize, directory: &Path) -> Option<usize> {
    let allowed = sched_getaffinity(None).ok()?;
    let cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)).collect();
    let core = core_of_shard(index, cores, interrupts::core_of(directory))?;
    let mut own = CpuSet::new();
    own.set(core);
    sched_setaffinity(None, &own).ok()?;
    HELPERS.set(Some(allowed));
    Some(core)
}

/// Picks a shard's core. Shards are assigned to `cores` round-robin, starting at the core that
/// handles the device's interrupts, because a cross-core wake-up delays every completion. Source:
/// docs/STORAGE.md#shard-scheduling.
fn core_of_shard(index: usize, mut cores: Vec<usize>, interrupted: Option<usize>) -> Option<usize> {
    let first = cores.iter().position(|core| Some(*core) == interrupted).unwrap_or(0);
    cores.rotate_left(first);
    cores.get(index % cores.len().max(1)).copied()
}

/// Runs a blocking call on a helper thread of this thread's runtime.
pub(crate) fn spawn_helper<A: Send + 'static>(
    call: impl FnOnce() -> A + Send + 'static,
) -> JoinHandle<A> {
    let allowed = HELPERS.get();
    tokio::task::spawn_blocking(move || {
        if let Some(allowed) = allowed.filter(|_| !IS_UNPINNED.replace(true)) {
            // On failure the helper still works, on the shard's core.
            let _ = sched_setaffinity(None, &allowed);
        }
        call()
    })
}

/// [`Runtime::offload`](super::runtime::Runtime::offload) for the real runtimes.
pub(crate) fn offload(work: Box<dyn FnOnce() + Send>) -> LocalFuture<()> {
    let helper = spawn_helper(work);
    Box::pin(async move {
        // A helper is cancelled only together with its runtime, and so with this task.
        if let Err(error) = helper.await {
            std::panic::resume_unwind(error.into_panic());
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_are_assigned_round_robin_from_the_interrupt_core() {
        let core = |index, interrupted| core_of_shard(index, vec![2, 3, 5], interrupted);

        assert_eq!([0, 1, 2, 3].map(|index| core(index, None)), [2, 3, 5, 2].map(Some));
        assert_eq!([0, 1, 2, 3].map(|index| core(index, Some(3))), [3, 5, 2, 3].map(Some));
        assert_eq!(core(0, Some(4)), Some(2), "the interrupt core is not allowed");
        assert_eq!(core_of_shard(0, Vec::new(), Some(1)), None);
    }

    #[test]
    fn helpers_of_a_pinned_thread_run_on_all_cores() {
        let before = sched_getaffinity(None).unwrap();
        let thread = std::thread::spawn(|| {
            let core = pin_to_core(0, Path::new("."));
            let own = sched_getaffinity(None).unwrap();
            assert!(core.is_some_and(|core| own.is_set(core)) && own.count() == 1);
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            let helper = || sched_getaffinity(None).unwrap();
            runtime.block_on(async { spawn_helper(helper).await.unwrap() })
        });

        assert_eq!(thread.join().unwrap(), before);
    }
}
