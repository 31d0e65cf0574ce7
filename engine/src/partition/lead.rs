//! The owner's side of replication: starts the epoch on each follower, sends new entries, and
//! advances the high watermark from the followers' reports (`PROTOCOL.md` 10 and 13). Sending runs
//! in parallel with the local write.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::time::Duration;

use palisade_engine_format::id::{Epoch, NodeId, Offset, StorageId};
use palisade_engine_format::{LogPoint, Member};
use palisade_engine_io::tls::{MemberError, PeerIdentity, Tls};
use palisade_engine_protocol::{
    Begin, Body, CopyStatus, Leader, LogStart, Message, Progress, Received, ReplicaProgress, Stage,
    sets_to_seal,
};
use tokio::sync::futures::OwnedNotified;

use super::api::append::AppendError;
use super::api::grant::GrantError;
use super::compactor::Compactor;
use super::context::LogContext;
use super::gate::events::GateEvent;
use super::grant::grant_error;
use super::log::{LogState, PartitionLog};
use super::schedule::task_flags::Task;
use super::schedule::watch_lists::Duty;
use super::state::role::StepDown;
use crate::replica::connection::{ConnectionOwner, PeerConnection};

/// The most entry bytes in one message, unless a single group is larger.
const SEND_BYTES: usize = 512 << 10;

/// The retry delay for a replica that could not start the epoch.
const BEGIN_RETRY_AFTER: Duration = Duration::from_millis(50);

/// How often an offline replica is asked whether it has been reopened.
const OFFLINE_RETRY_AFTER: Duration = Duration::from_secs(5);

/// How long the ack quorum must be unreachable before the owner reports it, so that a brief
/// disconnect causes no failover.
const QUORUM_LOST_AFTER: Duration = Duration::from_secs(2);

/// How often an owner that has reported a lost quorum checks whether it is back. The interval is
/// short because a failover may be imminent.
const RECHECK_AFTER: Duration = Duration::from_millis(100);

/// How many recent epochs are checked for self-elections to report. The coordinator remembers no
/// more.
const REPORTED_EPOCHS_MAX: usize = 16;

impl PartitionLog {
    /// Starts replicating the epoch whose marker was just buffered. Does nothing if the log has
    /// stopped meanwhile.
    pub(crate) fn lead(self: &Rc<Self>, start: Offset, elected_itself: bool) {
        let nodes: BTreeSet<NodeId> = {
            let mut state = self.state.borrow_mut();
            if self.has_ended() {
                return;
            }
            let epoch = state.role.owned().expect("the epoch has been activated").epoch;
            let descriptor = state.fence.descriptor().expect("a promise has a descriptor");
            let identity = self.context.identity;
            let own = Member { node: identity.node, storage: identity.storage };
            let progress =
                Progress::new(epoch, &descriptor.set, own.storage, self.context.gate.rules);
            let sealed = sets_to_seal(descriptor, epoch, state.sequencer.committed_point());
            let own_start = state.sequencer.watermarks().log_start;
            let mut log_start = LogStart::new(own_start, sealed);
            if state.fence.suspect_flags().lost_end.is_none() {
                log_start.record_answer(own, own_start);
            }
            let now = self.context.clock.now().boottime;
            let mut leader =
                Leader::new(LogPoint::new(epoch, start), elected_itself, progress, log_start, now);
            self.status.set_lagging(leader.sample_lag(state.sequencer.durable_point(), now, now));
            self.note_changed();
            // Show the epoch as lacking a quorum until its marker is committed, which may never
            // happen.
            self.status.set_lost_quorum(epoch);
            let members = leader.unreached().into_iter().chain(leader.log_start().unheard());
            let nodes = members.map(|it| it.node).filter(|node| *node != own.node).collect();
            state.role.lead(leader);
            nodes
        };
        self.stored.set_replicating(true);
        self.context.connections.subscribe(self.id, self);
        for node in nodes {
            if let Some(storage) = self.context.connection(node).storage() {
                self.peer_connected(node, storage);
            }
        }
    }

    /// Samples replica lag and publishes the replicas that are not in sync. The shard's previous
    /// round of samples was at `before`. Both times are on CLOCK_BOOTTIME.
    pub(crate) fn sample_lag(&self, before: Duration, now: Duration) {
        let mut state = self.state.borrow_mut();
        let durable = state.sequencer.durable_point();
        let Some(leader) = state.role.leader_mut() else { return };
        self.status.set_lagging(leader.sample_lag(durable, before, now));
        if !leader.is_at_rest() {
            self.watch(Duty::SampleLag);
        }
    }

