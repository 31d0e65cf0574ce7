//! What an owner does with the copies of its log: has them begin its epoch, sends them what is new, and turns their
//! reports into `committed` (`PROTOCOL.md` 10 and 13). Local writes and sending go on side by side.

use std::rc::{Rc, Weak};
use std::time::Duration;

use super::leader::{Leading, Received};
use crate::format::Member;
use crate::id::{Epoch, NodeId, Offset, StorageId};
use crate::io::disk::Disk;
use crate::partition::api::append::AppendError;
use crate::partition::api::grant::GrantError;
use crate::partition::fencing::events::GateEvent;
use crate::partition::fencing::role::StepDown;
use crate::partition::log::{LogContext, LogState, PartitionLog};
use crate::replica::LogPoint;
use crate::replica::message::{Begin, Body, Entries, Message};
use crate::replica::progress::{Copy, CopyStatus, Progress};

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

impl<D: Disk> PartitionLog<D> {
    /// Brings the copies into the epoch whose marker has just been written. There is none if the device failed meanwhile.
    pub(crate) fn lead(self: &Rc<Self>, start: Offset, elected_itself: bool) {
        let nodes: Vec<NodeId> = {
            let mut state = self.state.borrow_mut();
            if state.lifecycle.is_stopped() {
                return;
            }
            let epoch = state.role.owned().expect("it has been taken up").epoch;
            let set = &state.fence.descriptor().expect("it came with the promise").set;
            let own = self.context.identity.storage;
            let progress = Progress::new(epoch, set, own, self.context.gate.rules);
            let now = self.context.clock.now().boottime;
            let mut leading =
                Leading::new(LogPoint::new(epoch, start), elected_itself, progress, now);
            self.status.set_lagging(leading.sample_lag(state.sequencer.durable_point(), now));
            // Elected is not ready, and may never be.
            self.status.set_cut_off(epoch);
            let nodes = leading.unreached_nodes();
            state.role.lead(leading);
            nodes
        };
        self.context.connections.subscribe(self.id, self);
        for node in nodes {
            if let Some(storage) = self.context.link(node).storage() {
                self.peer_connected(node, storage);
            }
        }
    }

