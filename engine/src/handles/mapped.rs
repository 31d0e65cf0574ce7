//! Memory-mapped reads of a closed segment. They run on the caller's thread and use neither the
//! shard nor its arena.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use palisade_engine_format::StoredBatch;
use palisade_engine_format::id::Offset;
use palisade_engine_io::FileMap;
use palisade_engine_io::disk::{DiskError, DiskOperation};
use palisade_engine_store::{
    MapSource, PayloadCheck, ReadError, SegmentMap, SegmentPin, segment_read_error,
};

/// A memory-mapped closed segment, from [`Partition::map_closed`](super::Partition::map_closed).
/// Batches that are read from it share the map and keep it alive.
///
/// - Pages are loaded when they are touched, which blocks the calling thread but not the shard. The
///   bytes are in the page cache, not in the arena.
/// - **A media error raises SIGBUS in this process** instead of returning an error. So does a file
///   that another program truncates.
/// - While the map or any of its batches is alive, the file is not recycled and takes disk space,
///   even after a trim.
/// - The lease is checked only once, when the segment is mapped.
/// - The batches are [raw](crate::Isolation::Raw): they include open and aborted transactions.
#[derive(Clone, Debug)]
pub struct MappedSegment {
    map: SegmentMap,
    first_offset: Offset,
    payloads: PayloadCheck,
}

/// Owns the map, and prevents its file from being recycled.
struct MapOwner {
    map: FileMap,
    _pin: SegmentPin,
}

impl AsRef<[u8]> for MapOwner {
    fn as_ref(&self) -> &[u8] {
        self.map.as_ref()
    }
}

impl MappedSegment {
    /// Maps the segment file that `source` describes.
    pub(super) fn open(
        source: MapSource,
        checks_payloads: bool,
    ) -> Result<MappedSegment, DiskError> {
        let MapSource { path, segment, base_offset, first_offset, end, index, pin } = source;
        let map = FileMap::open(&path, end.position.0)
            .map_err(|error| DiskError::new(DiskOperation::Open, &path, None, error))?;
        let bytes = Bytes::from_owner(MapOwner { map, _pin: pin });
        let map = SegmentMap::new(bytes, path, segment, base_offset, end, index);
        let payloads = if checks_payloads { PayloadCheck::Now } else { PayloadCheck::Later };
        Ok(MappedSegment { map, first_offset, payloads })
    }

    /// Returns the offsets that were readable when the segment was mapped.
    #[must_use]
    pub fn offsets(&self) -> Range<Offset> {
        self.first_offset..self.map.offsets().end
    }

    /// Reads whole batches, starting with the one that contains `from`, and returns them with the
    /// offset to read next.
    ///
    /// Returns about `bytes_max` bytes but at least one batch, and no batch at the end of the
    /// segment.
    ///
    /// # Errors
    ///
    /// - [`ReadError::BelowLogStart`], [`ReadError::BeyondEnd`]: `from` is outside
    ///   [`offsets`](Self::offsets).
    /// - [`ReadError::Corrupt`]: continue at the end of the offsets that the error names.
    pub fn read(
        &self,
        from: Offset,
        bytes_max: usize,
    ) -> Result<(Vec<StoredBatch>, Offset), ReadError> {
        let Range { start, end } = self.offsets();
        if from < start {
            return Err(ReadError::BelowLogStart { from, log_start: start });
        }
        if from > end {
            return Err(ReadError::BeyondEnd { from, committed: end });
        }
        let answer = self.map.read(from, bytes_max, self.payloads).map_err(segment_read_error)?;
        let next_offset = if answer.batches.is_empty() { end } else { answer.next_offset };
        Ok((answer.batches, next_offset))
    }
}

/// Converts a failure to map a file into a read error.
pub(super) fn map_failed(error: DiskError) -> ReadError {
    ReadError::Disk(Arc::new(error))
}
