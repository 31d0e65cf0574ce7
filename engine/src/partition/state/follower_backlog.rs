//! A follower's backlog: messages that it has received but not yet applied, for example because the
//! log is starting, is being truncated, or has a full disk.
//!
//! The backlog never exceeds the owner's send window for one connection. Watermark-only messages
//! merge into the previous message, and a new connection replaces the old one's messages.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use palisade_engine_format::batch::role_of;
use palisade_engine_format::compaction::{Gap, Marks};
use palisade_engine_format::transaction::Role;
use palisade_engine_format::{BATCH_HEADER_BYTES, BatchHeader, BatchKind, LogPoint};
use palisade_engine_format::{StoredBatch, WallTime};
use palisade_engine_protocol::Append;
use palisade_engine_protocol::Points;

use crate::replica::outbox::Outbox;

/// How the changes of consumer groups and of coordinators begin (`keyed/entry.rs`). Some of them
/// end transactions, and only their writer knows which.
const STATE_CHANGES: [&[u8]; 2] = [b"PSTATE\x03\0", b"PSTATE\x04\0"];

/// The part of an append message that has not been applied yet.
#[derive(Debug)]
pub(crate) struct PendingMessage {
    pub(crate) number: u64,
    /// Whether the owner expects a report, because it asked for one or sent entries.
    pub(crate) must_report: bool,
    /// The point before the remaining entries.
    pub(crate) before: LogPoint,
    pub(crate) entries: VecDeque<Entry>,
    pub(crate) marks: Option<Box<Marks>>,
    /// The connection that the message came from.
    pub(crate) outbox: Arc<Outbox>,
}

/// An entry in a message.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) header: BatchHeader,
    pub(crate) bytes: Bytes,
}

/// The queued messages of one epoch, in order.
#[derive(Debug, Default)]
pub(crate) struct Backlog(VecDeque<PendingMessage>);

impl Entry {
    pub(crate) fn after(&self) -> LogPoint {
        LogPoint::new(self.header.stamp.epoch, self.header.next_offset())
    }

    fn may_end_transaction(&self) -> bool {
        let payload = &self.bytes[BATCH_HEADER_BYTES..];
        matches!(role_of(&self.bytes), Some(Role::End { .. }))
            || STATE_CHANGES.iter().any(|start| payload.starts_with(start))
    }
}

impl PendingMessage {
    /// Splits a message into its entries, which were validated on receipt.
    pub(crate) fn new(append: Append, outbox: Arc<Outbox>) -> PendingMessage {
        let Append { number, wants_report, entries, .. } = append;
        let must_report = wants_report || !entries.parts.is_empty();
        let before = entries.before;
        let marks = entries.marks;
        let entries = split(&entries.parts);
        PendingMessage { number, must_report, before, entries, marks, outbox }
    }

    /// The point after the last entry.
    pub(crate) fn end(&self) -> LogPoint {
        self.entries.back().map_or(self.before, Entry::after)
    }

    /// Splits the gap within which its epoch ends in the local log, so that the first part matches.
    pub(crate) fn split_gap(&mut self, local: Points<'_>, last_time: WallTime) {
        if self.marks.is_none() {
            return;
        }
        let Some(index) = self.entries.iter().position(|it| !local.has(it.after())) else { return };
        let entry = &self.entries[index];
        let at = local.floor(entry.after());
        let gap = StoredBatch::from_checked(entry.bytes.clone(), entry.header);
        let part = |offsets| {
            let part = Gap::clip(gap.clone(), offsets, last_time);
            Entry { header: *part.header(), bytes: part.bytes().clone() }
        };
        let first = part(gap.base_offset()..at.end);
        if first.after() == at {
            self.entries[index] = part(at.end..gap.next_offset());
            self.entries.insert(index, first);
        }
    }

    /// Drops the first entry, which the log now has.
    pub(crate) fn pass(&mut self) {
        if let Some(entry) = self.entries.pop_front() {
            self.before = entry.after();
        }
    }
}

impl Backlog {
    /// Queues a message.
    pub(crate) fn push(&mut self, message: PendingMessage) {
        if let Some(last) = self.0.back_mut() {
            if !Arc::ptr_eq(&last.outbox, &message.outbox) {
                if message.number < last.number {
                    // A late message from an abandoned connection.
                    return;
                }
                // On a new connection, the owner resends everything after this replica's durable
                // end.
                self.0.clear();
            } else if message.entries.is_empty() && message.before == last.end() {
                last.number = message.number;
                last.must_report |= message.must_report;
                return;
            }
        }
        self.0.push_back(message);
    }

