//! The producer table: detects duplicate and out-of-order batches, across restarts and changes of
//! owner (`PROTOCOL.md`, "Producers").
//!
//! The table is a function of the log, so every replica computes the same one. It does no I/O, and
//! its only times are the append times in the log.

mod entry_list;
mod producer_list;
#[cfg(test)]
mod tests;
mod verdict;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use self::entry_list::EntryList;
pub use self::producer_list::ProducerList;
use self::producer_list::block_of;
pub use self::verdict::Verdict;
use crate::id::{Epoch, Offset};
use crate::transaction::{Spans, TransactionId};
use crate::{BatchHeader, Producer, ProducerEntry, WallTime};

/// The number of batches remembered per producer, and so the most that a producer may have
/// unacknowledged.
///
/// Source: Kafka, `ProducerStateEntry.NUM_BATCHES_TO_RETAIN`; its idempotent producer allows five
/// requests in flight.
pub const BATCHES_KEPT: usize = 5;

/// A producer is remembered for at least this long after its last batch. By default, Java's
/// producer retries for two minutes, and librdkafka for five.
pub const PRODUCER_IDLE_MIN: Duration = Duration::from_secs(15 * 60);

/// An idle producer is remembered for this long, unless there are more than [`DAY_PRODUCERS_KEPT`].
/// Some clients fail once they are forgotten. Source: Kafka's `producer.id.expiration.ms`.
pub const PRODUCER_IDLE_MAX: Duration = Duration::from_hours(24);

/// The producers that a table keeps for [`PRODUCER_IDLE_MAX`].
pub const DAY_PRODUCERS_KEPT: usize = 16_384;

/// The producers that a table keeps however long they are idle.
pub const IDLE_PRODUCERS_KEPT: usize = 2048;

/// The most producers that a table can be made for. A larger one might not fit into a checkpoint.
pub const PRODUCERS_MAX: usize = 1 << 17;

/// The most entries in the message that resets a replica: 12 MiB of a frame's 16.
const RESET_ENTRIES_MAX: usize = 1 << 18;

/// The base offsets of up to [`BATCHES_KEPT`] batches, in log order.
#[derive(Clone, Copy, Debug, Default)]
struct Offsets {
    slots: [Offset; BATCHES_KEPT],
    count: usize,
}

impl Offsets {
    fn as_slice(&self) -> &[Offset] {
        &self.slots[..self.count]
    }

    fn last(&self) -> Option<Offset> {
        self.as_slice().last().copied()
    }

    /// Returns the offset that had to make room.
    fn push(&mut self, offset: Offset) -> Option<Offset> {
        let displaced = (self.count == BATCHES_KEPT).then(|| self.pop_first());
        self.slots[self.count] = offset;
        self.count += 1;
        displaced
    }

    fn pop_first(&mut self) -> Offset {
        let first = self.slots[0];
        self.slots.copy_within(1.., 0);
        self.count -= 1;
        first
    }
}

/// The last batches of one producer.
#[derive(Clone, Copy, Debug, Default)]
struct Batches {
    committed: Offsets,
    uncommitted: Offsets,
    /// The epoch of the last committed batch, and the first sequence number that this table has
    /// seen committed in it. A checkpoint lacks it, so a restart moves it up to the oldest batch.
    first_seen: (u32, u64),
}

/// The producers of one partition, each with its last batches.
///
/// An uncommitted batch displaces nothing, because a crash or truncation may still remove it.
/// Removing it then restores the previous table exactly.
#[derive(Clone, Debug, Default)]
pub struct Producers {
    by_id: BTreeMap<u64, Batches>,
    committed: EntryList,
    uncommitted: VecDeque<ProducerEntry>,
    /// The number of producers that have committed batches.
    committed_count: usize,
    /// All batches that start below this offset have been recorded.
    noted_end: Offset,
    /// The last batch of every forgotten producer is below this offset. 0 if none was forgotten.
    forgotten_below: Offset,
    /// The producers that would have been forgotten, but have an open transaction.
    spared: BTreeSet<u64>,
    /// Only spared producers have their last committed batch below this offset.
    examined_end: Offset,
    /// No committed batch from `examined_end` on was appended before this time.
    unexamined_since: WallTime,
    producers_max: usize,
}

impl Producers {
    /// Builds a table for `producers_max` producers from a checkpoint's entries. It keeps them all,
    /// because only [`forget_idle`](Self::forget_idle) knows the open transactions.
    #[must_use]
    pub fn from_entries(entries: &[ProducerEntry], producers_max: usize) -> Producers {
        let producers_max = producers_max.min(PRODUCERS_MAX);
        let mut producers = Producers { producers_max, ..Producers::default() };
        for entry in entries {
            match entry.producer.id {
                0 => producers.forgotten_below = entry.base_offset,
                _ => producers.note_committed(*entry),
            }
        }
        producers
    }

