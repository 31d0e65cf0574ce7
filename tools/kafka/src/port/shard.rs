//! What the connections of one shard share: timers, and the budgets that bound their memory.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::ShardIndex;
use palisade_engine::io::runtime::Runtime;
use palisade_sidecar::net::ConnectionLimit;
use tokio::sync::{Semaphore, mpsc, watch};

use super::Arrival;
use super::request_buffers::RequestBuffers;
use crate::cluster::Cluster;
use crate::control::Control;

/// The bytes of requests that are not answered yet, in each of two budgets. Further ones wait.
const REQUEST_BUDGET_BYTES: usize = 128 << 20;

/// The bytes of fetched batches that are not sent yet. Further fetches get one batch each.
const FETCH_BUDGET_BYTES: usize = 128 << 20;

/// What all shards share.
pub(super) struct Port {
    pub(super) cluster: Arc<Cluster>,
    pub(super) control: Arc<Control>,
    pub(super) inboxes: Vec<mpsc::UnboundedSender<Arrival>>,
    pub(super) connections: ConnectionLimit,
    pub(super) stopping: watch::Receiver<()>,
}

pub(super) struct Shard {
    pub(super) port: Arc<Port>,
    pub(super) index: ShardIndex,
    pub(super) runtime: Rc<dyn Runtime>,
    /// Both budgets have one permit for each byte.
    pub(super) request_budget: Semaphore,
    pub(super) large_request_budget: Semaphore,
    pub(super) request_buffers: RequestBuffers,
    fetched_bytes: Cell<usize>,
}

/// The bytes of one response. They count against the shard's budget until this is dropped.
pub(super) struct FetchedBytes<'a> {
    shard: &'a Shard,
    bytes: usize,
}

impl Shard {
    pub(super) fn new(port: Arc<Port>, index: ShardIndex, runtime: Rc<dyn Runtime>) -> Shard {
        let [request_budget, large_request_budget] = [REQUEST_BUDGET_BYTES; 2].map(Semaphore::new);
        Shard {
            port,
            index,
            runtime,
            request_budget,
            large_request_budget,
            request_buffers: RequestBuffers::default(),
            fetched_bytes: Cell::new(0),
        }
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.runtime.spawn(Box::pin(task));
    }

    /// Returns `None` if `work` takes longer than `wait`. Work that is ready starts no timer.
    pub(super) async fn within<T>(
        &self,
        wait: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = async { self.runtime.sleep(wait).await } => None,
        }
    }

    /// Returns `None` if the broker stops before `work` is done.
    pub(super) async fn until_stop<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut stopping = self.port.stopping.clone();
        tokio::select! {
            biased;
            _ = stopping.changed() => None,
            done = work => Some(done),
        }
    }

    pub(super) fn start_fetch(&self) -> FetchedBytes<'_> {
        FetchedBytes { shard: self, bytes: 0 }
    }
}

impl FetchedBytes<'_> {
    pub(super) fn get(&self) -> usize {
        self.bytes
    }

    pub(super) fn add(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.shard.fetched_bytes.update(|total| total + bytes);
    }

    /// Returns how many more bytes a response of at most `bytes_max` may take.
    pub(super) fn room(&self, bytes_max: usize) -> usize {
        let on_shard = FETCH_BUDGET_BYTES.saturating_sub(self.shard.fetched_bytes.get());
        bytes_max.saturating_sub(self.bytes).min(on_shard)
    }
}

impl Drop for FetchedBytes<'_> {
    fn drop(&mut self) {
        self.shard.fetched_bytes.update(|total| total - self.bytes);
    }
}
