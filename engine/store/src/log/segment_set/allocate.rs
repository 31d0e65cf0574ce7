//! Opens the segment that a starting log writes to, and preallocates new segment files.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{BLOCK_BYTES, Position, SegmentId};
use palisade_engine_format::{FIRST_GROUP_POSITION, NextSegment, SegmentHeader};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, DiskOperation, DiskSpace, OpenMode};

use super::disk_space::{SegmentPlan, choose_bytes};
use super::open_segment::{PreallocatedSegment, WritableSegment};
use super::zero_fill_pace::{ZeroFill, next_zero_fill, pause_after_chunk};
use crate::log::StoredLog;
use crate::log::lifecycle::NoSpace;
use crate::log::state::{Purpose, StoredState};
use crate::log::write::route::DIRECT_BYTES_MIN;
use crate::parts::files::disk_account::Reserve;
use crate::parts::files::resource_wait::DescriptorWait;
use crate::parts::segment::{
    FillStep, MakeError, OpenSegmentError, make_segment_throttled, segment_path,
};

/// The journal is zero-filled too, so a log that is alone gets one only when its segments have
/// grown to this fraction (1/n) of the journal's size.
const JOURNAL_SHARE_OF_SEGMENT: u64 = 8;

/// The end of the space for groups in a file of `length_bytes`.
fn allocated_end_of(length_bytes: u64) -> Position {
    let whole = length_bytes - length_bytes % BLOCK_BYTES as u64;
    Position(whole).max(FIRST_GROUP_POSITION)
}

/// The size of the smallest segment for entries of `entry_bytes`.
pub(crate) fn file_bytes_for(entry_bytes: usize) -> u64 {
    let bytes = FIRST_GROUP_POSITION.0 + (entry_bytes + 4 * BLOCK_BYTES) as u64;
    bytes.next_multiple_of(BLOCK_BYTES as u64)
}

impl StoredLog {
    /// Continues or begins a packed segment. Otherwise opens the active and next segments that the
    /// checkpoint names, or creates an active segment.
    pub(crate) async fn open_store(self: &Rc<Self>, purpose: Purpose) -> Result<(), DiskError> {
        if self.open_packed().await? {
            return Ok(());
        }
        Box::pin(self.open_files(purpose)).await
    }

    async fn open_files(&self, purpose: Purpose) -> Result<(), DiskError> {
        self.take_file_slot()?;
        self.open_stored_next().await?;
        let active = self.state.borrow().segments.active().map(|active| active.writer.segment());
        if let Some(segment) = active {
            let path = segment_path(&self.directory, segment);
            let open = async || self.store.env.disk.open(&path, OpenMode::Write).await;
            let file = self.store.env.with_file_descriptor(open).await?;
            // The file may have been truncated after its last group since it was created.
            let length = file.length().await?;
            self.state.borrow_mut().segments.open_active(file, allocated_end_of(length));
            return Ok(());
        }
        let prepared = self.state.borrow_mut().segments.take_next();
        let prepared = match prepared {
            Some(prepared) => prepared,
            None => self.preallocate_segment(purpose).await?,
        };
        let mut state = self.state.borrow_mut();
        let base_offset = self.offsets.end();
        state.segments.activate(prepared, base_offset);
        Ok(())
    }

    /// Opens the checkpoint's next segment. If it is missing or invalid, a new one is preallocated
    /// later.
    pub(crate) async fn open_stored_next(&self) -> Result<(), DiskError> {
        let stored = self.state.borrow().segments.next().map(|next| next.checkpoint_entry.segment);
        let Some(segment) = stored else { return Ok(()) };
        let mut wait = DescriptorWait::default();
        let opened = loop {
            let opened = crate::parts::segment::open_segment(
                &self.store.env.disk,
                &self.directory,
                self.id,
                segment,
                OpenMode::Write,
            );
            match opened.await {
                Err(OpenSegmentError::ArenaFull { bytes }) => {
                    self.store.memory.wait_for_memory(bytes).await;
                }
                Err(OpenSegmentError::Disk(error)) if error.is_out_of_files() => {
                    if !self.store.env.wait_for_descriptors(&error, &mut wait).await {
                        return Err(error);
                    }
                }
                opened => break opened,
            }
        };
        self.store.env.note_descriptor_free();
        let length = match &opened {
            Ok((file, _)) => file.length().await?,
            Err(_) => 0,
        };
        let mut state = self.state.borrow_mut();
        match opened {
            Ok((file, _)) => state.segments.open_stored_next(file, allocated_end_of(length)),
            Err(OpenSegmentError::Disk(error)) if !error.is_missing() => return Err(error),
            Err(error) => {
                tracing::warn!(partition = %self.id, %error,
                    "the preallocated segment is unusable");
                state.segments.set_next(None);
            }
        }
        Ok(())
    }

