//! The shard's read-ahead cache: chunks of segments read into the arena for sequential readers. It
//! has one budget for all partitions, and evicts the oldest unconsumed chunks when memory is short.
//!
//! Chunks below 512 KiB are slower, and a larger window or a deeper queue is no faster. Scans end
//! without notice, so they share the budget by a rule that need not count them. Source: Choudhury
//! and Hahne, *Dynamic queue length thresholds*, 1998.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::id::{Position, SegmentId};
use palisade_engine_io::AnyFile;
use palisade_engine_io::arena::{Arena, SharedExtent};
use palisade_engine_io::clock::Clock;
use palisade_engine_io::disk::DiskFile;
use palisade_engine_io::runtime::Runtime;
use tokio::sync::Notify;

use crate::parts::device::gate::{IoGate, ReadPriority};
use crate::parts::segment::pin::SegmentPin;

/// The age at which an unconsumed chunk may be evicted for another one.
const CHUNK_AGE_MAX: Duration = Duration::from_secs(1);

/// The state of a read-ahead chunk.
#[derive(Debug)]
enum ChunkState {
    Loading,
    Ready(SharedExtent),
    /// The read failed, or the chunk was evicted.
    Gone,
}

/// The buffer of a chunk. It counts against the budget while the chunk is in flight or ready.
#[derive(Debug)]
pub(crate) struct ChunkSlot {
    state: RefCell<ChunkState>,
    /// The read's priority, which rises when a reader waits for it.
    priority: Rc<Cell<ReadPriority>>,
    arrived: Notify,
    charged_bytes: Cell<usize>,
    budget: Rc<Cell<usize>>,
}

impl ChunkSlot {
    /// Returns whether the read is no longer in flight.
    pub(crate) fn is_done(&self) -> bool {
        !matches!(*self.state.borrow(), ChunkState::Loading)
    }

    /// Waits for the chunk's bytes. Returns `None` if the read failed or the chunk was evicted.
    pub(crate) async fn wait(&self) -> Option<SharedExtent> {
        self.priority.set(ReadPriority::Demand);
        loop {
            let arrived = self.arrived.notified();
            match &*self.state.borrow() {
                ChunkState::Ready(extent) => return Some(extent.clone()),
                ChunkState::Gone => return None,
                ChunkState::Loading => {}
            }
            arrived.await;
        }
    }

    /// Records that the chunk's file could not be opened.
    pub(crate) fn fail(&self) {
        self.finish(ChunkState::Gone);
    }

    fn finish(&self, state: ChunkState) {
        if matches!(state, ChunkState::Gone) {
            self.discharge();
        }
        *self.state.borrow_mut() = state;
        self.arrived.notify_waiters();
    }

    fn discharge(&self) {
        self.budget.set(self.budget.get() - self.charged_bytes.take());
    }
}

impl Drop for ChunkSlot {
    fn drop(&mut self) {
        self.discharge();
    }
}

/// A read-ahead chunk of a segment.
#[derive(Debug)]
pub(crate) struct ReadAheadChunk {
    pub(crate) segment: SegmentId,
    pub(crate) positions: Range<Position>,
    pub(crate) slot: Rc<ChunkSlot>,
}

impl ReadAheadChunk {
    pub(crate) fn bytes(&self) -> usize {
        bytes_of(&self.positions)
    }
}

pub(crate) fn bytes_of(positions: &Range<Position>) -> usize {
    usize::try_from(positions.end.0 - positions.start.0).unwrap_or(usize::MAX)
}

/// A shard's read-ahead budget and eviction queue.
#[derive(Debug)]
pub(crate) struct ReadAhead {
    bytes_max: usize,
    bytes: Rc<Cell<usize>>,
    /// The chunks that have been read, oldest first.
    arrived: RefCell<VecDeque<(Duration, Weak<ChunkSlot>)>>,
    clock: Arc<dyn Clock>,
}

impl ReadAhead {
    /// Creates a budget of `bytes_max`, capped at an eighth of the arena.
    pub(crate) fn new(
        bytes_max: usize,
        arena_bytes: usize,
        clock: Arc<dyn Clock>,
    ) -> Rc<ReadAhead> {
        let bytes_max = bytes_max.min(arena_bytes / 8);
        let bytes = Rc::default();
        let arrived = RefCell::default();
        Rc::new(ReadAhead { bytes_max, bytes, arrived, clock })
    }

