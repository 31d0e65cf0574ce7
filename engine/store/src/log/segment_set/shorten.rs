//! The store's side of a trim, truncation or reset: one checkpoint makes it durable, and then the
//! files are deleted or recycled.
//!
//! A truncation closes the segment that holds the new end, so the bytes after that end can never be
//! read again. The next append starts a new segment.

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::entries::Reset;
use palisade_engine_format::id::{BLOCK_BYTES, Offset, SegmentId};
use palisade_engine_format::{ClosedSegment, GroupHeader, LogPoint, SegmentState};
use palisade_engine_io::disk::{Disk, DiskFile, OpenMode};

use super::drop_plan::DropPlan;
use super::orphans::{Removal, remove_or_set_aside};
use crate::error::ChangeError;
use crate::log::StoredLog;
use crate::log::change::{Change, Drained, Truncation};
use crate::log::checkpoint::CheckpointIntent;
use crate::log::timestamps::Timestamps;
use crate::parts::segment::{SegmentCursor, load_index, segment_path};

/// The data that a durable change has dropped. Pass it to [`StoredLog::free`].
#[derive(Debug)]
#[must_use]
pub(crate) struct Dropped(Vec<ClosedSegment>);

impl StoredLog {
    /// Makes `start` the durable log start.
    pub(crate) async fn persist_trim(
        &self,
        _: &Change<'_>,
        start: Offset,
    ) -> Result<Dropped, ChangeError> {
        let plan = DropPlan::Trim(start);
        // The checkpoint may name a segment as active that is closed while it is written. The next
        // trim drops that one.
        let closed = self.state.borrow().segments.closed().len();
        self.persist_plan(&plan).await?;
        self.offsets.trim(start);
        self.timestamps.borrow_mut().trim(start);
        Ok(Dropped(self.state.borrow_mut().segments.shorten(&plan, closed)))
    }

