//! The tail cache: a partition's newest groups, from which tail readers and followers are served
//! without a copy.
//!
//! It holds a contiguous range of submitted groups. A group is evicted only when it can be read
//! elsewhere (scenario L11). Journal entries are added only when a reader asks for the cache or
//! their frame is evicted, so the small appends of unread partitions do not pay for it.
//!
//! A large cache makes every append copy into memory that has left the CPU cache, and a small one
//! sends slightly late readers to the disk. So it shrinks to 1 MiB after 10 s without tail readers
//! or followers.

use std::cell::OnceCell;
use std::collections::VecDeque;

use bytes::Bytes;
use palisade_engine_format::entries::{Entries, EntryChunk, position_after};
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::runs::{BatchRanges, BatchRuns};
use palisade_engine_format::{BatchHeader, BatchKind, LogPoint, WallTime};
use palisade_engine_io::arena::SharedExtent;

use super::disk_read::StoredRead;
use crate::parts::segment::Sharing;

/// The batches of one group that was submitted to a segment or to the journal.
#[derive(Clone, Debug)]
struct CachedGroup {
    base_offset: Offset,
    next_offset: Offset,
    /// The epoch of the last entry.
    epoch: Epoch,
    /// Whole batches, back to back.
    batches: SharedExtent,
    /// The same batches as `Bytes`, created on the first read so that appends do not pay for the
    /// allocation.
    bytes: OnceCell<Bytes>,
}

impl CachedGroup {
    fn new(base_offset: Offset, after: LogPoint, batches: SharedExtent) -> CachedGroup {
        let LogPoint { epoch, end: next_offset } = after;
        CachedGroup { base_offset, next_offset, epoch, batches, bytes: OnceCell::new() }
    }

    fn after(&self) -> LogPoint {
        LogPoint::new(self.epoch, self.next_offset)
    }

    fn bytes(&self) -> &Bytes {
        self.bytes.get_or_init(|| self.batches.clone().into_bytes())
    }

    /// Adds some of the batches to a read.
    fn add_to(
        &self,
        runs: &mut BatchRuns,
        ranges: &BatchRanges,
        sharing: impl Fn(&SharedExtent) -> Sharing,
    ) {
        if self.batches.is_lent() || sharing(&self.batches) == Sharing::Lend {
            self.batches.mark_lent();
            runs.share(self.bytes(), ranges);
        } else {
            runs.copy(self.batches.as_slice(), ranges);
        }
    }
}

/// One partition's cached groups, oldest first.
#[derive(Debug, Default)]
pub(crate) struct TailCache {
    /// The point before the first group.
    start: LogPoint,
    groups: VecDeque<CachedGroup>,
}

impl TailCache {
    /// Creates an empty cache for a log that ends at `point`.
    pub(crate) fn starting_at(point: LogPoint) -> TailCache {
        TailCache { start: point, groups: VecDeque::new() }
    }

    /// Returns whether the cache has every submitted entry after `point`.
    fn reaches(&self, point: LogPoint) -> bool {
        self.start <= point
    }

    /// Returns the entries after `point` for another replica: whole groups up to `bytes_max`, at
    /// least one, and nothing after `until`. If `point` is inside a batch, they start with that
    /// batch. Returns `None` if the cache does not reach back to `point`.
    pub(crate) fn after(
        &self,
        point: LogPoint,
        until: Option<LogPoint>,
        bytes_max: usize,
    ) -> Option<EntryChunk> {
        if !self.reaches(point) {
            return None;
        }
        let mut chunk = EntryChunk { entries: Entries::new(point, Vec::new()), after: point };
        let first = self.groups.partition_point(|group| group.after() <= point);
        let mut before = match first.checked_sub(1) {
            Some(last) => self.groups[last].after(),
            None => self.start,
        };
        let mut taken_bytes = 0;
        for group in self.groups.range(first..) {
            let is_over = until.is_some_and(|until| chunk.after >= until);
            if is_over || (taken_bytes > 0 && taken_bytes + group.batches.len() > bytes_max) {
                break;
            }
            let bytes = group.bytes();
            let start = if before < point { position_after(bytes, point) } else { 0 };
            if before < point {
                let first =
                    BatchHeader::decode(&bytes[start..]).expect("this process wrote this group");
                let before = &mut chunk.entries.before;
                before.end = before.end.min(first.stamp.base_offset);
            }
            let (end, after) = match until.filter(|until| *until < group.after()) {
                Some(until) => (position_after(bytes, until), until),
                None => (bytes.len(), group.after()),
            };
            taken_bytes += end - start;
            chunk.entries.parts.push(bytes.slice(start..end));
            chunk.after = after;
            before = group.after();
        }
        Some(chunk)
    }

    /// The offset after the last cached group.
    pub(crate) fn end(&self) -> Offset {
        self.end_point().end
    }

    pub(crate) fn end_point(&self) -> LogPoint {
        self.groups.back().map_or(self.start, CachedGroup::after)
    }

    /// Makes the cache start at `point` or later, whether or not it had the entries up to there.
    pub(crate) fn start_at(&mut self, point: LogPoint) {
        while self.groups.pop_front_if(|group| group.after() <= point).is_some() {}
        self.start = self.start.max(point);
    }

