//! The log of one partition on its shard: its state, and how it comes into being.
//!
//! What is done with the state lies in the files beside this one, one per concern; each borrows the state
//! for a stretch without awaits. A change that awaits holds `changing`, so there is one at a time.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;

use super::answers::Reply;
use super::append::{AppendError, AppendOptions, Appended};
use super::authority::{Ownership, Standing};
use super::callers::Callers;
use super::checkpoint_store::CheckpointStore;
use super::context::LogContext;
use super::epoch_history::EpochHistory;
use super::following::Following;
use super::gather::Gather;
use super::in_flight::InFlight;
use super::journaled::Journaled;
use super::judging::Points;
use super::leading::Leading;
use super::open_files::OpenFiles;
use super::producers::Producers;
use super::push_order::PushOrder;
use super::read_segments::ReadSegments;
use super::recycling::RecycledFiles;
use super::repairing::Repairs;
use super::reserving::AppendBatch;
use super::self_electing::Electing;
use super::settings::PartitionSettings;
use super::status::SharedStatus;
use super::tail_cache::TailCache;
use super::taking_over::TakingOver;
use super::watermarks::Watermarks;
use crate::format::{
    ActiveSegment, Chain, Checkpoint, ClosedSegment, Descriptor, Doubt, NextSegment, Policy,
    QuarantinedRange, SegmentPoint,
};
use crate::id::{Epoch, Offset, PartitionId, PartitionName, Position, SegmentId};
use crate::io::clock::WallTime;
use crate::io::disk::{Disk, DiskError};
use crate::replica::LogPoint;
use crate::segment::SegmentWriter;

/// The longest segment whose file is closed between being made and being needed. Ten thousand small partitions
/// then hold little more than ten thousand files open.
const CLOSED_NEXT_BYTES_MAX: u64 = 1 << 20;

/// A partition to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionSpec {
    /// Its id, never used before.
    pub id: PartitionId,
    /// What people call it.
    pub name: PartitionName,
    /// How it is stored.
    pub settings: PartitionSettings,
}

/// Where the answer to an append goes.
pub(crate) type AppendReply = Reply<Result<Appended, AppendError>>;

/// How far a partition is in its life of this run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// Nothing has been changed since it was opened: on disk it is as the last run left it.
    Idle,
    /// The first change is being prepared: the unclean checkpoint, the epoch, a segment.
    Starting,
    /// Takes appends.
    Running,
    /// Takes nothing any more.
    Closed,
}

/// An append that waits for the start.
#[derive(Debug)]
pub(super) struct WaitingAppend {
    pub(super) batch: AppendBatch,
    pub(super) options: AppendOptions,
    pub(super) reply: AppendReply,
}

/// An admitted append that waits for its acknowledgement.
#[derive(Debug)]
pub(super) struct PendingAck {
    pub(super) appended: Appended,
    pub(super) end: Offset,
    pub(super) reply: AppendReply,
}

/// What is true once a group and all before it are durable.
#[derive(Clone, Copy, Debug)]
pub(super) struct GroupEnd {
    pub(super) segment: SegmentId,
    pub(super) after: SegmentPoint,
    pub(super) epoch: Epoch,
    pub(super) submitted: Duration,
    /// What the group takes in memory.
    pub(super) bytes: usize,
    /// Whether it is smaller than what is worth a write of its own.
    pub(super) is_small: bool,
}

/// A segment that has groups in it, written or on their way.
#[derive(Debug)]
pub(super) struct WrittenSegment<D: Disk> {
    /// Opened by the first change of the run.
    pub(super) file: Option<D::File>,
    pub(super) writer: SegmentWriter,
    pub(super) durable: SegmentPoint,
    /// How far its file has room on the disk for its first group, which may be longer than the segment was made.
    pub(super) room_end: Position,
}

impl<D: Disk> WrittenSegment<D> {
    pub(super) fn resumed(active: &ActiveSegment) -> WrittenSegment<D> {
        WrittenSegment {
            file: None,
            writer: SegmentWriter::resume(active),
            durable: active.durable,
            room_end: Position(active.file_bytes),
        }
    }

