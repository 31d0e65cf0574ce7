//! The follower: matches the owner's entries against the local log, truncates where they diverge,
//! appends new entries and reports its durable end (`PROTOCOL.md` 12 to 15).

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::select;
use palisade_engine_format::batch::role_of;
use palisade_engine_format::compaction::Marks;
use palisade_engine_format::entries::Reset;
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::rules::Rule;
use palisade_engine_format::{
    BATCH_HEADER_BYTES, BatchHeader, BatchKind, BatchStamp, LogPoint, WallTime,
};
use palisade_engine_io::disk::Disk;
use palisade_engine_protocol::{Append, Body, Judgement, Message, Unable};
use palisade_engine_store::{Activity, Change, ChangeError, Space, buffer_bytes_min};

use super::gate::events::GateEvent;
use super::log::{LogState, PartitionLog};
use super::schedule::task_flags::Task;
use super::state::follower::Follower;
use super::state::follower_backlog::{Entry, PendingMessage, for_reserve};
use super::state::role::StepDown;
use super::transactions::{JoinedLog, Replayer};
use super::truncate::TruncationRequest;
use crate::replica::outbox::Outbox;

/// The result of processing the oldest message in the backlog.
enum Step {
    /// The log contains the whole message. Continue with the next one.
    Applied,
    /// The log lacks the message's previous point. The owner is told, and resends from an earlier
    /// point.
    Missing {
        has: LogPoint,
    },
    /// The backlog is empty or blocked. Processing resumes when that changes.
    Blocked,
    Start,
    /// The arena has no buffer for the next entry, which has this size.
    NoMemory(usize),
    Truncate(Epoch, TruncationRequest),
    /// The log must be reset: the owner's previous point is trimmed here, and an unclean election
    /// may have replaced it.
    ResetLog(Epoch),
    /// The log, which ends at this point, must account for the sender's compaction first.
    TakeMarks(Epoch, LogPoint, Marks),
    /// The next entry is the log's first with a role in a transaction.
    PrepareTransactions(Epoch),
    Halt {
        committed: LogPoint,
        asked: LogPoint,
    },
}

impl PartitionLog {
    /// Builds a message. Entries that start at or below this log's horizon get its marks.
    pub(crate) fn message(&self, epoch: Epoch, mut body: Body) -> Message {
        if let Body::Append(Append { entries, .. }) | Body::Fetched(entries) = &mut body {
            let marks = self.stored.compaction().marks;
            let is_within = marks.horizon.0 > 0 && entries.before.end <= marks.horizon;
            entries.marks = is_within.then(|| Box::new(marks));
        }
        Message { partition: self.id, epoch, body }
    }

    /// Handles an append message, which may carry only watermarks, from the owner of `epoch`.
    /// Replies go to `outbox`.
    pub(crate) fn follow_owner(
        self: &Rc<Self>,
        epoch: Epoch,
        append: Append,
        outbox: &Arc<Outbox>,
    ) {
        if let Some(refusal) = self.reject_stale_epoch(epoch) {
            outbox.send(self.message(epoch, refusal));
            return;
        }
        let lost_tail_target = append.committed;
        let has_entries = !append.entries.parts.is_empty();
        let new = || Follower::new(epoch, lost_tail_target, outbox.clone());
        self.state.borrow_mut().role.follow(epoch, new).receive(append, outbox.clone());
        self.process_backlog();
        if has_entries && self.status.is_disk_full() && self.stored.has_reserve() {
            self.open_reserve_for_backlog();
        }
    }

    /// Lets a follower with a full disk take the waiting entries that may use the reserve.
    pub(super) fn open_reserve_for_backlog(&self) {
        let state = self.state.borrow();
        let Some(follower) = state.role.follower() else { return };
        let entries = for_reserve(follower.backlog().entries(), self.status.has_transactions());
        let bytes = entries.map(|entry| entry.bytes.len()).sum();
        if bytes > 0 {
            self.stored.open_reserve(bytes);
        }
    }

    /// Returns whether the first entry of `message`, which has been taken out of the backlog, may
    /// use the reserve.
    fn may_use_reserve(&self, message: &PendingMessage) -> bool {
        let state = self.state.borrow();
        let later = state.role.follower().into_iter().flat_map(|own| own.backlog().entries());
        let entries = message.entries.iter().chain(later);
        for_reserve(entries, self.status.has_transactions()).next().is_some()
    }

