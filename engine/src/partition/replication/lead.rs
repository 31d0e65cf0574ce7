//! What an owner does with the copies of its log: has them begin its epoch, sends them what is new, and turns their
//! reports into `committed` (`PROTOCOL.md` 10 and 13). Local writes and sending go on side by side.

use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::time::Duration;

use super::lag_meter::LagMeter;
use crate::format::Member;
use crate::id::{Epoch, NodeId, Offset, StorageId};
use crate::io::disk::Disk;
use crate::partition::api::append::{AppendError, Durability, UnknownReason};
use crate::partition::api::grant::GrantError;
use crate::partition::context::LogContext;
use crate::partition::fencing::events::GateEvent;
use crate::partition::log::{LogState, PartitionLog, PendingAck};
use crate::replica::LogPoint;
use crate::replica::message::{Append, Begin, Body, Entries, Message, Unable};
use crate::replica::progress::{Copy, CopyStatus, Progress, Stage};

/// What one message takes of the log, unless one group alone is longer.
const SEND_BYTES: usize = 512 << 10;

/// How long a copy that could not begin the epoch is left alone.
const BEGIN_AGAIN_AFTER: Duration = Duration::from_millis(50);

/// How long an owner reaches too few copies before it says so: a node may be back in a moment.
const CUT_OFF_AFTER: Duration = Duration::from_secs(2);

/// How often one that has said so looks whether they are back: others may be about to take its place.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// Among how many of the last epochs self-elected ones are told: a coordinator remembers no more.
const EPOCHS_TOLD_MAX: usize = 16;

/// What an owner knows of its epoch, where the set has other members.
#[derive(Debug)]
pub(crate) struct Leading {
    pub(crate) epoch: Epoch,
    /// Where the epoch's records begin.
    pub(crate) start: Offset,
    elected_itself: bool,
    /// The marker is durable on `w` members.
    pub(crate) is_ready: bool,
    /// Somebody waits whether enough copies come back.
    is_watched: bool,
    pub(crate) progress: Progress,
    lag: LagMeter,
    /// Appends that wait for `w` members.
    pub(crate) acks: VecDeque<PendingAck>,
}

impl<D: Disk> PartitionLog<D> {
    /// Brings the copies into the epoch whose marker has just been written. There is none if the device failed meanwhile.
    pub(crate) fn lead(self: &Rc<Self>, start: Offset, elected_itself: bool) {
        let nodes: Vec<NodeId> = {
            let mut state = self.state.borrow_mut();
            if state.stopped.is_some() {
                return;
            }
            let epoch = state.owned.expect("it has been taken up").epoch;
            let set = &state.descriptor.as_ref().expect("it came with the promise").set;
            let own = self.context.identity.storage;
            let progress = Progress::new(epoch, set, own, self.context.gate.rules);
            let nodes = progress.copies.iter().map(|copy| copy.member.node).collect();
            let now = self.context.clock.now().boottime;
            let mut lag = LagMeter::new(&progress, LogPoint::new(epoch, start), now);
            self.status.set_lagging(lag.sample(&progress, state.durable_point(), now));
            let acks = VecDeque::new();
            state.leading = Some(Box::new(Leading {
                epoch,
                start,
                elected_itself,
                is_ready: false,
                is_watched: false,
                progress,
                lag,
                acks,
            }));
            // Elected is not ready, and may never be.
            self.status.set_cut_off(epoch);
            // What was fetched to get here was taken as a follower takes it.
            state.following = None;
            nodes
        };
        self.context.use_links(self);
        for node in nodes {
            if let Some(storage) = self.context.link(node).storage() {
                self.peer_connected(node, storage);
            }
        }
    }

    /// Shows other threads which replicas are not in sync. `now` is on CLOCK_BOOTTIME.
    pub(crate) fn sample_lag(&self, now: Duration) {
        let mut state = self.state.borrow_mut();
        let durable = state.durable_point();
        let leading = state.leading.as_deref_mut();
        let lagging = leading.map(|leading| leading.lag.sample(&leading.progress, durable, now));
        self.status.set_lagging(lagging.unwrap_or_default());
    }

