//! Log entries as one replica passes them to another.

use bytes::Bytes;

use crate::{BatchHeader, LogPoint, ProducerEntry};

/// A possibly empty run of consecutive log entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entries {
    /// The point just before the first entry, like Raft's `prevLogTerm` and `prevLogIndex`.
    pub before: LogPoint,
    /// Whole batches and markers, back to back.
    pub parts: Vec<Bytes>,
}

impl Entries {
    pub fn bytes(&self) -> usize {
        self.parts.iter().map(Bytes::len).sum()
    }
}

/// The new start of a log whose earlier entries were trimmed (`PROTOCOL.md` 16). The default is an
/// empty log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reset {
    /// The point before the first remaining entry.
    pub to: LogPoint,
    /// The producer state of the trimmed entries, for deduplication.
    pub producers: Vec<ProducerEntry>,
}

/// Consecutive entries, and the point after the last one.
#[derive(Debug)]
pub struct EntryChunk {
    pub entries: Entries,
    pub after: LogPoint,
}

/// Returns the position in `bytes` of the first batch that ends after `point`. `bytes` holds whole,
/// consecutive batches.
pub fn position_after(bytes: &[u8], point: LogPoint) -> usize {
    let mut at = 0;
    while at < bytes.len() {
        let header = BatchHeader::decode(&bytes[at..]).expect("this process wrote these batches");
        if LogPoint::new(header.stamp.epoch, header.next_offset()) > point {
            break;
        }
        at += header.total_bytes();
    }
    at
}
