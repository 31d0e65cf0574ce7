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

use super::context::LogContext;
use crate::format::{
    ActiveSegment, Chain, Checkpoint, ClosedSegment, Descriptor, Doubt, NextSegment, Policy,
    QuarantinedRange, SegmentPoint,
};
use crate::id::{Epoch, Offset, PartitionId, PartitionName, Position, SegmentId};
use crate::io::clock::WallTime;
use crate::io::disk::{Disk, DiskError};
use crate::partition::api::append::{AppendError, AppendOptions, Appended};
use crate::partition::api::reply::Reply;
use crate::partition::api::settings::PartitionSettings;
use crate::partition::api::status::SharedStatus;
use crate::partition::fencing::authority::{Ownership, Standing};
use crate::partition::fencing::push_order::PushOrder;
use crate::partition::replication::follow::Following;
use crate::partition::replication::lead::Leading;
use crate::partition::replication::reconcile::TakingOver;
use crate::partition::replication::self_election::Electing;
use crate::partition::sequencing::epoch_history::EpochHistory;
use crate::partition::sequencing::log_match::Points;
use crate::partition::sequencing::producers::Producers;
use crate::partition::sequencing::watermarks::Watermarks;
use crate::partition::store::checkpoint::file::CheckpointStore;
use crate::partition::store::journal::backlog::Journaled;
use crate::partition::store::read::open_segments::ReadSegments;
use crate::partition::store::repair::schedule::Repairs;
use crate::partition::store::segments::file_budget::OpenFiles;
use crate::partition::store::segments::recycle::RecycledFiles;
use crate::partition::store::tail_cache::TailCache;
use crate::partition::store::write::buffer::Gather;
use crate::partition::store::write::in_flight::InFlight;
use crate::partition::write::linger::Callers;
use crate::partition::write::reservation::AppendBatch;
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
pub(crate) enum Phase {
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
pub(crate) struct WaitingAppend {
    pub(crate) batch: AppendBatch,
    pub(crate) options: AppendOptions,
    pub(crate) reply: AppendReply,
}

/// An admitted append that waits for its acknowledgement.
#[derive(Debug)]
pub(crate) struct PendingAck {
    pub(crate) appended: Appended,
    pub(crate) end: Offset,
    pub(crate) reply: AppendReply,
}

/// What is true once a group and all before it are durable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupEnd {
    pub(crate) segment: SegmentId,
    pub(crate) after: SegmentPoint,
    pub(crate) epoch: Epoch,
    pub(crate) submitted: Duration,
    /// What the group takes in memory.
    pub(crate) bytes: usize,
    /// Whether it is smaller than what is worth a write of its own.
    pub(crate) is_small: bool,
}

/// A segment that has groups in it, written or on their way.
#[derive(Debug)]
pub(crate) struct WrittenSegment<D: Disk> {
    /// Opened by the first change of the run.
    pub(crate) file: Option<D::File>,
    pub(crate) writer: SegmentWriter,
    pub(crate) durable: SegmentPoint,
    /// How far its file has room on the disk for its first group, which may be longer than the segment was made.
    pub(crate) room_end: Position,
}

impl<D: Disk> WrittenSegment<D> {
    pub(crate) fn resumed(active: &ActiveSegment) -> WrittenSegment<D> {
        WrittenSegment {
            file: None,
            writer: SegmentWriter::resume(active),
            durable: active.durable,
            room_end: Position(active.file_bytes),
        }
    }