    /// Sets the learners, which receive the log but do not count for the quorum. Returns the
    /// progress of all replicas.
    pub(crate) async fn set_learners(
        self: &Rc<Self>,
        epoch: Epoch,
        learners: &[Member],
    ) -> Result<Vec<CopyStatus>, GrantError> {
        let own = self.context.identity.storage;
        let learners: Vec<_> =
            learners.iter().filter(|learner| learner.storage != own).copied().collect();
        if !learners.is_empty() {
            self.lead_if_sole(epoch).await?;
        }
        let (status, unreached) = {
            let mut state = self.state.borrow_mut();
            let leader = state.role.leader_in(epoch).ok_or(GrantError::NotOwner { epoch })?;
            leader.set_learners(&learners);
            (
                leader.progress().replicas.iter().map(ReplicaProgress::status).collect(),
                leader.unreached(),
            )
        };
        self.wake_catch_up();
        for Member { node, storage } in unreached {
            // A node with a new disk is listed twice. Its old storage never answers, and must not
            // restart the learner on the new one.
            if self.context.connection(node).storage() == Some(storage) {
                self.peer_connected(node, storage);
            }
        }
        Ok(status)
    }

    /// Makes a sole replica replicate its log from now on. Its ack quorum is its own storage, so it
    /// is ready again before it admits the next append.
    async fn lead_if_sole(self: &Rc<Self>, epoch: Epoch) -> Result<(), GrantError> {
        let start_if_sole = || {
            let state = self.state.borrow();
            let is_serving = state.role.owns(epoch)
                && state.fence.promised() == epoch
                && state.sequencer.committed_point().epoch == epoch;
            let start = state.sequencer.epochs().last()?.start;
            (is_serving && state.role.is_sole() && !state.role.is_leader()).then_some(start)
        };
        if start_if_sole().is_none() {
            return Ok(());
        }
        let change = self.stored.change().await;
        let _drained = change.drain().await.map_err(grant_error)?;
        if let Some(start) = start_if_sole() {
            self.lead(start, false);
            self.process_reports();
        }
        Ok(())
    }

    /// Handles a new connection to a node. If its storage is the expected replica, asks it to start
    /// the epoch.
    pub(crate) fn peer_connected(self: &Rc<Self>, node: NodeId, storage: StorageId) {
        // Wake tasks that are waiting for a source to fetch entries from.
        self.stored.progress().notify_waiters();
        self.note_changed();
        self.request_promise(node, storage);
        let begin = {
            let mut state = self.state.borrow_mut();
            let Some(leader) = state.role.leader_mut() else { return };
            let epoch = if leader.connect(node, storage) {
                leader.epoch()
            } else if leader.awaits_former(Member { node, storage }) {
                leader.sealing_epoch()
            } else {
                if leader.progress().replicas.iter().any(|it| it.member.node == node) {
                    self.warn_about(node, "the node's storage is not the one in the replica set");
                }
                return;
            };
            Message { epoch, ..self.begin_message(&state) }
        };
        self.context.connection(node).send(begin);
    }

    pub(crate) fn peer_disconnected(self: &Rc<Self>, node: NodeId) {
        self.stored.progress().notify_waiters();
        self.note_changed();
        if let Some(leader) = self.state.borrow_mut().role.leader_mut() {
            leader.disconnect(node);
        }
        self.watch_quorum();
    }

    /// Starts the task that reports a lost ack quorum, if the quorum is unreachable now.
    fn watch_quorum(self: &Rc<Self>) {
        let mut state = self.state.borrow_mut();
        if let Some(leader) = state.role.leader_mut()
            && leader.begin_watch()
        {
            let task = watch_lost_quorum(Rc::downgrade(self), self.context.clone(), leader.epoch());
            self.context.runtime.spawn(Box::pin(task));
        }
    }

    /// A node's fault usually affects all its replicas, so only the first one is logged.
    fn warn_about(&self, node: NodeId, problem: &str) {
        if self.context.connections.is_warning_due(node, self.context.clock.now().boottime) {
            let node = self.context.gate.name_of(node);
            tracing::warn!(partition = %self.id, node, "{problem}");
        }
    }

