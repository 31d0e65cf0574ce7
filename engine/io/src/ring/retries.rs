//! Retries of operations that complete with `EAGAIN` or `EINTR`. These errors do not indicate a
//! device failure. Source: io_uring_enter(2).

use std::io;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use rustix::io::Errno;

/// The maximum number of retries of one operation. The backoff doubles from 1 ms and totals about
/// one second.
pub(super) const RETRIES_MAX: u32 = 10;

/// Counts the retries of one operation.
#[derive(Debug, Default)]
pub(super) struct Retries(u32);

impl Retries {
    /// Backs off before the next retry, or returns `error` if it is permanent or the retries are
    /// used up. It is boxed, so that the timer does not enlarge the future of every write.
    #[cold]
    pub(super) fn pause_after(&mut self, error: io::Error) -> LocalBoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let is_transient =
                matches!(Errno::from_io_error(&error), Some(Errno::AGAIN | Errno::INTR));
            if !is_transient || self.0 == RETRIES_MAX {
                return Err(error);
            }
            let pause = Duration::from_millis(1 << self.0);
            self.0 += 1;
            tokio::time::sleep(pause).await;
            Ok(())
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::conformance::{has_ring, scratch_directory};
    use crate::disk::{Disk, DiskFile, OpenMode, WriteMode};
    use crate::environment::{Environment, ShardMain, ThreadOptions};
    use crate::ring::RingRuntime;
    use crate::ring::submission_queue::ENTRIES;
    use crate::transport::Transport;
    use palisade_engine_format::id::{BLOCK_BYTES, Position};

    thread_local! {
        /// The number of this thread's next completions that fail, and their error.
        static REFUSALS: Cell<(u32, Errno)> = const { Cell::new((0, Errno::AGAIN)) };
    }

    /// Returns the result of a completion, or the error that a test injected in its place.
    pub(in crate::ring) fn unless_refused(result: i32) -> i32 {
        let (left, errno) = REFUSALS.get();
        REFUSALS.set((left.saturating_sub(1), errno));
        if left > 0 { -errno.raw_os_error() } else { result }
    }

    struct Refused;

    impl ShardMain for Refused {
        async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
            let disk = environment.disk;
            let directory = scratch_directory();
            let file = disk.open(&directory.path().join("f"), OpenMode::CreateNew).await.unwrap();
            let block = || disk.arena().allocate(BLOCK_BYTES).unwrap();
            let mut bytes = block();
            bytes.as_mut_slice().fill(7);
            let bytes = bytes.freeze();
            let write =
                async || file.write(bytes.clone(), Position::ZERO, WriteMode::Durable).await;

            for errno in [Errno::AGAIN, Errno::INTR] {
                REFUSALS.set((3, errno));
                write().await.unwrap();
                REFUSALS.set((3, errno));
                file.sync().await.unwrap();
                REFUSALS.set((3, errno));
                let read = file.read(block(), Position::ZERO).await.unwrap();
                assert_eq!(read.as_slice(), bytes.as_slice());
            }
            assert_eq!(disk.failed_syncs().count(), 0);

            REFUSALS.set((1, Errno::IO));
            assert!(write().await.is_err(), "an error of the device is final");
            REFUSALS.set((RETRIES_MAX + 1, Errno::AGAIN));
            assert!(write().await.is_err(), "retries are bounded");
        }
    }

    /// Makes durable writes when the submission queue is about full.
    struct Crowded;

    impl ShardMain for Crowded {
        async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
            let disk = environment.disk;
            let directory = scratch_directory();
            let path = directory.path().join("f");
            let file = disk.open(&path, OpenMode::CreateNew).await.unwrap();
            let mut bytes = disk.arena().allocate(BLOCK_BYTES).unwrap();
            bytes.as_mut_slice().fill(7);
            let bytes = bytes.freeze();
            // The kernel rejects this position, but would sync the file.
            let too_far = Position(1 << 63);

            for queued in [1, 2].into_iter().flat_map(|full| full * ENTRIES - 8..=full * ENTRIES) {
                for position in [too_far, Position::ZERO] {
                    let turns: Vec<_> =
                        (0..queued).map(|_| environment.runtime.busy_turn()).collect();
                    let written = file.write(bytes.clone(), position, WriteMode::Durable).await;
                    assert_eq!(written.is_err(), position == too_far, "{queued} queued");
                    futures_util::future::join_all(turns).await;
                }
            }
        }
    }

    #[test]
    fn sync_acknowledges_no_failed_write_when_the_queue_is_full() {
        if has_ring() {
            RingRuntime::run(ThreadOptions::new(1 << 20), Crowded).unwrap();
        }
    }

    #[test]
    fn transient_errors_are_retried_and_are_not_failed_syncs() {
        if has_ring() {
            RingRuntime::run(ThreadOptions::new(1 << 20), Refused).unwrap();
        }
    }
}
