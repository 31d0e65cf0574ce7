//! Joins the wanted runs of one pack into chunks, and orders both for reading. No I/O.

use std::ops::Range;

use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position};
use palisade_engine_format::pack::Run;

/// Reading this many unwanted bytes costs less than another disk operation.
const GAP_BYTES_MAX: u64 = 16 << 10;

/// A run that continues a cursor.
#[derive(Clone, Copy, Debug)]
pub(super) struct WantedRun {
    pub(super) key: usize,
    pub(super) generation: u64,
    pub(super) run: Run,
    /// The batches from here on are uncommitted, truncated or quarantined.
    pub(super) end: Offset,
}

/// One disk read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PlannedChunk {
    /// Whole blocks.
    pub(super) positions: Range<Position>,
    pub(super) runs: usize,
}

/// How one pack is read.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// In the order of their first use.
    pub(super) chunks: Vec<PlannedChunk>,
    /// In the order of delivery, each with the index of its chunk.
    pub(super) runs: Vec<(WantedRun, usize)>,
}

impl Plan {
    /// `runs` are in the order of the pack's index.
    pub(super) fn new(runs: &[WantedRun], chunk_bytes: u64) -> Plan {
        let mut order: Vec<_> = runs.iter().map(|it| it.run.position).zip(0..runs.len()).collect();
        order.sort_unstable_by_key(|(position, _)| *position);
        let mut chunks = Vec::<PlannedChunk>::new();
        let mut chunk_of = vec![0; runs.len()];
        for &(Position(start), index) in &order {
            let end =
                Position(runs[index].run.positions().end.0.next_multiple_of(BLOCK_BYTES as u64));
            match chunks.last_mut() {
                Some(PlannedChunk { positions, runs })
                    if start <= positions.end.0 + GAP_BYTES_MAX
                        && end <= positions.start.plus(chunk_bytes).max(positions.end) =>
                {
                    (positions.end, *runs) = (positions.end.max(end), *runs + 1);
                }
                _ => {
                    let positions = Position(start - start % BLOCK_BYTES as u64)..end;
                    chunks.push(PlannedChunk { positions, runs: 1 });
                }
            }
            chunk_of[index] = chunks.len() - 1;
        }

        let mut plan = Plan { chunks: Vec::new(), runs: Vec::with_capacity(runs.len()) };
        let mut is_planned = vec![false; runs.len()];
        let mut numbers = vec![None; chunks.len()];
        for (_, last) in order {
            // A former bulk file has a partition's short runs after its later, long ones.
            let is_due = |index: &usize| !is_planned[*index] && runs[*index].key == runs[last].key;
            let count = (0..=last).rev().take_while(is_due).count();
            for index in last + 1 - count..=last {
                is_planned[index] = true;
                let number = *numbers[chunk_of[index]].get_or_insert_with(|| {
                    plan.chunks.push(chunks[chunk_of[index]].clone());
                    plan.chunks.len() - 1
                });
                plan.runs.push((runs[index], number));
            }
        }
        plan
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::WallTime;
    use palisade_engine_format::id::SegmentId;

    use super::*;

    /// A run of 8 KiB.
    fn wanted((key, position_kib): (usize, u64)) -> WantedRun {
        let run = Run {
            segment: SegmentId(1),
            base_offset: Offset(0),
            next_offset: Offset(1),
            position: Position(position_kib << 10),
            bytes: 8 << 10,
            last_time: WallTime(0),
            has_state: false,
        };
        WantedRun { key, generation: 0, run, end: run.next_offset }
    }

    #[test]
    fn neighbours_share_a_chunk_and_each_partition_keeps_its_order() {
        let runs = [(0, 1), (0, 900), (0, 30), (0, 60), (1, 10), (1, 100)].map(wanted);

        let plan = Plan::new(&runs, 64 << 10);

        let kib =
            |it: &PlannedChunk| (it.positions.start.0 >> 10, it.positions.end.0 >> 10, it.runs);
        let chunks: Vec<_> = plan.chunks.iter().map(kib).collect();
        assert_eq!(chunks, [(0, 40, 3), (900, 908, 1), (60, 68, 1), (100, 108, 1)]);
        let order: Vec<_> =
            plan.runs.iter().map(|(it, chunk)| (it.run.position.0 >> 10, *chunk)).collect();
        assert_eq!(order, [(1, 0), (10, 0), (900, 1), (30, 0), (60, 2), (100, 3)]);
    }
}
