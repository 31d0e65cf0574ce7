//! Bounds the bytes that one shard has read for a lagging node and that the node has not yet
//! synced, however many partitions are catching up.

use std::collections::VecDeque;

use palisade_engine_format::LogPoint;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The size of one read. A single batch may exceed it.
pub(crate) const CHUNK_BYTES: u32 = 512 << 10;

const WINDOW_BYTES: usize = 16 << 20;

/// Has one permit for each byte.
#[derive(Debug)]
pub(crate) struct CatchUpWindow(Semaphore);

impl Default for CatchUpWindow {
    fn default() -> CatchUpWindow {
        CatchUpWindow(Semaphore::new(WINDOW_BYTES))
    }
}

impl CatchUpWindow {
    pub(crate) fn is_half_used(&self) -> bool {
        self.0.available_permits() <= WINDOW_BYTES / 2
    }

    /// Reserves one chunk, in turn with the partitions.
    pub(crate) async fn reserve(&self) -> SemaphorePermit<'_> {
        self.0.acquire_many(CHUNK_BYTES).await.expect("the semaphore is never closed")
    }

    pub(crate) fn share(&self) -> WindowShare<'_> {
        WindowShare { window: self, sent: VecDeque::new() }
    }
}

/// One partition's chunks in flight, each with its end.
pub(crate) struct WindowShare<'a> {
    window: &'a CatchUpWindow,
    sent: VecDeque<(LogPoint, SemaphorePermit<'a>)>,
}

impl<'a> WindowShare<'a> {
    pub(crate) fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    /// Reserves one chunk. A partition waits its turn for the first. It gets more only while half
    /// of the window is free, so that a few stuck replicas cannot take it all.
    pub(crate) async fn reserve(&self) -> Option<SemaphorePermit<'a>> {
        if !self.is_empty() && self.window.is_half_used() {
            return None;
        }
        Some(self.window.reserve().await)
    }

    /// Keeps as much of a reservation as its chunk has used.
    pub(crate) fn push(
        &mut self,
        after: LogPoint,
        bytes: usize,
        mut reserved: SemaphorePermit<'a>,
    ) {
        drop(reserved.split(reserved.num_permits().saturating_sub(bytes)));
        self.sent.push_back((after, reserved));
    }

    pub(crate) fn release(&mut self, mut is_in_flight: impl FnMut(LogPoint) -> bool) {
        self.sent.retain(|(after, _)| is_in_flight(*after));
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    /// Sends chunks of `bytes` for as long as the window allows it, and counts them.
    fn send_all(share: &mut WindowShare<'_>, bytes: usize) -> usize {
        let send = || {
            let reserved = share.reserve().now_or_never()??;
            share.push(LogPoint::START, bytes, reserved);
            Some(())
        };
        std::iter::from_fn(send).count()
    }

    #[test]
    fn partitions_share_the_window_and_none_takes_more_than_half() {
        let window = CatchUpWindow::default();
        let mut shares: Vec<_> = (0..100).map(|_| window.share()).collect();

        let sent: Vec<_> = shares.iter_mut().map(|it| send_all(it, 512 << 10)).collect();

        assert_eq!((sent[0], sent[1], sent.iter().sum::<usize>()), (16, 1, 32));
        shares.iter_mut().for_each(|share| share.release(|_| false));
        assert_eq!(send_all(&mut shares[99], 64 << 10), 128);
    }
}