    /// Brings copies up that are to become members, and says how far all copies have come.
    pub(crate) fn set_learners(
        self: &Rc<Self>,
        epoch: Epoch,
        learners: &[Member],
    ) -> Result<Vec<CopyStatus>, GrantError> {
        let own = self.context.identity.storage;
        let learners: Vec<_> =
            learners.iter().filter(|learner| learner.storage != own).copied().collect();
        let (status, away) = {
            let mut state = self.state.borrow_mut();
            let leading = state.leading.as_mut().filter(|leading| leading.epoch == epoch);
            let progress = &mut leading.ok_or(GrantError::NotOwner { epoch })?.progress;
            progress.set_learners(&learners);
            let is_away = |copy: &&Copy| copy.stage == Stage::Away;
            let away = progress.copies.iter().filter(is_away).map(|copy| copy.member.node);
            let status = progress.copies.iter().map(Copy::status).collect();
            (status, away.collect::<Vec<_>>())
        };
        for node in away {
            if let Some(storage) = self.context.link(node).storage() {
                self.peer_connected(node, storage);
            }
        }
        Ok(status)
    }

    /// A node answers: if the copy that is meant is there, it is asked to begin the epoch.
    pub(crate) fn peer_connected(self: &Rc<Self>, node: NodeId, storage: StorageId) {
        // Whoever looks for entries to fetch may ask there.
        self.progress.notify_waiters();
        self.ask_for_ballot(node, storage);
        let begin = {
            let mut state = self.state.borrow_mut();
            let Some(leading) = &mut state.leading else { return };
            let Some(copy) = leading.progress.copy_of(node, storage) else {
                let node = self.context.gate.name_of(node);
                tracing::warn!(partition = %self.id, node, %storage,
                    "the copy on this node is not the one in the replica set");
                return;
            };
            copy.stage = Stage::Beginning;
            self.begin_message(&state)
        };
        self.context.link(node).send(begin);
    }

    pub(crate) fn peer_disconnected(self: &Rc<Self>, node: NodeId) {
        self.progress.notify_waiters();
        let Some(leading) = &mut self.state.borrow_mut().leading else { return };
        // A member whose disk was replaced is there twice: as what it was, and as a learner.
        for copy in leading.progress.copies.iter_mut().filter(|copy| copy.member.node == node) {
            if !matches!(copy.stage, Stage::Refused(_)) {
                copy.stage = Stage::Away;
            }
        }
        let is_cut_off = leading.is_ready && !leading.progress.reaches_quorum();
        if is_cut_off && !std::mem::replace(&mut leading.is_watched, true) {
            let (log, epoch) = (Rc::downgrade(self), leading.epoch);
            self.context.runtime.spawn(Box::pin(tell_while_cut_off(
                log,
                self.context.clone(),
                epoch,
            )));
        }
    }

    /// The wish that a replica promise the epoch promised here, with all that it must know of it.
    pub(crate) fn begin_message(&self, state: &LogState<D>) -> Message {
        let begin = Begin {
            name: self.name.clone(),
            descriptor: state.descriptor.clone().expect("it came with the promise"),
            settings: state.settings.to_stored(),
        };
        self.message(state.promised, Body::Begin(Box::new(begin)))
    }

    /// Takes what another node says.
    pub(crate) fn hear(self: &Rc<Self>, node: NodeId, message: Message) {
        let Message { epoch, body, .. } = message;
        if epoch == Epoch::NONE {
            self.hear_to_mend(node, body);
            return;
        }
        let body = self.hear_to_elect(node, epoch, body);
        let body = body.and_then(|body| self.hear_to_take_over(node, epoch, body));
        let (Some(body), Some(storage)) = (body, self.context.link(node).storage()) else { return };
        {
            let mut state = self.state.borrow_mut();
            let Some(leading) = state.leading.as_mut().filter(|own| own.epoch == epoch) else {
                return;
            };
            let Some(copy) = leading.progress.copy_of(node, storage) else { return };
            let member = copy.member;
            match body {
                Body::Begun { last, has_lost_end, .. } if copy.stage == Stage::Beginning => {
                    if has_lost_end {
                        // So it answers for nothing beyond what is committed now, which it is told next.
                        copy.matched = LogPoint::START;
                    }
                    copy.stage = Stage::Following;
                    let from = state.points().floor(last);
                    state.restart_copy(member, from);
                }
                Body::Missing { number, has } if copy.is_current(number) => {
                    let from = state.points().floor(has);
                    state.restart_copy(member, from);
                }
                Body::Refused { promised, .. } => {
                    copy.stage = Stage::Refused(promised);
                    if copy.is_voter {
                        let partition = self.id;
                        let refused = GateEvent::Refused { partition, epoch, promised };
                        self.context.gate.events.post(refused);
                    }
                }
                Body::Unable(Unable::NotBegun | Unable::Busy) => {
                    copy.stage = Stage::Away;
                    self.begin_again_later(node);
                }
                Body::Unable(Unable::Out) => {
                    let node = self.context.gate.name_of(node);
                    tracing::warn!(partition = %self.id, node, "a replica takes no part");
                    copy.stage = Stage::Out;
                }
                Body::Report { number, durable } => copy.take_report(number, durable),
                // Also a late answer to who was not the owner yet.
                _ => return,
            }
        }
        self.take_reports();
    }

