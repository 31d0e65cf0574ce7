//! Opens the segment that a starting log writes to, and preallocates new segment files.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use super::disk_space::{WantedSegment, choose_bytes};
use super::open_segment::{PreparedSegment, WrittenSegment};
use super::zero_fill_pace::{Making, next_piece, rest_after};
use crate::format::{FIRST_GROUP_POSITION, NextSegment, SegmentHeader};
use crate::id::{BLOCK_BYTES, Position, SegmentId};
use crate::io::disk::DiskFile;
use crate::io::disk::{Disk, DiskError, DiskOperation, OpenMode};
use crate::partition::lifecycle::state::NoRoom;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::log_store::Purpose;
use crate::resources::DescriptorWait;
use crate::segment::{MakeError, NextPiece, OpenSegmentError, make_segment_paced, segment_path};

/// How far a file of `length_bytes` has room for groups.
fn room_of(length_bytes: u64) -> Position {
    let whole = length_bytes - length_bytes % BLOCK_BYTES as u64;
    Position(whole).max(FIRST_GROUP_POSITION)
}

impl<D: Disk> PartitionLog<D> {
    /// Opens the files the last run left to go on with, or makes the first segment.
    pub(crate) async fn open_store(self: &Rc<Self>, purpose: Purpose) -> Result<(), DiskError> {
        self.take_file_place()?;
        self.open_stored_next().await?;
        let active =
            self.state.borrow().store.segments.active().map(|active| active.writer.segment());
        if let Some(segment) = active {
            let path = segment_path(&self.directory, segment);
            let open = async || self.context.disk.open(&path, OpenMode::Write).await;
            let file = self.context.with_descriptor(open).await?;
            // It may have been cut behind its last group since it was made.
            let length = file.length().await?;
            self.state.borrow_mut().store.segments.open_active(file, room_of(length));
            return Ok(());
        }
        let prepared = self.state.borrow_mut().store.segments.take_next();
        let prepared = match prepared {
            Some(prepared) => prepared,
            None => self.make_prepared(purpose).await?,
        };
        let mut state = self.state.borrow_mut();
        let base_offset = state.sequencer.watermarks().log_end;
        state.store.segments.activate(prepared, base_offset);
        Ok(())
    }

    /// Opens the segment that the last run had made in advance; one that is gone is made anew later.
    async fn open_stored_next(&self) -> Result<(), DiskError> {
        let stored = self.state.borrow().store.segments.next().map(|next| next.made.segment);
        let Some(segment) = stored else { return Ok(()) };
        let mut wait = DescriptorWait::default();
        let opened = loop {
            let opened = crate::segment::open_segment(
                &self.context.disk,
                &self.directory,
                self.id,
                segment,
                OpenMode::Write,
            );
            match opened.await {
                Err(OpenSegmentError::ArenaFull { .. }) => {
                    self.context.memory.wait_for_memory().await;
                }
                Err(OpenSegmentError::Disk(error)) if error.is_out_of_files() => {
                    if !self.context.wait_for_descriptors(&error, &mut wait).await {
                        return Err(error);
                    }
                }
                opened => break opened,
            }
        };
        let length = match &opened {
            Ok((file, _)) => file.length().await?,
            Err(_) => 0,
        };
        let mut state = self.state.borrow_mut();
        match opened {
            Ok((file, _)) => state.store.segments.open_stored_next(file, room_of(length)),
            Err(OpenSegmentError::Disk(error)) if !error.is_missing() => return Err(error),
            Err(error) => {
                tracing::warn!(partition = %self.id, %error, "the segment made in advance is unusable");
                state.store.segments.set_next(None);
            }
        }
        Ok(())
    }

    /// Makes a segment file of the size that is due. No checkpoint names it yet.
    pub(super) async fn make_prepared(
        &self,
        purpose: Purpose,
    ) -> Result<PreparedSegment<D>, DiskError> {
        let mut wait = DescriptorWait::default();
        loop {
            let segment = self.context.new_segment_id();
            match self.make_file(segment, purpose).await {
                Ok((file, file_bytes)) => {
                    self.files.recycled.note_made(segment);
                    let made = NextSegment { segment, file_bytes };
                    return Ok(PreparedSegment::new(Some(file), made));
                }
                Err(MakeError::Disk(error))
                    if error.source.kind() == std::io::ErrorKind::AlreadyExists =>
                {
                    tracing::warn!(partition = %self.id, %segment, "a segment has that name already");
                }
                Err(MakeError::Disk(error)) if error.is_full() => {
                    if self.context.release_recycled().await == 0 {
                        return Err(error);
                    }
                }
                Err(MakeError::Disk(error)) if error.is_out_of_files() => {
                    if !self.context.wait_for_descriptors(&error, &mut wait).await {
                        return Err(error);
                    }
                }
                Err(MakeError::Disk(error)) => return Err(error),
                Err(_) => self.context.memory.wait_for_memory().await,
            }
        }
    }