    /// The bytes of the chunks that are ready or in flight.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.get()
    }

    /// Faults in the memory for a scan and its consumer, if `stored_bytes` would fill it. On a
    /// virtual machine, each new huge page can stall the shard for milliseconds.
    pub(crate) fn prefault(&self, arena: &Arena, stored_bytes: u64) {
        const STEP_BYTES: usize = 512 << 10;
        let bytes = self.bytes_max / 2 * 3;
        if stored_bytes >= bytes as u64 {
            let mut extents: Vec<_> =
                (0..bytes / STEP_BYTES).map_while(|_| arena.allocate(STEP_BYTES)).collect();
            extents.iter_mut().for_each(|extent| extent.as_mut_slice()[0] = 0);
        }
    }

    /// The largest read-ahead window of one reader: a third of the budget. A larger one is no
    /// faster. Source: `docs/STORAGE.md#the-read-path`.
    pub(crate) fn window_bytes_max(&self) -> usize {
        self.bytes_max / 3
    }

    /// Reserves budget for a new chunk of a scan that already has `ahead_bytes`, evicting old
    /// unconsumed chunks if necessary.
    ///
    /// The free budget must cover both the chunk and `ahead_bytes`, so that any number of scans
    /// converge on equal shares. Source: `docs/STORAGE.md#the-read-path`.
    pub(crate) fn begin(
        &self,
        segment: SegmentId,
        positions: Range<Position>,
        ahead_bytes: usize,
    ) -> Option<ReadAheadChunk> {
        let slot = self.reserve(bytes_of(&positions), ahead_bytes)?;
        Some(ReadAheadChunk { segment, positions, slot })
    }

    /// Like [`begin`](Self::begin), for a chunk of any file.
    pub(crate) fn reserve(&self, bytes: usize, ahead_bytes: usize) -> Option<Rc<ChunkSlot>> {
        let priority =
            if ahead_bytes == 0 { ReadPriority::Demand } else { ReadPriority::Background };
        while self.bytes.get().saturating_add(bytes.max(ahead_bytes)) > self.bytes_max {
            let too_old = self.clock.now().boottime.checked_sub(CHUNK_AGE_MAX)?;
            if self.arrived.borrow().front().is_none_or(|(since, _)| *since > too_old) {
                return None;
            }
            self.evict_oldest();
        }
        Some(self.charge(bytes, priority))
    }

    /// Adds a chunk even if that exceeds the budget.
    pub(crate) fn charge(&self, bytes: usize, priority: ReadPriority) -> Rc<ChunkSlot> {
        self.bytes.set(self.bytes.get() + bytes);
        Rc::new(ChunkSlot {
            state: RefCell::new(ChunkState::Loading),
            priority: Rc::new(Cell::new(priority)),
            arrived: Notify::new(),
            charged_bytes: Cell::new(bytes),
            budget: self.bytes.clone(),
        })
    }

    /// Waits for a permit and reads a chunk, unless its scan has been dropped by then.
    pub(crate) async fn load(
        self: Rc<Self>,
        source: ChunkSource,
        positions: Range<Position>,
        slot: Weak<ChunkSlot>,
    ) {
        let bytes = bytes_of(&positions);
        let Some(priority) = slot.upgrade().map(|slot| slot.priority.clone()) else { return };
        let permit = source.gate.acquire_with_priority(bytes, priority).await;
        if slot.strong_count() == 0 {
            return;
        }
        let extent = match source.arena.allocate_padded(bytes) {
            Some(extent) => source.file.read(extent, positions.start).await.ok(),
            None => None,
        };
        // The queued reads go to the device before the reader starts its work on this one.
        let has_waiters = source.gate.has_waiters();
        drop(permit);
        if has_waiters {
            source.runtime.busy_turn().await;
        }
        let Some(slot) = slot.upgrade() else { return };
        // Errors are not reported here. The reader finds the chunk gone, reads the disk itself and
        // gets the error.
        match extent.filter(|extent| extent.len() == bytes) {
            Some(extent) => {
                slot.finish(ChunkState::Ready(extent.freeze()));
                self.record_ready(&slot);
                source.arena.wake_waiters();
            }
            None => slot.finish(ChunkState::Gone),
        }
        drop(source.pin);
    }

    fn record_ready(&self, slot: &Rc<ChunkSlot>) {
        let mut arrived = self.arrived.borrow_mut();
        arrived.retain(|(_, other)| other.strong_count() > 0);
        arrived.push_back((self.clock.now().boottime, Rc::downgrade(slot)));
    }

    /// Evicts the oldest ready chunk. Returns whether there was one.
    pub(crate) fn evict_oldest(&self) -> bool {
        loop {
            let Some((_, oldest)) = self.arrived.borrow_mut().pop_front() else { return false };
            if let Some(slot) = oldest.upgrade() {
                slot.finish(ChunkState::Gone);
                return true;
            }
        }
    }
}

