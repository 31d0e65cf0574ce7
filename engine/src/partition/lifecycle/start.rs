//! The first change of a run: opens or makes the segment to write, takes up the epoch, and says on disk that the
//! log is not clean any more, all before the first append gets an offset (SCENARIOS L7).

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use crate::format::{
    BatchStamp, Chain, ClosedSegment, Descriptor, FIRST_GROUP_POSITION, GROUP_HEADER_BYTES, Member,
    NextSegment, Policy, ReplicaSet, SegmentHeader,
};
use crate::id::{BLOCK_BYTES, Epoch, NodeId, Position, SegmentId};
use crate::io::disk::{Disk, DiskError, DiskFile, DiskOperation, OpenMode};
use crate::partition::api::append::AppendError;
use crate::partition::fencing::authority::{LeaseRule, Ownership};
use crate::partition::log::{
    LogState, NoRoom, PartitionLog, Phase, PreparedSegment, WrittenSegment,
};
use crate::partition::shared::resource_wait::{DESCRIPTOR_RETRY_AFTER, DescriptorWait};
use crate::partition::store::checkpoint::snapshot::Intent;
use crate::partition::store::segments::disk_space::{WantedSegment, choose_bytes};
use crate::partition::store::segments::zero_fill_pace::{Making, next_piece, rest_after};
use crate::segment::{MakeError, NextPiece, OpenSegmentError, make_segment_paced, segment_path};

/// How often a full disk is looked at again.
pub(crate) const ROOM_RETRY_AFTER: Duration = Duration::from_secs(1);

/// What a segment is made for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// What is appended, or will be.
    Appends,
    /// The marker of an epoch that is about to be taken up: the reserve is for that, too.
    Marker,
}

/// An epoch to take up with the start.
#[derive(Clone, Debug)]
pub(crate) struct TakeUp {
    pub(crate) epoch: Epoch,
    pub(crate) descriptor: Descriptor,
    pub(crate) rule: LeaseRule,
}

/// How far a file of `length_bytes` has room for groups.
fn room_of(length_bytes: u64) -> Position {
    let whole = length_bytes - length_bytes % BLOCK_BYTES as u64;
    Position(whole).max(FIRST_GROUP_POSITION)
}

impl<D: Disk> PartitionLog<D> {
    /// Starts the log if an append waits for that.
    pub(crate) fn start_if_idle(self: &Rc<Self>) {
        if self.claim_start() {
            let log = self.clone();
            self.context.runtime.spawn(Box::pin(async move { log.start_claimed().await }));
        }
    }

    /// Notes that the log is being started, if it is idle.
    pub(crate) fn claim_start(&self) -> bool {
        let mut state = self.state.borrow_mut();
        // A full disk is looked at now and then: `fail_start` sees to that.
        if state.phase != Phase::Idle || state.stopped.is_some() || state.no_room.is_some() {
            return false;
        }
        state.phase = Phase::Starting;
        true
    }

    pub(crate) async fn start_claimed(self: &Rc<Self>) {
        let _changing = self.changing.lock().await;
        // The log may have been closed, cut or started by a grant before it was this one's turn.
        if self.is_start_due()
            && let Err(error) = self.start().await
        {
            self.fail_start(error).await;
        }
        self.resume();
    }

    fn is_start_due(&self) -> bool {
        let state = self.state.borrow();
        state.phase == Phase::Starting && state.stopped.is_none()
    }

    /// Brings the log from idle to running. The caller holds `changing`.
    pub(crate) async fn start(self: &Rc<Self>) -> Result<(), DiskError> {
        let take_up = {
            let state = self.state.borrow();
            let grants_itself = self.context.is_standalone() && state.owned.is_none();
            grants_itself.then(|| self.own_grant(&state))
        };
        self.begin_changes(take_up).await
    }

