//! What a follower has been sent and has not taken yet: its log starts, is being cut, or is at a limit, a full disk say.
//!
//! Holds no more than the owner's window for one connection, however long that takes: entries are bounded by it, news of what is
//! committed joins the message before, and a new connection takes the place of the one before.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use crate::format::BatchHeader;
use crate::replica::LogPoint;
use crate::replica::message::Append;
use crate::replica::outbox::Outbox;

/// What is left of a message to take.
#[derive(Debug)]
pub(crate) struct Untaken {
    pub(crate) number: u64,
    /// The owner waits for an answer: it asked, or has sent entries.
    pub(crate) must_report: bool,
    /// The point of the last entry before those that are left.
    pub(crate) before: LogPoint,
    pub(crate) entries: VecDeque<Entry>,
    /// Where it came from.
    pub(crate) outbox: Arc<Outbox>,
}

/// An entry in a message.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) header: BatchHeader,
    pub(crate) bytes: Bytes,
}

/// The messages of one epoch that wait, in order.
#[derive(Debug, Default)]
pub(crate) struct Backlog(VecDeque<Untaken>);

impl Entry {
    pub(crate) fn after(&self) -> LogPoint {
        LogPoint::new(self.header.stamp.epoch, self.header.next_offset())
    }
}

impl Untaken {
    /// Takes a message apart; its entries were checked when it was received.
    pub(crate) fn new(append: Append, outbox: Arc<Outbox>) -> Untaken {
        let Append { number, asks, entries, .. } = append;
        let must_report = asks || !entries.parts.is_empty();
        let (before, entries) = (entries.before, split(&entries.parts));
        Untaken { number, must_report, before, entries, outbox }
    }

    /// Behind the last entry.
    pub(crate) fn end(&self) -> LogPoint {
        self.entries.back().map_or(self.before, Entry::after)
    }

    /// Passes over the first entry: the log has it.
    pub(crate) fn pass(&mut self) {
        if let Some(entry) = self.entries.pop_front() {
            self.before = entry.after();
        }
    }
}

impl Backlog {
    /// Puts a message behind the others.
    pub(crate) fn push(&mut self, message: Untaken) {
        if let Some(last) = self.0.back_mut() {
            if !Arc::ptr_eq(&last.outbox, &message.outbox) {
                if message.number < last.number {
                    // Late, on a connection that is gone.
                    return;
                }
                // On a new connection the owner goes on from what was durable here, and sends all behind it again.
                self.0.clear();
            } else if message.entries.is_empty() && message.before == last.end() {
                last.number = message.number;
                last.must_report |= message.must_report;
                return;
            }
        }
        self.0.push_back(message);
    }

    pub(crate) fn pop(&mut self) -> Option<Untaken> {
        self.0.pop_front()
    }

    /// Gives back the first message: not all of it was taken.
    pub(crate) fn put_back(&mut self, message: Untaken) {
        self.0.push_front(message);
    }

    /// Forgets what came before message `number`, with which the owner has begun anew.
    pub(crate) fn forget_before(&mut self, number: u64) {
        self.0.retain(|message| message.number > number);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

fn split(parts: &[Bytes]) -> VecDeque<Entry> {
    let mut entries = VecDeque::new();
    for part in parts {
        let mut at = 0;
        while at < part.len() {
            let header = BatchHeader::decode(&part[at..]).expect("checked when it was received");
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

    use super::*;
    use crate::format::{BATCH_HEADER_BYTES, BatchStamp};
    use crate::id::{Epoch, Offset};
    use crate::replica::message::Entries;

    fn at(term: u32) -> LogPoint {
        LogPoint::new(Epoch::promise_of(term), Offset(10))
    }

    /// Message `number`, which brings the marker of epoch `number`, or news behind it.
    fn message(number: u32, has_entry: bool, outbox: &Arc<Outbox>) -> Untaken {
        let mut marker = BytesMut::zeroed(BATCH_HEADER_BYTES);
        let LogPoint { epoch, end: base_offset } = at(number);
        let stamp = BatchStamp { base_offset, epoch, ..BatchStamp::default() };
        BatchHeader::write_marker(&mut marker, &[], &stamp);
        let entries = match has_entry {
            true => Entries { before: at(number - 1), parts: vec![marker.freeze()] },
            false => Entries { before: at(number - 1), parts: Vec::new() },
        };
        let (committed, log_start) = (LogPoint::START, Offset::ZERO);
        let number = u64::from(number);
        Untaken::new(Append { number, entries, committed, log_start, asks: false }, outbox.clone())
    }

    fn numbers(backlog: &Backlog) -> Vec<u64> {
        backlog.0.iter().map(|message| message.number).collect()
    }

    #[test]
    fn news_joins_the_message_before() {
        let (outbox, mut backlog) = (Arc::default(), Backlog::default());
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
    fn new_connection_takes_the_place_of_the_one_before() {
        let (old, new, mut backlog) = (Arc::default(), Arc::default(), Backlog::default());
        backlog.push(message(1, true, &old));
        backlog.push(message(2, true, &old));

        backlog.push(message(4, true, &new));
        backlog.push(message(3, true, &old));
        backlog.push(message(5, true, &new));

        assert_eq!(numbers(&backlog), [4, 5]);
    }

    #[test]
    fn reset_forgets_what_came_before_it() {
        let (outbox, mut backlog) = (Arc::default(), Backlog::default());
        for number in [1, 2, 4] {
            backlog.push(message(number, true, &outbox));
        }

        backlog.forget_before(3);

        assert_eq!(numbers(&backlog), [4]);
    }
}