/// The file and the resources for reading a chunk.
pub(crate) struct ChunkSource {
    pub(crate) file: AnyFile,
    pub(crate) arena: Arena,
    pub(crate) runtime: Rc<dyn Runtime>,
    pub(crate) gate: Rc<IoGate>,
    /// Prevents a segment file from being recycled during the read.
    pub(crate) pin: Option<SegmentPin>,
}

#[cfg(test)]
mod tests {
    use palisade_engine_simulation::{SimulatedClock, SimulatedRuntime};

    use super::*;

    const MIB: u64 = 1 << 20;
    const SEGMENT: SegmentId = SegmentId(1);

    fn positions(number: u64) -> Range<Position> {
        Position(number * MIB)..Position((number + 1) * MIB)
    }

    fn arrive(read_ahead: &ReadAhead, chunk: &ReadAheadChunk, arena: &Arena) {
        let extent = arena.allocate(chunk.bytes()).unwrap();
        chunk.slot.finish(ChunkState::Ready(extent.freeze()));
        read_ahead.record_ready(&chunk.slot);
    }

    #[test]
    fn full_budget_evicts_only_old_unconsumed_chunks() {
        let runtime = SimulatedRuntime::new(1);
        let arena = Arena::new(16 << 20);
        let clock = Arc::new(SimulatedClock::new(&runtime));
        let read_ahead = ReadAhead::new(usize::MAX, arena.capacity_bytes(), clock);
        let first = read_ahead.begin(SEGMENT, positions(0), 0).unwrap();
        let second = read_ahead.begin(SEGMENT, positions(1), 0).unwrap();
        assert!(read_ahead.begin(SEGMENT, positions(2), 0).is_none(), "both are in flight");
        arrive(&read_ahead, &first, &arena);
        arrive(&read_ahead, &second, &arena);
        assert!(
            read_ahead.begin(SEGMENT, positions(2), 0).is_none(),
            "their readers may still come"
        );

        runtime.run_for(2 * CHUNK_AGE_MAX);
        let third = read_ahead.begin(SEGMENT, positions(2), 0).unwrap();

        assert!(matches!(*first.slot.state.borrow(), ChunkState::Gone));
        assert!(matches!(*second.slot.state.borrow(), ChunkState::Ready(_)));
        assert_eq!(read_ahead.bytes(), 2 << 20);
        assert_eq!(arena.available_bytes(), 15 << 20);
        drop((first, second, third));
        assert_eq!(read_ahead.bytes(), 0);
        assert_eq!(arena.available_bytes(), 16 << 20);
    }

    #[test]
    fn memory_pressure_evicts_ready_chunks() {
        let arena = Arena::new(16 << 20);
        let clock = Arc::new(SimulatedClock::new(&SimulatedRuntime::new(1)));
        let read_ahead = ReadAhead::new(2 << 20, arena.capacity_bytes(), clock);
        let dropped = read_ahead.begin(SEGMENT, positions(0), 0).unwrap();
        arrive(&read_ahead, &dropped, &arena);
        drop(dropped);
        let kept = read_ahead.begin(SEGMENT, positions(1), 0).unwrap();
        arrive(&read_ahead, &kept, &arena);

        assert!(read_ahead.evict_oldest());
        assert!(!read_ahead.evict_oldest());

        assert!(kept.slot.is_done());
        assert_eq!(read_ahead.bytes(), 0);
        assert_eq!(arena.available_bytes(), 16 << 20);
    }
}