    /// Adds the batches of a group that was just framed.
    ///
    /// # Panics
    ///
    /// If the group does not directly follow the last one.
    pub(crate) fn push(&mut self, base_offset: Offset, after: LogPoint, batches: SharedExtent) {
        if let Some(last) = self.groups.back() {
            assert!(last.next_offset == base_offset, "cached groups are contiguous");
        }
        self.groups.push_back(CachedGroup::new(base_offset, after, batches));
    }

    /// Adds groups that are given in reverse order, each as its base offset, end and batches.
    pub(crate) fn extend_newest_first(
        &mut self,
        groups: impl Iterator<Item = (Offset, LogPoint, SharedExtent)>,
    ) {
        let first = self.groups.len();
        let cached_end = self.end();
        self.groups.extend(groups.map(|(base, after, bytes)| CachedGroup::new(base, after, bytes)));
        let added = self.groups.len() - first;
        for index in 0..added / 2 {
            self.groups.swap(first + index, first + added - 1 - index);
        }
        let is_contiguous = self.groups.get(first).is_none_or(|it| it.base_offset == cached_end);
        assert!(is_contiguous, "cached groups are contiguous");
    }

    /// Adds the group of a write-back. It replaces those of its journal entries that are cached.
    pub(crate) fn replace(&mut self, base_offset: Offset, after: LogPoint, batches: SharedExtent) {
        assert!(base_offset <= self.end(), "cached groups are contiguous");
        let first = self.groups.partition_point(|group| group.next_offset <= base_offset);
        let end = self.groups.partition_point(|group| group.next_offset <= after.end);
        self.groups.drain(first..end);
        self.groups.insert(first, CachedGroup::new(base_offset, after, batches));
    }

    /// Drops the groups at or above `end`, which must be a group boundary.
    pub(crate) fn truncate(&mut self, end: Offset) {
        let kept = self.groups.partition_point(|group| group.next_offset <= end);
        self.groups.truncate(kept);
    }

    /// Evicts the oldest groups up to `point`, but not beyond `stored_end`, up to which records can
    /// be read without the cache.
    pub(crate) fn forget_until(&mut self, point: LogPoint, stored_end: Offset) {
        let goes =
            |group: &mut CachedGroup| group.after() <= point && group.next_offset <= stored_end;
        while let Some(group) = self.groups.pop_front_if(goes) {
            self.start = group.after();
        }
    }

    /// Empties the cache of a log that now ends at `point`.
    pub(crate) fn restart(&mut self, point: LogPoint) {
        self.groups.clear();
        self.start = point;
    }

    /// The first cached offset, or `None` if the cache is empty.
    pub(crate) fn start(&self) -> Option<Offset> {
        self.groups.front().map(|group| group.base_offset)
    }

    /// Returns the base offset of the first record batch that ends after `from` and was appended at
    /// or after `time`.
    pub(crate) fn find_time(&self, from: Offset, time: WallTime) -> Option<Offset> {
        let first = self.groups.partition_point(|group| group.next_offset <= from);
        for group in self.groups.range(first..) {
            let mut bytes = group.batches.as_slice();
            while !bytes.is_empty() {
                let header = BatchHeader::decode_own(bytes).expect("this process wrote this group");
                let is_wanted = header.kind == BatchKind::Records
                    && header.next_offset() > from
                    && header.stamp.append_time >= time;
                if is_wanted {
                    return Some(header.stamp.base_offset);
                }
                bytes = &bytes[header.total_bytes()..];
            }
        }
        None
    }

    /// Collects the record batches from the one that contains `from` up to `end`, limited to
    /// `bytes_max` but at least one. `from` must be at or above [`start`](Self::start).
    pub(crate) fn read(
        &self,
        from: Offset,
        end: Offset,
        bytes_max: usize,
        sharing: impl Fn(&SharedExtent) -> Sharing,
    ) -> StoredRead {
        let mut read = StoredRead::empty_at(from);
        let mut taken = BatchRanges::default();
        let first = self.groups.partition_point(|group| group.next_offset <= from);
        for group in self.groups.range(first..).take_while(|group| group.base_offset < end) {
            let mut at = 0;
            let mut is_done = false;
            while !is_done && at < group.batches.len() {
                let header = BatchHeader::decode_own(&group.batches.as_slice()[at..]);
                let header = header.expect("this process wrote this group");
                let batch = at..at + header.total_bytes();
                at = batch.end;
                if header.kind == BatchKind::Marker || header.next_offset() <= from {
                    continue;
                }
                let bytes = read.runs.bytes() + taken.bytes();
                let is_full = bytes > 0 && bytes + batch.len() > bytes_max;
                is_done = is_full || header.next_offset() > end;
                if !is_done {
                    taken.push(batch);
                    read.next_offset = header.next_offset();
                }
            }
            if !taken.is_empty() {
                group.add_to(&mut read.runs, &taken, &sharing);
                taken.clear();
            }
            if is_done {
                break;
            }
        }
        read
    }
}
