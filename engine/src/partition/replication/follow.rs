//! Takes what the owner of an epoch sends: compares it with the log, appends what is new, cuts what differs, and reports
//! what is synced (`PROTOCOL.md` 12 to 15).

use std::rc::Rc;
use std::sync::Arc;

use super::follower::Following;
use super::follower_backlog::{Entry, Untaken};
use crate::format::{BATCH_HEADER_BYTES, BatchHeader, BatchKind, BatchStamp};
use crate::id::{Epoch, Offset};
use crate::io::clock::WallTime;
use crate::io::disk::Disk;
use crate::partition::api::change::ChangeError;
use crate::partition::fencing::events::GateEvent;
use crate::partition::fencing::role::StepDown;
use crate::partition::lifecycle::task_flags::Task;
use crate::partition::lifecycle::truncate::DueCut;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::sequencing::log_match::Judgement;
use crate::partition::store::log_store::buffer_bytes_min;
use crate::replica::LogPoint;
use crate::replica::message::{Append, Body, Message, Reset, Unable};
use crate::replica::outbox::Outbox;
use crate::replica::rules::Rule;
use crate::resources::LIMIT_RETRY_AFTER;

/// What to do next with what waits.
enum Step {
    /// The log has all of it: look at the next one.
    Taken,
    /// The log lacks the point before it: the owner is told, and goes on from another one.
    Missing {
        has: LogPoint,
    },
    /// Nothing, or not now: whatever it waits for calls again.
    Waits,
    Start,
    /// Memory for a new group: lent while the log's state is free, because this log may have to let go of some.
    Lend {
        room: usize,
        /// What will do where memory lies in pieces.
        least: usize,
    },
    Cut(Epoch, DueCut),
    /// What the owner speaks of was dropped here, and may have been something else.
    BeginAnew(Epoch),
    Halt {
        committed: LogPoint,
        asked: LogPoint,
    },
}

impl<D: Disk> PartitionLog<D> {
    pub(crate) fn message(&self, epoch: Epoch, body: Body) -> Message {
        Message { partition: self.id, epoch, body }
    }

    /// Takes entries, or news, of the owner of `epoch`. Answers go to `outbox`.
    pub(crate) fn follow_owner(
        self: &Rc<Self>,
        epoch: Epoch,
        append: Append,
        outbox: &Arc<Outbox>,
    ) {
        if let Some(refusal) = self.refuse_epoch(epoch) {
            outbox.send(self.message(epoch, refusal));
            return;
        }
        let owed = append.committed;
        let new = || Following::new(epoch, owed, outbox.clone());
        self.state.borrow_mut().role.follow(epoch, new).receive(append, outbox.clone());
        self.follow_on();
    }

    /// Why nothing of `epoch` is taken here; `None` if it is the epoch promised.
    pub(crate) fn refuse_epoch(&self, epoch: Epoch) -> Option<Body> {
        let state = self.state.borrow();
        if state.lifecycle.has_ended() {
            return Some(Body::Unable(Unable::Out));
        }
        state.fence.check_message(epoch).err()
    }

