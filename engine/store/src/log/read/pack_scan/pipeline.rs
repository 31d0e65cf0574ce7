//! Reads the chunks of planned packs ahead, and yields their runs in order.
//!
//! Its consumer may stop at any time. So it holds neither a pack nor a file, and the shard can
//! evict what it has read ahead.

use std::collections::VecDeque;
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::Position;
use palisade_engine_io::disk::Disk;
use tokio::sync::oneshot;

use super::plan::{Plan, PlannedChunk, WantedRun};
use crate::log::AHEAD;
use crate::parts::device::gate::ReadPriority;
use crate::parts::memory::read_ahead::{ChunkSlot, ChunkSource, bytes_of};
use crate::parts::pack::Pack;
use crate::parts::segment::Sharing;
use crate::store::Store;

/// The most chunks that are read ahead, however small they are.
const AHEAD_CHUNKS_MAX: usize = 32;

/// A scan counts as this many readers in the read-ahead budget. Alone, it then keeps the device
/// busy while its consumer works on the chunks that have arrived.
const BUDGET_WEIGHT: usize = 4;

/// The next pack is planned while less than this remains to be requested.
const PLANNED_BYTES_MIN: usize = 8 << 20;
const PLANNED_CHUNKS_MIN: usize = 4 * AHEAD_CHUNKS_MAX;

/// A chunk moves through the three queues in order.
#[derive(Default)]
pub(super) struct Pipeline {
    /// Each run has the number of its chunk.
    runs: VecDeque<(WantedRun, usize)>,
    planned: VecDeque<(PlannedChunk, Weak<Pack>)>,
    requested: VecDeque<(PlannedChunk, LocalBoxFuture<'static, Bytes>)>,
    /// The bytes are empty if the read has failed, and after the chunk's last run.
    arrived: VecDeque<(PlannedChunk, Bytes)>,
    /// The number of the first chunk in `arrived`.
    first: usize,
    planned_bytes: usize,
    requested_bytes: usize,
}

impl Pipeline {
    pub(super) fn wants_plan(&self) -> bool {
        self.planned_bytes < PLANNED_BYTES_MIN && self.planned.len() < PLANNED_CHUNKS_MIN
    }

    pub(super) fn has_requested_all(&self) -> bool {
        self.planned.is_empty()
    }

    pub(super) fn push(&mut self, pack: &Weak<Pack>, plan: Plan) {
        let base = self.first + self.arrived.len() + self.requested.len() + self.planned.len();
        self.runs.extend(plan.runs.into_iter().map(|(run, chunk)| (run, base + chunk)));
        self.planned_bytes += plan.chunks.iter().map(|it| bytes_of(&it.positions)).sum::<usize>();
        self.planned.extend(plan.chunks.into_iter().map(|chunk| (chunk, pack.clone())));
    }

    /// Starts as many reads as the shard's read-ahead budget allows, and at least one.
    pub(super) fn request(&mut self, store: &Rc<Store>) {
        let budget = store.memory.read_ahead();
        while self.requested.len() < AHEAD_CHUNKS_MAX
            && let Some((chunk, _)) = self.planned.front()
        {
            let bytes = bytes_of(&chunk.positions);
            let slot = match budget.reserve(bytes, self.requested_bytes / BUDGET_WEIGHT) {
                Some(slot) => slot,
                None if self.requested.is_empty() => budget.charge(bytes, ReadPriority::Demand),
                None => return,
            };
            let (chunk, pack) = self.planned.pop_front().expect("a chunk is planned");
            let source = Source { store: store.clone(), pack, positions: chunk.positions.clone() };
            store.env.runtime.spawn(Box::pin(source.clone().read_ahead(Rc::downgrade(&slot))));
            self.planned_bytes -= bytes;
            self.requested_bytes += bytes;
            self.requested.push_back((chunk, Box::pin(source.take(slot))));
        }
    }

    /// The key of a later run, for prefetching.
    pub(super) fn key_ahead(&self) -> Option<usize> {
        self.runs.get(AHEAD).map(|(wanted, _)| wanted.key)
    }

    /// Yields the next run with its bytes, which are empty if they could not be read.
    pub(super) fn poll_run(
        &mut self,
        store: &Rc<Store>,
        task: &mut Context<'_>,
    ) -> Poll<Option<(WantedRun, Bytes)>> {
        let Some(&(wanted, number)) = self.runs.front() else { return Poll::Ready(None) };
        if number == self.first + self.arrived.len() {
            let (_, read) = self.requested.front_mut().expect("the next chunk is requested");
            let bytes = ready!(read.as_mut().poll(task));
            let (chunk, _) = self.requested.pop_front().expect("it has just arrived");
            self.requested_bytes -= bytes_of(&chunk.positions);
            self.arrived.push_back((chunk, bytes));
            self.request(store);
        }
        self.runs.pop_front();
        let (chunk, bytes) = &mut self.arrived[number - self.first];
        let start = bytes_of(&(chunk.positions.start..wanted.run.position));
        let run_bytes = if bytes.is_empty() {
            Bytes::new()
        } else {
            bytes.slice(start..start + wanted.run.bytes as usize)
        };
        chunk.runs -= 1;
        if chunk.runs == 0 {
            *bytes = Bytes::new();
        }
        while self.arrived.pop_front_if(|(chunk, _)| chunk.runs == 0).is_some() {
            self.first += 1;
        }
        Poll::Ready(Some((wanted, run_bytes)))
    }
}

/// Where a chunk is. Errors are not reported here: the partitions then read alone, and get them.
#[derive(Clone)]
struct Source {
    store: Rc<Store>,
    pack: Weak<Pack>,
    positions: Range<Position>,
}

impl Source {
    async fn read_ahead(self, slot: Weak<ChunkSlot>) {
        let Source { store, pack, positions } = self;
        if let Some(pack) = pack.upgrade()
            && let Ok(file) = store.packs.reader.file(&pack).await
        {
            let arena = store.env.disk.arena().clone();
            let gate = store.env.gate.clone();
            let runtime = store.env.runtime.clone();
            let source = ChunkSource { file, arena, runtime, gate, pin: None };
            store.memory.read_ahead().clone().load(source, positions, slot).await;
        } else if let Some(slot) = slot.upgrade() {
            slot.fail();
        }
    }

    async fn take(self, slot: Rc<ChunkSlot>) -> Bytes {
        let store = self.store.clone();
        let Some(extent) = slot.wait().await else {
            let (sender, copy) = oneshot::channel();
            store.env.runtime.spawn(Box::pin(async move { drop(sender.send(self.copy().await)) }));
            return copy.await.ok().flatten().unwrap_or_default();
        };
        store.env.counters.ahead_reads.add(1);
        match store.memory.sharing_of(&extent) {
            Sharing::Copy => Bytes::copy_from_slice(extent.as_slice()),
            Sharing::Lend => {
                extent.mark_lent();
                extent.into_bytes()
            }
        }
    }

    /// Reads a chunk that was evicted, or for which the arena had no extent.
    async fn copy(self) -> Option<Bytes> {
        let store = &self.store;
        let bytes = bytes_of(&self.positions);
        let _permit = store.env.gate.acquire(bytes, ReadPriority::Demand).await;
        let pack = self.pack.upgrade()?;
        let Range { start, end } = self.positions;
        let copy = store.packs.reader.bytes(&pack, start.0..end.0).await.ok()?;
        store.env.counters.copied_reads.add(1);
        (copy.len() == bytes).then(|| copy.into())
    }
}