    /// Opens or makes the segment to write, then makes the promise and the end of cleanness durable in one
    /// checkpoint, then takes up the epoch. The caller holds `changing`.
    pub(crate) async fn begin_changes(
        self: &Rc<Self>,
        take_up: Option<TakeUp>,
    ) -> Result<(), DiskError> {
        {
            let mut state = self.state.borrow_mut();
            assert!(state.phase != Phase::Closed, "a closed log takes no changes");
            if state.phase == Phase::Idle {
                state.phase = Phase::Starting;
            }
        }
        let is_starting = self.state.borrow().phase == Phase::Starting;
        if is_starting {
            // A standalone log takes up its epoch with its first append, and may drop records without one.
            let purpose = match take_up.is_some() && !self.context.is_standalone() {
                true => Purpose::Marker,
                false => Purpose::Appends,
            };
            // Boxed like the checkpoint below: thousands take up epochs at once and need neither.
            Box::pin(self.open_segments(purpose)).await?;
        }
        // Not only while it looks for others: they have to find it, too.
        let _counted = take_up.is_some().then(|| self.context.ledgers.count_taking_up());
        let promise = take_up.as_ref().map(|take_up| (take_up.epoch, take_up.descriptor.clone()));
        let is_written = match &promise {
            Some((epoch, descriptor)) if !is_starting => {
                self.take_up_with_others(*epoch, descriptor).await
            }
            _ => false,
        };
        if !is_written && (is_starting || promise.is_some()) {
            let written =
                Box::pin(self.write_checkpoint(Intent { promise, ..Intent::default() })).await;
            if let Err(error) = written {
                if is_starting && self.state.borrow().next.is_none() {
                    let left_over = self.put_back_unused();
                    assert!(left_over.is_none(), "the place of the next segment was free");
                }
                return Err(error);
            }
        }
        // What the marker needs is lent before the epoch is taken up, so that both come together.
        let marker_room = match &take_up {
            Some(take_up) => Some(self.marker_room(&take_up.descriptor).await),
            None => None,
        };
        let mut state = self.state.borrow_mut();
        if state.stopped.is_some() {
            // While memory was waited for. Nothing is owned by who can promise nothing any more.
            return Ok(());
        }
        if let (Some(take_up), Some(room)) = (take_up, marker_room) {
            let TakeUp { epoch, descriptor, rule } = take_up;
            assert!(epoch >= state.promised, "an epoch is taken up once");
            let append_time = state.last_time.max(self.context.clock.wall());
            state.last_time = append_time;
            let base_offset = state.watermarks.log_end;
            let stamp = BatchStamp { base_offset, epoch, append_time, ..BatchStamp::default() };
            state.owned = Some(Ownership { epoch, rule });
            match self.context.is_standalone() {
                true => state.epochs.begin(epoch, base_offset),
                // Another copy may have the markers before this one, or be brought up with them.
                false => state.epochs.push(epoch, base_offset),
            }
            state.gather.open(room, base_offset);
            state.gather.push_marker(&descriptor.encode(), &stamp);
        }
        state.phase = Phase::Running;
        self.publish(&state);
        let has_started = std::mem::replace(&mut state.has_started, true);
        drop(state);
        if !has_started {
            self.context.note_started();
        }
        Ok(())
    }

    /// The grant a standalone engine gives itself: a new term in every run, never an epoch of an earlier one.
    fn own_grant(&self, state: &LogState<D>) -> TakeUp {
        let term = state.promised.term().checked_add(1).expect("2^32 runs of one partition");
        let member = Member { node: NodeId::STANDALONE, storage: self.context.identity.storage };
        let descriptor = Descriptor {
            term,
            set: ReplicaSet { members: vec![member], ack_quorum: 1 },
            seal_sets: Vec::new(),
            policy: Policy::ServeSettled,
            loss_generation: state.loss_generation,
            successors: Vec::new(),
        };
        let epoch = Epoch::named(term, NodeId::STANDALONE);
        TakeUp { epoch, descriptor, rule: LeaseRule::Unbounded }
    }