    /// One that begins where the log ends.
    pub(super) fn begun(
        prepared: PreparedSegment<D>,
        base_offset: Offset,
        before: Chain,
    ) -> WrittenSegment<D> {
        let PreparedSegment { file, made, room_end, .. } = prepared;
        let writer = SegmentWriter::begin(made, base_offset, before);
        let durable = writer.point();
        WrittenSegment { file, writer, durable, room_end }
    }

    /// The segment as a checkpoint names it while it is written.
    pub(super) fn as_active(&self) -> ActiveSegment {
        ActiveSegment {
            segment: self.writer.segment(),
            file_bytes: self.writer.file_bytes(),
            base_offset: self.writer.base_offset(),
            first_time: self.writer.first_time(),
            last_time: self.writer.last_time(),
            durable: self.durable,
        }
    }
}

/// The segment made in advance.
#[derive(Debug)]
pub(super) struct PreparedSegment<D: Disk> {
    /// Opened by the first change of the run.
    pub(super) file: Option<D::File>,
    pub(super) made: NextSegment,
    /// Whether a checkpoint names it: only then may a group go there.
    pub(super) is_checkpointed: bool,
    /// As in [`WrittenSegment`].
    pub(super) room_end: Position,
}

impl<D: Disk> PreparedSegment<D> {
    /// One that no checkpoint names yet.
    pub(super) fn new(file: Option<D::File>, made: NextSegment) -> PreparedSegment<D> {
        PreparedSegment { file, made, is_checkpointed: false, room_end: Position(made.file_bytes) }
    }

    fn stored(made: NextSegment) -> PreparedSegment<D> {
        PreparedSegment { is_checkpointed: true, ..PreparedSegment::new(None, made) }
    }

    /// Tells whether its file is closed between being made and being needed.
    pub(super) fn is_opened_late(&self) -> bool {
        self.made.file_bytes <= CLOSED_NEXT_BYTES_MAX
    }

    /// Tells whether groups may go there once its file is open.
    pub(super) fn is_closed(&self) -> bool {
        self.is_checkpointed && self.file.is_none()
    }

    /// Tells whether groups may go there.
    pub(super) fn is_ready(&self) -> bool {
        self.is_checkpointed && self.file.is_some()
    }
}

/// The lack of room that makes appends be refused.
#[derive(Clone, Debug)]
pub(super) struct NoRoom {
    /// The partition's directory.
    pub(super) path: Arc<Path>,
    pub(super) available_bytes: u64,
    pub(super) needed_bytes: u64,
}

