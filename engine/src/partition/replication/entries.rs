//! A run of log entries for another replica.

use crate::format::BatchHeader;
use crate::replica::LogPoint;
use crate::replica::message::Entries;

/// Entries that follow each other, and the point behind them.
#[derive(Debug)]
pub(crate) struct Piece {
    pub(crate) entries: Entries,
    pub(crate) after: LogPoint,
}

/// Finds where in `bytes`, whole batches that follow each other, the first one begins that ends behind `point`.
pub(crate) fn position_behind(bytes: &[u8], point: LogPoint) -> usize {
    let mut at = 0;
    while at < bytes.len() {
        let header = BatchHeader::decode(&bytes[at..]).expect("we wrote these batches");
        if LogPoint::new(header.stamp.epoch, header.next_offset()) > point {
            break;
        }
        at += header.total_bytes();
    }
    at
}