    /// Returns the rejection for a message in `epoch`, or `None` if that is the promised epoch.
    /// This is where a follower rejects a stale owner.
    pub(crate) fn reject_stale_epoch(&self, epoch: Epoch) -> Option<Body> {
        let state = self.state.borrow();
        if self.has_ended() {
            return Some(Body::Unable(Unable::Offline));
        }
        state.fence.check_message(epoch).err()
    }

    /// Processes the backlog until it is empty or blocked, then commits and reports.
    pub(crate) fn process_backlog(self: &Rc<Self>) {
        loop {
            match self.next_step() {
                Step::Applied | Step::Missing { .. } => {}
                Step::Blocked => break,
                Step::Start => {
                    self.start_if_idle();
                    break;
                }
                Step::NoMemory(batch_bytes) => {
                    let bytes = buffer_bytes_min(batch_bytes);
                    if self.context.store.memory.could_allocate(bytes) {
                        self.stored.want_memory(batch_bytes)
                    } else {
                        self.stop_following_for_memory(bytes)
                    }
                    break;
                }
                Step::Truncate(epoch, request) => {
                    let shorten =
                        async move |log: &Rc<Self>| log.truncate_to_point(epoch, request).await;
                    self.change_in_background(epoch, shorten);
                    break;
                }
                Step::ResetLog(epoch) => {
                    let reset = Reset::default();
                    let shorten = async move |log: &Rc<Self>| log.reset_to(epoch, reset).await;
                    self.change_in_background(epoch, shorten);
                    break;
                }
                Step::TakeMarks(epoch, last, sender) => {
                    let take =
                        async move |log: &Rc<Self>| log.take_marks(epoch, last, sender).await;
                    self.change_in_background(epoch, take);
                    break;
                }
                Step::PrepareTransactions(epoch) => {
                    let prepare = async |log: &Rc<Self>| JoinedLog(log.clone()).prepare().await;
                    self.change_in_background(epoch, prepare);
                    break;
                }
                Step::Halt { committed, asked } => {
                    self.halt(committed, asked);
                    break;
                }
            }
        }
        let has_moved = {
            let mut state = self.state.borrow_mut();
            let before = state.sequencer.watermarks().committed;
            self.commit_and_report(&mut state);
            self.publish_watermarks(&state);
            state.sequencer.watermarks().committed > before
        };
        if has_moved {
            self.tail_moved.notify_waiters();
            Replayer(self).start_if_due();
        }
    }

    fn next_step(&self) -> Step {
        let mut state = self.state.borrow_mut();
        let Some(follower) = state.role.follower_mut() else { return Step::Blocked };
        let epoch = follower.epoch();
        let Some(mut message) = follower.next_message() else { return Step::Blocked };
        drop(state);
        let step = self.apply_message(epoch, &mut message);
        if let Some(follower) = self.state.borrow_mut().role.follower_mut() {
            match step {
                Step::Applied => follower.record_applied(message),
                Step::Missing { has } => {
                    let missing = Body::Missing { number: message.number, has };
                    message.outbox.send(self.message(epoch, missing));
                }
                _ => follower.put_back(message),
            }
        }
        step
    }

    /// Matches a message against the log and appends its new entries.
    fn apply_message(&self, epoch: Epoch, message: &mut PendingMessage) -> Step {
        let state = self.state.borrow();
        if state.must_reset(message.before, self) {
            return Step::ResetLog(epoch);
        }
        message.split_gap(state.sequencer.points(), state.sequencer.last_time());
        let entries = message.entries.iter().map(Entry::after);
        let judgement = match state.sequencer.points().judge(message.before, entries) {
            Judgement::Present if !self.context.gate.rules.keeps(Rule::CutAtDifference) => {
                let at = message.end();
                let is_last = at == state.sequencer.points().last();
                if is_last { Judgement::Present } else { Judgement::Differs { at } }
            }
            judgement => judgement,
        };
        match judgement {
            Judgement::Missing { has } => Step::Missing { has },
            Judgement::Present => Step::Applied,
            Judgement::Differs { at } => {
                let committed = state.truncation_floor();
                if at < committed {
                    Step::Halt { committed, asked: at }
                } else {
                    Step::Truncate(
                        epoch,
                        TruncationRequest { last: state.sequencer.points().last(), at },
                    )
                }
            }
            Judgement::New { present } => {
                (0..present).for_each(|_| message.pass());
                let sender = message.marks.as_deref().copied().unwrap_or_default();
                if state.marks_after_taking(sender, self) != Some(self.stored.compaction().marks) {
                    return Step::TakeMarks(epoch, state.sequencer.points().last(), sender);
                }
                drop(state);
                self.append_new(epoch, message)
            }
        }
    }

