//! Takes what the owner of an epoch sends: compares it with the log, appends what is new, cuts what differs, and reports
//! what is synced (`PROTOCOL.md` 12 to 15).

use std::rc::Rc;
use std::sync::Arc;

use super::follower_backlog::{Backlog, Entry, Untaken};
use crate::format::{BATCH_HEADER_BYTES, BatchHeader, BatchKind, BatchStamp, ProducerEntry};
use crate::id::{Epoch, Offset};
use crate::io::arena::Extent;
use crate::io::clock::WallTime;
use crate::io::disk::Disk;
use crate::partition::api::change::ChangeError;
use crate::partition::fencing::events::GateEvent;
use crate::partition::lifecycle::truncate::DueCut;
use crate::partition::log::{LogState, PartitionLog, Phase};
use crate::partition::sequencing::log_match::Judgement;
use crate::partition::store::checkpoint::snapshot::Intent;
use crate::partition::store::segments::fit::has_room;
use crate::partition::store::write::buffer::Gather;
use crate::partition::write::admission::LIMIT_RETRY_AFTER;
use crate::replica::LogPoint;
use crate::replica::message::{Append, Body, Message, Reset, Unable};
use crate::replica::outbox::Outbox;
use crate::replica::rules::Rule;

/// What a follower knows of the epoch it follows.
#[derive(Debug)]
pub(crate) struct Following {
    pub(crate) epoch: Epoch,
    /// Where the last message came from: reports go there.
    outbox: Arc<Outbox>,
    /// Behind the last entry found the same, or appended, in this epoch.
    matched: LogPoint,
    /// What the owner says is committed, and where its log begins.
    committed: LogPoint,
    log_start: Offset,
    /// What was committed when the owner first spoke to this run: the most that reports of an earlier run can have counted for.
    owed: LogPoint,
    /// The last message taken.
    number: u64,
    reported: LogPoint,
    must_report: bool,
    waiting: Backlog,
    is_cutting: bool,
    /// Memory for the next group.
    lent: Option<Extent>,
}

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

impl Following {
    fn new(epoch: Epoch, owed: LogPoint, outbox: Arc<Outbox>) -> Following {
        Following {
            epoch,
            outbox,
            matched: LogPoint::START,
            committed: LogPoint::START,
            log_start: Offset::ZERO,
            owed,
            number: 0,
            reported: LogPoint::START,
            must_report: false,
            waiting: Backlog::default(),
            is_cutting: false,
            lent: None,
        }
    }

    /// Notes that the log is as the owner's up to the end of a message.
    fn note_taken(&mut self, message: Untaken) {
        self.must_report |= message.must_report;
        self.matched = self.matched.max(message.end());
        // One that is late comes from a connection that the owner has given up.
        if message.number >= self.number {
            self.number = message.number;
            self.outbox = message.outbox;
        }
    }

    /// Tells whether the owner may wait for what this log, which ends at `last`, has not synced yet: all of it that is not
    /// committed without this replica.
    pub(crate) fn is_awaited(&self, last: LogPoint) -> bool {
        self.committed < last
    }