    /// Checks a batch's producer epoch and sequence, which counts batches.
    #[must_use]
    pub fn judge(&self, producer: Producer) -> Verdict {
        if self.is_exempt(producer.id) {
            return Verdict::New;
        }
        verdict::by_batches(producer, self.newest_first(producer.id))
    }

    /// Like [`judge`](Self::judge), for a sequence that counts records.
    #[must_use]
    pub fn judge_by_records(&self, producer: Producer) -> Verdict {
        if self.is_exempt(producer.id) {
            return Verdict::New;
        }
        let batches = self.newest_first(producer.id);
        verdict::by_records(producer, batches, || self.has_committed(producer))
    }

    fn is_exempt(&self, id: u64) -> bool {
        id == 0 || self.producers_max == 0
    }

    /// Iterates over a producer's last [`BATCHES_KEPT`] batches.
    fn newest_first(&self, id: u64) -> impl Iterator<Item = &ProducerEntry> {
        let (committed, uncommitted) = self.by_id.get(&id).map_or((&[][..], &[][..]), |batches| {
            (batches.committed.as_slice(), batches.uncommitted.as_slice())
        });
        let uncommitted = uncommitted.iter().rev().map(|offset| self.uncommitted_at(*offset));
        let committed = committed.iter().rev().map(|offset| self.committed.get(*offset));
        uncommitted.chain(committed).take(BATCHES_KEPT)
    }

    fn uncommitted_at(&self, offset: Offset) -> &ProducerEntry {
        let last = self.uncommitted.back().filter(|last| last.base_offset == offset);
        last.unwrap_or_else(|| {
            &self.uncommitted[self.uncommitted.partition_point(|entry| entry.base_offset < offset)]
        })
    }

    /// Returns whether a sequence number that counts records is known to be committed. An owner of
    /// release 0.4.0 lets a producer start anywhere, so a low number alone proves nothing.
    fn has_committed(&self, producer: Producer) -> bool {
        let Some(batches) = self.by_id.get(&producer.id) else { return false };
        let (epoch, first) = batches.first_seen;
        batches.committed.last().is_some_and(|offset| {
            let last = self.committed.get(offset).producer.sequence;
            epoch == producer.epoch && verdict::is_between(producer.sequence, first, last)
        })
    }

    /// Returns whether a batch of this producer would add it to the table.
    #[inline]
    #[must_use]
    pub fn is_unknown(&self, id: u64) -> bool {
        !self.is_exempt(id) && !self.by_id.contains_key(&id)
    }

    /// Returns the offset below which the forgotten producers have appended, if there are any.
    #[must_use]
    pub fn forgotten_below(&self) -> Option<Offset> {
        Some(self.forgotten_below).filter(|below| *below > Offset::ZERO)
    }

    /// Returns whether the owner may append a batch of an unknown producer at the time `now`.
    ///
    /// The log's time advances only with its batches. So a full table takes one producer at a time
    /// if another has been idle for long enough, and the commit of that batch makes room.
    #[must_use]
    pub fn has_room(&self, now: WallTime, spans: Option<&Spans>) -> bool {
        if self.by_id.len() < self.producers_max {
            return true;
        }
        // A time far ahead came from a wrong clock. It must not keep new producers out until then.
        let is_idle = |entry: &&ProducerEntry| {
            Duration::from_micros(entry.append_time.0.abs_diff(now.0)) >= PRODUCER_IDLE_MIN
        };
        let idle = self.committed.starting_at(self.examined_end).take_while(is_idle);
        let mut idle = idle.filter(|entry| self.is_last(entry));
        // The spared producers do not count as kept, so their number needs a limit of its own.
        self.by_id.len() == self.committed_count
            && idle
                .position(|entry| !has_open_transaction(spans, entry.producer.id))
                .is_some_and(|open| self.spared.len() + open < self.producers_max)
    }

    fn is_last(&self, entry: &ProducerEntry) -> bool {
        self.by_id[&entry.producer.id].committed.last() == Some(entry.base_offset)
    }

    /// Records an uncommitted batch, in log order. Ignores a batch that is already recorded.
    #[inline]
    pub fn note(&mut self, entry: ProducerEntry) {
        if self.is_exempt(entry.producer.id) || entry.base_offset < self.noted_end {
            return;
        }
        self.noted_end = Offset(entry.base_offset.0.saturating_add(1));
        self.uncommitted.push_back(entry);
        self.by_id.entry(entry.producer.id).or_default().uncommitted.push(entry.base_offset);
    }

