//! The groups of a partition that are still in memory: what tail readers are served from, without a copy.
//!
//! Holds one contiguous run of groups that ends at the log end. A group leaves only when it is durable, so
//! every offset is in here or on disk at every instant (SCENARIOS L11).

use std::cell::OnceCell;
use std::collections::VecDeque;

use bytes::Bytes;

use crate::format::{BatchHeader, BatchKind, StoredBatch};
use crate::id::{Epoch, Offset};
use crate::io::arena::SharedExtent;
use crate::io::clock::WallTime;
use crate::partition::replication::entries::{Piece, position_behind};
use crate::replica::LogPoint;
use crate::replica::message::Entries;
use crate::segment::Sharing;

/// The batches of one group, of a segment or of the journal.
#[derive(Clone, Debug)]
struct CachedGroup {
    base_offset: Offset,
    next_offset: Offset,
    /// Of the last entry.
    epoch: Epoch,
    /// Whole batches, back to back.
    batches: SharedExtent,
    /// The same, once somebody has read them: that costs an allocation, an append none.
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
}

/// The run of groups in memory.
#[derive(Debug, Default)]
pub(crate) struct TailCache {
    /// In front of the first group.
    start: LogPoint,
    groups: VecDeque<CachedGroup>,
}

/// What a look into the cache found.
#[derive(Debug, Default)]
pub(crate) struct CachedRead {
    pub(crate) batches: Vec<StoredBatch>,
    pub(crate) bytes: usize,
}

impl TailCache {
    /// An empty one of a log that ends at `point`.
    pub(crate) fn starting_at(point: LogPoint) -> TailCache {
        TailCache { start: point, groups: VecDeque::new() }
    }

    /// Tells whether everything behind `point` is in memory.
    pub(crate) fn reaches(&self, point: LogPoint) -> bool {
        self.start <= point
    }

    /// The entries behind `point`, for another replica: whole groups, at least one, but none behind `until`. `None`
    /// when memory does not reach back that far. They begin with the batch that holds the point, if one does.
    pub(crate) fn after(
        &self,
        point: LogPoint,
        until: Option<LogPoint>,
        bytes_max: usize,
    ) -> Option<Piece> {
        if !self.reaches(point) {
            return None;
        }
        let mut piece =
            Piece { entries: Entries { before: point, parts: Vec::new() }, after: point };
        let first = self.groups.partition_point(|group| group.after() <= point);
        let mut before = match first.checked_sub(1) {
            Some(last) => self.groups[last].after(),
            None => self.start,
        };
        let mut taken_bytes = 0;
        for group in self.groups.range(first..) {
            let is_over = until.is_some_and(|until| piece.after >= until);
            if is_over || (taken_bytes > 0 && taken_bytes + group.batches.len() > bytes_max) {
                break;
            }
            let bytes = group.bytes();
            let start = if before < point { position_behind(bytes, point) } else { 0 };
            if before < point {
                let first = BatchHeader::decode(&bytes[start..]).expect("we wrote this group");
                let before = &mut piece.entries.before;
                before.end = before.end.min(first.stamp.base_offset);
            }
            let (end, after) = match until.filter(|until| *until < group.after()) {
                Some(until) => (position_behind(bytes, until), until),
                None => (bytes.len(), group.after()),
            };
            taken_bytes += end - start;
            piece.entries.parts.push(bytes.slice(start..end));
            piece.after = after;
            before = group.after();
        }
        Some(piece)
    }

    /// Adds the batches of a group that was just framed.
    ///
    /// # Panics
    ///
    /// If it does not go on from the last one.
    pub(crate) fn push(&mut self, base_offset: Offset, after: LogPoint, batches: SharedExtent) {
        if let Some(last) = self.groups.back() {
            assert!(last.next_offset == base_offset, "groups in memory follow each other");
        }
        self.groups.push_back(CachedGroup::new(base_offset, after, batches));
    }

    /// Puts one group in the place of those that hold the same batches from `base_offset` to `after`.
    ///
    /// # Panics
    ///
    /// If there are none.
    pub(crate) fn replace(&mut self, base_offset: Offset, after: LogPoint, batches: SharedExtent) {
        let first = self.groups.partition_point(|group| group.next_offset <= base_offset);
        let end = self.groups.partition_point(|group| group.next_offset <= after.end);
        assert!(first < end, "groups to replace are in memory");
        self.groups.drain(first + 1..end);
        self.groups[first] = CachedGroup::new(base_offset, after, batches);
    }

    /// Takes away what lies at or above `end`, where a group starts or the last one ends.
    pub(crate) fn truncate(&mut self, end: Offset) {
        let kept = self.groups.partition_point(|group| group.next_offset <= end);
        self.groups.truncate(kept);
    }

    /// Lets go of the oldest groups up to `point`, as far as segments hold them: up to `stored`.
    pub(crate) fn forget_until(&mut self, point: LogPoint, stored: Offset) {
        let goes = |group: &mut CachedGroup| group.after() <= point && group.next_offset <= stored;
        while let Some(group) = self.groups.pop_front_if(goes) {
            self.start = group.after();
        }
    }

    /// Lets go of everything, of a log that ends at `point` now.
    pub(crate) fn restart(&mut self, point: LogPoint) {
        self.groups.clear();
        self.start = point;
    }

    /// The first offset in memory; `None` when nothing is.
    pub(crate) fn start(&self) -> Option<Offset> {
        self.groups.front().map(|group| group.base_offset)
    }

    /// The first batch of records that ends behind `from` and was appended at or after `time`.
    pub(crate) fn find_time(&self, from: Offset, time: WallTime) -> Option<Offset> {
        let first = self.groups.partition_point(|group| group.next_offset <= from);
        for group in self.groups.range(first..) {
            let mut bytes = group.batches.as_slice();
            while !bytes.is_empty() {
                let header = BatchHeader::decode(bytes).expect("we wrote this group");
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

    /// Collects batches of records from the one that holds `from` up to `end`, at most `bytes_max` but at
    /// least one. `from` must be at or above [`start`](Self::start).
    pub(crate) fn read(
        &self,
        from: Offset,
        end: Offset,
        bytes_max: usize,
        sharing: impl Fn(usize) -> Sharing,
    ) -> CachedRead {
        let mut read = CachedRead::default();
        let first = self.groups.partition_point(|group| group.next_offset <= from);
        for group in self.groups.range(first..) {
            if group.base_offset >= end {
                break;
            }
            let sharing = match group.batches.is_lent() {
                true => Sharing::Lend,
                false => sharing(group.batches.held_bytes()),
            };
            let bytes = group.bytes();
            let mut at = 0;
            while at < bytes.len() {
                let rest = bytes.slice(at..);
                let batch = StoredBatch::decode_trusted(&rest).expect("we wrote this group");
                at += batch.bytes().len();
                if batch.is_marker() || batch.next_offset() <= from {
                    continue;
                }
                let is_full =
                    !read.batches.is_empty() && read.bytes + batch.bytes().len() > bytes_max;
                if is_full || batch.next_offset() > end {
                    return read;
                }
                read.bytes += batch.bytes().len();
                read.batches.push(match sharing {
                    Sharing::Lend => batch,
                    Sharing::Copy => batch.copied(),
                });
                if sharing == Sharing::Lend {
                    group.batches.mark_lent();
                }
            }
        }
        read
    }
}