    /// One that begins where the log ends.
    pub(crate) fn begun(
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
    pub(crate) fn as_active(&self) -> ActiveSegment {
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
pub(crate) struct PreparedSegment<D: Disk> {
    /// Opened by the first change of the run.
    pub(crate) file: Option<D::File>,
    pub(crate) made: NextSegment,
    /// Whether a checkpoint names it: only then may a group go there.
    pub(crate) is_checkpointed: bool,
    /// As in [`WrittenSegment`].
    pub(crate) room_end: Position,
}

impl<D: Disk> PreparedSegment<D> {
    /// One that no checkpoint names yet.
    pub(crate) fn new(file: Option<D::File>, made: NextSegment) -> PreparedSegment<D> {
        PreparedSegment { file, made, is_checkpointed: false, room_end: Position(made.file_bytes) }
    }

    fn stored(made: NextSegment) -> PreparedSegment<D> {
        PreparedSegment { is_checkpointed: true, ..PreparedSegment::new(None, made) }
    }

    /// Tells whether its file is closed between being made and being needed.
    pub(crate) fn is_opened_late(&self) -> bool {
        self.made.file_bytes <= CLOSED_NEXT_BYTES_MAX
    }

    /// Tells whether groups may go there once its file is open.
    pub(crate) fn is_closed(&self) -> bool {
        self.is_checkpointed && self.file.is_none()
    }

    /// Tells whether groups may go there.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_checkpointed && self.file.is_some()
    }
}

/// The lack of room that makes appends be refused.
#[derive(Clone, Debug)]
pub(crate) struct NoRoom {
    /// The partition's directory.
    pub(crate) path: Arc<Path>,
    pub(crate) available_bytes: u64,
    pub(crate) needed_bytes: u64,
}

/// Everything a partition knows.
pub(crate) struct LogState<D: Disk> {
    pub(crate) phase: Phase,
    /// Whether it has taken appends in this run.
    pub(crate) has_started: bool,
    /// Appends are held back while a change drains the log.
    pub(crate) is_paused: bool,
    pub(crate) stopped: Option<Arc<DiskError>>,
    pub(crate) no_room: Option<NoRoom>,
    pub(crate) watermarks: Watermarks,
    /// The epoch of the last durable entry.
    pub(crate) durable_epoch: Epoch,
    /// The epoch of the last entry known to be committed; never too high.
    pub(crate) committed_epoch: Epoch,
    /// Why others must not rely on what this copy says.
    pub(crate) doubt: Doubt,
    /// The loss generation in which `committed` was learned.
    pub(crate) committed_generation: u64,
    pub(crate) promised: Epoch,
    /// The highest promise that was made durable with those of other partitions, and is in no checkpoint of this one yet.
    pub(crate) shared_promise: Option<Epoch>,
    pub(crate) descriptor: Option<Descriptor>,
    pub(crate) owned: Option<Ownership>,
    /// The copies of an epoch this node owns, where the set has others.
    pub(crate) leading: Option<Box<Leading>>,
    /// The epoch of another node that this replica follows.
    pub(crate) following: Option<Box<Following>>,
    /// An epoch whose owner this node is about to be.
    pub(crate) taking_over: Option<TakingOver>,
    /// An epoch by which this node wants to elect itself.
    pub(crate) electing: Option<Electing>,
    pub(crate) pushes: PushOrder,
    pub(crate) loss_generation: u64,
    pub(crate) epochs: EpochHistory,
    pub(crate) producers: Producers,
    pub(crate) last_time: WallTime,
    pub(crate) waiting: VecDeque<WaitingAppend>,
    pub(crate) waiting_bytes: usize,
    pub(crate) gather: Gather,
    pub(crate) in_flight: InFlight<GroupEnd>,
    pub(crate) journaled: Journaled,
    /// Everything below is durable in segments.
    pub(crate) stored: Offset,
    /// The groups in the journal are to be written to segments now.
    pub(crate) must_store: bool,
    pub(crate) acks: VecDeque<PendingAck>,
    /// Answers that wait for less to be gathered; nobody waits for these to be durable.
    pub(crate) accepted: VecDeque<PendingAck>,
    pub(crate) callers: Callers,
    pub(crate) tail: TailCache,
    pub(crate) closed: Vec<ClosedSegment>,
    pub(crate) quarantined: Vec<QuarantinedRange>,
    /// Full, and waiting for its last groups to become durable and for a checkpoint that says so.
    pub(crate) retiring: Option<WrittenSegment<D>>,
    pub(crate) active: Option<WrittenSegment<D>>,
    pub(crate) next: Option<PreparedSegment<D>>,
    /// How often the log was cut: a read that a cut overtook starts again.
    pub(crate) cuts: u64,
    /// A segment is being made.
    pub(crate) is_making: bool,
    /// Whoever makes it waits for its turn, or for room: the log may be changed meanwhile.
    pub(crate) is_maker_resting: bool,
    /// The retiring segment is being closed.
    pub(crate) is_retiring: bool,
    /// A group is due that has no room in the active segment, and there was no other to put it in.
    pub(crate) needs_roll: bool,
    /// The longest batch that waits for a segment with room for it.
    pub(crate) wanted_bytes: usize,
    pub(crate) settings: PartitionSettings,
}

/// One partition's log on its shard.
pub(crate) struct PartitionLog<D: Disk> {
    pub(crate) context: Rc<LogContext<D>>,
    pub(crate) id: PartitionId,
    pub(crate) name: PartitionName,
    pub(crate) directory: PathBuf,
    pub(crate) status: Arc<SharedStatus>,
    pub(crate) state: RefCell<LogState<D>>,
    pub(crate) checkpoints: tokio::sync::Mutex<CheckpointStore>,
    pub(crate) read_segments: ReadSegments<D>,
    pub(crate) recycled: RecycledFiles,
    pub(crate) repairs: Repairs,
    pub(crate) open_files: OpenFiles,
    /// Held by whatever changes the log across awaits: grants, cuts, trims, closing.
    pub(crate) changing: tokio::sync::Mutex<()>,
    /// Told when groups complete, segments get ready, or the log stops.
    pub(crate) progress: Notify,
    /// Told when `committed` moves, and when the log or an epoch of this node ends.
    pub(crate) tail_moved: Notify,
    pub(crate) is_dirty: std::cell::Cell<bool>,
    /// It is on the list of those that may have something to send to other replicas.
    pub(crate) has_news: std::cell::Cell<bool>,
    /// Its followers are to be told what is committed.
    pub(crate) is_untold: std::cell::Cell<bool>,
    /// What the owner has dropped is being dropped here.
    pub(crate) is_trimming: std::cell::Cell<bool>,
    /// Retention is being applied, or waits for its turn.
    pub(crate) is_retaining: std::cell::Cell<bool>,
    /// The checkpoint on disk says that the log was closed in order, or not changed: the next open reads none of it.
    pub(crate) is_clean: std::cell::Cell<bool>,
    /// A checkpoint is being written that says that its lost end is there again.
    pub(crate) is_healing: std::cell::Cell<bool>,
    /// It found no memory, and will look again soon.
    pub(crate) resumes_later: std::cell::Cell<bool>,
    /// Its files are about to go.
    pub(crate) is_deleting: std::cell::Cell<bool>,
    /// The bytes with which it waits for the journal's next frame, if it does.
    pub(crate) waits_with: std::cell::Cell<Option<usize>>,
}

impl<D: Disk> PartitionLog<D> {
    /// Puts together a log from what its checkpoint says, ending at `end`.
    pub(crate) fn from_checkpoint(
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
    pub(crate) fn standing(&self, state: &LogState<D>) -> Standing {
        let is_owned = |owned: &Ownership| !self.status.is_taken_back(owned.epoch);
        Standing { promised: state.promised, owned: state.owned.filter(is_owned) }
    }

    /// Shows the state to other threads.
    pub(crate) fn publish(&self, state: &LogState<D>) {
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
    pub(crate) fn publish_segments(&self, state: &LogState<D>) {
        let closed: u64 = state.closed.iter().map(|closed| closed.end_position.0).sum();
        let open = state.active.iter().chain(&state.retiring);
        let open: Vec<u64> = open.map(|segment| segment.writer.point().position.0).collect();
        let bytes = closed + open.iter().sum::<u64>();
        self.status.set_segments(state.closed.len() + open.len(), bytes);
        self.publish_damage(state);
    }

    /// Notes that the partition has something to submit at the end of the turn.
    pub(crate) fn mark_dirty(self: &Rc<Self>) {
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
    pub(crate) fn has_shared_promise(&self) -> bool {
        self.shared_promise.is_some()
    }

    /// Tells whether the marker of the log's last epoch is on its way.
    pub(crate) fn is_beginning_epoch(&self) -> bool {
        self.epochs.last().is_some_and(|last| last.epoch > self.durable_epoch)
    }

    /// The points of the log, to compare with another one.
    pub(crate) fn points(&self) -> Points<'_> {
        Points::new(&self.epochs, self.watermarks.log_start, self.watermarks.log_end)
    }

    /// Tells whether something waits to be appended, by a caller or by the owner this replica follows.
    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty() || self.following.as_ref().is_some_and(|own| own.has_waiting())
    }

    /// Behind the last durable entry.
    pub(crate) fn durable_point(&self) -> LogPoint {
        LogPoint::new(self.durable_epoch, self.watermarks.durable)
    }

    /// Behind the last entry known to be committed.
    pub(crate) fn committed_point(&self) -> LogPoint {
        LogPoint::new(self.committed_epoch, self.watermarks.committed)
    }

    /// What the active segment holds or is about to.
    pub(crate) fn filled_bytes(&self, active: &WrittenSegment<D>) -> u64 {
        let coming = self.gather.bytes() + self.journaled.unstored_bytes();
        active.writer.point().position.0 + coming as u64
    }

    /// Tells whether a next segment may be of use: not to a change that waits, with all groups on their way.
    pub(crate) fn needs_next(&self) -> bool {
        let is_used = !self.is_paused || !self.gather.is_empty() || self.journaled.has_unstored();
        is_used && self.phase == Phase::Running && self.stopped.is_none()
    }

    /// Tells whether appends wait for a next segment that has been made, and that no checkpoint is
    /// about to name.
    pub(crate) fn awaits_naming(&self) -> bool {
        self.has_waiting()
            && self.retiring.is_none()
            && !self.is_retiring
            && self.next.as_ref().is_some_and(|next| !next.is_checkpointed)
    }

    /// Tells whether a roll to a next segment that is ready is all that a due group waits for.
    pub(crate) fn is_about_to_roll(&self) -> bool {
        self.needs_roll && self.retiring.is_none() && !self.is_retiring
    }

    /// Closes the next segment's file if it is opened late anyway and nothing waits for it now.
    pub(crate) fn close_idle_next(&mut self) {
        let is_awaited = self.is_about_to_roll() || self.active.is_none();
        if let Some(next) = &mut self.next
            && next.is_opened_late()
            && !is_awaited
        {
            next.file = None;
        }
    }

    /// Tells whether it has to hear other nodes, to own an epoch or to become an owner.
    pub(crate) fn needs_links(&self) -> bool {
        self.leading.is_some() || self.taking_over.is_some() || self.electing.is_some()
    }

    /// Tells whether somebody makes, opens or closes a segment, and will write a checkpoint that says so.
    pub(crate) fn is_rolling(&self) -> bool {
        self.is_making && !self.is_maker_resting || self.is_retiring
    }

    /// Tells whether everything admitted is durable.
    pub(crate) fn is_drained(&self) -> bool {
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
pub(crate) fn is_sole<D: Disk>(context: &LogContext<D>, descriptor: Option<&Descriptor>) -> bool {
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