/// Everything a partition knows.
pub(super) struct LogState<D: Disk> {
    pub(super) phase: Phase,
    /// Whether it has taken appends in this run.
    pub(super) has_started: bool,
    /// Appends are held back while a change drains the log.
    pub(super) is_paused: bool,
    pub(super) stopped: Option<Arc<DiskError>>,
    pub(super) no_room: Option<NoRoom>,
    pub(super) watermarks: Watermarks,
    /// The epoch of the last durable entry.
    pub(super) durable_epoch: Epoch,
    /// The epoch of the last entry known to be committed; never too high.
    pub(super) committed_epoch: Epoch,
    /// Why others must not rely on what this copy says.
    pub(super) doubt: Doubt,
    /// The loss generation in which `committed` was learned.
    pub(super) committed_generation: u64,
    pub(super) promised: Epoch,
    /// The highest promise that was made durable with those of other partitions, and is in no checkpoint of this one yet.
    pub(super) shared_promise: Option<Epoch>,
    pub(super) descriptor: Option<Descriptor>,
    pub(super) owned: Option<Ownership>,
    /// The copies of an epoch this node owns, where the set has others.
    pub(super) leading: Option<Box<Leading>>,
    /// The epoch of another node that this replica follows.
    pub(super) following: Option<Box<Following>>,
    /// An epoch whose owner this node is about to be.
    pub(super) taking_over: Option<TakingOver>,
    /// An epoch by which this node wants to elect itself.
    pub(super) electing: Option<Electing>,
    pub(super) pushes: PushOrder,
    pub(super) loss_generation: u64,
    pub(super) epochs: EpochHistory,
    pub(super) producers: Producers,
    pub(super) last_time: WallTime,
    pub(super) waiting: VecDeque<WaitingAppend>,
    pub(super) waiting_bytes: usize,
    pub(super) gather: Gather,
    pub(super) in_flight: InFlight<GroupEnd>,
    pub(super) journaled: Journaled,
    /// Everything below is durable in segments.
    pub(super) stored: Offset,
    /// The groups in the journal are to be written to segments now.
    pub(super) must_store: bool,
    pub(super) acks: VecDeque<PendingAck>,
    /// Answers that wait for less to be gathered; nobody waits for these to be durable.
    pub(super) accepted: VecDeque<PendingAck>,
    pub(super) callers: Callers,
    pub(super) tail: TailCache,
    pub(super) closed: Vec<ClosedSegment>,
    pub(super) quarantined: Vec<QuarantinedRange>,
    /// Full, and waiting for its last groups to become durable and for a checkpoint that says so.
    pub(super) retiring: Option<WrittenSegment<D>>,
    pub(super) active: Option<WrittenSegment<D>>,
    pub(super) next: Option<PreparedSegment<D>>,
    /// How often the log was cut: a read that a cut overtook starts again.
    pub(super) cuts: u64,
    /// A segment is being made.
    pub(super) is_making: bool,
    /// Whoever makes it waits for its turn, or for room: the log may be changed meanwhile.
    pub(super) is_maker_resting: bool,
    /// The retiring segment is being closed.
    pub(super) is_retiring: bool,
    /// A group is due that has no room in the active segment, and there was no other to put it in.
    pub(super) needs_roll: bool,
    /// The longest batch that waits for a segment with room for it.
    pub(super) wanted_bytes: usize,
    pub(super) settings: PartitionSettings,
}

/// One partition's log on its shard.
pub(crate) struct PartitionLog<D: Disk> {
    pub(super) context: Rc<LogContext<D>>,
    pub(super) id: PartitionId,
    pub(super) name: PartitionName,
    pub(super) directory: PathBuf,
    pub(super) status: Arc<SharedStatus>,
    pub(super) state: RefCell<LogState<D>>,
    pub(super) checkpoints: tokio::sync::Mutex<CheckpointStore>,
    pub(super) read_segments: ReadSegments<D>,
    pub(super) recycled: RecycledFiles,
    pub(super) repairs: Repairs,
    pub(super) open_files: OpenFiles,
    /// Held by whatever changes the log across awaits: grants, cuts, trims, closing.
    pub(super) changing: tokio::sync::Mutex<()>,
    /// Told when groups complete, segments get ready, or the log stops.
    pub(super) progress: Notify,
    /// Told when `committed` moves, and when the log or an epoch of this node ends.
    pub(super) tail_moved: Notify,
    pub(super) is_dirty: std::cell::Cell<bool>,
    /// It is on the list of those that may have something to send to other replicas.
    pub(super) has_news: std::cell::Cell<bool>,
    /// Its followers are to be told what is committed.
    pub(super) is_untold: std::cell::Cell<bool>,
    /// What the owner has dropped is being dropped here.
    pub(super) is_trimming: std::cell::Cell<bool>,
    /// Retention is being applied, or waits for its turn.
    pub(super) is_retaining: std::cell::Cell<bool>,
    /// The checkpoint on disk says that the log was closed in order, or not changed: the next open reads none of it.
    pub(super) is_clean: std::cell::Cell<bool>,
    /// A checkpoint is being written that says that its lost end is there again.
    pub(super) is_healing: std::cell::Cell<bool>,
    /// It found no memory, and will look again soon.
    pub(super) resumes_later: std::cell::Cell<bool>,
    /// Its files are about to go.
    pub(super) is_deleting: std::cell::Cell<bool>,
    /// The bytes with which it waits for the journal's next frame, if it does.
    pub(super) waits_with: std::cell::Cell<Option<usize>>,
}