    async fn marker_room(&self, descriptor: &Descriptor) -> crate::io::arena::Extent {
        let bytes =
            GROUP_HEADER_BYTES + crate::format::BATCH_HEADER_BYTES + descriptor.encode().len();
        let room = bytes.next_multiple_of(BLOCK_BYTES).max(4 * BLOCK_BYTES);
        self.context.allocate_waiting(room).await
    }

    /// Opens the files the last run left to go on with, or makes the first segment.
    async fn open_segments(self: &Rc<Self>, purpose: Purpose) -> Result<(), DiskError> {
        self.take_file_place()?;
        self.open_stored_next().await?;
        let active = self.state.borrow().active.as_ref().map(|active| active.writer.segment());
        if let Some(segment) = active {
            let path = segment_path(&self.directory, segment);
            let open = async || self.context.disk.open(&path, OpenMode::Write).await;
            let file = self.context.with_descriptor(open).await?;
            // It may have been cut behind its last group since it was made.
            let length = file.length().await?;
            if let Some(active) = &mut self.state.borrow_mut().active {
                active.room_end = active.room_end.min(room_of(length));
                active.file = Some(file);
            }
            return Ok(());
        }
        let prepared = self.state.borrow_mut().next.take();
        let prepared = match prepared {
            Some(prepared) => prepared,
            None => self.make_prepared(purpose).await?,
        };
        let mut state = self.state.borrow_mut();
        let before = state.closed.last().map_or(Chain::default(), |closed| closed.last_chain);
        let base_offset = state.watermarks.log_end;
        state.active = Some(WrittenSegment::begun(prepared, base_offset, before));
        Ok(())
    }

    /// Takes a segment that holds no group off its place: where the log ends when it is next needed is open,
    /// for the log may be cut before. It becomes the next one; where there is one, it is returned, to be removed once no
    /// checkpoint names it.
    #[must_use]
    pub(crate) fn put_back_unused(&self) -> Option<ClosedSegment> {
        let mut state = self.state.borrow_mut();
        let unused = state.active.take_if(|active| active.writer.point().group == 0)?;
        if state.next.is_some() {
            return Some(unused.as_closed());
        }
        let made = NextSegment {
            segment: unused.writer.segment(),
            file_bytes: unused.writer.file_bytes(),
        };
        state.next = Some(PreparedSegment::new(unused.file, made));
        None
    }

