//! Log entries as one replica passes them to another.

use bytes::Bytes;

use crate::compaction::{Gap, Marks};
use crate::id::Offset;
use crate::{BatchHeader, LogPoint, ProducerEntry};
use crate::{StoredBatch, WallTime};

/// A possibly empty run of consecutive log entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entries {
    /// The point just before the first entry, like Raft's `prevLogTerm` and `prevLogIndex`.
    pub before: LogPoint,
    /// Whole batches and markers, back to back.
    pub parts: Vec<Bytes>,
    /// The marks of the sender's log, unless these entries start beyond its horizon.
    pub marks: Option<Box<Marks>>,
}

impl Entries {
    pub fn new(before: LogPoint, parts: Vec<Bytes>) -> Entries {
        Entries { before, parts, marks: None }
    }

    /// Iterates over entries that have been validated.
    pub fn batches(&self) -> impl Iterator<Item = StoredBatch> {
        self.parts.iter().cloned().flat_map(|mut rest| {
            std::iter::from_fn(move || {
                let header = BatchHeader::first_of(&rest)?;
                Some(StoredBatch::from_checked(rest.split_to(header.total_bytes()), header))
            })
        })
    }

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

impl EntryChunk {
    /// Drops the entries after `until`, which may lie inside a gap.
    #[must_use]
    pub fn clipped(self, until: LogPoint) -> EntryChunk {
        let before = self.entries.before;
        let mut parts = Vec::new();
        let mut after = before;
        for batch in self.entries.batches() {
            let batch = Gap::clip(batch, Offset::ZERO..until.end, WallTime::UNKNOWN);
            let end = LogPoint::new(batch.epoch(), batch.next_offset());
            if end > until {
                break;
            }
            after = end;
            parts.push(batch.bytes().clone());
        }
        EntryChunk { entries: Entries::new(before, parts), after }
    }
}

/// Returns the position in `bytes` of the first batch that ends after `point`. `bytes` holds whole,
/// consecutive batches.
pub fn position_after(bytes: &[u8], point: LogPoint) -> usize {
    let mut at = 0;
    while at < bytes.len() {
        let header =
            BatchHeader::decode_own(&bytes[at..]).expect("this process wrote these batches");
        if LogPoint::new(header.stamp.epoch, header.next_offset()) > point {
            break;
        }
        at += header.total_bytes();
    }
    at
}
