//! The store's side of a trim, truncation or reset: one checkpoint makes it durable, then the files go.
//!
//! A truncation closes the segment that holds the new end, so the bytes behind it can never be read again. The next append begins a new segment.

use super::drop_plan::Shortening;
use super::orphans::{Removal, remove_or_set_aside};
use crate::format::{ClosedSegment, GroupHeader, ProducerEntry, SegmentState};
use crate::id::{BLOCK_BYTES, Offset};
use crate::io::disk::DiskFile;
use crate::io::disk::{Disk, OpenMode};
use crate::partition::api::change::ChangeError;
use crate::partition::log::PartitionLog;
use crate::partition::store::checkpoint::snapshot::Intent;
use crate::replica::LogPoint;
use crate::replica::message::Reset;
use crate::segment::{SegmentCursor, load_index, segment_path};

/// The data that a durable change has dropped. Pass it to [`PartitionLog::free`].
#[derive(Debug)]
#[must_use]
pub(crate) struct Dropped(Vec<ClosedSegment>);

impl<D: Disk> PartitionLog<D> {
    /// Makes `start` the durable log start.
    pub(crate) async fn persist_trim(&self, start: Offset) -> Result<Dropped, ChangeError> {
        let plan = Shortening::Trim(start);
        // The checkpoint may name a segment as active that is closed while it is written. The next trim drops that one.
        let closed = self.state.borrow().store.segments.closed().len();
        self.persist_plan(&plan).await?;
        Ok(Dropped(self.state.borrow_mut().store.segments.shorten(&plan, closed)))
    }

    /// Makes `to` the durable end of a drained and rolled log. `last` is the last entry that stays, if an epoch names it.
    pub(crate) async fn persist_truncation(
        &self,
        to: Offset,
        last: Option<LogPoint>,
        producers: &[ProducerEntry],
    ) -> Result<Dropped, ChangeError> {
        let unused = self.state.borrow_mut().store.segments.put_back_unused();
        let kept = self.find_cut(to).await?;
        let plan = Shortening::Cut { to, kept, at: last, producers: producers.to_vec() };
        self.persist_plan(&plan).await?;
        let mut dropped = self.state.borrow_mut().store.drop_suffix(&plan, to);
        kept.iter().for_each(|kept| self.files.read_segments.forget(kept.segment));
        dropped.extend(unused);
        Ok(Dropped(dropped))
    }

    /// Durably drops all of a drained and rolled log, which then continues at `reset`.
    pub(crate) async fn persist_reset(&self, reset: Reset) -> Result<Dropped, ChangeError> {
        let unused = self.state.borrow_mut().store.segments.put_back_unused();
        let (end, plan) = (reset.to.end, Shortening::Reset(reset));
        self.persist_plan(&plan).await?;
        let mut dropped = self.state.borrow_mut().store.drop_suffix(&plan, end);
        dropped.extend(unused);
        Ok(Dropped(dropped))
    }

    async fn persist_plan(&self, plan: &Shortening) -> Result<(), ChangeError> {
        self.checkpoint_change(Intent { shortening: Some(plan.clone()), ..Intent::default() }).await
    }

    /// Frees the disk space of dropped data. The caller has applied the change to the sequencer.
    pub(crate) async fn free(&self, dropped: Dropped) {
        self.publish_segments(&self.state.borrow());
        self.remove_segments(&dropped.0).await;
    }

    /// Frees the space that was allocated for future appends to an empty log.
    pub(crate) async fn free_preallocated(&self) -> Result<(), ChangeError> {
        // What was made ahead is of no use here either. Until a checkpoint names it no more it stays.
        let made_ahead = self.state.borrow_mut().store.segments.take_next();
        if let Err(error) = self.checkpoint_change(Intent::default()).await {
            self.state.borrow_mut().store.segments.set_next(made_ahead);
            return Err(error);
        }
        if let Some(next) = made_ahead {
            let segment = next.made.segment;
            drop(next);
            let removed =
                remove_or_set_aside(&self.context, &self.directory, self.id, segment, Removal::Now);
            if let Err(error) = removed.await {
                tracing::warn!(%error, "a segment made ahead is left to the next open");
            }
        }
        self.release_recycled().await;
        Ok(())
    }

    /// Recycles files that no durable checkpoint names any more, and removes those that are not kept. One that cannot
    /// be removed now is left to the next open, which knows that nothing names it.
    pub(in crate::partition::store) async fn remove_segments(&self, segments: &[ClosedSegment]) {
        self.forget_damage(segments);
        let left = self.recycle(segments).await;
        for segment in &left {
            let removed = remove_or_set_aside(
                &self.context,
                &self.directory,
                self.id,
                *segment,
                Removal::Now,
            );
            if let Err(error) = removed.await {
                tracing::warn!(%error, "a segment that is not needed any more could not be removed");
            }
        }
        // A file system gives room back once the names are durably gone.
        if !left.is_empty()
            && let Err(error) = self.context.disk.sync_directory(&self.directory).await
        {
            tracing::warn!(%error, "the room of removed segments may come back later");
        }
    }

    /// Finds what is kept of the closed segment that holds the last record before `to`; `None` when the cut
    /// falls between two segments.
    async fn find_cut(&self, to: Offset) -> Result<Option<ClosedSegment>, ChangeError> {
        let holder = {
            let state = self.state.borrow();
            let place =
                state.store.segments.closed().partition_point(|closed| closed.end_offset < to);
            let holder = state.store.segments.closed().get(place).copied();
            holder.filter(|closed| closed.base_offset < to && closed.end_offset > to)
        };
        let Some(closed) = holder else { return Ok(None) };
        let path = segment_path(&self.directory, closed.segment);
        let disk = &self.context.disk;
        let open = async || disk.open(&path, OpenMode::Read).await;
        let file = match self.context.with_descriptor(open).await {
            Ok(file) => file,
            Err(error) => return Err(self.failed(error).await),
        };
        let last = Offset(to.0 - 1);
        let index = load_index(disk, &file, &closed, last).await;
        let entry = index.ok().and_then(|index| index.locate(last));
        let first = SegmentCursor::first(closed.base_offset);
        let mut position = entry.map_or(first, SegmentCursor::from).position;
        let mut kept = ClosedSegment { end_offset: to, ..closed };
        // Hops from header to header; the next header carries the chain behind the last group kept.
        let mut is_behind = false;
        while position < closed.end_position {
            let block = self.context.memory.allocate_waiting(BLOCK_BYTES).await;
            let block = match file.read(block, position).await {
                Ok(block) => block,
                Err(error) => return Err(self.failed(error).await),
            };
            let header = GroupHeader::decode(block.as_slice()).ok();
            let header = header.filter(|(header, _)| header.segment == closed.segment);
            let Some((header, _)) = header else {
                // Damage around the cut: keep the bytes, end the log by the offset alone.
                return Ok(Some(ClosedSegment { state: SegmentState::Quarantined, ..kept }));
            };
            if is_behind {
                kept.last_chain = header.chain;
                return Ok(Some(kept));
            }
            if header.next_offset >= to {
                kept.end_position = header.end_position();
                is_behind = true;
            }
            position = header.end_position();
        }
        Ok(Some(kept))
    }
}