    /// Tells whether something waits to be appended.
    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Tells the owner why this replica says nothing more in its epoch.
    pub(crate) fn leave(&self, log: &PartitionLog<impl Disk>, reason: Body) {
        self.outbox.send(log.message(self.epoch, reason));
    }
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
        {
            let mut state = self.state.borrow_mut();
            let is_new = state.following.as_ref().is_none_or(|known| known.epoch != epoch);
            if is_new {
                state.following =
                    Some(Box::new(Following::new(epoch, append.committed, outbox.clone())));
            }
            let following = state.following.as_mut().expect("it was just made");
            // At once: what the owner has dropped may be the room that the entries wait for.
            following.committed = following.committed.max(append.committed);
            following.log_start = following.log_start.max(append.log_start);
            following.waiting.push(Untaken::new(append, outbox.clone()));
        }
        self.follow_on();
    }

    /// Why nothing of `epoch` is taken here; `None` if it is the epoch promised.
    pub(crate) fn refuse_epoch(&self, epoch: Epoch) -> Option<Body> {
        let state = self.state.borrow();
        if state.stopped.is_some() || state.phase == Phase::Closed || state.doubt.is_halted {
            return Some(Body::Unable(Unable::Out));
        }
        match epoch.cmp(&state.promised) {
            std::cmp::Ordering::Less => Some(state.refusal()),
            std::cmp::Ordering::Equal => None,
            std::cmp::Ordering::Greater => Some(Body::Unable(Unable::NotBegun)),
        }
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
                    let lent = self.context.allocate_for_append(room);
                    let lent = lent.or_else(|| self.context.allocate_for_append(least));
                    let Some(lent) = lent else {
                        match self.context.could_take(least) {
                            true => self.resume_later(),
                            false => self.give_up_following(least),
                        }
                        break;
                    };
                    if let Some(following) = &mut self.state.borrow_mut().following {
                        following.lent = Some(lent);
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
            let before = state.watermarks.committed;
            self.settle_following(&mut state);
            self.status.watermarks.publish(state.watermarks);
            state.watermarks.committed > before
        };
        if has_moved {
            self.tail_moved.notify_waiters();
        }
    }

    fn next_step(self: &Rc<Self>, state: &mut LogState<D>) -> Step {
        let following = state.following.as_mut().filter(|known| !known.is_cutting);
        let Some(following) = following else { return Step::Waits };
        let epoch = following.epoch;
        let Some(mut message) = following.waiting.pop() else { return Step::Waits };
        let step = self.take_message(state, epoch, &mut message);
        if let Some(following) = &mut state.following {
            match step {
                Step::Taken => following.note_taken(message),
                Step::Missing { has } => {
                    let missing = Body::Missing { number: message.number, has };
                    message.outbox.send(self.message(epoch, missing));
                }
                _ => following.waiting.put_back(message),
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
        let judgement = match state.points().judge(message.before, entries) {
            Judgement::Present if !self.context.gate.rules.keeps(Rule::CutAtDifference) => {
                let at = message.end();
                let is_last = at == state.points().last();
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
                    false => Step::Cut(epoch, DueCut { last: state.points().last(), at }),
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
        if state.phase != Phase::Running {
            return Step::Start;
        }
        if state.is_paused {
            return Step::Waits;
        }
        self.mark_dirty();
        while let Some(entry) = message.entries.front() {
            let bytes = entry.bytes.len();
            let is_full = state.gather.bytes() >= self.context.limits.gathered_bytes_max;
            if is_full || !has_room(state, bytes) {
                state.wanted_bytes = state.wanted_bytes.max(bytes);
                return Step::Waits;
            }
            if let Some(room) = state.gather.room_needed(bytes) {
                let lent = state.following.as_mut().and_then(|own| own.lent.take());
                match lent.filter(|lent| lent.len() >= Gather::room_least(bytes)) {
                    Some(lent) => state.gather.open(lent, state.watermarks.log_end),
                    None => return Step::Lend { room, least: Gather::room_least(bytes) },
                }
            }
            state.take_entry(entry);
            message.pass();
            self.context.counters.followed_bytes.add(bytes as u64);
        }
        Step::Taken
    }

    /// Moves `committed` as far as the owner says and this replica has matched and synced, and reports what is new.
    pub(crate) fn settle_following(self: &Rc<Self>, state: &mut LogState<D>) {
        let durable = state.durable_point();
        let Some(following) = &mut state.following else { return };
        let matched = following.matched.min(durable);
        let committed = match self.context.gate.rules.keeps(Rule::CommittedOnlyMatched) {
            true => following.committed.min(matched),
            false => following.committed.min(durable),
        };
        if following.must_report || matched > following.reported {
            following.must_report = false;
            following.reported = matched;
            let report = Body::Report { number: following.number, durable: matched };
            following.outbox.send(self.message(following.epoch, report));
        }
        let (epoch, owed, log_start) = (following.epoch, following.owed, following.log_start);
        if matched.epoch == epoch {
            state.confirm_committed();
            if matched >= owed {
                self.heal(state);
            }
        }
        state.watermarks.commit(committed.end);
        state.committed_epoch = state.committed_epoch.max(committed.epoch);
        state.producers.settle(state.watermarks.committed);
        let start = log_start.min(state.watermarks.committed);
        if start > state.watermarks.log_start && !self.is_trimming.replace(true) {
            self.trim_in_background(start);
        }
    }

    /// Takes nothing more in `epoch` until the log is shorter. What became of that says nothing about later epochs.
    fn shorten_in_background(
        self: &Rc<Self>,
        epoch: Epoch,
        shorten: impl AsyncFnOnce(&Rc<Self>) -> Result<(), ChangeError> + 'static,
    ) {
        self.state.borrow_mut().set_cutting(epoch, true);
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            if let Err(error) = shorten(&log).await {
                tracing::warn!(partition = %log.id, %error, "a log was not cut yet");
                log.context.runtime.sleep(LIMIT_RETRY_AFTER).await;
            }
            log.state.borrow_mut().set_cutting(epoch, false);
            log.resume();
        }));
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
        if let Some(following) = self.state.borrow_mut().following_in(epoch) {
            // Judged behind the reset it would differ from what is dropped everywhere.
            following.waiting.forget_before(number);
        }
        let (log, outbox) = (self.clone(), outbox.clone());
        self.context.runtime.spawn(Box::pin(async move {
            let durable = reset.to;
            let body = match log.reset_to(epoch, reset).await {
                Ok(()) => Body::Report { number, durable },
                Err(ChangeError::Fenced { .. }) => log.state.borrow().refusal(),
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
        let Some(following) = self.state.borrow_mut().following.take() else { return };
        let arena_bytes = self.context.disk.arena().capacity_bytes();
        tracing::error!(partition = %self.id, epoch = %following.epoch, bytes, arena_bytes,
            "a batch is too long for this node's memory: open the engine with a larger arena, as large as its owner's");
        following.leave(self, Body::Unable(Unable::Out));
        self.status.set_lacks_memory();
        let (partition, epoch) = (self.id, following.epoch);
        self.context.gate.events.post(GateEvent::TooLittleMemory { partition, epoch, bytes });
    }

    /// Takes this replica out: it was asked to give up what is committed (I10).
    pub(crate) fn halt(self: &Rc<Self>, committed: LogPoint, asked: LogPoint) {
        tracing::error!(partition = %self.id, %committed, %asked,
            "asked to cut below what is committed: this replica has halted");
        let following = {
            let mut state = self.state.borrow_mut();
            state.doubt.is_halted = true;
            self.status.set_halted(true);
            state.following.take()
        };
        if let Some(following) = following {
            following.leave(self, Body::Unable(Unable::Out));
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let _changing = log.changing.lock().await;
            let is_closed = log.state.borrow().phase == Phase::Closed;
            if !is_closed && let Err(error) = log.checkpoint_change(Intent::default()).await {
                tracing::error!(partition = %log.id, %error, "the next run will not know that this replica has halted");
            }
        }));
        let partition = self.id;
        self.context.gate.events.post(GateEvent::Halted { partition, committed, asked });
    }

    async fn trim_as_owner(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        // It may have been closed meanwhile, and a change would make it unclean again.
        self.check_open(&self.state.borrow())?;
        if to == self.state.borrow().watermarks.log_end {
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
            log.is_trimming.set(false);
            match trimmed {
                Ok(_) | Err(ChangeError::Closed | ChangeError::Stopped { .. }) => {}
                Err(error) => {
                    tracing::warn!(partition = %log.id, %error, "what the owner dropped is kept longer");
                }
            }
        }));
    }
}