    /// Makes the new end of a rolled log durable. The log becomes idle.
    pub(crate) fn persist_truncation<'a>(
        &'a self,
        _: &Drained<'_>,
        Truncation { end, is_matched, producers, .. }: Truncation<'a>,
    ) -> LocalBoxFuture<'a, Result<Dropped, ChangeError>> {
        Box::pin(async move {
            let to = end.end;
            let last = is_matched.then_some(end);
            let unused = self.state.borrow_mut().segments.demote_empty_active();
            let kept = self.find_truncated_segment(to).await?;
            let plan = DropPlan::Truncate { to, kept, at: last, producers: producers.to_vec() };
            self.persist_plan(&plan).await?;
            // If the previous row had this segment as the active one, the table sees only a roll.
            if let Some(kept) = kept.filter(ClosedSegment::is_packed) {
                self.store.packs.table.state_mut().note_garbage_in(kept.segment);
            }
            let mut dropped = self.drop_suffix(&plan, self.offsets.start(), end);
            kept.iter().for_each(|kept| self.files.read_segments.forget(kept.segment));
            dropped.extend(unused);
            Ok(Dropped(dropped))
        })
    }

    /// Durably drops all of a rolled log, which then continues at `reset`.
    pub(crate) async fn persist_reset(
        &self,
        _: &Drained<'_>,
        reset: Reset,
    ) -> Result<Dropped, ChangeError> {
        let unused = self.state.borrow_mut().segments.demote_empty_active();
        let end = reset.to;
        let plan = DropPlan::Reset(reset);
        self.persist_plan(&plan).await?;
        let mut dropped = self.drop_suffix(&plan, end.end, end);
        dropped.extend(unused);
        Ok(Dropped(dropped))
    }

    fn drop_suffix(&self, plan: &DropPlan, start: Offset, end: LogPoint) -> Vec<ClosedSegment> {
        self.offsets.replace(start, end);
        self.timestamps.replace_with(|old| Timestamps::new(old.spans(), start..end.end));
        self.restart_cache();
        self.lifecycle.make_idle();
        self.state.borrow_mut().drop_suffix(plan, end.end)
    }

    async fn persist_plan(&self, plan: &DropPlan) -> Result<(), ChangeError> {
        self.checkpoint_change(CheckpointIntent {
            shortening: Some(plan.clone()),
            compaction: self
                .changed_compaction(|it| it.end_at(Offset::ZERO))
                .filter(|_| matches!(plan, DropPlan::Reset(_))),
            ..CheckpointIntent::default()
        })
        .await
    }

    /// Frees the disk space of dropped data. The caller has applied the change to the sequencer.
    pub(crate) fn free(&self, dropped: Dropped) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            self.publish_segments();
            self.remove_segments(&dropped.0).await;
            self.note_drop();
            self.store.announce_space().await;
        })
    }

    /// Has the bytes of dropped records erased from the files that stay.
    pub(crate) fn note_drop(&self) {
        self.files.note_dropped();
        self.store.note_drop();
    }

    /// Frees the space that was allocated for future appends to an empty log.
    pub(crate) fn free_preallocated(
        &self,
        _: &Drained<'_>,
    ) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move {
            // The preallocated segment is not needed either. It is deleted once a checkpoint no
            // longer names it.
            let preallocated = self.state.borrow_mut().segments.take_next();
            if let Err(error) = self.checkpoint_change(CheckpointIntent::default()).await {
                self.state.borrow_mut().segments.set_next(preallocated);
                return Err(error);
            }
            if let Some(next) = preallocated {
                let segment = next.checkpoint_entry.segment;
                drop(next);
                let removed = remove_or_set_aside(
                    &self.store,
                    &self.directory,
                    self.id,
                    segment,
                    Removal::Now,
                );
                if let Err(error) = removed.await {
                    tracing::warn!(%error,
                    "cannot delete a preallocated segment; the next open will retry");
                }
            }
            self.release_recycled().await;
            self.files.close_readers();
            Ok(())
        })
    }

    /// Recycles or deletes the files of segments that no durable checkpoint names any more. A file
    /// that cannot be deleted now is deleted by the next open.
    pub(crate) async fn remove_segments(&self, segments: &[ClosedSegment]) {
        self.forget_damage(segments);
        let files: Vec<_> = segments.iter().filter(|it| !it.is_packed()).copied().collect();
        self.remove_segment_files(&self.recycle(&files).await).await;
    }

    pub(crate) async fn remove_segment_files(&self, left: &[SegmentId]) {
        for segment in left {
            let removed =
                remove_or_set_aside(&self.store, &self.directory, self.id, *segment, Removal::Now);
            if let Err(error) = removed.await {
                tracing::warn!(%error, "cannot delete an obsolete segment");
            }
        }
        // The file system frees the space only once the unlinks are durable.
        if !left.is_empty()
            && let Err(error) = self.store.env.disk.sync_directory(&self.directory).await
        {
            tracing::warn!(%error,
                "cannot fsync the directory; the space of deleted segments may be freed late");
        }
    }

    /// Returns the closed segment that contains `to`, shortened to end there. Returns `None` if
    /// `to` is a segment boundary.
    async fn find_truncated_segment(
        &self,
        to: Offset,
    ) -> Result<Option<ClosedSegment>, ChangeError> {
        let holder = {
            let state = self.state.borrow();
            let found_index =
                state.segments.closed().partition_point(|closed| closed.end_offset < to);
            let holder = state.segments.closed().get(found_index).copied();
            holder.filter(|closed| closed.base_offset < to && closed.end_offset > to)
        };
        let Some(closed) = holder else { return Ok(None) };
        if closed.is_packed() {
            return Ok(Some(Box::pin(self.truncated_packed(&closed, to)).await));
        }
        let path = segment_path(&self.directory, closed.segment);
        let disk = &self.store.env.disk;
        let open = async || disk.open(&path, OpenMode::Read).await;
        let file = match self.store.env.with_file_descriptor(open).await {
            Ok(file) => file,
            Err(error) if error.is_missing() => {
                let state = SegmentState::Quarantined;
                return Ok(Some(ClosedSegment { end_offset: to, state, ..closed }));
            }
            Err(error) => return Err(self.failed(error).await),
        };
        let last = Offset(to.0 - 1);
        let index = load_index(disk, &file, &closed, last).await;
        let entry = index.ok().and_then(|index| index.locate(last));
        let first = SegmentCursor::first(closed.base_offset);
        let mut position = entry.map_or(first, SegmentCursor::from).position;
        let mut kept = ClosedSegment { end_offset: to, ..closed };
        // Follow the group headers. The header after the last kept group holds the chain value at
        // the new end.
        let mut is_behind = false;
        while position < closed.end_position {
            let block = self.store.memory.allocate_waiting(BLOCK_BYTES).await;
            let block = match file.read(block, position).await {
                Ok(block) => block,
                Err(error) => return Err(self.failed(error).await),
            };
            let header = GroupHeader::decode(block.as_slice()).ok();
            // A misdirected write can leave a valid header in the wrong place.
            let header =
                header.filter(|(it, _)| (it.segment, it.position) == (closed.segment, position));
            let Some((header, _)) = header else {
                // The file is damaged near the truncation point. Keep its bytes, and end the
                // segment by offset only.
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
