//! Reads the untrimmed batches of one closed segment for a pass, a chunk at a time.

use std::rc::Rc;

use palisade_engine_format::id::Offset;
use palisade_engine_format::{ClosedSegment, StoredBatch};

use super::CompactionError;
use crate::jobs::repair::rebuild_segment::RepairError;
use crate::jobs::repair::verified_reader::{Verified, VerifiedReader};
use crate::log::StoredLog;
use crate::log::journaling::backlog::WRITE_BACK_BYTES;
use crate::log::read::disk_read::bytes_of;
use crate::parts::segment::Sharing;

pub(super) struct Input<'a> {
    log: &'a Rc<StoredLog>,
    segment: ClosedSegment,
    /// The first offset of the next chunk.
    pub(super) next: Offset,
    /// Takes over after a failed read. It waits for memory and tells damage from other errors, but
    /// does not read ahead.
    fallback: Option<VerifiedReader<'a>>,
}

impl<'a> Input<'a> {
    pub(super) fn new(log: &'a Rc<StoredLog>, segment: ClosedSegment, from: Offset) -> Input<'a> {
        let next = from.max(segment.base_offset).max(log.offsets.start());
        Input { log, segment, next, fallback: None }
    }

    pub(super) fn has_more(&self) -> bool {
        self.next < self.segment.end_offset
    }

    /// Reads at least one batch. The caller must drop the batches before it waits for memory.
    pub(super) async fn read(&mut self) -> Result<Vec<StoredBatch>, CompactionError> {
        let log = self.log;
        let read = self.read_verified().await?;
        self.check_present()?;
        let quarantined = {
            let segments = &log.state.borrow().segments;
            let mut ranges = segments.quarantined().iter().map(|it| &it.offsets);
            ranges
                .find(|it| it.start < self.segment.end_offset && it.end > self.next)
                .map(|it| it.start)
        };
        let (Some(last), None) = (read.last(), quarantined) else {
            log.report_damage(self.segment.segment);
            return Err(CompactionError::Damaged { offset: quarantined.unwrap_or(self.next) });
        };
        self.next = last.next_offset();
        log.store.env.runtime.busy_turn().await;
        log.store.throttle_catch_up(bytes_of(&read)).await;
        Ok(read)
    }

    /// Returns no batch if the next one is damaged.
    async fn read_verified(&mut self) -> Result<Vec<StoredBatch>, RepairError> {
        if self.fallback.is_none()
            && !self.segment.is_packed()
            && let Ok(batches) = self.log.read_for_replica(self.next, WRITE_BACK_BYTES).await
            && !batches.is_empty()
        {
            return Ok(batches);
        }
        self.check_present()?;
        let reader = match &mut self.fallback {
            Some(reader) => reader,
            none => none.insert(VerifiedReader::open(self.log, self.segment).await?),
        };
        Ok(match reader.read(self.next..self.segment.end_offset, Sharing::Copy).await? {
            Verified::Batches { batches, .. } => batches,
            Verified::Lost { .. } => Vec::new(),
        })
    }

    fn check_present(&self) -> Result<(), RepairError> {
        let is_present = self.log.state.borrow().segments.contains(&self.segment);
        if is_present && !self.log.has_ended() { Ok(()) } else { Err(RepairError::Gone) }
    }
}