impl<D: Disk> LogState<D> {
    /// What whoever speaks for a lower epoch is told.
    pub(crate) fn refusal(&self) -> Body {
        let descriptor = self.descriptor.clone().map(Box::new);
        Body::Refused { promised: self.promised, descriptor }
    }

    fn following_in(&mut self, epoch: Epoch) -> Option<&mut Following> {
        self.following.as_deref_mut().filter(|following| following.epoch == epoch)
    }

    fn set_cutting(&mut self, epoch: Epoch, is_cutting: bool) {
        if let Some(following) = self.following_in(epoch) {
            following.is_cutting = is_cutting;
        }
    }

    /// Copies an entry to the end of the log, where it has the place its owner gave it.
    fn take_entry(&mut self, entry: &Entry) {
        let header = &entry.header;
        let stamp = &header.stamp;
        assert!(stamp.base_offset == self.watermarks.log_end, "entries follow each other");
        if header.kind == BatchKind::Marker && stamp.append_time == WallTime::UNKNOWN {
            // The owner no longer knew when it was written. Times never fall along a log.
            let stamp = BatchStamp { append_time: self.last_time, ..*stamp };
            let mut marker = entry.bytes.to_vec();
            let descriptor = marker.split_off(BATCH_HEADER_BYTES);
            marker.resize(entry.bytes.len(), 0);
            BatchHeader::write_marker(&mut marker, &descriptor, &stamp);
            self.gather.push_stored(&marker, header);
        } else {
            self.gather.push_stored(&entry.bytes, header);
        }
        self.last_time = self.last_time.max(stamp.append_time);
        if header.kind == BatchKind::Marker {
            self.epochs.push(stamp.epoch, stamp.base_offset);
            return;
        }
        self.producers.note(ProducerEntry {
            producer: stamp.producer,
            base_offset: stamp.base_offset,
            records: header.records,
            append_time: stamp.append_time,
            epoch: stamp.epoch,
        });
        self.watermarks.admit(u64::from(header.records));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::message::Entries;

    #[test]
    fn reports_go_where_the_newest_message_came_from() {
        let (old, new) = (Arc::<Outbox>::default(), Arc::<Outbox>::default());
        let message = |number, outbox: &Arc<Outbox>| {
            let entries = Entries { before: LogPoint::START, parts: Vec::new() };
            let (committed, log_start) = (LogPoint::START, Offset::ZERO);
            let append = Append { number, entries, committed, log_start, asks: true };
            Untaken::new(append, outbox.clone())
        };
        let mut following = Following::new(Epoch::NONE, LogPoint::START, old.clone());

        following.note_taken(message(3, &old));
        following.note_taken(message(5, &new));
        following.note_taken(message(4, &old));

        assert!(Arc::ptr_eq(&following.outbox, &new), "the old connection is gone");
        assert_eq!(following.number, 5);
    }
}