    /// Shows other threads which replicas are not in sync. `now` is on CLOCK_BOOTTIME.
    pub(crate) fn sample_lag(&self, now: Duration) {
        let mut state = self.state.borrow_mut();
        let durable = state.sequencer.durable_point();
        let lagging = state.role.leader_mut().map(|leading| leading.sample_lag(durable, now));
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
            let leading = state.role.leader_in(epoch).ok_or(GrantError::NotOwner { epoch })?;
            leading.set_learners(&learners);
            (leading.progress().copies.iter().map(Copy::status).collect(), leading.unreached_nodes())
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
            let Some(leading) = state.role.leader_mut() else { return };
            if !leading.connect(node, storage) {
                let node = self.context.gate.name_of(node);
                tracing::warn!(partition = %self.id, node, %storage,
                    "the copy on this node is not the one in the replica set");
                return;
            }
            self.begin_message(&state)
        };
        self.context.link(node).send(begin);
    }

    pub(crate) fn peer_disconnected(self: &Rc<Self>, node: NodeId) {
        self.progress.notify_waiters();
        let mut state = self.state.borrow_mut();
        let Some(leading) = state.role.leader_mut() else { return };
        if leading.disconnect(node) {
            let (log, epoch) = (Rc::downgrade(self), leading.epoch());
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
            descriptor: state.fence.descriptor().cloned().expect("it came with the promise"),
            settings: state.settings.to_stored(),
        };
        self.message(state.fence.promised(), Body::Begin(Box::new(begin)))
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
        let received = {
            let state = &mut *self.state.borrow_mut();
            let Some(leading) = state.role.leader_in(epoch) else { return };
            leading.receive(Member { node, storage }, &body, state.sequencer.points())
        };
        match received {
            Received::Ignored => return,
            Received::Progress => {}
            Received::Refused(promised) => {
                let partition = self.id;
                self.context.gate.events.post(GateEvent::Refused { partition, epoch, promised });
            }
            Received::Retry => self.begin_again_later(node),
            Received::Offline => {
                let node = self.context.gate.name_of(node);
                tracing::warn!(partition = %self.id, node, "a replica takes no part");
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
        let ended_by = state.role.leader().and_then(|leading| leading.progress().ended_by());
        let committed_before = state.sequencer.watermarks().committed;
        self.answer(state, committed_before);
        if let Some(promised) = ended_by {
            self.lose_epoch(promised);
        }
        self.progress.notify_waiters();
        self.context.note_news(self);
    }

    /// Moves `committed` to what `w` members have. The first time, the epoch is ready.
    pub(crate) fn commit_by_quorum(self: &Rc<Self>, state: &mut LogState<D>) {
        let durable = state.sequencer.durable_point();
        let Some(leading) = state.role.leader() else { return };
        let Some(point) = leading.progress().committed(durable) else { return };
        let (epoch, point) = (leading.epoch(), point.min(durable));
        if point <= state.sequencer.committed_point() && leading.is_ready() {
            return;
        }
        state.sequencer.commit(point);
        state.fence.confirm_committed();
        if point.epoch == epoch {
            self.heal(state);
        }
        let leading = state.role.leader_mut().expect("just seen");
        if leading.mark_ready() {
            self.status.set_cut_off(Epoch::NONE);
            if leading.progress().refused_by().is_some() {
                self.tell_refused_later(leading.epoch());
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
            let leading = state.role.leader().filter(|leading| leading.epoch() == epoch);
            if let Some(promised) = leading.and_then(|leading| leading.progress().refused_by()) {
                let refused = GateEvent::Refused { partition: log.id, epoch, promised };
                log.context.gate.events.post(refused);
            }
        }));
    }

    fn tell_ready(&self, state: &LogState<D>) {
        let leading = state.role.leader().expect("whoever is ready leads");
        let descriptor = state.fence.descriptor().cloned().expect("it came with the promise");
        let last = state.sequencer.epochs().entries().iter().rev().take(EPOCHS_TOLD_MAX).rev();
        self.context.gate.events.post(GateEvent::Ready {
            partition: self.id,
            epoch: leading.epoch(),
            start: leading.start(),
            elected_itself: leading.elected_itself(),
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
            let (committed, log_start) =
                (state.sequencer.committed_point(), state.sequencer.watermarks().log_start);
            let Some(leading) = state.role.leader_mut() else { return };
            let epoch = leading.epoch();
            for copy in leading.streaming() {
                self.context.memory.want_tail();
                let link = self.context.link(copy.member.node);
                while copy.has_room() {
                    if self.context.connections.is_full(&link) {
                        self.context.connections.push_blocked(self);
                        break;
                    }
                    let Some(piece) = state.store.cache().after(copy.sent, None, SEND_BYTES) else {
                        copy.fall_behind();
                        behind.push(copy.member);
                        break;
                    };
                    if piece.entries.parts.is_empty() && !copy.must_ask {
                        break;
                    }
                    let append = copy.append(piece.entries, piece.after, committed, log_start);
                    link.send(self.message(epoch, Body::Append(append)));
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
        let (committed, log_start) =
            (state.sequencer.committed_point(), state.sequencer.watermarks().log_start);
        let Some(leading) = state.role.leader_mut() else { return };
        let epoch = leading.epoch();
        for copy in leading.streaming() {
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
        let led = self.state.borrow().role.leader().map(Leading::epoch);
        self.step_down(&StepDown::Resigned { promised });
        if let Some(epoch) = led {
            let partition = self.id;
            self.context.gate.events.post(GateEvent::Fenced { partition, epoch, promised });
        }

        self.refuse_waiting(&AppendError::Fenced { promised });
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
        let Some(leading) = state.role.leader_in(epoch) else { return };
        if leading.progress().reaches_quorum() {
            leading.end_watch();
            log.status.set_cut_off(Epoch::NONE);
            match leading.progress().refused_by() {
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
