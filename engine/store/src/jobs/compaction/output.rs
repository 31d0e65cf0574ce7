//! One compacted segment while it is written. It goes into a pack if it is small and its inputs
//! were packed, and into a file otherwise.

use std::rc::Rc;

use palisade_engine_format::compaction::Gap;
use palisade_engine_format::id::SegmentId;
use palisade_engine_format::{ClosedSegment, PackedSegment, StoredBatch};
use palisade_engine_io::disk::DiskError;

use super::filter::Filtered;
use crate::jobs::repair::rebuild_segment::RepairError;
use crate::jobs::repair::replacement_file::ReplacementFile;
use crate::jobs::repair::taken_batches::TakenBatches;
use crate::log::StoredLog;
use crate::log::journaling::backlog::WRITE_BACK_BYTES;
use crate::log::segment_set::drop_plan::Replacement;
use crate::parts::pack::writer::{PackWriter, describe_batches};
use crate::parts::table::state::TableChange;
use crate::settings::SEGMENT_BYTES_MAX;

/// The largest segment that goes into a pack. It waits in memory, and delays the shard's flushes
/// while it is written.
const PACKED_BYTES_MAX: u64 = 4 << 20;

pub(super) struct Output<'a> {
    log: &'a Rc<StoredLog>,
    segment: SegmentId,
    inputs: Vec<ClosedSegment>,
    needs_file: bool,
    file: Option<ReplacementFile<'a>>,
    waiting: Vec<StoredBatch>,
    /// The gap after all other batches, which may still grow.
    gap: Option<Gap>,
    bytes: u64,
}

impl<'a> Output<'a> {
    pub(super) fn new(log: &'a Rc<StoredLog>, segment: SegmentId) -> Output<'a> {
        let (inputs, waiting) = Default::default();
        Output { log, segment, inputs, needs_file: false, file: None, waiting, gap: None, bytes: 0 }
    }

    /// The size of the batches so far.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The part of them that still needs disk space.
    pub(super) fn unwritten_bytes(&self) -> u64 {
        if self.file.is_some() { self.bytes.min(WRITE_BACK_BYTES as u64) } else { self.bytes }
    }

    pub(super) fn add_input(&mut self, input: ClosedSegment) {
        self.needs_file |= !input.is_packed();
        self.inputs.push(input);
    }

    pub(super) async fn push(&mut self, filtered: Filtered) -> Result<(), RepairError> {
        if let (Filtered::Gap(next), Some(gap)) = (&filtered, &mut self.gap)
            && gap.join(next)
        {
            return Ok(());
        }
        if let Some(gap) = self.gap.take() {
            self.write(gap.to_batch()).await?;
        }
        match filtered {
            Filtered::Batch(batch) => self.write(batch).await?,
            Filtered::Gap(gap) => self.gap = Some(gap),
        }
        Ok(())
    }

    async fn write(&mut self, batch: StoredBatch) -> Result<(), RepairError> {
        self.bytes += batch.bytes().len() as u64;
        if let Some(file) = &mut self.file {
            return file.push(batch.bytes()).await;
        }
        self.waiting.push(batch);
        self.needs_file |= self.bytes > PACKED_BYTES_MAX;
        self.open_file_if_needed().await
    }

    async fn open_file_if_needed(&mut self) -> Result<(), RepairError> {
        let Some(first) = self.waiting.first().filter(|_| self.needs_file) else { return Ok(()) };
        let base = first.base_offset();
        let bytes_max = 2 * SEGMENT_BYTES_MAX;
        let file =
            ReplacementFile::create(self.log, self.segment, &self.inputs[0], base, bytes_max);
        let file = self.file.insert(file.await?);
        for batch in self.waiting.drain(..) {
            file.push(batch.bytes()).await?;
        }
        Ok(())
    }

    /// Durably replaces the inputs.
    pub(super) async fn finish(mut self) -> Result<(), RepairError> {
        if let Some(gap) = self.gap.take() {
            self.write(gap.to_batch()).await?;
        }
        self.open_file_if_needed().await?;
        let log = self.log;
        let old = std::mem::take(&mut self.inputs);
        let Some(last) = old.last().filter(|_| self.bytes > 0) else {
            return Err(RepairError::Trimmed);
        };
        if let Some(file) = self.file.take() {
            let new = file.finish(last).await?;
            return log.swap_in_segment(Replacement { old, new }, &TakenBatches::default()).await;
        }
        let table = &log.store.packs.table;
        table.state_mut().unnamed = Some(self.segment);
        let swap = async {
            let new = self.add_pack().await?;
            log.swap_in_segment(Replacement { old, new }, &TakenBatches::default()).await
        };
        let swapped = swap.await;
        table.state_mut().unnamed = None;
        swapped.inspect_err(|_| table.state_mut().note_garbage_in(self.segment))
    }

    /// Adds a pack with only this segment to the table. Merges join it with its neighbours.
    async fn add_pack(&self) -> Result<ClosedSegment, RepairError> {
        let store = &self.log.store;
        let packs = &self.log.store.packs;
        let _additions = packs.lock_additions().await;
        if store.env.is_closing() {
            return Err(RepairError::Gone);
        }
        let pack = store.packs.new_pack();
        let mut packed = PackedSegment::empty(self.segment, self.waiting[0].base_offset());
        let write = async {
            let mut writer = PackWriter::create(&packs.reader.io, &pack, 1, self.bytes).await?;
            for batch in &self.waiting {
                let (first_time, run) = describe_batches(self.segment, batch.bytes());
                packed.extend(pack.sequence, first_time, &run);
                writer.push(&run, batch.bytes());
                if writer.is_write_due() {
                    writer.write().await?;
                }
            }
            // The segment is closed, so recovery has nothing to learn from the pack.
            writer.finish(true).await
        };
        let written: Result<_, DiskError> = write.await;
        if written.is_err() {
            packs.remove_files(vec![pack.path.clone()]).await;
        }
        packs.commit(vec![TableChange::Pack(written?)], Some(pack.path)).await?;
        store.packs.publish();
        Ok(packed.as_closed())
    }
}