impl<D: Disk> PartitionLog<D> {
    /// Puts together a log from what its checkpoint says, ending at `end`.
    pub(super) fn from_checkpoint(
        context: Rc<LogContext<D>>,
        directory: PathBuf,
        checkpoint: Checkpoint,
        store: CheckpointStore,
    ) -> Rc<PartitionLog<D>> {
        let (id, stream) = (checkpoint.partition, checkpoint.stream_name.clone());
        let is_clean = checkpoint.clean;
        let state = LogState::of_checkpoint(&context, checkpoint);
        let log = Rc::new(PartitionLog {
            read_segments: ReadSegments::new(context.limits.open_segments_max),
            recycled: RecycledFiles::default(),
            repairs: Repairs::default(),
            open_files: OpenFiles::default(),
            context,
            id,
            name: PartitionName { stream, index: id.index },
            directory,
            status: Arc::default(),
            state: RefCell::new(state),
            checkpoints: tokio::sync::Mutex::new(store),
            changing: tokio::sync::Mutex::new(()),
            progress: Notify::new(),
            tail_moved: Notify::new(),
            is_dirty: std::cell::Cell::new(false),
            has_news: std::cell::Cell::new(false),
            is_untold: std::cell::Cell::new(false),
            is_trimming: std::cell::Cell::new(false),
            is_retaining: std::cell::Cell::new(false),
            is_clean: std::cell::Cell::new(is_clean),
            is_healing: std::cell::Cell::new(false),
            resumes_later: std::cell::Cell::new(false),
            is_deleting: std::cell::Cell::new(false),
            waits_with: std::cell::Cell::new(None),
        });
        log.context.add_log(&log);
        log.publish(&log.state.borrow());
        log.status.set_halted(log.state.borrow().doubt.is_halted);
        log
    }

    /// The partition's id.
    pub(crate) fn id(&self) -> PartitionId {
        self.id
    }

    /// How often a loss was accepted here.
    pub(crate) fn loss_generation(&self) -> u64 {
        self.state.borrow().loss_generation
    }

    /// The partition's name.
    pub(crate) fn name(&self) -> &PartitionName {
        &self.name
    }

    /// What other threads may know.
    pub(crate) fn status(&self) -> &Arc<SharedStatus> {
        &self.status
    }

    /// When the oldest write in flight was submitted, on CLOCK_BOOTTIME. One that failed stays in front of those behind it,
    /// and is not in flight any more.
    pub(crate) fn oldest_write(&self) -> Option<Duration> {
        let state = self.state.borrow();
        let oldest = state.in_flight.oldest().filter(|_| state.stopped.is_none());
        oldest.map(|end| end.submitted)
    }

    /// Lets go of the groups in memory up to `point`, but of none that no segment holds. Returns `false` while the log's
    /// state is borrowed: then nothing was done.
    pub(crate) fn forget_until(&self, point: LogPoint) -> bool {
        let Ok(mut state) = self.state.try_borrow_mut() else { return false };
        let stored = state.stored;
        state.tail.forget_until(point, stored);
        true
    }

    /// What decides about authority.
    pub(super) fn standing(&self, state: &LogState<D>) -> Standing {
        let is_owned = |owned: &Ownership| !self.status.is_taken_back(owned.epoch);
        Standing { promised: state.promised, owned: state.owned.filter(is_owned) }
    }

    /// Shows the state to other threads.
    pub(super) fn publish(&self, state: &LogState<D>) {
        self.status.watermarks.publish(state.watermarks);
        if self.status.promised() != state.promised {
            let electing = state.descriptor.as_ref().filter(|d| d.policy == Policy::SelfElect);
            self.status.set_successors(electing.map_or(&[], |descriptor| &descriptor.successors));
        }
        // Whoever has promised a higher epoch owns nothing, though nobody may be there to take the old one back.
        let owned = state.owned.map(|owned| owned.epoch).filter(|owned| *owned >= state.promised);
        if self.status.set_epochs(state.promised, owned) {
            // Who waits for more waits at the wrong node now.
            self.tail_moved.notify_waiters();
        }
    }

