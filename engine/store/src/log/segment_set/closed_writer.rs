//! Writes a complete closed segment, group by group. Journal replay and segment repair use it.

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position};
use palisade_engine_format::{
    Chain, ClosedSegment, DurableMark, Footer, NextSegment, QuarantinedRange, SegmentHeader,
    SegmentState,
};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{DiskError, DiskFile, WriteMode};

use crate::parts::segment::{CloseSegmentError, SegmentWriter, close_segment};
use crate::store::Store;

/// A closed segment that is being written.
pub(crate) struct ClosedWriter<'a> {
    store: &'a Store,
    file: AnyFile,
    writer: SegmentWriter,
    quarantined: Vec<QuarantinedRange>,
}

impl<'a> ClosedWriter<'a> {
    /// Writes `header` to an empty file. The segment starts at `base_offset` and is chained to
    /// `before`.
    pub(crate) async fn begin(
        store: &'a Store,
        file: AnyFile,
        header: &SegmentHeader,
        base_offset: Offset,
        before: Chain,
    ) -> Result<ClosedWriter<'a>, DiskError> {
        let mut block = store.memory.allocate_waiting(BLOCK_BYTES).await;
        header.write(block.as_mut_slice());
        // The header must be durable first: the next open treats a file with groups but no header
        // as foreign.
        file.write(block.freeze(), Position::ZERO, WriteMode::Durable).await?;
        let checkpoint_entry =
            NextSegment { segment: header.segment, file_bytes: header.file_bytes };
        let writer = SegmentWriter::begin(checkpoint_entry, base_offset, before);
        Ok(ClosedWriter { store, file, writer, quarantined: Vec::new() })
    }

    /// Writes one group. `group` holds space for the group header, followed by whole batches.
    pub(crate) async fn push(&mut self, group: &[u8]) -> Result<(), DiskError> {
        let padded_bytes = group.len().next_multiple_of(BLOCK_BYTES);
        let mut extent = self.store.memory.allocate_waiting(padded_bytes).await;
        extent.as_mut_slice()[..group.len()].copy_from_slice(group);
        let durable = DurableMark { offset: self.writer.base_offset(), position: Position::ZERO };
        let reserved = self.writer.frame(&mut extent, group.len(), durable);
        let position = reserved.expect("the file was sized for all its groups").position;
        self.store.env.gate.yield_to_appends().await;
        self.file.write(extent.freeze(), position, WriteMode::Written).await
    }

    /// Leaves a quarantined hole for the lost records up to `until`.
    pub(crate) fn leave_hole(&mut self, until: Offset) {
        let offsets = self.writer.point().offset..until;
        let positions = self.writer.leave_out(until);
        let segment = self.writer.segment();
        self.quarantined.push(QuarantinedRange { segment, positions, offsets });
    }

    /// Writes the footer and fsyncs the file; the caller fsyncs the directory. If the segment has a
    /// successor, `last_chain` is the value that the successor is chained to.
    pub(crate) fn close(
        self,
        last_chain: Option<Chain>,
    ) -> LocalBoxFuture<'a, Result<(ClosedSegment, Vec<QuarantinedRange>), DiskError>> {
        Box::pin(async move {
            let footer = self.writer.footer();
            let footer = Footer { last_chain: last_chain.unwrap_or(footer.last_chain), ..footer };
            loop {
                let sync = async |file: &AnyFile| self.store.syncs.sync_file(file).await;
                match close_segment(&self.store.env.disk, &self.file, &footer, sync).await {
                    Ok(()) => break,
                    Err(CloseSegmentError::Disk(error)) => return Err(error),
                    Err(CloseSegmentError::ArenaFull { bytes }) => {
                        self.store.memory.wait_for_memory(bytes).await
                    }
                }
            }
            let closed = ClosedSegment {
                segment: footer.segment,
                base_offset: footer.base_offset,
                end_offset: footer.end_offset,
                end_position: footer.end_position,
                last_chain: footer.last_chain,
                first_time: footer.first_time,
                last_time: footer.last_time,
                state: if self.quarantined.is_empty() {
                    SegmentState::Healthy
                } else {
                    SegmentState::Quarantined
                },
            };
            Ok((closed, self.quarantined))
        })
    }
}
