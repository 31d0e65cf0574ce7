//! The packs of one table, in order. A flush, a read or a trim visits only those that concern it,
//! however many there are. No I/O.

use std::collections::HashMap;
use std::ops::{Deref, Range, RangeInclusive};
use std::rc::Rc;

use palisade_engine_format::WallTime;
use palisade_engine_format::pack::PackId;

use super::Pack;
use super::garbage::PackUsage;

/// Bounds on the packs around one place in the list. Neither decreases along the list, although the
/// packs' own times do where a replica has caught up on old records.
#[derive(Clone, Copy, Debug)]
struct TimeBounds {
    latest_so_far: WallTime,
    earliest_from_here: WallTime,
}

/// Ordered by sequence.
#[derive(Debug, Default)]
pub(crate) struct PackList {
    packs: Vec<Rc<Pack>>,
    bounds: Vec<TimeBounds>,
    sequences: HashMap<PackId, u64>,
    /// The packs below this index are covered.
    covered_end: usize,
    /// The packs below this index have not changed since no merge was due.
    settled_end: usize,
    data_bytes: u64,
    garbage_bytes: u64,
}

impl Deref for PackList {
    type Target = [Rc<Pack>];

    fn deref(&self) -> &[Rc<Pack>] {
        &self.packs
    }
}

impl PackList {
    pub(crate) fn insert(&mut self, pack: Pack) {
        let at = self.index_after(pack.entry.sequence);
        let (start, end) = pack.entry.times.clone().into_inner();
        let (earlier, later) = self.bounds.split_at_mut(at);
        let bounds = TimeBounds {
            latest_so_far: earlier.last().map_or(end, |it| it.latest_so_far.max(end)),
            earliest_from_here: later.first().map_or(start, |it| it.earliest_from_here.min(start)),
        };
        let earlier = earlier.iter_mut().rev().map(|it| &mut it.earliest_from_here);
        earlier.take_while(|time| **time > start).for_each(|time| *time = start);
        let later = later.iter_mut().map(|it| &mut it.latest_so_far);
        later.take_while(|time| **time < end).for_each(|time| *time = end);
        self.bounds.insert(at, bounds);
        if at <= self.covered_end {
            self.covered_end = if pack.is_covered() { self.covered_end + 1 } else { at };
        }
        self.settled_end = self.settled_end.min(at);
        self.data_bytes += pack.entry.data_bytes();
        self.sequences.insert(pack.entry.id, pack.entry.sequence);
        self.packs.insert(at, Rc::new(pack));
    }

    pub(crate) fn remove(&mut self, id: PackId) {
        let Some(at) = self.index_of(id) else { return };
        let pack = self.packs.remove(at);
        self.bounds.remove(at);
        self.sequences.remove(&id);
        self.covered_end -= usize::from(at < self.covered_end);
        // Removing the first pack makes no new neighbours.
        self.settled_end =
            if at == 0 { self.settled_end.saturating_sub(1) } else { self.settled_end.min(at) };
        self.data_bytes -= pack.entry.data_bytes();
        self.garbage_bytes -= pack.usage.get().garbage_bytes();
    }

    pub(crate) fn index_of(&self, id: PackId) -> Option<usize> {
        let end = self.index_after(*self.sequences.get(&id)?);
        self.packs[..end].iter().rposition(|pack| pack.entry.id == id)
    }

    /// The index of the first pack with a higher sequence.
    pub(crate) fn index_after(&self, sequence: u64) -> usize {
        self.packs.partition_point(|pack| pack.entry.sequence <= sequence)
    }

    /// The indexes outside of which no pack's times overlap `times`.
    pub(crate) fn during(&self, times: RangeInclusive<WallTime>) -> Range<usize> {
        let start = self.bounds.partition_point(|it| it.latest_so_far < *times.start());
        start..self.bounds.partition_point(|it| it.earliest_from_here <= *times.end()).max(start)
    }

    pub(crate) fn cover_below(&mut self, sequence_end: u64) {
        while let Some(pack) = self.packs.get(self.covered_end)
            && pack.entry.sequence < sequence_end
        {
            pack.cover();
            self.covered_end += 1;
        }
    }

    pub(crate) fn uncovered(&self) -> impl Iterator<Item = &Rc<Pack>> {
        self.packs[self.covered_end..].iter().filter(|pack| !pack.is_covered())
    }

    pub(super) fn settled_end(&self) -> usize {
        self.settled_end
    }

    /// Records that no merge is due.
    pub(super) fn settle(&mut self) {
        self.settled_end = self.packs.len();
    }

    /// Records how much of one of these packs is still needed.
    pub(super) fn set_usage(&mut self, pack: &Pack, usage: PackUsage) {
        self.garbage_bytes += usage.garbage_bytes();
        self.garbage_bytes -= pack.usage.replace(usage).garbage_bytes();
    }

    pub(crate) fn data_bytes(&self) -> u64 {
        self.data_bytes
    }

    /// The bytes that rewrites would free, as far as collections have measured them.
    pub(super) fn garbage_bytes(&self) -> u64 {
        self.garbage_bytes
    }

    pub(super) fn is_mostly_garbage(&self) -> bool {
        2 * self.garbage_bytes > self.data_bytes
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::Position;
    use palisade_engine_format::pack::PackEntry;

    use super::*;
    use crate::parts::files::layout::ShardDirectory;

    fn pack(id: u64, sequence: u64, time: u64, is_covered: bool) -> Pack {
        let path = "/".into();
        let creation = Default::default();
        let entry = PackEntry {
            id: PackId(id),
            sequence,
            runs: 1,
            summary_bytes: 0,
            data: Position(0)..Position(10),
            times: WallTime(time)..=WallTime(time + 9),
            is_covered,
            has_frames: false,
        };
        Pack::new(&ShardDirectory { path, shard: 0, shards: 1, creation }, entry)
    }

    #[test]
    fn packs_in_the_order_of_time_are_selected_exactly() {
        let mut list = PackList::default();
        (0..100).for_each(|id| list.insert(pack(id, id, 10 * id, true)));

        assert_eq!(list.during(WallTime(209)..=WallTime(230)), 20..24);
    }

    #[test]
    fn no_pack_is_missed_after_random_changes() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut list = PackList::default();
        for id in 20..1_000 {
            let time = 10 * id - random.u64(..200);
            list.insert(pack(id, id - random.u64(..5), time, random.bool()));
            list.remove(PackId(id - random.u64(..20)));
            list.cover_below(id - random.u64(..20));

            let time = WallTime(10 * id - random.u64(..200));
            let count = |packs: &[Rc<Pack>]| {
                packs.iter().filter(|it| it.entry.times.contains(&time)).count()
            };
            assert_eq!(count(&list[list.during(time..=time)]), count(&list));
            assert_eq!(list.uncovered().count(), list.iter().filter(|it| !it.is_covered()).count());
            assert_eq!(list.data_bytes(), 10 * list.len() as u64);
        }
    }
}