    /// Shows how many segments there are.
    pub(super) fn publish_segments(&self, state: &LogState<D>) {
        let closed: u64 = state.closed.iter().map(|closed| closed.end_position.0).sum();
        let open = state.active.iter().chain(&state.retiring);
        let open: Vec<u64> = open.map(|segment| segment.writer.point().position.0).collect();
        let bytes = closed + open.iter().sum::<u64>();
        self.status.set_segments(state.closed.len() + open.len(), bytes);
        self.publish_damage(state);
    }

    /// Notes that the partition has something to submit at the end of the turn.
    pub(super) fn mark_dirty(self: &Rc<Self>) {
        if !self.is_dirty.replace(true) {
            self.context.mark_dirty(self.clone());
        }
    }
}

impl<D: Disk> LogState<D> {
    fn of_checkpoint(context: &LogContext<D>, checkpoint: Checkpoint) -> LogState<D> {
        let end = checkpoint.next_offset;
        let is_sole = is_sole(context, checkpoint.descriptor.as_ref());
        let is_sole = is_sole && has_only_been_sole(checkpoint.descriptor.as_ref());
        let committed = if is_sole { end } else { checkpoint.committed };
        let active = checkpoint.active.as_ref();
        let last_time = last_time(&checkpoint);
        let epochs = EpochHistory::from_entries(checkpoint.epochs);
        let durable_epoch = epochs.last().map_or(Epoch::NONE, |last| last.epoch);
        let committed_epoch = if is_sole { durable_epoch } else { epochs.epoch_below(committed) };
        LogState {
            phase: Phase::Idle,
            has_started: false,
            is_paused: false,
            stopped: None,
            no_room: None,
            watermarks: Watermarks::recovered(checkpoint.log_start, committed, end),
            durable_epoch,
            committed_epoch,
            doubt: checkpoint.doubt,
            committed_generation: checkpoint.committed_generation,
            // The epoch of a log's last entry was promised before it, if only in memory.
            promised: checkpoint.promise.max(durable_epoch),
            shared_promise: None,
            descriptor: checkpoint.descriptor,
            owned: None,
            leading: None,
            following: None,
            taking_over: None,
            electing: None,
            pushes: PushOrder::default(),
            loss_generation: checkpoint.loss_generation,
            epochs,
            producers: Producers::from_entries(&checkpoint.producers, context.limits.producers_max),
            last_time,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            gather: Gather::default(),
            in_flight: InFlight::default(),
            journaled: Journaled::default(),
            stored: end,
            must_store: false,
            acks: VecDeque::new(),
            accepted: VecDeque::new(),
            callers: Callers::default(),
            tail: TailCache::starting_at(LogPoint::new(durable_epoch, end)),
            closed: checkpoint.closed,
            quarantined: checkpoint.quarantined,
            retiring: None,
            active: active.map(WrittenSegment::resumed),
            next: checkpoint.next.map(PreparedSegment::stored),
            cuts: 0,
            is_making: false,
            is_maker_resting: false,
            is_retiring: false,
            needs_roll: false,
            wanted_bytes: 0,
            settings: PartitionSettings::from_stored(checkpoint.settings),
        }
    }

    /// Tells whether the partition's own checkpoint lacks what it has promised.
    pub(super) fn has_shared_promise(&self) -> bool {
        self.shared_promise.is_some()
    }

    /// Tells whether the marker of the log's last epoch is on its way.
    pub(super) fn is_beginning_epoch(&self) -> bool {
        self.epochs.last().is_some_and(|last| last.epoch > self.durable_epoch)
    }