    /// Appends a message's entries in order while there is space. The remainder is matched again
    /// later.
    fn append_new(&self, epoch: Epoch, message: &mut PendingMessage) -> Step {
        match self.activity() {
            Activity::Admitting => {}
            Activity::Paused => return Step::Blocked,
            _ => return Step::Start,
        }
        self.stored.schedule_submit();
        while let Some(entry) = message.entries.front() {
            if role_of(&entry.bytes).is_some() && !self.status.has_transactions() {
                return Step::PrepareTransactions(epoch);
            }
            let bytes = entry.bytes.len();
            let is_full = self.stored.buffered_bytes() >= self.context.limits.gathered_bytes_max;
            let may_use_reserve = || self.stored.needs_reserve() && self.may_use_reserve(message);
            if is_full || !self.has_space(bytes, may_use_reserve) {
                self.want_space(bytes, may_use_reserve());
                return Step::Blocked;
            }
            let Some(space) = self.stored.reserve_entry(entry.header.kind, bytes) else {
                return Step::NoMemory(bytes);
            };
            self.append_entry(space, entry);
            message.pass();
        }
        Step::Applied
    }

    /// Passes a replicated entry to the store, keeping the offset that the owner assigned.
    fn append_entry(&self, space: Space, entry: &Entry) {
        let header = &entry.header;
        self.state.borrow_mut().sequencer.accept(header);
        if let Some(role) = role_of(&entry.bytes) {
            self.state.borrow_mut().sequencer.note_role(header.stamp.base_offset, role);
        }
        if header.kind == BatchKind::Marker && header.stamp.append_time == WallTime::UNKNOWN {
            // The owner rebuilt this marker without its time. It must not precede the entries
            // before it. After a truncation it may be too late, which only makes a search start
            // earlier.
            let stamp = BatchStamp {
                append_time: self.state.borrow().sequencer.last_time(),
                ..header.stamp
            };
            let mut marker = entry.bytes.to_vec();
            let descriptor = marker.split_off(BATCH_HEADER_BYTES);
            marker.resize(entry.bytes.len(), 0);
            BatchHeader::write_marker(&mut marker, &descriptor, &stamp);
            self.stored.push_replicated(space, &marker, header);
        } else {
            self.stored.push_replicated(space, &entry.bytes, header);
        }
    }

    /// Reports new durable progress to the owner, advances the high watermark to the lower of the
    /// owner's and the durable matched point, and trims to the owner's log start.
    pub(crate) fn commit_and_report(self: &Rc<Self>, state: &mut LogState) {
        let durable = state.sequencer.durable_point();
        let Some(follower) = state.role.follower_mut() else { return };
        let matched = follower.report(self.id, durable);
        let committed = if self.context.gate.rules.keeps(Rule::CommittedOnlyMatched) {
            follower.committed().min(matched)
        } else {
            follower.committed().min(durable)
        };
        let epoch = follower.epoch();
        let lost_tail_target = follower.lost_tail_target();
        let log_start = follower.log_start();
        state.sequencer.commit(committed);
        self.note_changed();
        let start = log_start.min(state.sequencer.watermarks().committed);
        if start > state.sequencer.watermarks().log_start && self.tasks.claim(Task::Trim) {
            self.trim_in_background(start);
        }
        // This comes after the trim, which the replica may have lost together with its tail.
        if matched.epoch == epoch {
            state.fence.confirm_committed();
            if matched >= lost_tail_target {
                self.clear_lost_tail(state);
            }
        }
    }

