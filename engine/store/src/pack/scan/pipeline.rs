//! Reads the chunks of planned packs ahead, and yields their runs in order.
//!
//! Its consumer may stop at any time. So it holds neither a pack nor a file, and the shard can evict
//! what it has read ahead.

use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use palisade_engine_io::arena::SharedExtent;
use palisade_engine_io::disk::Disk;

use super::plan::{Plan, PlannedChunk, WantedRun};
use crate::pack::Pack;
use crate::read::read_ahead::{ChunkSlot, ChunkSource, bytes_of};
use crate::read::read_queue::ReadPriority;
use crate::segment::Sharing;
use crate::store::Store;

/// The most chunks that are read ahead, however small they are.
const AHEAD_CHUNKS_MAX: usize = 32;

/// The next pack is planned while less than this remains to be requested.
const PLANNED_BYTES_MIN: usize = 8 << 20;
const PLANNED_CHUNKS_MIN: usize = 4 * AHEAD_CHUNKS_MAX;

/// A chunk moves through the three queues in order.
#[derive(Default)]
pub(super) struct Pipeline {
    /// Each run has the number of its chunk.
    runs: VecDeque<(WantedRun, usize)>,
    planned: VecDeque<(PlannedChunk, Weak<Pack>)>,
    requested: VecDeque<(PlannedChunk, LocalBoxFuture<'static, Option<SharedExtent>>)>,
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
            let slot = match budget.reserve(bytes, self.requested_bytes) {
                Some(slot) => slot,
                None if self.requested.is_empty() => budget.charge(bytes, ReadPriority::Demand),
                None => return,
            };
            let (chunk, pack) = self.planned.pop_front().expect("a chunk is planned");
            store.runtime.spawn(Box::pin(load(
                store.clone(),
                pack,
                chunk.clone(),
                Rc::downgrade(&slot),
            )));
            self.planned_bytes -= bytes;
            self.requested_bytes += bytes;
            self.requested.push_back((chunk, Box::pin(async move { slot.wait().await })));
        }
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
            let extent = ready!(read.as_mut().poll(task));
            let (chunk, _) = self.requested.pop_front().expect("it has just arrived");
            self.requested_bytes -= bytes_of(&chunk.positions);
            self.arrived.push_back((chunk, extent.map(|it| share(store, it)).unwrap_or_default()));
            self.request(store);
        }
        self.runs.pop_front();
        let (chunk, bytes) = &mut self.arrived[number - self.first];
        let start = bytes_of(&(chunk.positions.start..wanted.run.position));
        let run_bytes = match bytes.is_empty() {
            true => Bytes::new(),
            false => bytes.slice(start..start + wanted.run.bytes as usize),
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

fn share(store: &Store, extent: SharedExtent) -> Bytes {
    store.counters.ahead_reads.add(1);
    match store.memory.sharing(extent.held_bytes()) {
        Sharing::Copy => Bytes::copy_from_slice(extent.as_slice()),
        Sharing::Lend => {
            extent.mark_lent();
            extent.into_bytes()
        }
    }
}

/// An error is not reported here. The partitions then read alone, and get it again.
async fn load(store: Rc<Store>, pack: Weak<Pack>, chunk: PlannedChunk, slot: Weak<ChunkSlot>) {
    if let Some(pack) = pack.upgrade()
        && let Ok(file) = store.shared.reader.file(&pack).await
    {
        let (arena, read_queue) = (store.disk.arena().clone(), store.read_queue.clone());
        let source = ChunkSource { file, arena, read_queue, pin: None };
        store.memory.read_ahead().clone().load(source, chunk.positions, slot).await;
    } else if let Some(slot) = slot.upgrade() {
        slot.fail();
    }
}