    /// Builds the request that a replica promise this replica's promised epoch, with the
    /// partition's name, descriptor and settings.
    pub(crate) fn begin_message(&self, state: &LogState) -> Message {
        let begin = Begin {
            name: self.stored.name().clone(),
            descriptor: state.fence.descriptor().cloned().expect("a promise has a descriptor"),
            settings: self.stored.settings().to_stored(),
        };
        self.message(state.fence.promised(), Body::Begin(Box::new(begin)))
    }

    /// Handles a reply from another node: passes it to repair, self-election or reconciliation if
    /// one of them is waiting, and otherwise updates that follower's progress.
    pub(crate) fn handle_reply(self: &Rc<Self>, node: NodeId, message: Message) {
        let Message { epoch, body, .. } = message;
        if epoch == Epoch::NONE {
            self.handle_repair_reply(node, body);
            return;
        }
        let body = self.handle_ballot_reply(node, epoch, body);
        let body = body.and_then(|body| self.handle_fetch_reply(node, epoch, body));
        let (Some(body), Some(storage)) = (body, self.context.connection(node).storage()) else {
            return;
        };
        let from = Member { node, storage };
        let has_start = self.handle_start_reply(from, epoch, &body);
        let received = {
            let state = &mut *self.state.borrow_mut();
            let leader = state.role.leader_in(epoch);
            leader.map_or(Received::Ignored, |it| it.receive(from, &body, state.sequencer.points()))
        };
        match received {
            Received::Ignored if !has_start => return,
            // A successor needs the compaction settings, even if this owner fails at once.
            Received::Progress
                if matches!(body, Body::Begun { .. }) && self.stored.needs_keys() =>
            {
                Compactor(self.clone()).announce_to(|member| member == from);
            }
            Received::Ignored | Received::Progress => {}
            Received::Refused(promised) => {
                let partition = self.id;
                self.context.gate.events.post(GateEvent::Refused { partition, epoch, promised });
                self.watch_quorum();
            }
            Received::Retry => self.retry_begin_later(node),
            Received::Offline => {
                let task = watch_offline(Rc::downgrade(self), self.context.clone(), epoch, from);
                self.context.runtime.spawn(Box::pin(task));
                self.warn_about(node, "a replica is offline");
                self.watch_quorum();
            }
        }
        self.process_reports();
    }

