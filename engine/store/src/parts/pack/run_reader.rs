//! Turns the bytes of consecutive runs into the verified batches of a read.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::pin::pin;

use bytes::Bytes;
use futures_util::stream::{Stream, StreamExt};
use palisade_engine_format::FormatError;
use palisade_engine_format::id::{Offset, Position};
use palisade_engine_format::pack::Run;
use palisade_engine_format::runs::{BatchRanges, BatchRuns};
use palisade_engine_io::disk::DiskError;

use super::run_parts::run_parts;
use crate::parts::files::error::SharedError;
use crate::parts::journal::DamagedRange;
use crate::parts::segment::SegmentReadError;

/// The disk reads that one read or search has in flight.
pub(crate) const READS_AT_ONCE: usize = 32;

/// A read joins neighbouring runs until they have this size, and fetches them together.
pub(crate) const JOINED_BYTES_TARGET: usize = 64 << 10;

/// Takes the record batches of `offsets`, up to `bytes_max` but at least one. Also returns the
/// offset after them. Each run comes with its file, and damage is an error only if it comes first.
pub(crate) async fn take_batches(
    loaded: impl Stream<Item = (PathBuf, Run, Result<Bytes, DiskError>)>,
    offsets: Range<Offset>,
    bytes_max: usize,
) -> Result<(BatchRuns, Offset), SegmentReadError> {
    let Range { start: from, end } = offsets;
    let mut loaded = pin!(loaded);
    let mut batches = BatchRuns::default();
    let mut taken = BatchRanges::default();
    let mut next_offset = from;
    while let Some((path, run, bytes)) = loaded.next().await {
        let bytes = match bytes {
            Ok(bytes) => bytes,
            Err(_) if !batches.is_empty() => break,
            Err(error) => {
                return Err(gap_error(Some(error.into()), &path, from..run.next_offset.min(end)));
            }
        };
        let parts = run_parts(&run, &bytes);
        for part in parts.filter(|it| it.offsets.end > from && !it.offsets.is_empty()) {
            let taken_bytes = batches.bytes() + taken.bytes();
            let is_full = taken_bytes + part.range.len() > bytes_max;
            let is_last = is_full || part.header.is_none() || part.offsets.start >= end;
            if is_last && taken_bytes > 0 {
                batches.share(&bytes, &taken);
                return Ok((batches, next_offset));
            }
            if part.header.is_none() {
                let offsets = part.offsets.start..part.offsets.end.min(end);
                let positions = part.positions(&run);
                return Err(SegmentReadError::Corrupt { path, positions, offsets });
            }
            next_offset = part.offsets.end;
            taken.push(part.range);
        }
        batches.share(&bytes, &taken);
        taken.clear();
    }
    Ok((batches, next_offset))
}

/// The error for `offsets` that could not be read, because of `failure` if that is known.
pub(super) fn gap_error(
    failure: Option<SharedError>,
    path: &Path,
    offsets: Range<Offset>,
) -> SegmentReadError {
    let DamagedRange { path, positions } = match failure {
        Some(SharedError::Disk(error)) if !error.is_missing() => return error.into(),
        Some(SharedError::Invalid {
            path,
            positions,
            source: source @ FormatError::NewerVersion { .. },
        }) => return SegmentReadError::NewerVersion { path, position: positions.start, source },
        Some(damage) => damage.place(),
        None => DamagedRange { path: path.to_owned(), positions: Position::ZERO..Position::ZERO },
    };
    SegmentReadError::Corrupt { path, positions, offsets }
}