    /// Rests after each piece of a segment's file of `file_bytes`, as long as [`rest_after`] says, and tells what the next one is.
    fn maker_rest(&self, file_bytes: u64) -> impl AsyncFn(u64) -> NextPiece {
        let filled = |state: &LogState<D>| {
            let active = state.store.segments.active();
            active.map_or((0, 0), |active| {
                (state.store.filled_bytes(active), active.writer.file_bytes())
            })
        };
        let (filled_before, _) = filled(&self.state.borrow());
        let context = &self.context;
        let piece_began = Cell::new(context.clock.now());
        async move |made_bytes| {
            let making = {
                let state = self.state.borrow();
                let (filled_bytes, active_bytes) = filled(&state);
                Making {
                    made_bytes,
                    file_bytes,
                    filled_bytes,
                    filled_before,
                    active_bytes,
                    group_bytes: state
                        .store
                        .segments
                        .active()
                        .map_or(0, WrittenSegment::group_bytes),
                    is_appending: context.load.appends.get() > 0
                        || context.cold_lane.is_beside_appends(),
                    is_awaited: state.pipeline.waiting() > 0 || state.lifecycle.is_paused(),
                    last_piece: context.clock.now().elapsed_for_holder(piece_began.get()),
                }
            };
            let rest = rest_after(making);
            if rest > Duration::ZERO {
                context.runtime.sleep(rest).await;
            }
            piece_began.set(context.clock.now());
            next_piece(making)
        }
    }

    /// Makes the file of a recycled one, or as long a new one as the disk has room for.
    async fn make_file(
        &self,
        segment: SegmentId,
        purpose: Purpose,
    ) -> Result<(D::File, u64), MakeError> {
        let mut wanted = self.wanted_segment();
        wanted.has_marker |= purpose == Purpose::Marker;
        let (partition, created) = (self.id, self.context.clock.wall());
        let header = |file_bytes| SegmentHeader { partition, segment, file_bytes, created };
        {
            let _counted = self.context.store.allocator.count(wanted.due_bytes);
            if let Some(file) = self.make_of_recycled(&header(wanted.due_bytes)).await? {
                return Ok((file, wanted.due_bytes));
            }
        }
        let disk = &self.context.disk;
        let space = disk.space(&self.directory).await?;
        let Ok(file_bytes) = choose_bytes(wanted, space) else {
            let full = std::io::ErrorKind::StorageFull.into();
            let error = DiskError::new(DiskOperation::Space, &self.directory, None, full);
            return Err(MakeError::Disk(error));
        };
        if file_bytes < wanted.due_bytes {
            self.context.counters.shortened_segments.add(1);
            tracing::warn!(partition = %self.id, file_bytes, ?space,
                "the disk is filling up: a shorter segment is made");
        }
        let _counted = self.context.store.allocator.count(file_bytes);
        let (header, rest) = (header(file_bytes), self.maker_rest(file_bytes));
        let sync = async |file: &D::File| {
            let alone = async || {
                file.sync().await?;
                disk.sync_directory(&self.directory).await
            };
            self.context.store.syncs.sync_new(file.path(), alone).await
        };
        let file = make_segment_paced(disk, &self.directory, &header, rest, sync).await?;
        self.context.counters.allocated_segments.add(u64::from(!file.is_prewritten()));
        Ok((file, file_bytes))
    }

    /// Twice the last segment, from `first_segment_bytes` to `segment_bytes`, and room for what waits.
    pub(in crate::partition::store) fn wanted_segment(&self) -> WantedSegment {
        let state = self.state.borrow();
        let settings = state.settings;
        let last_bytes = match (state.store.segments.active(), state.store.segments.closed().last())
        {
            (Some(active), _) => active.writer.file_bytes(),
            (None, Some(closed)) if state.has_waiting() => closed.end_position.0,
            // While nobody appends a short one will do: it is there sooner, and the next ones double.
            (None, _) => 0,
        };
        let grown = (2 * last_bytes).clamp(settings.first_segment_bytes, settings.segment_bytes);
        let needed =
            FIRST_GROUP_POSITION.0 + (state.store.segments.wanted_bytes() + 4 * BLOCK_BYTES) as u64;
        let needed_bytes = needed.next_multiple_of(BLOCK_BYTES as u64);
        WantedSegment {
            due_bytes: grown.next_multiple_of(BLOCK_BYTES as u64).max(needed_bytes),
            needed_bytes,
            is_refusing: state.lifecycle.no_room().is_some(),
            has_marker: state.store.gather.has_marker(),
        }
    }

    /// Asks the disk what it lacks for the next segment.
    pub(crate) async fn room_for_next(&self) -> NoRoom {
        let wanted = self.wanted_segment();
        let needed = match self.context.disk.space(&self.directory).await {
            Ok(space) => choose_bytes(wanted, space).map_err(|little| little.needed_bytes),
            Err(_) => Ok(wanted.needed_bytes),
        };
        self.measure_room(needed.unwrap_or_else(|needed_bytes| needed_bytes)).await
    }
}