    /// Returns the first uncommitted batch, if it starts below `end`.
    #[inline]
    #[must_use]
    pub fn next_to_settle(&self, end: Offset) -> Option<ProducerEntry> {
        self.uncommitted.front().filter(|entry| entry.base_offset < end).copied()
    }

    /// Marks the batches that start at or below `last` as committed.
    pub fn settle(&mut self, last: Offset) {
        while let Some(entry) = self.uncommitted.pop_front_if(|entry| entry.base_offset <= last) {
            let Producer { id, epoch, sequence } = entry.producer;
            let batches = self.by_id.entry(id).or_default();
            if batches.uncommitted.as_slice().first() == Some(&entry.base_offset) {
                batches.uncommitted.pop_first();
            }
            let is_first = batches.committed.count == 0;
            self.committed_count += usize::from(is_first);
            if is_first || batches.first_seen.0 != epoch {
                batches.first_seen = (epoch, sequence);
            }
            if let Some(displaced) = batches.committed.push(entry.base_offset) {
                self.committed.remove(displaced);
            }
            self.committed.push(entry);
            self.spared.remove(&id);
        }
    }

    /// Records a batch that recovery has found, and marks it as committed.
    pub fn note_settled(&mut self, header: &BatchHeader) {
        let stamp = &header.stamp;
        if header.records > 0 {
            self.note_committed(ProducerEntry {
                producer: stamp.producer,
                base_offset: stamp.base_offset,
                records: header.records,
                append_time: stamp.append_time,
                epoch: stamp.epoch,
            });
        }
    }

    fn note_committed(&mut self, entry: ProducerEntry) {
        self.note(entry);
        self.settle(entry.base_offset);
    }

    /// Returns whether [`forget_idle`](Self::forget_idle) could change the table.
    #[inline]
    #[must_use]
    pub fn is_crowded(&self) -> bool {
        self.committed_count > self.idle_kept() || !self.spared.is_empty()
    }

    fn idle_kept(&self) -> usize {
        IDLE_PRODUCERS_KEPT.min(self.producers_max)
    }

    /// Forgets the producers that are idle at the log's time `now`, except for the most recent
    /// ones and those with an open transaction. `spans` must cover exactly the committed batches.
    ///
    /// Only its own batch can end a producer's idleness. So the result does not depend on how often
    /// this is called, provided that it is called before each batch is settled.
    pub fn forget_idle(&mut self, now: WallTime, spans: Option<&Spans>) {
        let has_ended = |id: &&u64| !has_open_transaction(spans, **id);
        let released: Vec<_> = self.spared.iter().filter(has_ended).copied().collect();
        for id in released {
            self.spared.remove(&id);
            self.forget(id);
        }
        let idle_time = |since: WallTime| Duration::from_micros(now.0.saturating_sub(since.0));
        // An owner with other limits, or of release 0.4.0, may not have made new producers wait.
        let overflow = self.producers_max + self.idle_kept() + self.producers_max / 4;
        loop {
            let count = self.committed_count - self.spared.len();
            let is_large = count > DAY_PRODUCERS_KEPT.min(self.producers_max);
            let idle_max = if is_large { PRODUCER_IDLE_MIN } else { PRODUCER_IDLE_MAX };
            let must_go = |since: WallTime| count > overflow || idle_time(since) >= idle_max;
            if count <= self.idle_kept() || !must_go(self.unexamined_since) {
                return;
            }
            let next = self.committed.starting_at(self.examined_end).next().copied();
            let Some(entry) = next else { return };
            self.unexamined_since = entry.append_time;
            if !must_go(entry.append_time) {
                return;
            }
            self.examined_end = Offset(entry.base_offset.0.saturating_add(1));
            if !self.is_last(&entry) {
                continue;
            }
            if has_open_transaction(spans, entry.producer.id) {
                self.spared.insert(entry.producer.id);
            } else {
                self.forget(entry.producer.id);
            }
        }
    }

    fn forget(&mut self, id: u64) {
        let Entry::Occupied(mut batches) = self.by_id.entry(id) else { return };
        for &offset in std::mem::take(&mut batches.get_mut().committed).as_slice() {
            self.committed.remove(offset);
            self.forgotten_below = self.forgotten_below.max(Offset(offset.0.saturating_add(1)));
        }
        self.committed_count -= 1;
        if batches.get().uncommitted.count == 0 {
            batches.remove();
        }
    }