    pub(crate) fn pop(&mut self) -> Option<PendingMessage> {
        self.0.pop_front()
    }

    /// Puts a partly applied message back at the front.
    pub(crate) fn put_back(&mut self, message: PendingMessage) {
        self.0.push_front(message);
    }

    /// Drops the messages up to `number`, the owner's reset message.
    pub(crate) fn forget_before(&mut self, number: u64) {
        self.0.retain(|message| message.number > number);
    }

    pub(crate) fn entries(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.0.iter().flat_map(|message| &message.entries)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Returns those of the waiting entries that may use the disk's reserve, the last one first.
///
/// An end needs all the entries before it. A new owner appends no end before its marker is
/// committed, so a marker counts too. In a log without transactions, it must be the next entry.
pub(crate) fn for_reserve<'a>(
    mut entries: impl DoubleEndedIterator<Item = &'a Entry>,
    has_transactions: bool,
) -> impl Iterator<Item = &'a Entry> {
    let is_marker = |entry: &Entry| entry.header.kind == BatchKind::Marker;
    let first = entries.next();
    let is_first = move |entry: &Entry| first.is_some_and(|first| std::ptr::eq(first, entry));
    entries.rev().chain(first).skip_while(move |entry| {
        !(entry.may_end_transaction()
            || (is_marker(entry) && (has_transactions || is_first(entry))))
    })
}

fn split(parts: &[Bytes]) -> VecDeque<Entry> {
    let mut entries = VecDeque::new();
    for part in parts {
        let mut at = 0;
        while at < part.len() {
            let header =
                BatchHeader::decode(&part[at..]).expect("the entries were validated on receipt");
            let bytes = part.slice(at..at + header.total_bytes());
            at += bytes.len();
            entries.push_back(Entry { header, bytes });
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use palisade_engine_format::entries::Entries;
    use palisade_engine_format::id::{Epoch, Offset};
    use palisade_engine_format::{BATCH_HEADER_BYTES, BatchStamp};

    use super::*;

    fn at(term: u32) -> LogPoint {
        LogPoint::new(Epoch::promise_of(term), Offset(10))
    }

    /// Builds message `number`, with the marker of epoch `number` or with watermarks only.
    fn message(number: u32, has_entry: bool, outbox: &Arc<Outbox>) -> PendingMessage {
        let mut marker = BytesMut::zeroed(BATCH_HEADER_BYTES);
        let LogPoint { epoch, end: base_offset } = at(number);
        let stamp = BatchStamp { base_offset, epoch, ..BatchStamp::default() };
        BatchHeader::write_marker(&mut marker, &[], &stamp);
        let entries = if has_entry {
            Entries::new(at(number - 1), vec![marker.freeze()])
        } else {
            Entries::new(at(number - 1), Vec::new())
        };
        let committed = LogPoint::START;
        let log_start = Offset::ZERO;
        let number = u64::from(number);
        PendingMessage::new(
            Append { number, entries, committed, log_start, wants_report: false },
            outbox.clone(),
        )
    }

    fn numbers(backlog: &Backlog) -> Vec<u64> {
        backlog.0.iter().map(|message| message.number).collect()
    }

    #[test]
    fn watermark_update_merges_into_the_previous_message() {
        let outbox = Arc::default();
        let mut backlog = Backlog::default();
        backlog.push(message(1, true, &outbox));
        backlog.push(message(2, true, &outbox));

        for _ in 0..1_000 {
            backlog.push(message(3, false, &outbox));
        }

        assert_eq!(numbers(&backlog), [1, 3]);
        assert!(backlog.0[1].must_report);
        assert_eq!(backlog.0[1].end(), at(2));
    }

    #[test]
    fn new_connection_replaces_the_old_backlog() {
        let old = Arc::default();
        let new = Arc::default();
        let mut backlog = Backlog::default();
        backlog.push(message(1, true, &old));
        backlog.push(message(2, true, &old));

        backlog.push(message(4, true, &new));
        backlog.push(message(3, true, &old));
        backlog.push(message(5, true, &new));

        assert_eq!(numbers(&backlog), [4, 5]);
    }

    #[test]
    fn reset_drops_earlier_messages() {
        let outbox = Arc::default();
        let mut backlog = Backlog::default();
        for number in [1, 2, 4] {
            backlog.push(message(number, true, &outbox));
        }

        backlog.forget_before(3);

        assert_eq!(numbers(&backlog), [4]);
    }
}
