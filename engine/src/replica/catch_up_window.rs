//! Bounds the bytes that one shard has read for a lagging node and that the node has not yet synced,
//! however many partitions are catching up.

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
    pub(crate) fn share(&self) -> WindowShare<'_> {
        WindowShare { window: &self.0, sent: VecDeque::new() }
    }
}

/// One partition's chunks in flight, each with its end.
pub(crate) struct WindowShare<'a> {
    window: &'a Semaphore,
    sent: VecDeque<(LogPoint, SemaphorePermit<'a>)>,
}

impl<'a> WindowShare<'a> {
    pub(crate) fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    /// Reserves one chunk. A partition waits its turn for the first. It gets more only while half of
    /// the window is free, so that a few stuck replicas cannot take it all.
    pub(crate) async fn reserve(&self) -> Option<SemaphorePermit<'a>> {
        if !self.is_empty() && self.window.available_permits() <= WINDOW_BYTES / 2 {
            return None;
        }
        self.window.acquire_many(CHUNK_BYTES).await.ok()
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
