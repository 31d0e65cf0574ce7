//! The files of deleted packs that wait to become bulk files. No I/O.
//!
//! They keep their names, which no table has, so an open after a crash deletes them.

use std::ops::Range;
use std::path::PathBuf;

use palisade_engine_format::id::Position;

/// The file of a pack that has left the table.
#[derive(Debug)]
pub(crate) struct RecycledPack {
    pub(crate) path: PathBuf,
    /// The blocks that held its batches.
    pub(crate) data: Range<Position>,
}

impl RecycledPack {
    pub(crate) fn bytes(&self) -> u64 {
        self.data.end.0
    }
}

/// Holds at most as much as frames have wanted in this interval and the one before. New files would
/// soon take that space anyway. A fixed limit would not do, because retention deletes in bursts.
#[derive(Debug, Default)]
pub(crate) struct RecycledPacks {
    files: Vec<RecycledPack>,
    bytes: u64,
    demand_bytes: u64,
    earlier_demand_bytes: u64,
}

impl RecycledPacks {
    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn note_demand(&mut self, frame_bytes: usize) {
        self.demand_bytes += frame_bytes as u64;
    }

    pub(super) fn has_room_for(&self, pack: &RecycledPack) -> bool {
        self.bytes + pack.bytes() <= self.demand_bytes + self.earlier_demand_bytes
    }

    /// Starts a new interval, and takes the files that are no longer wanted.
    pub(crate) fn expire(&mut self) -> Vec<RecycledPack> {
        self.earlier_demand_bytes = std::mem::take(&mut self.demand_bytes);
        self.take_above(self.earlier_demand_bytes)
    }

    pub(crate) fn push(&mut self, pack: RecycledPack) {
        self.bytes += pack.bytes();
        self.files.push(pack);
    }

    pub(super) fn pop(&mut self) -> Option<RecycledPack> {
        self.files.pop().inspect(|pack| self.bytes -= pack.bytes())
    }

    pub(crate) fn take_above(&mut self, bytes_max: u64) -> Vec<RecycledPack> {
        std::iter::from_fn(|| if self.bytes > bytes_max { self.pop() } else { None }).collect()
    }
}