    pub(crate) fn begin_again_later(self: &Rc<Self>, node: NodeId) {
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.context.runtime.sleep(BEGIN_AGAIN_AFTER).await;
            if let Some(storage) = log.context.link(node).storage() {
                log.peer_connected(node, storage);
            }
        }));
    }

    /// Moves on after a copy has said something.
    fn take_reports(self: &Rc<Self>) {
        let state = self.state.borrow_mut();
        let ended_by = state.leading.as_ref().and_then(|leading| leading.progress.ended_by());
        let committed_before = state.watermarks.committed;
        self.answer(state, committed_before);
        if let Some(promised) = ended_by {
            self.lose_epoch(promised);
        }
        self.progress.notify_waiters();
        self.context.note_news(self);
    }

    /// Moves `committed` to what `w` members have. The first time, the epoch is ready.
    pub(crate) fn commit_by_quorum(self: &Rc<Self>, state: &mut LogState<D>) {
        let durable = state.durable_point();
        let Some(leading) = &mut state.leading else { return };
        let Some(point) = leading.progress.committed(durable) else { return };
        let (epoch, point) = (leading.epoch, point.min(durable));
        if point <= state.committed_point() && state.is_leading_ready() {
            return;
        }
        state.watermarks.commit(point.end);
        state.committed_epoch = state.committed_epoch.max(point.epoch);
        state.confirm_committed();
        if point.epoch == epoch {
            self.heal(state);
        }
        let leading = state.leading.as_mut().expect("just seen");
        if !std::mem::replace(&mut leading.is_ready, true) {
            self.status.set_cut_off(Epoch::NONE);
            if leading.progress.refused_by().is_some() {
                self.tell_refused_later(leading.epoch);
            }
            self.tell_ready(state);
        }
        self.context.tell_committed(self);
    }

    /// Tells again that a member refuses: only the newest event of an epoch is kept, and that it is ready comes between.
    fn tell_refused_later(self: &Rc<Self>, epoch: Epoch) {
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.context.runtime.sleep(LOOK_AGAIN_AFTER).await;
            let state = log.state.borrow();
            let leading = state.leading.as_ref().filter(|leading| leading.epoch == epoch);
            if let Some(promised) = leading.and_then(|leading| leading.progress.refused_by()) {
                let refused = GateEvent::Refused { partition: log.id, epoch, promised };
                log.context.gate.events.post(refused);
            }
        }));
    }

    fn tell_ready(&self, state: &LogState<D>) {
        let leading = state.leading.as_ref().expect("whoever is ready leads");
        let descriptor = state.descriptor.clone().expect("it came with the promise");
        let last = state.epochs.entries().iter().rev().take(EPOCHS_TOLD_MAX).rev();
        self.context.gate.events.post(GateEvent::Ready {
            partition: self.id,
            epoch: leading.epoch,
            start: leading.start,
            elected_itself: leading.elected_itself,
            self_elected: last.map(|it| it.epoch).filter(|epoch| epoch.ballot() > 0).collect(),
            descriptor: Box::new(descriptor),
        });
    }

    /// Puts what followers have not been sent on their links, as far as there is room.
    pub(crate) fn send_to_followers(self: &Rc<Self>) {
        let mut behind = Vec::new();
        {
            let mut state = self.state.borrow_mut();
            let state = &mut *state;
            let (committed, log_start) = (state.committed_point(), state.watermarks.log_start);
            let Some(leading) = &mut state.leading else { return };
            let following = |copy: &&mut Copy| copy.stage == Stage::Following;
            for copy in leading.progress.copies.iter_mut().filter(following) {
                self.context.want_tail();
                let link = self.context.link(copy.member.node);
                while copy.has_room() {
                    if self.context.is_link_full(&link) {
                        self.context.hold_up(self);
                        break;
                    }
                    let Some(piece) = state.tail.after(copy.sent, None, SEND_BYTES) else {
                        copy.stage = Stage::CatchingUp;
                        behind.push(copy.member);
                        break;
                    };
                    if piece.entries.parts.is_empty() && !copy.must_ask {
                        break;
                    }
                    let append = copy.append(piece.entries, piece.after, committed, log_start);
                    link.send(self.message(leading.epoch, Body::Append(append)));
                }
            }
        }
        for member in behind {
            self.catch_up_in_background(member);
        }
    }

    /// Tells followers that have everything what is committed, and where the log begins.
    pub(crate) fn tell_followers(self: &Rc<Self>) {
        let mut state = self.state.borrow_mut();
        let (committed, log_start) = (state.committed_point(), state.watermarks.log_start);
        let Some(leading) = &mut state.leading else { return };
        let (epoch, copies) = (leading.epoch, &mut leading.progress.copies);
        for copy in copies.iter_mut().filter(|copy| copy.stage == Stage::Following) {
            if copy.is_untold(committed, log_start) {
                let entries = Entries { before: copy.sent, parts: Vec::new() };
                let append = copy.append(entries, copy.sent, committed, log_start);
                let message = self.message(epoch, Body::Append(append));
                self.context.link(copy.member.node).send(message);
            }
        }
    }

    /// Ends an epoch that can commit nothing more, because replicas have promised a higher one.
    fn lose_epoch(self: &Rc<Self>, promised: Epoch) {
        let ended = {
            let mut state = self.state.borrow_mut();
            state.owned = None;
            self.publish(&state);
            state.leading.take()
        };
        if let Some(leading) = ended {
            let (partition, epoch) = (self.id, leading.epoch);
            self.context.gate.events.post(GateEvent::Fenced { partition, epoch, promised });
            self.end_leading(*leading, &UnknownReason::EpochEnded { promised });
        }
        self.refuse_waiting(&AppendError::Fenced { promised });
    }

    /// Answers the appends of an epoch that will commit nothing more: another owner may, so nobody knows.
    pub(crate) fn end_leading(&self, leading: Leading, reason: &UnknownReason) {
        self.context.leave_links(self.id);
        self.uncount_appends(leading.acks.len());
        for ack in leading.acks {
            let base_offset = Some(ack.appended.base_offset);
            ack.reply.send(Err(AppendError::Unknown { base_offset, reason: reason.clone() }));
        }
    }
}

