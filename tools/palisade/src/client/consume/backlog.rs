//! Limits the memory of the records that `palisade consume` has read and not yet printed.
//!
//! The size of a read is known only once it is decompressed, so room cannot be reserved for it.
//! Instead, all reads are cancelled while the backlog is full.

use palisade_sidecar::client::{ReadOutcome, ReceivedBatch};
use tokio::sync::watch;

const FULL_BYTES: usize = 32 << 20;
/// The reads resume at this size, so that they are not cancelled again at once.
const RESUME_BYTES: usize = 8 << 20;
/// What a read takes beside its batches.
const READ_OVERHEAD_BYTES: usize = 256;

#[derive(Default)]
pub(super) struct Backlog(watch::Sender<Level>);

#[derive(Default)]
struct Level {
    bytes: usize,
    is_full: bool,
}

impl Backlog {
    /// Waits for room, and then for `read`. Returns `None` if the backlog fills up before that ends.
    pub(super) async fn unless_full<T>(&self, read: impl Future<Output = T>) -> Option<T> {
        self.until_full_is(false).await;
        tokio::select! {
            biased;
            () = self.until_full_is(true) => None,
            result = read => Some(result),
        }
    }

    async fn until_full_is(&self, wanted: bool) {
        drop(self.0.subscribe().wait_for(|level| level.is_full == wanted).await);
    }

    pub(super) fn add(&self, read: &ReadOutcome) {
        let added = bytes_of(read);
        self.change(|bytes| bytes + added);
    }

    pub(super) fn remove(&self, read: &ReadOutcome) {
        let removed = bytes_of(read);
        self.change(|bytes| bytes - removed);
    }

    fn change(&self, change: impl FnOnce(usize) -> usize) {
        self.0.send_if_modified(|level| {
            let was_full = level.is_full;
            level.bytes = change(level.bytes);
            level.is_full = level.bytes >= if was_full { RESUME_BYTES } else { FULL_BYTES };
            level.is_full != was_full
        });
    }
}

fn bytes_of(read: &ReadOutcome) -> usize {
    READ_OVERHEAD_BYTES + read.batches.iter().map(ReceivedBatch::decoded_bytes).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn full_backlog_cancels_reads_until_most_of_it_is_printed() {
        let backlog = Backlog::default();
        let mut running = pin!(backlog.unless_full(pending::<()>()));
        let read = || backlog.unless_full(ready(())).now_or_never();
        assert_eq!(running.as_mut().now_or_never(), None);

        backlog.change(|_| FULL_BYTES);
        assert_eq!(running.now_or_never(), Some(None));

        backlog.change(|_| RESUME_BYTES);
        assert_eq!(read(), None);

        backlog.change(|_| RESUME_BYTES - 1);
        assert_eq!(read(), Some(Some(())));
    }
}
