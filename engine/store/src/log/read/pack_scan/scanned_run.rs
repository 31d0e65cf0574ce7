//! A run that a scan has read. The thread that uses its batches also decodes them, so the shard
//! never loads them into its CPU cache.

use std::ops::Range;

use bytes::Bytes;
use palisade_engine_format::id::{BLOCK_BYTES, Offset};
use palisade_engine_format::{BatchHeader, StoredBatch};
use palisade_engine_io::prefetch::prefetch;

const PREFETCHED_BYTES: usize = 512;

/// Yields the wanted batches of a run, with verified headers and unverified payloads. It ends early
/// at a damaged header.
#[derive(Clone, Debug)]
pub struct ScannedRun {
    bytes: Bytes,
    /// The offset at the start of `bytes`.
    next: Offset,
    wanted: Range<Offset>,
}

impl ScannedRun {
    pub(super) fn new(bytes: Bytes, base_offset: Offset, wanted: Range<Offset>) -> ScannedRun {
        ScannedRun { bytes, next: base_offset, wanted }
    }

    /// The wanted offsets that have not been yielded.
    pub fn offsets(&self) -> Range<Offset> {
        self.wanted.clone()
    }

    /// Starts loading the page in which the run ends. The CPU's own prefetcher stops at each page,
    /// and a load from the middle of a page would misdirect it.
    pub fn prefetch(&self) {
        let page = self.bytes.as_ptr_range().end.map_addr(|end| end - end % BLOCK_BYTES);
        prefetch(page, PREFETCHED_BYTES);
    }
}

impl Iterator for ScannedRun {
    type Item = StoredBatch;

    #[inline]
    fn next(&mut self) -> Option<StoredBatch> {
        while !self.wanted.is_empty() {
            let header = BatchHeader::decode(&self.bytes).ok().filter(|header| {
                header.stamp.base_offset == self.next
                    && header.next_offset() <= self.wanted.end
                    && header.total_bytes() <= self.bytes.len()
            })?;
            let bytes = self.bytes.split_to(header.total_bytes());
            self.next = header.next_offset();
            if self.next > self.wanted.start {
                self.wanted.start = self.next;
                return Some(StoredBatch::from_checked(bytes, header));
            }
        }
        None
    }
}
