//! Epochs, entries and logs.

use std::fmt;

use crate::list::List;

/// The highest ballot that an [`Epoch`] can hold.
pub(crate) const BALLOT_LAST: u8 = 3;
/// The most markers and records that a log can hold together.
pub(crate) const ENTRIES_MAX: usize = 9;

/// `(term, ballot, node)` in 3, 2 and 3 bits. Nodes count from 1 here; 0 is the term's promise.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Epoch(u8);

impl Epoch {
    pub(crate) const NONE: Epoch = Epoch(0);

    pub(crate) fn new(term: u8, ballot: u8, node: u8) -> Epoch {
        Epoch(term << 5 | ballot << 3 | (node + 1))
    }

    /// The epoch that replicas promise before the metadata names an owner of `term`.
    pub(crate) fn promise_of(term: u8) -> Epoch {
        Epoch(term << 5)
    }

    pub(crate) fn term(self) -> u8 {
        self.0 >> 5
    }

    pub(crate) fn ballot(self) -> u8 {
        self.0 >> 3 & 3
    }

    pub(crate) fn node(self) -> Option<u8> {
        (self.0 & 7).checked_sub(1)
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.node().map_or('*', |node| char::from(b'A' + node));
        write!(f, "({},{},{node})", self.term(), self.ballot())
    }
}

/// A record, or the marker that begins an epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Entry {
    pub(crate) epoch: Epoch,
    /// Unique among all records of a run; 0 for a marker.
    pub(crate) record: u8,
}

impl Entry {
    pub(crate) fn marker(epoch: Epoch) -> Entry {
        Entry { epoch, record: 0 }
    }

    fn is_marker(self) -> bool {
        self.record == 0
    }
}

/// The epoch of a log's last entry, and its end offset. Markers take no offset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Point {
    pub(crate) epoch: Epoch,
    pub(crate) end: u8,
}

/// Lengths within a log count entries, markers included.
pub(crate) type Log = List<Entry, ENTRIES_MAX>;

impl Log {
    pub(crate) fn prefix(&self, length: u8) -> &[Entry] {
        &self[..usize::from(length)]
    }

    /// How many of the first `length` entries are records.
    pub(crate) fn records(&self, length: u8) -> u8 {
        self.prefix(length).iter().map(|entry| u8::from(!entry.is_marker())).sum()
    }

    /// The point after the first `length` entries.
    pub(crate) fn point(&self, length: u8) -> Point {
        let epoch = self.prefix(length).last().map_or(Epoch::NONE, |last| last.epoch);
        Point { epoch, end: self.records(length) }
    }

    /// The length of the common prefix of two logs. Like a replica, it compares points and not
    /// content.
    pub(crate) fn common(&self, other: &Log) -> u8 {
        let is_alike = |(one, other): &(&Entry, &Entry)| {
            one.epoch == other.epoch && one.is_marker() == other.is_marker()
        };
        self.iter().zip(other.iter()).take_while(is_alike).map(|_| 1).sum()
    }

    /// Tells whether both logs have the same first `length` entries, by content.
    pub(crate) fn agrees(&self, other: &Log, length: u8) -> bool {
        self.count().min(other.count()) >= length && self.prefix(length) == other.prefix(length)
    }
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let show = |entry: &Entry| {
            if entry.is_marker() {
                format!("marker{}", entry.epoch)
            } else {
                format!("r{}{}", entry.record, entry.epoch)
            }
        };
        write!(f, "[{}]", self.iter().map(show).collect::<Vec<_>>().join(" "))
    }
}