    /// Creates a segment file of the planned size. No checkpoint names it yet.
    pub(crate) fn preallocate_segment(
        &self,
        purpose: Purpose,
    ) -> LocalBoxFuture<'_, Result<PreallocatedSegment, DiskError>> {
        Box::pin(async move {
            let mut wait = DescriptorWait::default();
            loop {
                let segment = self.store.env.new_segment_id();
                match self.create_segment_file(segment, purpose).await {
                    Ok((file, file_bytes)) => {
                        self.store.env.note_descriptor_free();
                        self.files.recycled.record_created(segment);
                        self.close_reserve();
                        let checkpoint_entry = NextSegment { segment, file_bytes };
                        return Ok(PreallocatedSegment::new(Some(file), checkpoint_entry));
                    }
                    Err(MakeError::Disk(error))
                        if error.source.kind() == std::io::ErrorKind::AlreadyExists =>
                    {
                        tracing::warn!(partition = %self.id, %segment,
                        "the new segment id is in use; choosing another");
                    }
                    Err(MakeError::Disk(error)) if error.is_full() => {
                        if self.store.release_recycled().await == 0 {
                            return Err(error);
                        }
                    }
                    Err(MakeError::Disk(error)) if error.is_out_of_files() => {
                        if !self.store.env.wait_for_descriptors(&error, &mut wait).await {
                            return Err(error);
                        }
                    }
                    Err(MakeError::Disk(error)) => return Err(error),
                    Err(MakeError::ArenaFull { bytes }) => {
                        self.store.memory.wait_for_memory(bytes).await
                    }
                }
            }
        })
    }

    /// Returns whether a segment of `file_bytes` should be allocated without zeros, and be written
    /// densely from the journal. A small group would otherwise take a block, and its zeros another.
    fn prefers_journal(&self, state: &StoredState, file_bytes: u64) -> bool {
        let is_small = |active: &WritableSegment| {
            state.journaled.is_journaling() || active.group_bytes() < DIRECT_BYTES_MIN as u64
        };
        file_bytes >= self.store.env.limits.journal_bytes / JOURNAL_SHARE_OF_SEGMENT
            && state.segments.active().is_some_and(|it| it.can_allocate() && is_small(it))
    }

    /// Returns the zero-fill throttle for a file of `file_bytes`: after each chunk it pauses as
    /// [`pause_after_chunk`] decides, and returns the next chunk.
    fn zero_fill_throttle(&self, file_bytes: u64) -> impl AsyncFn(u64) -> FillStep {
        let filled = |state: &StoredState| {
            let active = state.segments.active();
            active.map_or((0, 0), |active| (state.filled_bytes(active), active.writer.file_bytes()))
        };
        let (filled_before, _) = filled(&self.state.borrow());
        let store = &self.store;
        let chunk_began = Cell::new(store.env.clock.now());
        async move |zeroed_bytes| {
            let zero_fill = {
                let state = self.state.borrow();
                let (filled_bytes, active_bytes) = filled(&state);
                ZeroFill {
                    zeroed_bytes,
                    file_bytes,
                    filled_bytes,
                    filled_before,
                    active_bytes,
                    group_bytes: state.segments.active().map_or(0, WritableSegment::group_bytes),
                    is_journaled: self.prefers_journal(&state, file_bytes)
                        && store.journal.borrow().is_ready(),
                    groups_in_flight: state.in_flight.writing(),
                    is_appending: store.env.counters.appends_in_flight.get() > 0
                        || store.env.gate.has_recent_appends(),
                    is_awaited: self.demand().has_waiting_callers || self.lifecycle.is_paused(),
                    last_chunk_time: store.env.clock.now().elapsed_for_holder(chunk_began.get()),
                }
            };
            let rest = pause_after_chunk(zero_fill);
            if rest > Duration::ZERO {
                store.env.runtime.sleep(rest).await;
            }
            store.env.gate.yield_to_appends().await;
            chunk_began.set(store.env.clock.now());
            next_zero_fill(zero_fill)
        }
    }

    /// Reuses a recycled file, or creates a new one as large as the free disk space allows.
    async fn create_segment_file(
        &self,
        segment: SegmentId,
        purpose: Purpose,
    ) -> Result<(AnyFile, u64), MakeError> {
        let mut wanted = self.plan_segment();
        wanted.has_marker |= purpose == Purpose::Marker;
        let partition = self.id;
        let created = self.store.env.clock.wall();
        let header = |file_bytes| SegmentHeader { partition, segment, file_bytes, created };
        {
            let _counted = self.store.allocator.count(wanted.planned_bytes);
            if let Some(file) = self.create_from_recycled(&header(wanted.planned_bytes)).await? {
                return Ok((file, wanted.planned_bytes));
            }
        }
        let disk = &self.store.env.disk;
        let space = disk.space(&self.directory).await?;
        // Other logs may have chosen their segments during the measurement.
        wanted.owed_bytes = self.owed_bytes();
        let Ok(file_bytes) = choose_bytes(wanted, space) else {
            let full = std::io::ErrorKind::StorageFull.into();
            let error = DiskError::new(DiskOperation::Space, &self.directory, None, full);
            return Err(MakeError::Disk(error));
        };
        if file_bytes < wanted.planned_bytes {
            self.store.env.counters.shortened_segments.add(1);
            tracing::warn!(partition = %self.id, file_bytes, ?space,
                "the disk is filling up: creating a smaller segment");
        }
        self.store.env.space.debit(file_bytes);
        let _counted = self.store.allocator.count(file_bytes);
        let header = header(file_bytes);
        if self.prefers_journal(&self.state.borrow(), file_bytes) {
            self.store.create_journal_for_lone_log();
        }
        let rest = self.zero_fill_throttle(file_bytes);
        let sync = async |file: &AnyFile| {
            let alone = async || {
                file.sync().await?;
                disk.sync_directory(&self.directory).await
            };
            self.store.syncs.sync_new(file.path(), alone).await
        };
        let file = make_segment_throttled(disk, &self.directory, &header, rest, sync).await?;
        // This replaces the debit. Deleted files earn no credit, so debits must not add up.
        self.store.env.measure_space().await;
        self.store.env.counters.allocated_segments.add(u64::from(!file.is_prewritten()));
        Ok((file, file_bytes))
    }

    /// Plans the next segment: twice the size of the last one, between `first_segment_bytes` and
    /// `segment_bytes`, and large enough for the queued batches.
    pub(crate) fn plan_segment(&self) -> SegmentPlan {
        let state = self.state.borrow();
        let settings = self.settings.get();
        let last_bytes = match (state.segments.active(), state.segments.closed().last()) {
            (Some(active), _) => active.writer.file_bytes(),
            (None, Some(closed)) if self.demand().has_waiting => closed.end_position.0,
            // With no appends waiting, start small: the segment is ready sooner, and later ones
            // double.
            (None, _) => 0,
        };
        let grown = (2 * last_bytes).clamp(settings.first_segment_bytes, settings.segment_bytes);
        // A packed log that has lost its journal brings groups of any size with it.
        let buffered_bytes = if state.is_packed() { state.buffer.bytes() } else { 0 };
        let wanted_bytes = state.segments.wanted_bytes().max(buffered_bytes);
        let needed_bytes = file_bytes_for(wanted_bytes);
        SegmentPlan {
            planned_bytes: grown.next_multiple_of(BLOCK_BYTES as u64).max(needed_bytes),
            needed_bytes,
            is_refusing: self.lifecycle.is_disk_full(),
            has_marker: state.buffer.has_marker(),
            from_reserve_bytes: self.reserve_opened_for.get().map(file_bytes_for),
            reserve: self.disk_reserve(),
            owed_bytes: self.owed_bytes(),
        }
    }

    /// The space that others will take, and that a measurement may not show yet.
    pub(super) fn owed_bytes(&self) -> u64 {
        self.store.owed_bytes(self.disk_reserve()) + self.store.allocator.bytes_in_flight()
    }

    /// If a segment file took the space that a flush or a collection needs, nothing could free the
    /// packs. But a packed log that has lost the journal must write the entries that have offsets.
    pub(super) fn disk_reserve(&self) -> Reserve {
        let state = self.state.borrow();
        let leaves_packs_space = if state.is_packed() {
            state.buffer.is_empty() || self.store.journal.borrow().is_ready()
        } else {
            self.store.env.counters.packs.get() > 0
        };
        if leaves_packs_space { Reserve::Packs } else { Reserve::Checkpoints }
    }

    /// Waits until the disk has space for the next segment, the reserve is opened, or the log no
    /// longer needs any.
    pub(crate) async fn wait_for_next_segment(self: &Rc<Self>) {
        let log = Rc::downgrade(self);
        let is_enough = move |space| log.upgrade().is_none_or(|log| log.could_prepare(space));
        self.wait_unless_reserve_opens(self.store.env.wait_for_space(is_enough)).await;
    }

    fn could_prepare(&self, space: DiskSpace) -> bool {
        let state = self.state.borrow();
        if self.lifecycle.is_idle() && state.segments.active().is_some() {
            return true;
        }
        let short = state.short_segment().filter(|_| self.demand().has_waiting);
        match short {
            Some(short) => choose_bytes(self.plan_extension(&short), space).is_ok(),
            None => {
                state.segments.next().is_some() || choose_bytes(self.plan_segment(), space).is_ok()
            }
        }
    }

    /// Measures the free disk space, and the space that the next segment needs.
    pub(crate) async fn space_for_next(&self) -> NoSpace {
        let wanted = self.plan_segment();
        let needed = match self.store.env.disk.space(self.space_path()).await {
            Ok(space) => choose_bytes(wanted, space).map_err(|little| little.needed_bytes),
            Err(_) => Ok(wanted.needed_bytes),
        };
        self.measure_space(needed.unwrap_or_else(|needed_bytes| needed_bytes)).await
    }
}