    /// Goes on with what waits, as far as that is possible now.
    pub(crate) fn follow_on(self: &Rc<Self>) {
        loop {
            let step = self.next_step(&mut self.state.borrow_mut());
            match step {
                Step::Taken | Step::Missing { .. } => {}
                Step::Waits => break,
                Step::Start => {
                    self.start_if_idle();
                    break;
                }
                Step::Lend { room, least } => {
                    let lent = self.context.memory.allocate_for_append(room);
                    let lent = lent.or_else(|| self.context.memory.allocate_for_append(least));
                    let Some(lent) = lent else {
                        match self.context.memory.could_take(least) {
                            true => self.resume_later(),
                            false => self.give_up_following(least),
                        }
                        break;
                    };
                    if let Some(following) = self.state.borrow_mut().role.follower_mut() {
                        following.keep_buffer(lent);
                    }
                }
                Step::Cut(epoch, cut) => {
                    let shorten = async move |log: &Rc<Self>| log.cut_to(epoch, cut).await;
                    self.shorten_in_background(epoch, shorten);
                    break;
                }
                Step::BeginAnew(epoch) => {
                    let reset = Reset::default();
                    let shorten = async move |log: &Rc<Self>| log.reset_to(epoch, reset).await;
                    self.shorten_in_background(epoch, shorten);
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
            self.settle_following(&mut state);
            self.status.watermarks.publish(state.sequencer.watermarks());
            state.sequencer.watermarks().committed > before
        };
        if has_moved {
            self.tail_moved.notify_waiters();
        }
    }

    fn next_step(self: &Rc<Self>, state: &mut LogState<D>) -> Step {
        let Some(following) = state.role.follower_mut() else { return Step::Waits };
        let epoch = following.epoch();
        let Some(mut message) = following.next_message() else { return Step::Waits };
        let step = self.take_message(state, epoch, &mut message);
        if let Some(following) = state.role.follower_mut() {
            match step {
                Step::Taken => following.note_taken(message),
                Step::Missing { has } => {
                    let missing = Body::Missing { number: message.number, has };
                    message.outbox.send(self.message(epoch, missing));
                }
                _ => following.put_back(message),
            }
        }
        step
    }

    /// Compares a message with the log, and appends of it what is new.
    fn take_message(
        self: &Rc<Self>,
        state: &mut LogState<D>,
        epoch: Epoch,
        message: &mut Untaken,
    ) -> Step {
        if state.must_begin_anew(message.before) {
            return Step::BeginAnew(epoch);
        }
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
            Judgement::Present => Step::Taken,
            Judgement::Differs { at } => {
                let committed = state.guarded_point();
                match at < committed {
                    true => Step::Halt { committed, asked: at },
                    false => Step::Cut(epoch, DueCut { last: state.sequencer.points().last(), at }),
                }
            }
            Judgement::New { present } => {
                (0..present).for_each(|_| message.pass());
                self.append_new(state, message)
            }
        }
    }

    /// Appends the entries of a message, in order, as far as there is room. What is left is judged again later.
    fn append_new(self: &Rc<Self>, state: &mut LogState<D>, message: &mut Untaken) -> Step {
        if !state.lifecycle.is_running() {
            return Step::Start;
        }
        if state.lifecycle.is_paused() {
            return Step::Waits;
        }
        self.mark_dirty();
        while let Some(entry) = message.entries.front() {
            let bytes = entry.bytes.len();
            let is_full = state.store.buffered_bytes() >= self.context.limits.gathered_bytes_max;
            if is_full || !state.store.has_room(bytes) {
                state.store.want_room(bytes);
                return Step::Waits;
            }
            if let Some(room) = state.store.buffer_needed(bytes) {
                let lent = state.role.follower_mut().and_then(Following::take_buffer);
                match lent.filter(|lent| lent.len() >= buffer_bytes_min(bytes)) {
                    Some(lent) => {
                        state.store.open_buffer(lent, state.sequencer.watermarks().log_end)
                    }
                    None => return Step::Lend { room, least: buffer_bytes_min(bytes) },
                }
            }
            append_entry(state, entry);
            message.pass();
            self.context.counters.followed_bytes.add(bytes as u64);
        }
        Step::Taken
    }

    /// Moves `committed` as far as the owner says and this replica has matched and synced, and reports what is new.
    pub(crate) fn settle_following(self: &Rc<Self>, state: &mut LogState<D>) {
        let durable = state.sequencer.durable_point();
        let Some(following) = state.role.follower_mut() else { return };
        let matched = following.report(self.id, durable);
        let committed = match self.context.gate.rules.keeps(Rule::CommittedOnlyMatched) {
            true => following.committed().min(matched),
            false => following.committed().min(durable),
        };
        let (epoch, owed, log_start) = (following.epoch(), following.owed(), following.log_start());
        if matched.epoch == epoch {
            state.fence.confirm_committed();
            if matched >= owed {
                self.heal(state);
            }
        }
        state.sequencer.commit(committed);
        let start = log_start.min(state.sequencer.watermarks().committed);
        if start > state.sequencer.watermarks().log_start && self.tasks.claim(Task::Trim) {
            self.trim_in_background(start);
        }
    }

    /// Takes nothing more in `epoch` until the log is shorter. What became of that says nothing about later epochs.
    fn shorten_in_background(
        self: &Rc<Self>,
        epoch: Epoch,
        shorten: impl AsyncFnOnce(&Rc<Self>) -> Result<(), ChangeError> + 'static,
    ) {
        self.set_truncating(epoch, true);
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            if let Err(error) = shorten(&log).await {
                tracing::warn!(partition = %log.id, %error, "a log was not cut yet");
                log.context.runtime.sleep(LIMIT_RETRY_AFTER).await;
            }
            log.set_truncating(epoch, false);
            log.resume();
        }));
    }

    fn set_truncating(&self, epoch: Epoch, is_truncating: bool) {
        if let Some(following) = self.state.borrow_mut().role.follower_in(epoch) {
            following.set_truncating(is_truncating);
        }
    }

    /// Begins anew at a point, because the owner has nothing before it any more (`PROTOCOL.md` 16).
    pub(crate) fn reset(
        self: &Rc<Self>,
        epoch: Epoch,
        number: u64,
        reset: Reset,
        outbox: &Arc<Outbox>,
    ) {
        if let Some(refusal) = self.refuse_epoch(epoch) {
            outbox.send(self.message(epoch, refusal));
            return;
        }
        if let Some(following) = self.state.borrow_mut().role.follower_in(epoch) {
            // Judged behind the reset it would differ from what is dropped everywhere.
            following.forget_before(number);
        }
        let (log, outbox) = (self.clone(), outbox.clone());
        self.context.runtime.spawn(Box::pin(async move {
            let durable = reset.to;
            let body = match log.reset_to(epoch, reset).await {
                Ok(()) => Body::Report { number, durable },
                Err(ChangeError::Fenced { .. }) => log.state.borrow().fence.refusal(),
                Err(ChangeError::DiskFull { .. } | ChangeError::TooFewFiles { .. }) => {
                    Body::Unable(Unable::Busy)
                }
                Err(_) => Body::Unable(Unable::Out),
            };
            outbox.send(log.message(epoch, body));
        }));
    }

    /// Takes no part in the epoch any more, because an entry of it takes a piece of memory of `bytes` and the shard has not
    /// as much: the owner goes on without this replica, and tries it again when it is reached anew.
    fn give_up_following(&self, bytes: usize) {
        let Some(epoch) = self.state.borrow().role.follower().map(Following::epoch) else { return };
        let arena_bytes = self.context.disk.arena().capacity_bytes();
        tracing::error!(partition = %self.id, %epoch, bytes, arena_bytes,
            "a batch is too long for this node's memory: open the engine with a larger arena, as large as its owner's");
        self.step_down(&StepDown::CannotFollow);
        self.status.set_lacks_memory();
        let partition = self.id;
        self.context.gate.events.post(GateEvent::TooLittleMemory { partition, epoch, bytes });
    }

    /// Takes this replica out: it was asked to give up what is committed (I10).
    pub(crate) fn halt(self: &Rc<Self>, committed: LogPoint, asked: LogPoint) {
        tracing::error!(partition = %self.id, %committed, %asked,
            "asked to cut below what is committed: this replica has halted");
        self.state.borrow_mut().fence.halt();
        self.status.set_halted(true);
        self.step_down(&StepDown::CannotFollow);
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let _changing = log.changing.lock().await;
            let is_closed = log.state.borrow().lifecycle.is_closed();
            if !is_closed && let Err(error) = log.persist_state().await {
                tracing::error!(partition = %log.id, %error, "the next run will not know that this replica has halted");
            }
        }));
        let partition = self.id;
        self.context.gate.events.post(GateEvent::Halted { partition, committed, asked });
    }

    async fn trim_as_owner(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        // It may have been closed meanwhile, and a change would make it unclean again.
        self.state.borrow().lifecycle.check_open()?;
        if to == self.state.borrow().sequencer.watermarks().log_end {
            // The owner has closed its last segment, to let it go.
            self.roll_expired().await?;
        }
        self.trim_to(to).await
    }

    /// Drops what the owner has dropped, in its own time.
    fn trim_in_background(self: &Rc<Self>, to: Offset) {
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let _changing = log.changing.lock().await;
            let trimmed = log.trim_as_owner(to).await;
            log.tasks.finish(Task::Trim);
            match trimmed {
                Ok(_) | Err(ChangeError::Closed | ChangeError::Stopped { .. }) => {}
                Err(error) => {
                    tracing::warn!(partition = %log.id, %error, "what the owner dropped is kept longer");
                }
            }
        }));
    }
}

/// Copies an entry to the end of the log, where it has the place its owner gave it.
fn append_entry<D: Disk>(state: &mut LogState<D>, entry: &Entry) {
    let header = &entry.header;
    state.sequencer.accept(header);
    if header.kind == BatchKind::Marker && header.stamp.append_time == WallTime::UNKNOWN {
        // The owner no longer knew when it was written. Times never fall along a log.
        let stamp = BatchStamp { append_time: state.sequencer.last_time(), ..header.stamp };
        let mut marker = entry.bytes.to_vec();
        let descriptor = marker.split_off(BATCH_HEADER_BYTES);
        marker.resize(entry.bytes.len(), 0);
        BatchHeader::write_marker(&mut marker, &descriptor, &stamp);
        state.store.push_entry(&marker, header);
    } else {
        state.store.push_entry(&entry.bytes, header);
    }
}