    /// Runs a change such as a truncation in the background, and blocks the backlog of `epoch`
    /// until it ends. A later epoch is not affected.
    fn change_in_background(
        self: &Rc<Self>,
        epoch: Epoch,
        change: impl AsyncFnOnce(&Rc<Self>) -> Result<(), ChangeError> + 'static,
    ) {
        self.set_truncating(epoch, true);
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            if let Err(error) = change(&log).await {
                tracing::warn!(partition = %log.id, %error,
                    "cannot change the log to follow its owner yet; retrying");
                let ended = async {
                    while !log.has_ended() {
                        log.stored.progress().notified().await;
                    }
                };
                select(pin!(log.context.store.env.wait_to_retry(&error)), pin!(ended)).await;
            }
            log.set_truncating(epoch, false);
            log.stored.resume();
        }));
    }

    fn set_truncating(&self, epoch: Epoch, is_truncating: bool) {
        if let Some(follower) = self.state.borrow_mut().role.follower_in(epoch) {
            follower.set_truncating(is_truncating);
        }
    }

    /// Handles a reset message: the owner has trimmed the entries that this replica needs next
    /// (`PROTOCOL.md` 16).
    pub(crate) fn reset(
        self: &Rc<Self>,
        epoch: Epoch,
        number: u64,
        reset: Reset,
        outbox: &Arc<Outbox>,
    ) {
        if let Some(refusal) = self.reject_stale_epoch(epoch) {
            outbox.send(self.message(epoch, refusal));
            return;
        }
        if let Some(follower) = self.state.borrow_mut().role.follower_in(epoch) {
            // Drop older messages. Matched after the reset, they would appear to diverge in the
            // trimmed prefix.
            follower.forget_before(number);
        }
        let log = self.clone();
        let outbox = outbox.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let durable = reset.to;
            let body = match log.reset_to(epoch, reset).await {
                Ok(()) => Body::Report { number, durable },
                Err(ChangeError::Fenced { .. }) => log.state.borrow().fence.refusal(),
                Err(ChangeError::DiskFull { .. } | ChangeError::TooFewFiles { .. }) => {
                    Body::Unable(Unable::Busy)
                }
                Err(_) => Body::Unable(Unable::Offline),
            };
            outbox.send(log.message(epoch, body));
        }));
    }

    /// Stops following the epoch, because an entry needs a buffer of `bytes` that the shard's arena
    /// cannot provide. The owner continues without this replica, and tries again when it
    /// reconnects.
    fn stop_following_for_memory(&self, bytes: usize) {
        let Some(epoch) = self.state.borrow().role.follower().map(Follower::epoch) else { return };
        let arena_bytes = self.context.store.env.disk.arena().capacity_bytes();
        tracing::error!(partition = %self.id, %epoch, bytes, arena_bytes,
            "a batch does not fit in this node's memory: open the engine with a larger arena, as \
             large as the owner's");
        self.step_down(&StepDown::CannotFollow);
        self.status.set_lacks_memory();
        let partition = self.id;
        self.context.gate.events.post(GateEvent::TooLittleMemory { partition, epoch, bytes });
    }

    /// Halts this replica, because it was asked to truncate committed records (I10).
    pub(crate) fn halt(self: &Rc<Self>, committed: LogPoint, asked: LogPoint) {
        tracing::error!(partition = %self.id, %committed, %asked,
            "this replica has halted: it was asked to truncate committed records");
        self.state.borrow_mut().fence.halt();
        self.status.set_halted(true);
        self.step_down(&StepDown::CannotFollow);
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let change = log.stored.change().await;
            let is_closed = log.is_closed();
            if !is_closed && let Err(error) = change.save().await {
                tracing::error!(partition = %log.id, %error,
                    "cannot checkpoint that this replica has halted; a restart will forget it");
            }
        }));
        let partition = self.id;
        self.context.gate.events.post(GateEvent::Halted { partition, committed, asked });
    }

    async fn trim_to_owner_start(
        self: &Rc<Self>,
        change: &Change<'_>,
        to: Offset,
    ) -> Result<Offset, ChangeError> {
        // The log may have been closed meanwhile, and a new checkpoint would mark it unclean.
        self.stored.lifecycle().check_open()?;
        if to == self.state.borrow().sequencer.watermarks().log_end {
            // The owner has rolled its last segment so that retention can delete it. Do the same.
            self.roll_expired(change).await?;
        }
        self.trim_to(change, to).await
    }

    /// Trims to the owner's log start in the background.
    fn trim_in_background(self: &Rc<Self>, to: Offset) {
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let change = log.stored.change().await;
            let trimmed = log.trim_to_owner_start(&change, to).await;
            log.tasks.finish(Task::Trim);
            match trimmed {
                // The owner's log start may have moved on meanwhile.
                Ok(_) => log.process_backlog(),
                Err(ChangeError::Closed | ChangeError::Stopped { .. }) => {}
                Err(error) => {
                    tracing::warn!(partition = %log.id, %error,
                        "cannot trim to the owner's log start yet");
                }
            }
        }));
    }
}