    /// Drops the batches at or above `end`. Entries that committed batches have displaced are not
    /// restored.
    pub fn truncate(&mut self, end: Offset) {
        // A restart takes all durable batches for committed.
        if self.committed.starting_at(end).next().is_some() {
            *self = Producers::from_entries(&self.entries_below(end), self.producers_max);
            return;
        }
        let uncommitted = std::mem::take(&mut self.uncommitted);
        for entry in &uncommitted {
            if let Entry::Occupied(mut batches) = self.by_id.entry(entry.producer.id) {
                batches.get_mut().uncommitted = Offsets::default();
                if batches.get().committed.count == 0 {
                    batches.remove();
                }
            }
        }
        self.forgotten_below = self.forgotten_below.min(end);
        self.examined_end = self.examined_end.min(end);
        let first = uncommitted.front().map_or(self.noted_end, |first| first.base_offset);
        self.noted_end = first.min(end);
        for entry in uncommitted.into_iter().take_while(|entry| entry.base_offset < end) {
            self.note(entry);
        }
    }

    /// Returns the checkpoint entries for a log that ends at `end`, in log order. An entry with
    /// producer id 0 records that producers were forgotten, and the offset below which they
    /// appended.
    #[must_use]
    pub fn list_below(&self, end: Offset) -> ProducerList {
        let uncommitted = self.uncommitted.iter().take_while(|entry| entry.base_offset < end);
        let mut kept = BTreeMap::new();
        let displace = |entry: &ProducerEntry| {
            let id = entry.producer.id;
            kept.entry(id).or_insert_with(|| self.by_id[&id].committed).push(entry.base_offset)
        };
        let mut displaced: Vec<_> = uncommitted.filter_map(displace).collect();
        displaced.sort_unstable();
        let mut list = ProducerList::default();
        let mut start = Offset::ZERO;
        let below = self.forgotten_below.min(end);
        if below > Offset::ZERO {
            start = end.min(Offset(below.0.saturating_add(1)));
            self.encode(Offset::ZERO..start, &displaced, &mut list);
            list.push(block_of(&[forgotten_entry(below)]));
        }
        self.encode(start..end, &displaced, &mut list);
        list
    }

    /// Adds the entries in `offsets` to `list`, except those in the sorted `displaced`.
    fn encode(&self, offsets: Range<Offset>, displaced: &[Offset], list: &mut ProducerList) {
        let mut start = offsets.start;
        for gap in displaced.iter().filter(|gap| offsets.contains(gap)) {
            self.committed.encode(start..*gap, list);
            start = Offset(gap.0 + 1);
        }
        self.committed.encode(start..offsets.end, list);
        let is_kept = |ProducerEntry { base_offset, .. }: &&ProducerEntry| {
            offsets.contains(base_offset) && displaced.binary_search(base_offset).is_err()
        };
        list.push(block_of(&Vec::from_iter(self.uncommitted.iter().filter(is_kept).copied())));
    }

    /// Like [`list_below`](Self::list_below), but decoded.
    #[must_use]
    pub fn entries_below(&self, end: Offset) -> Vec<ProducerEntry> {
        self.list_below(end).to_vec()
    }

    /// Like [`entries_below`](Self::entries_below), for the message that resets a replica. If they
    /// do not all fit, each producer keeps fewer batches. A retry of another is then refused.
    #[must_use]
    pub fn entries_for_reset(&self, end: Offset) -> Vec<ProducerEntry> {
        let mut entries = self.entries_below(end);
        if entries.len() > RESET_ENTRIES_MAX {
            let batches_max = (RESET_ENTRIES_MAX / self.by_id.len()).max(1);
            let mut counts = BTreeMap::new();
            entries.reverse();
            entries.retain(|entry| {
                let count = counts.entry(entry.producer.id).or_insert(0);
                *count += 1;
                *count <= batches_max
            });
            entries.reverse();
        }
        entries
    }
}

/// Returns the entry which records that producers with batches below `below` were forgotten.
#[must_use]
pub fn forgotten_entry(below: Offset) -> ProducerEntry {
    ProducerEntry {
        producer: Producer::default(),
        base_offset: below,
        records: 0,
        append_time: WallTime::UNKNOWN,
        epoch: Epoch::NONE,
    }
}

/// Returns whether the producer `id` has committed batches in a transaction that has not ended.
#[must_use]
pub fn has_open_transaction(spans: Option<&Spans>, id: u64) -> bool {
    let own = TransactionId::new(id, 0)..=TransactionId::new(id, u32::MAX);
    spans.is_some_and(|spans| spans.open().range(own).next().is_some())
}