impl Copy {
    /// The next message to this copy.
    pub(crate) fn append(
        &mut self,
        entries: Entries,
        after: LogPoint,
        committed: LogPoint,
        log_start: Offset,
    ) -> Append {
        self.told = (committed, log_start);
        let asks = std::mem::take(&mut self.must_ask);
        let number = self.note_sent(after, entries.bytes());
        Append { number, entries, committed, log_start, asks }
    }
}

impl<D: Disk> LogState<D> {
    fn restart_copy(&mut self, member: Member, from: LogPoint) {
        let leading = self.leading.as_mut().expect("a copy of it has answered");
        if let Some(copy) = leading.progress.copy(member) {
            copy.send_from(from);
        }
    }

    fn is_leading_ready(&self) -> bool {
        self.leading.as_ref().is_some_and(|leading| leading.is_ready)
    }

    /// Where the answer to an append waits that wants to be as durable as that.
    pub(crate) fn acks_of(&mut self, durability: Durability) -> &mut VecDeque<PendingAck> {
        match (durability, &mut self.leading) {
            (Durability::Accepted, _) => &mut self.accepted,
            (Durability::Committed, Some(leading)) => &mut leading.acks,
            _ => &mut self.acks,
        }
    }

    /// Tells whether another replica, or somebody who appends, waits for what is not durable yet.
    pub(crate) fn is_awaited_by_replicas(&self) -> bool {
        let is_leading = self.leading.as_ref().is_some_and(|own| !own.acks.is_empty());
        is_leading
            || self.following.as_ref().is_some_and(|own| own.is_awaited(self.points().last()))
    }
}

/// Tells that an owner reaches too few copies to commit anything, and later that it does again.
async fn tell_while_cut_off<D: Disk>(
    log: Weak<PartitionLog<D>>,
    context: Rc<LogContext<D>>,
    epoch: Epoch,
) {
    let mut is_told = false;
    loop {
        context.runtime.sleep(if is_told { LOOK_AGAIN_AFTER } else { CUT_OFF_AFTER }).await;
        let Some(log) = log.upgrade() else { return };
        let mut state = log.state.borrow_mut();
        let leading = state.leading.as_mut().filter(|leading| leading.epoch == epoch);
        let Some(leading) = leading else { return };
        if leading.progress.reaches_quorum() {
            leading.is_watched = false;
            log.status.set_cut_off(Epoch::NONE);
            match leading.progress.refused_by() {
                _ if !is_told => {}
                // That needs a new term, and only the newest event of an epoch is kept.
                Some(promised) => {
                    let refused = GateEvent::Refused { partition: log.id, epoch, promised };
                    context.gate.events.post(refused);
                }
                None => log.tell_ready(&state),
            }
            return;
        }
        if !std::mem::replace(&mut is_told, true) {
            log.status.set_cut_off(epoch);
            context.gate.events.post(GateEvent::CutOff { partition: log.id, epoch });
        }
    }
}
