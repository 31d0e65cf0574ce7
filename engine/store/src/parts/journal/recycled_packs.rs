//! The files of deleted packs that wait to become bulk files. No I/O.
//!
//! They keep their names, which no table has, so an open after a crash deletes them.

use std::ops::Range;
use std::path::PathBuf;

use palisade_engine_format::id::Position;

/// The length of an interval, in ticks.
const INTERVAL_TICKS: u32 = 30;

/// After this many ticks without demand, the traffic is taken to have ended.
const IDLE_TICKS: u32 = 10;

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
    ticks: u32,
    idle_ticks: u32,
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
        self.idle_ticks = 0;
    }

    pub(super) fn has_room_for(&self, pack: &RecycledPack) -> bool {
        self.bytes + pack.bytes() <= self.demand_bytes + self.earlier_demand_bytes
    }

    /// Advances the time, and takes the files that are no longer wanted.
    pub(crate) fn tick(&mut self) -> Vec<RecycledPack> {
        self.ticks = (self.ticks + 1) % INTERVAL_TICKS;
        self.idle_ticks = self.idle_ticks.saturating_add(1);
        if self.idle_ticks >= IDLE_TICKS {
            (self.demand_bytes, self.earlier_demand_bytes) = (0, 0);
        } else if self.ticks == 0 {
            self.earlier_demand_bytes = std::mem::take(&mut self.demand_bytes);
        }
        self.take_above(self.demand_bytes + self.earlier_demand_bytes)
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The tick at which a file is given up, if a little demand comes every `period` ticks.
    fn expiry(period: u32) -> Option<u32> {
        let mut pool = RecycledPacks::default();
        pool.note_demand(1_000);
        pool.push(RecycledPack { path: "a".into(), data: Position(0)..Position(1_000) });
        (1..100).find(|tick| {
            let expired = pool.tick();
            if tick % period == 0 {
                pool.note_demand(1);
            }
            !expired.is_empty()
        })
    }

    #[test]
    fn file_expires_after_two_intervals_or_a_pause() {
        assert_eq!(expiry(IDLE_TICKS - 1), Some(2 * INTERVAL_TICKS));
        assert_eq!(expiry(IDLE_TICKS), Some(IDLE_TICKS));
    }
}