    pub(crate) fn retry_begin_later(self: &Rc<Self>, node: NodeId) {
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.context.runtime.sleep(BEGIN_RETRY_AFTER).await;
            if let Some(storage) = log.context.connection(node).storage() {
                log.peer_connected(node, storage);
            }
        }));
    }

    /// Commits, acknowledges and schedules sends after a follower's reply. Steps down if too many
    /// replicas have promised a higher epoch.
    pub(crate) fn process_reports(self: &Rc<Self>) {
        let state = self.state.borrow_mut();
        let ended_by = state.role.leader().and_then(|leader| leader.progress().ended_by());
        let committed_before = state.sequencer.watermarks().committed;
        self.commit_and_acknowledge(state, committed_before);
        if let Some(promised) = ended_by {
            self.lose_epoch(promised);
        }
        self.stored.progress().notify_waiters();
        self.context.schedule_send(self);
    }

    /// Advances the high watermark to the point that is durable on an ack quorum. The first advance
    /// makes the epoch ready, and waits until that quorum has every earlier trim.
    pub(crate) fn commit_by_quorum(self: &Rc<Self>, state: &mut LogState) {
        self.note_changed();
        let durable = state.sequencer.durable_point();
        let Some(leader) = state.role.leader() else { return };
        let Some(point) = leader.progress().committed(durable) else { return };
        let epoch = leader.epoch();
        let point = point.min(durable);
        if point <= state.sequencer.committed_point() && leader.is_ready() {
            return;
        }
        let has_trims = || {
            leader.log_start().is_known()
                && leader.is_trimmed(state.sequencer.watermarks().log_start)
        };
        if !leader.is_ready() && !has_trims() {
            return;
        }
        state.sequencer.commit(point);
        state.fence.confirm_committed();
        if point.epoch == epoch {
            self.clear_lost_tail(state);
        }
        let leader = state.role.leader_mut().expect("this node is the owner");
        if leader.mark_ready() {
            self.status.set_lost_quorum(Epoch::NONE);
            if leader.progress().refused_by().is_some() {
                self.post_refused_later(leader.epoch());
            }
            self.post_ready(state);
        }
        self.context.schedule_watermarks(self);
    }

    /// Reports a rejecting replica again after a delay, because the `Ready` event replaces the
    /// earlier `Refused` event.
    fn post_refused_later(self: &Rc<Self>, epoch: Epoch) {
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.context.runtime.sleep(RECHECK_AFTER).await;
            let state = log.state.borrow();
            let leader = state.role.leader().filter(|leader| leader.epoch() == epoch);
            if let Some(promised) = leader.and_then(|leader| leader.progress().refused_by()) {
                let refused = GateEvent::Refused { partition: log.id, epoch, promised };
                log.context.gate.events.post(refused);
            }
        }));
    }

    fn post_ready(&self, state: &LogState) {
        self.publish(state);
        let leader = state.role.leader().expect("a ready epoch has an owner");
        let descriptor = state.fence.descriptor().cloned().expect("a promise has a descriptor");
        let last = state.sequencer.epochs().entries().iter().rev().take(REPORTED_EPOCHS_MAX).rev();
        self.context.gate.events.post(GateEvent::Ready {
            partition: self.id,
            epoch: leader.epoch(),
            start: leader.start(),
            elected_itself: leader.elected_itself(),
            self_elected: last.map(|it| it.epoch).filter(|epoch| epoch.ballot() > 0).collect(),
            descriptor: Box::new(descriptor),
        });
    }

    /// Queues unsent entries for each follower, within its window and the connection's limit.
    /// Starts catch-up for followers that are behind the tail cache.
    pub(crate) fn send_to_followers(self: &Rc<Self>) {
        let mut behind = Vec::new();
        {
            let mut state = self.state.borrow_mut();
            let state = &mut *state;
            let committed = state.sequencer.committed_point();
            let Some(leader) = state.role.leader_mut() else { return };
            let epoch = leader.epoch();
            let log_start = leader.log_start().target();
            for replica in leader.streaming() {
                self.context.store.memory.want_tail();
                let connection = self.context.connection(replica.member.node);
                while replica.has_window() {
                    if self.context.connections.is_full(&connection) {
                        self.context.connections.push_blocked(self);
                        break;
                    }
                    let Some(chunk) = self.stored.cached_after(replica.sent, None, SEND_BYTES)
                    else {
                        replica.fall_behind();
                        behind.push(replica.member);
                        break;
                    };
                    if chunk.entries.parts.is_empty() && !replica.needs_report {
                        break;
                    }
                    let append = replica.append(chunk.entries, chunk.after, committed, log_start);
                    connection.send(self.message(epoch, Body::Append(append)));
                }
            }
        }
        for member in behind {
            self.catch_up_in_background(member);
        }
    }

    /// Sends the committed point and the log start to followers that have not been told the current
    /// values.
    pub(crate) fn send_watermarks(self: &Rc<Self>) {
        let mut state = self.state.borrow_mut();
        let committed = state.sequencer.committed_point();
        let Some(leader) = state.role.leader_mut() else { return };
        let epoch = leader.epoch();
        let log_start = leader.log_start().target();
        for replica in leader.streaming() {
            if replica.needs_update(committed, log_start) {
                let append = replica.watermarks(committed, log_start);
                let message = self.message(epoch, Body::Append(append));
                self.context.connection(replica.member.node).send(message);
            }
        }
    }

    /// Steps down because so many replicas have promised a higher epoch that this one can commit
    /// nothing more.
    fn lose_epoch(self: &Rc<Self>, promised: Epoch) {
        let led = self.state.borrow().role.leader().map(Leader::epoch);
        self.step_down(&StepDown::Resigned { promised });
        if let Some(epoch) = led {
            let partition = self.id;
            self.context.gate.events.post(GateEvent::Fenced { partition, epoch, promised });
        }

        self.reject_queued(&AppendError::Fenced { promised });
    }
}

/// Reports that the owner cannot reach an ack quorum, and later that it can again. An owner that
/// knows of a successor steps down instead (`PROTOCOL.md` 6).
async fn watch_lost_quorum(log: Weak<PartitionLog>, context: Rc<LogContext>, epoch: Epoch) {
    let mut is_reported = false;
    loop {
        context.runtime.sleep(if is_reported { RECHECK_AFTER } else { QUORUM_LOST_AFTER }).await;
        let Some(log) = log.upgrade() else { return };
        let mut state = log.state.borrow_mut();
        let Some(leader) = state.role.leader_in(epoch) else { return };
        if leader.progress().reaches_quorum() {
            leader.end_watch();
            log.status.set_lost_quorum(Epoch::NONE);
            match leader.progress().refused_by() {
                _ if !is_reported => {}
                // Report the rejection instead of `Ready`: it needs a new term, and only the newest
                // epoch event is kept.
                Some(promised) => {
                    let refused = GateEvent::Refused { partition: log.id, epoch, promised };
                    context.gate.events.post(refused);
                }
                None => log.post_ready(&state),
            }
            return;
        }
        // No leader ends this epoch while the majority is lost, and clients would stay here.
        if let Some(promised) = leader.progress().successor() {
            drop(state);
            log.lose_epoch(promised);
            return;
        }
        if !std::mem::replace(&mut is_reported, true) {
            log.status.set_lost_quorum(epoch);
            context.gate.events.post(GateEvent::CutOff { partition: log.id, epoch });
        }
    }
}

