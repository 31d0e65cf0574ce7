//! Writes the file of a segment that is to replace others, batch by batch.

use palisade_engine_format::id::{BLOCK_BYTES, Offset, SegmentId};
use palisade_engine_format::{BATCH_BYTES_MAX, ClosedSegment, GROUP_HEADER_BYTES, SegmentHeader};
use palisade_engine_io::disk::{Disk, DiskError, OpenMode};

use super::rebuild_segment::RepairError;
use crate::log::StoredLog;
use crate::log::journaling::backlog::WRITE_BACK_BYTES;
use crate::log::segment_set::closed_writer::ClosedWriter;
use crate::parts::segment::recycled_path;

/// Until it is swapped in, the file has a name that the next open deletes.
pub(crate) struct ReplacementFile<'a> {
    log: &'a StoredLog,
    writer: ClosedWriter<'a>,
    group: Vec<u8>,
    capacity_bytes: u64,
    failed_syncs: u64,
}

impl<'a> ReplacementFile<'a> {
    /// Begins at `base_offset` in the segment `first`, with room for `bytes_max` of batches.
    pub(crate) async fn create(
        log: &'a StoredLog,
        segment: SegmentId,
        first: &ClosedSegment,
        base_offset: Offset,
        bytes_max: u64,
    ) -> Result<Self, RepairError> {
        let store = &log.store;
        let path = recycled_path(&log.directory, segment);
        let before = {
            let segments = &log.state.borrow().segments;
            let index =
                segments.closed().iter().position(|it| it == first).ok_or(RepairError::Gone)?;
            segments.closed()[..index].last().map(ClosedSegment::chain_after).unwrap_or_default()
        };
        // Groups add headers and padding.
        let file_bytes = (bytes_max + bytes_max / 16 + BATCH_BYTES_MAX as u64)
            .next_multiple_of(BLOCK_BYTES as u64);
        let header = SegmentHeader {
            partition: log.id,
            segment,
            file_bytes,
            created: store.env.clock.wall(),
        };
        log.create_directory().await?;
        let file = store
            .env
            .with_file_descriptor(async || store.env.disk.open(&path, OpenMode::CreateNew).await)
            .await?;
        let failed_syncs = store.env.disk.failed_syncs().count();
        let writer = ClosedWriter::begin(store, file, &header, base_offset, before).await?;
        Ok(ReplacementFile {
            log,
            writer,
            group: vec![0; GROUP_HEADER_BYTES],
            capacity_bytes: bytes_max,
            failed_syncs,
        })
    }

    pub(crate) async fn push(&mut self, batch: &[u8]) -> Result<(), RepairError> {
        self.capacity_bytes =
            self.capacity_bytes.checked_sub(batch.len() as u64).ok_or(RepairError::TooLarge)?;
        if self.group.len() + batch.len() > WRITE_BACK_BYTES {
            self.write_group().await?;
        }
        self.group.extend_from_slice(batch);
        Ok(())
    }

    async fn write_group(&mut self) -> Result<(), DiskError> {
        if self.group.len() > GROUP_HEADER_BYTES {
            self.writer.push(&self.group).await?;
            self.group.truncate(GROUP_HEADER_BYTES);
        }
        Ok(())
    }

    /// Fsyncs the file, but not its directory. It ends with the chain value of the segment `last`,
    /// because the following segment is chained to that.
    pub(crate) async fn finish(mut self, last: &ClosedSegment) -> Result<ClosedSegment, DiskError> {
        self.write_group().await?;
        let (closed, _) = self.writer.close(Some(last.chain_after())).await?;
        let path = recycled_path(&self.log.directory, closed.segment);
        self.log.store.env.disk.failed_syncs().check_since(self.failed_syncs, &path).await?;
        Ok(closed)
    }

    /// Deletes the file of `segment` after a failure, if there is one.
    pub(crate) async fn remove(log: &StoredLog, segment: SegmentId) {
        if let Err(error) = log.store.env.disk.remove(&recycled_path(&log.directory, segment)).await
            && !error.is_missing()
        {
            tracing::warn!(%error, "cannot delete an unfinished segment; the next open will retry");
        }
    }
}
