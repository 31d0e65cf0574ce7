//! A chunk of log entries for another replica.

use crate::format::BatchHeader;
use crate::replica::LogPoint;
use crate::replica::message::Entries;

/// Consecutive entries, and the point after the last one.
#[derive(Debug)]
pub(crate) struct EntryChunk {
    pub(crate) entries: Entries,
    pub(crate) after: LogPoint,
}

/// Returns the position in `bytes` of the first batch that ends after `point`. `bytes` holds whole,
/// consecutive batches.
pub(crate) fn position_after(bytes: &[u8], point: LogPoint) -> usize {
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