/// Asks an offline replica to begin the epoch until it does. Its node reopens it without a new
/// connection.
async fn watch_offline(
    log: Weak<PartitionLog>,
    context: Rc<LogContext>,
    epoch: Epoch,
    member: Member,
) {
    loop {
        context.runtime.sleep(OFFLINE_RETRY_AFTER).await;
        let Some(log) = log.upgrade() else { return };
        let mut state = log.state.borrow_mut();
        let replica = state.role.leader_in(epoch).and_then(|leader| leader.replica(member));
        if replica.is_none_or(|replica| replica.stage != Stage::Offline) {
            return;
        }
        context.connection(member.node).send(log.begin_message(&state));
    }
}

/// The delay before a new committed point is sent on its own. Usually another append follows sooner
/// and carries it.
const SEND_WATERMARKS_AFTER: Duration = Duration::from_millis(5);

impl LogContext {
    /// Returns the connection to a node, opening it on first use.
    pub(crate) fn connection(self: &Rc<Self>, node: NodeId) -> Rc<PeerConnection> {
        self.connections.connection(node, || Rc::downgrade(self) as Weak<dyn ConnectionOwner>)
    }

    /// Schedules the partition to send to its followers at the end of this loop iteration.
    pub(crate) fn schedule_send(&self, log: &Rc<PartitionLog>) {
        if log.tasks.claim(Task::Send) {
            self.connections.push_sender(log);
            self.store.run_queue.wake();
        }
    }

    /// Lets each scheduled partition send. Called at the end of a loop iteration, so that one
    /// network frame carries all messages for a node.
    pub(crate) fn send_scheduled(&self) {
        if !self.connections.has_senders() {
            return;
        }
        for log in self.connections.take_senders().iter().filter_map(Weak::upgrade) {
            log.tasks.finish(Task::Send);
            log.send_to_followers();
        }
    }

    /// Schedules a watermark update for the partition's followers, unless an append carries it
    /// first.
    pub(crate) fn schedule_watermarks(self: &Rc<Self>, log: &Rc<PartitionLog>) {
        if !log.tasks.claim(Task::AnnounceCommit) || !self.connections.push_announcer(log) {
            return;
        }
        let context = self.clone();
        self.runtime.spawn(Box::pin(async move {
            context.runtime.sleep(SEND_WATERMARKS_AFTER).await;
            for log in context.connections.take_announcers().iter().filter_map(Weak::upgrade) {
                log.tasks.finish(Task::AnnounceCommit);
                log.send_watermarks();
            }
        }));
    }
}

impl ConnectionOwner for LogContext {
    fn address_of(&self, node: NodeId) -> Option<SocketAddr> {
        self.gate.peer(node)
    }

    fn tls(&self) -> Option<Tls> {
        self.gate.tls()
    }

    fn check_peer(&self, node: NodeId, peer: &PeerIdentity) -> Result<(), MemberError> {
        self.gate.check_peer(node, peer)
    }

    fn addresses_changed(&self) -> OwnedNotified {
        self.gate.wait_for_peer_change()
    }

    fn connected(self: Rc<Self>, node: NodeId, storage: StorageId) {
        self.connections.subscribers().iter().for_each(|log| log.peer_connected(node, storage));
    }

    fn disconnected(self: Rc<Self>, node: NodeId) {
        self.connections.subscribers().iter().for_each(|log| log.peer_disconnected(node));
    }

    fn received(self: Rc<Self>, node: NodeId, messages: Vec<Message>) {
        for message in messages {
            if let Some(log) = self.connections.subscriber(&message.partition) {
                log.handle_reply(node, message);
            }
        }
    }

    fn sent(self: Rc<Self>) {
        let blocked = self.connections.take_blocked();
        for log in blocked.iter().filter_map(Weak::upgrade) {
            self.schedule_send(&log);
            log.stored.progress().notify_waiters();
        }
    }
}
