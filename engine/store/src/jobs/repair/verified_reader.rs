//! Reads a whole segment in the background and verifies every checksum, whether its records lie in
//! a file or in packs.

use std::ops::Range;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::Offset;
use palisade_engine_format::{ClosedSegment, StoredBatch};
use palisade_engine_io::AnyDisk;
use palisade_engine_io::disk::{Disk, DiskError, OpenMode};

use super::rebuild_segment::RepairError;
use crate::log::StoredLog;
use crate::log::journaling::backlog::WRITE_BACK_BYTES;
use crate::log::read::background::read_in_background;
use crate::parts::device::gate::ReadPriority;
use crate::parts::segment::pin::SegmentPin;
use crate::parts::segment::{
    PayloadCheck, SegmentCursor, SegmentEnd, SegmentRead, SegmentReadError, SegmentReader, Sharing,
    segment_path,
};

/// What a segment has at an offset.
pub(crate) enum Verified {
    /// At least one intact batch, and the bytes that the device has read for them.
    Batches { batches: Vec<StoredBatch>, device_bytes: u64 },
    /// The records up to `until` are damaged or missing.
    Lost { until: Offset, cause: Option<SegmentReadError> },
}

/// Reads one segment from its start to its end.
pub(crate) struct VerifiedReader<'a> {
    log: &'a StoredLog,
    segment: ClosedSegment,
    place: Place,
}

enum Place {
    File { reader: SegmentReader<AnyDisk>, cursor: SegmentCursor, _pin: SegmentPin },
    MissingFile,
    Packs,
}

impl<'a> VerifiedReader<'a> {
    /// There must be no await between finding the segment in the log and this call.
    pub(crate) async fn open(
        log: &'a StoredLog,
        segment: ClosedSegment,
    ) -> Result<Self, DiskError> {
        if segment.is_packed() {
            return Ok(VerifiedReader { log, segment, place: Place::Packs });
        }
        let disk = &log.store.env.disk;
        let _pin = log.files.read_segments.pin(segment.segment);
        let path = segment_path(&log.directory, segment.segment);
        let open = async || disk.open(&path, OpenMode::Read).await;
        let place = match log.store.env.with_file_descriptor(open).await {
            Ok(file) => {
                let reader = SegmentReader::new(disk.clone(), file, segment.segment);
                Place::File { reader, cursor: SegmentCursor::first(segment.base_offset), _pin }
            }
            Err(error) if error.is_missing() => Place::MissingFile,
            Err(error) => return Err(error),
        };
        Ok(VerifiedReader { log, segment, place })
    }

    /// Reads the start of `offsets`, which follow those of the last call. An error says nothing
    /// about the records.
    pub(crate) fn read(
        &mut self,
        offsets: Range<Offset>,
        sharing: Sharing,
    ) -> LocalBoxFuture<'_, Result<Verified, RepairError>> {
        Box::pin(async move {
            let log = self.log;
            let Range { start, end } = offsets.clone();
            let read = match &mut self.place {
                Place::MissingFile => Ok((Vec::new(), 0)),
                Place::File { reader, cursor, .. } => {
                    let read = SegmentRead {
                        from: start,
                        cursor: *cursor,
                        end: SegmentEnd { position: self.segment.end_position, offset: end },
                        bytes_max: WRITE_BACK_BYTES,
                        markers: false,
                        payloads: PayloadCheck::Now,
                        sharing,
                    };
                    read_in_background(&log.store, reader, read).await.map(|answer| {
                        *cursor = answer.cursor;
                        (answer.batches, cursor.position.0 - read.cursor.position.0)
                    })
                }
                Place::Packs => {
                    match log
                        .read_packed(
                            &self.segment,
                            offsets,
                            WRITE_BACK_BYTES,
                            ReadPriority::Background,
                        )
                        .await
                    {
                        Err(_) if !log.has_packed(&self.segment, start) => {
                            return Err(RepairError::Trimmed);
                        }
                        read => read.map(|(runs, _)| {
                            let bytes = runs.bytes() as u64;
                            (runs.decode(), bytes)
                        }),
                    }
                }
            };
            let error = match read {
                Ok((batches, _)) if batches.is_empty() => {
                    return Ok(Verified::Lost { until: end, cause: None });
                }
                Ok((batches, device_bytes)) => {
                    return Ok(Verified::Batches { batches, device_bytes });
                }
                Err(error) => error,
            };
            let until = match &error {
                SegmentReadError::Corrupt { offsets, .. } if offsets.end > start => offsets.end,
                SegmentReadError::Corrupt { .. } => end,
                SegmentReadError::Disk(error) if !error.is_out_of_files() => end,
                _ => return Err(error.into()),
            };
            Ok(Verified::Lost { until, cause: Some(error) })
        })
    }
}