    /// The points of the log, to compare with another one.
    pub(super) fn points(&self) -> Points<'_> {
        Points::new(&self.epochs, self.watermarks.log_start, self.watermarks.log_end)
    }

    /// Tells whether something waits to be appended, by a caller or by the owner this replica follows.
    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty() || self.following.as_ref().is_some_and(|own| own.has_waiting())
    }

    /// Behind the last durable entry.
    pub(super) fn durable_point(&self) -> LogPoint {
        LogPoint::new(self.durable_epoch, self.watermarks.durable)
    }

    /// Behind the last entry known to be committed.
    pub(super) fn committed_point(&self) -> LogPoint {
        LogPoint::new(self.committed_epoch, self.watermarks.committed)
    }

    /// What the active segment holds or is about to.
    pub(super) fn filled_bytes(&self, active: &WrittenSegment<D>) -> u64 {
        let coming = self.gather.bytes() + self.journaled.unstored_bytes();
        active.writer.point().position.0 + coming as u64
    }

    /// Tells whether a next segment may be of use: not to a change that waits, with all groups on their way.
    pub(super) fn needs_next(&self) -> bool {
        let is_used = !self.is_paused || !self.gather.is_empty() || self.journaled.has_unstored();
        is_used && self.phase == Phase::Running && self.stopped.is_none()
    }

    /// Tells whether appends wait for a next segment that has been made, and that no checkpoint is
    /// about to name.
    pub(super) fn awaits_naming(&self) -> bool {
        self.has_waiting()
            && self.retiring.is_none()
            && !self.is_retiring
            && self.next.as_ref().is_some_and(|next| !next.is_checkpointed)
    }

    /// Tells whether a roll to a next segment that is ready is all that a due group waits for.
    pub(super) fn is_about_to_roll(&self) -> bool {
        self.needs_roll && self.retiring.is_none() && !self.is_retiring
    }

    /// Closes the next segment's file if it is opened late anyway and nothing waits for it now.
    pub(super) fn close_idle_next(&mut self) {
        let is_awaited = self.is_about_to_roll() || self.active.is_none();
        if let Some(next) = &mut self.next
            && next.is_opened_late()
            && !is_awaited
        {
            next.file = None;
        }
    }

    /// Tells whether it has to hear other nodes, to own an epoch or to become an owner.
    pub(super) fn needs_links(&self) -> bool {
        self.leading.is_some() || self.taking_over.is_some() || self.electing.is_some()
    }

    /// Tells whether somebody makes, opens or closes a segment, and will write a checkpoint that says so.
    pub(super) fn is_rolling(&self) -> bool {
        self.is_making && !self.is_maker_resting || self.is_retiring
    }

    /// Tells whether everything admitted is durable.
    pub(super) fn is_drained(&self) -> bool {
        self.gather.is_empty() && self.in_flight.is_empty() && self.journaled.is_empty()
    }
}

/// The append time of the last batch.
fn last_time(checkpoint: &Checkpoint) -> WallTime {
    let active = checkpoint.active.as_ref().map(|active| active.last_time);
    let closed = checkpoint.closed.last().map(|closed| closed.last_time);
    active.max(closed).unwrap_or(WallTime::UNKNOWN)
}

/// Tells whether the sets before this one had no other members: else entries may be here that were never committed, until
/// the marker of the new set's epoch is.
fn has_only_been_sole(descriptor: Option<&Descriptor>) -> bool {
    descriptor.is_none_or(|known| {
        known.seal_sets.iter().all(|earlier| earlier.members == known.set.members)
    })
}

/// Tells whether this storage alone is the replica set: then what is durable here is committed.
pub(super) fn is_sole<D: Disk>(context: &LogContext<D>, descriptor: Option<&Descriptor>) -> bool {
    let Some(descriptor) = descriptor else { return context.is_standalone() };
    match descriptor.set.members.as_slice() {
        [member] => member.storage == context.identity.storage,
        _ => false,
    }
}

impl<D: Disk> std::fmt::Debug for PartitionLog<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PartitionLog")
            .field("id", &self.id)
            .field("name", &self.name)
            .field("directory", &self.directory)
            .finish_non_exhaustive()
    }
}