    /// Opens the segment that the last run had made in advance; one that is gone is made anew later.
    async fn open_stored_next(&self) -> Result<(), DiskError> {
        let stored = self.state.borrow().next.as_ref().map(|next| next.made.segment);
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
                    self.context.wait_for_memory().await;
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
            Ok((file, _)) => {
                // Without an active segment this one is.
                let is_needed = state.active.is_none();
                if let Some(next) = &mut state.next {
                    next.room_end = next.room_end.min(room_of(length));
                    if is_needed || !next.is_opened_late() {
                        next.file = Some(file);
                    }
                }
            }
            Err(OpenSegmentError::Disk(error)) if !error.is_missing() => return Err(error),
            Err(error) => {
                tracing::warn!(partition = %self.id, %error, "the segment made in advance is unusable");
                state.next = None;
            }
        }
        Ok(())
    }

    /// Makes a segment file of the size that is due. No checkpoint names it yet.
    pub(crate) async fn make_prepared(
        &self,
        purpose: Purpose,
    ) -> Result<PreparedSegment<D>, DiskError> {
        let mut wait = DescriptorWait::default();
        loop {
            let segment = self.context.new_segment_id();
            match self.make_file(segment, purpose).await {
                Ok((file, file_bytes)) => {
                    self.recycled.note_made(segment);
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
                Err(_) => self.context.wait_for_memory().await,
            }
        }
    }

    /// Rests after each piece of a segment's file of `file_bytes`, as long as [`rest_after`] says, and tells what the next one is.
    fn maker_rest(&self, file_bytes: u64) -> impl AsyncFn(u64) -> NextPiece {
        let filled = |state: &LogState<D>| {
            let active = state.active.as_ref();
            active.map_or((0, 0), |active| (state.filled_bytes(active), active.writer.file_bytes()))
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
                    group_bytes: state.active.as_ref().map_or(0, WrittenSegment::group_bytes),
                    is_appending: context.appends_in_flight.get() > 0
                        || context.cold_lane.is_beside_appends(),
                    is_awaited: !state.waiting.is_empty() || state.is_paused,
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
            let _counted = self.context.count_making(wanted.due_bytes);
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
        let _counted = self.context.count_making(file_bytes);
        let (header, rest) = (header(file_bytes), self.maker_rest(file_bytes));
        let sync = async |file: &D::File| {
            let alone = async || {
                file.sync().await?;
                disk.sync_directory(&self.directory).await
            };
            self.context.sync_new(file.path(), alone).await
        };
        let file = make_segment_paced(disk, &self.directory, &header, rest, sync).await?;
        self.context.counters.allocated_segments.add(u64::from(!file.is_prewritten()));
        Ok((file, file_bytes))
    }

    /// Twice the last segment, from `first_segment_bytes` to `segment_bytes`, and room for what waits.
    pub(crate) fn wanted_segment(&self) -> WantedSegment {
        let state = self.state.borrow();
        let settings = state.settings;
        let last_bytes = match (&state.active, state.closed.last()) {
            (Some(active), _) => active.writer.file_bytes(),
            (None, Some(closed)) if state.has_waiting() => closed.end_position.0,
            // While nobody appends a short one will do: it is there sooner, and the next ones double.
            (None, _) => 0,
        };
        let grown = (2 * last_bytes).clamp(settings.first_segment_bytes, settings.segment_bytes);
        let needed = FIRST_GROUP_POSITION.0 + (state.wanted_bytes + 4 * BLOCK_BYTES) as u64;
        let needed_bytes = needed.next_multiple_of(BLOCK_BYTES as u64);
        WantedSegment {
            due_bytes: grown.next_multiple_of(BLOCK_BYTES as u64).max(needed_bytes),
            needed_bytes,
            is_refusing: state.no_room.is_some(),
            has_marker: state.gather.has_marker(),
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

    /// Goes back to idle after a start that failed, and answers those who waited for it.
    pub(crate) async fn fail_start(self: &Rc<Self>, error: DiskError) {
        if self.context.is_shortage(&error) {
            self.release_files();
            self.answer_shortage(error);
            // A follower starts again at once, for its owner's entries.
            self.context.runtime.sleep(DESCRIPTOR_RETRY_AFTER).await;
            self.state.borrow_mut().phase = Phase::Idle;
            return;
        }
        if !error.is_full() {
            self.stop(std::sync::Arc::new(error));
            return;
        }
        let no_room = self.room_for_next().await;
        self.state.borrow_mut().phase = Phase::Idle;
        self.refuse_for_room(no_room);
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.context.runtime.sleep(ROOM_RETRY_AFTER).await;
            log.clear_no_room();
            log.resume();
        }));
    }

    /// Refuses appends from here on, those that wait included, until there is room again.
    pub(crate) fn refuse_for_room(&self, no_room: NoRoom) {
        tracing::warn!(partition = %self.id, ?no_room, "the disk is full: appends are refused");
        {
            let mut state = self.state.borrow_mut();
            state.no_room = Some(no_room.clone());
            state.wanted_bytes = 0;
            self.context.counters.disk_full.add(state.waiting.len() as u64);
        }
        self.status.set_disk_full(true);
        // Whoever fetches entries to own an epoch gives up.
        self.progress.notify_waiters();
        let NoRoom { path, available_bytes, needed_bytes } = no_room;
        self.refuse_waiting(&AppendError::DiskFull { path, available_bytes, needed_bytes });
    }

    /// Lets appends try again.
    pub(crate) fn clear_no_room(&self) {
        self.state.borrow_mut().no_room = None;
        self.status.set_disk_full(false);
    }
}
