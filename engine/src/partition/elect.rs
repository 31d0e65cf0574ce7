//! Becoming the owner. In a self-election, a successor seals the replica set while the metadata
//! majority is lost (`PROTOCOL.md` 22 to 24). Every elected owner then reconciles its log: it
//! fetches or truncates until the log ends at the winning point (`PROTOCOL.md` 9 and 10).

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use palisade_engine_format::entries::{Entries, Reset};
use palisade_engine_format::id::{Epoch, NodeId, Offset, StorageId};
use palisade_engine_format::rules::Rule;
use palisade_engine_format::{Descriptor, LogPoint, Member, Policy, SuspectFlags};
use palisade_engine_protocol::seal::Answer;
use palisade_engine_protocol::{Append, Body, LeaseRule, SelfElection, Unable, next_ballot};
use palisade_engine_store::{ChangeError, Damage};

use super::api::grant::{GrantOutcome, SelfElectError};
use super::catch_up::NoEntries;
use super::gate::events::GateEvent;
use super::grant::grant_error;
use super::lifecycle::Activation;
use super::log::PartitionLog;
use super::state::role::StepDown;
use super::truncate::TruncationRequest;
use crate::replica::outbox::Outbox;

/// The timeout for the other members' promises.
const SEAL_WAIT: Duration = Duration::from_secs(2);

/// The most bytes in the reply to one fetch.
const FETCH_BYTES: usize = 1 << 20;

/// The timeout for one replica's reply.
const FETCH_WAIT: Duration = Duration::from_secs(1);

/// How often all replicas are asked before the reconciliation gives up. The next constant is the
/// pause between rounds.
const ROUNDS_MAX: u32 = 40;
const ROUND_PAUSE: Duration = Duration::from_millis(50);

/// Why a reconciliation failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReconcileError {
    /// A higher epoch was promised, the epoch was revoked, or the log is offline.
    Ended,
    /// No replica supplied the missing entries.
    NoSource,
    /// The disk is full.
    NoSpace,
    /// The process has no file descriptors left.
    NoDescriptors,
}

/// A replica's reply to a fetch.
enum FetchReply {
    Entries(Entries),
    /// The other replica has trimmed the missing entries, so this log is reset to that log's start.
    Reset(Reset),
}

/// How the log's end relates to the winning point.
enum Gap {
    None,
    /// The log contains the point and has entries after it.
    Beyond,
    /// The point is trimmed here, and an unclean election may have replaced the records there.
    Dropped,
    Missing {
        from: LogPoint,
    },
}

impl PartitionLog {
    /// Promises the next ballot, seals the replica sets, and starts to become the owner. Resolves
    /// once the election is decided; a gate event reports when the epoch is ready.
    pub(crate) async fn self_elect(self: &Rc<Self>) -> Result<GrantOutcome, SelfElectError> {
        let (epoch, descriptor) = self.promise_ballot().await?;
        self.context.connections.subscribe(self.id, self);
        let nodes =
            self.state.borrow().role.election().map(SelfElection::nodes).unwrap_or_default();
        for node in nodes {
            if let Some(storage) = self.context.connection(node).storage() {
                self.request_promise(node, storage);
            }
        }
        let start = {
            let wait = self.context.runtime.sleep(SEAL_WAIT);
            match select(pin!(self.sealed(epoch)), wait).await {
                Either::Left((start, _)) => Some(start),
                Either::Right(_) => None,
            }
        };
        let answers =
            self.state.borrow_mut().role.election_in(epoch).map_or(0, |own| own.answers());
        self.step_down(&StepDown::ElectionOver { epoch });
        let Some(start) = start else {
            return Err(SelfElectError::NotSealed { answers });
        };
        let start = start?;
        let change = self.stored.change().await;
        let promised = {
            let state = self.state.borrow();
            self.check_electable()?;
            state.fence.promised()
        };
        if promised != epoch {
            return Err(SelfElectError::Fenced { promised });
        }
        let drained = change.drain().await.map_err(grant_error)?;
        let activation = Activation { epoch, descriptor, rule: LeaseRule::of(Policy::SelfElect) };
        Ok(self.become_owner(&drained, activation, start, true).await?)
    }

    fn check_electable(&self) -> Result<(), SelfElectError> {
        self.stored.lifecycle().check_open()?;
        if self.state.borrow().fence.suspect_flags() != SuspectFlags::default() {
            return Err(SelfElectError::LogUnknown);
        }
        Ok(())
    }

    /// Durably promises the next ballot, before any other member is asked.
    async fn promise_ballot(self: &Rc<Self>) -> Result<(Epoch, Descriptor), SelfElectError> {
        let change = self.stored.change().await;
        let identity = self.context.identity;
        let own = Member { node: identity.node, storage: identity.storage };
        let (epoch, sets, descriptor) = {
            let state = self.state.borrow();
            self.check_electable()?;
            if self.stored.damage() == Some(Damage::Lost) {
                return Err(SelfElectError::LogUnknown);
            }
            let descriptor =
                state.fence.descriptor().cloned().ok_or(SelfElectError::NoDescriptor)?;
            let promised = state.fence.promised();
            let committed = state.sequencer.committed_point();
            let (epoch, sets) = next_ballot(&descriptor, promised, committed, own)?;
            (epoch, sets, descriptor)
        };
        change
            .promise(epoch, descriptor.clone(), self.stored.settings())
            .await
            .map_err(grant_error)?;
        let mut state = self.state.borrow_mut();
        let own = Answer { member: own, last: state.sequencer.durable_point() };
        state.role.begin_election(SelfElection::new(epoch, sets, own));
        Ok((epoch, descriptor))
    }

    /// Asks a member for its promise, if a self-election is in progress.
    pub(crate) fn request_promise(&self, node: NodeId, storage: StorageId) {
        let state = self.state.borrow();
        let Some(election) = state.role.election() else { return };
        let asked = Member { node, storage };
        let is_member = election.members().any(|member| *member == asked);
        if is_member || !self.context.gate.rules.keeps(Rule::StorageMatched) {
            self.context.connection(node).send(self.begin_message(&state));
        }
    }

    /// Waits until every set is sealed, and returns the winning point.
    async fn sealed(&self, epoch: Epoch) -> Result<LogPoint, SelfElectError> {
        loop {
            let progress = self.stored.progress().notified();
            {
                let state = self.state.borrow();
                let promised = state.fence.promised();
                let election = state.role.election().filter(|own| own.epoch() == epoch);
                let election = election.ok_or(SelfElectError::Fenced { promised })?;
                if let Some(start) = election.outcome(self.context.gate.rules)? {
                    return Ok(start);
                }
            }
            progress.await;
        }
    }

    /// Handles a reply to the ballot. Returns the message if it is not for the election.
    pub(crate) fn handle_ballot_reply(
        self: &Rc<Self>,
        node: NodeId,
        epoch: Epoch,
        body: Body,
    ) -> Option<Body> {
        let mut state = self.state.borrow_mut();
        let Some(election) = state.role.election_in(epoch) else {
            return Some(body);
        };
        match body {
            // A replica with a lost tail may lack committed records, so its promise does not count.
            Body::Begun { has_lost_end: true, .. } => {}
            Body::Begun { last, .. } => {
                let mut member =
                    self.context.connection(node).storage().map(|storage| Member { node, storage });
                if !self.context.gate.rules.keeps(Rule::StorageMatched) {
                    member = election.members().find(|member| member.node == node).copied();
                }
                if let Some(member) = member {
                    election.note_answer(Answer { member, last });
                }
            }
            Body::Refused { promised, .. } => election.note_refusal(promised),
            Body::Unable(Unable::Busy) => self.retry_begin_later(node),
            Body::Unable(Unable::NotBegun | Unable::NotThere | Unable::Offline) => {}
            other => return Some(other),
        }
        drop(state);
        self.stored.progress().notify_waiters();
        None
    }

    /// Reconciles the log to `start` in the background, then writes the marker and starts
    /// replicating.
    pub(crate) fn reconcile_in_background(
        self: &Rc<Self>,
        activation: Activation,
        start: LogPoint,
        elected_itself: bool,
    ) {
        self.context.connections.subscribe(self.id, self);
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let epoch = activation.epoch;
            let begun = match Box::pin(log.reconcile_to(epoch, start)).await {
                Ok(()) => log.begin_epoch(activation, start.end, elected_itself).await,
                failed => failed,
            };
            log.end_reconciliation(epoch, begun);
        }));
    }

    fn end_reconciliation(&self, epoch: Epoch, begun: Result<(), ReconcileError>) {
        self.step_down(&StepDown::Reconciled { epoch, has_failed: begun.is_err() });
        let partition = self.id;
        let event = match begun {
            Ok(()) | Err(ReconcileError::Ended) => return,
            Err(ReconcileError::NoSource) => GateEvent::NoSource { partition, epoch },
            Err(ReconcileError::NoDescriptors) => {
                let reason = "the node is at its limit on open files".to_owned();
                GateEvent::NotBegun { partition, epoch, reason }
            }
            Err(ReconcileError::NoSpace) => {
                GateEvent::NotBegun { partition, epoch, reason: "the disk is full".to_owned() }
            }
        };
        self.context.gate.events.post(event);
    }

    async fn begin_epoch(
        self: &Rc<Self>,
        activation: Activation,
        start: Offset,
        elected_itself: bool,
    ) -> Result<(), ReconcileError> {
        let change = self.stored.change().await;
        if !self.is_reconciling(activation.epoch) {
            return Err(ReconcileError::Ended);
        }
        let drained = change.drain().await.ok().filter(|_| self.is_reconciling(activation.epoch));
        let drained = drained.ok_or(ReconcileError::Ended)?;
        let epoch = activation.epoch;
        if let Err(error) = self.activate(&drained, activation).await {
            return Err(match error {
                ChangeError::DiskFull { .. } => ReconcileError::NoSpace,
                ChangeError::TooFewFiles { .. } => ReconcileError::NoDescriptors,
                _ => ReconcileError::Ended,
            });
        }
        if !self.is_reconciling(epoch) {
            // The epoch was revoked during the disk writes, and the coordinator relies on that
            // revocation.
            if self.state.borrow().role.owns(epoch) {
                self.resign();
            }
            return Err(ReconcileError::Ended);
        }
        self.lead(start, elected_itself);
        Ok(())
    }

    fn is_reconciling(&self, epoch: Epoch) -> bool {
        let state = self.state.borrow();
        state.role.is_reconciling(epoch) && state.fence.promised() == epoch && !self.has_ended()
    }

    /// Fetches, truncates or resets until the log ends exactly at `start`.
    async fn reconcile_to(
        self: &Rc<Self>,
        epoch: Epoch,
        start: LogPoint,
    ) -> Result<(), ReconcileError> {
        let mut from = None;
        loop {
            if !self.is_reconciling(epoch) {
                return Err(ReconcileError::Ended);
            }
            match self.gap(start, from) {
                Gap::None => return Ok(()),
                Gap::Dropped => {
                    self.reset_to(epoch, Reset::default()).await.map_err(reconcile_error)?;
                    from = None;
                }
                Gap::Beyond => {
                    let last = self.state.borrow().sequencer.points().last();
                    self.truncate_to_point(epoch, TruncationRequest { last, at: start })
                        .await
                        .map_err(reconcile_error)?;
                }
                Gap::Missing { from: after } => {
                    let entries = match self.fetch(epoch, after, start).await? {
                        FetchReply::Entries(entries) => entries,
                        FetchReply::Reset(reset) => {
                            self.reset_to(epoch, reset).await.map_err(reconcile_error)?;
                            from = None;
                            continue;
                        }
                    };
                    let before = entries.before;
                    if self.state.borrow().sequencer.points().has(before) {
                        self.append_fetched(epoch, entries).await?;
                        from = None;
                    } else {
                        from = Some(self.state.borrow().sequencer.points().floor(before));
                    }
                }
            }
        }
    }

    fn gap(&self, start: LogPoint, from: Option<LogPoint>) -> Gap {
        let state = self.state.borrow();
        let points = state.sequencer.points();
        if points.last() == start {
            return Gap::None;
        }
        if state.must_reset(start, self) {
            return Gap::Dropped;
        }
        if points.has(start) {
            Gap::Beyond
        } else {
            Gap::Missing { from: from.unwrap_or_else(|| points.floor(start)) }
        }
    }

    /// Asks the other replicas in turn for the entries after `after`.
    async fn fetch(
        self: &Rc<Self>,
        epoch: Epoch,
        after: LogPoint,
        until: LogPoint,
    ) -> Result<FetchReply, ReconcileError> {
        let sources = match self.state.borrow().role.reconciliation() {
            Some(reconciliation) => reconciliation.sources().to_vec(),
            None => return Err(ReconcileError::Ended),
        };
        for _ in 0..ROUNDS_MAX {
            for node in &sources {
                let answer = self.ask(*node, epoch, after, until).await;
                if !self.is_reconciling(epoch) {
                    return Err(ReconcileError::Ended);
                }
                match answer {
                    Some(Body::Fetched(entries)) if !entries.parts.is_empty() => {
                        return Ok(FetchReply::Entries(entries));
                    }
                    Some(Body::Reset { reset, .. }) => return Ok(FetchReply::Reset(reset)),
                    _ => {}
                }
            }
            self.context.runtime.sleep(ROUND_PAUSE).await;
        }
        Err(ReconcileError::NoSource)
    }

    async fn ask(
        self: &Rc<Self>,
        node: NodeId,
        epoch: Epoch,
        after: LogPoint,
        until: LogPoint,
    ) -> Option<Body> {
        let connection = self.context.connection(node);
        connection.storage()?;
        if let Some(reconciliation) = self.state.borrow_mut().role.reconciliation_mut() {
            reconciliation.ask(node);
        }
        connection.send(self.message(epoch, Body::Fetch { after, until }));
        let answered = async {
            loop {
                let progress = self.stored.progress().notified();
                {
                    let mut state = self.state.borrow_mut();
                    let answer = state.role.reconciliation_mut()?.take_answer();
                    if answer.is_some() || connection.storage().is_none() {
                        return answer;
                    }
                }
                progress.await;
            }
        };
        match select(pin!(answered), self.context.runtime.sleep(FETCH_WAIT)).await {
            futures_util::future::Either::Left((answer, _)) => answer,
            futures_util::future::Either::Right(_) => None,
        }
    }

    /// Handles the reply to [`ask`](Self::ask). Returns the message if it is not that reply.
    pub(crate) fn handle_fetch_reply(
        &self,
        node: NodeId,
        epoch: Epoch,
        body: Body,
    ) -> Option<Body> {
        let mut state = self.state.borrow_mut();
        let Some(reconciliation) = state.role.reconciliation_mut() else { return Some(body) };
        let other = reconciliation.receive(node, epoch, body);
        drop(state);
        if other.is_none() {
            self.stored.progress().notify_waiters();
        }
        other
    }

    /// Appends fetched entries through the follower path, and waits until they are durable.
    async fn append_fetched(
        self: &Rc<Self>,
        epoch: Epoch,
        entries: Entries,
    ) -> Result<(), ReconcileError> {
        let closed_outbox = Arc::new(Outbox::default());
        closed_outbox.close();
        let committed = LogPoint::START;
        let log_start = Offset::ZERO;
        let append = Append { number: 0, entries, committed, log_start, wants_report: false };
        self.follow_owner(epoch, append, &closed_outbox);
        loop {
            let progress = self.stored.progress().notified();
            if !self.is_reconciling(epoch) || self.state.borrow().fence.suspect_flags().is_halted {
                return Err(ReconcileError::Ended);
            }
            {
                let state = self.state.borrow();
                if self.stored.lifecycle().no_space().is_some() {
                    return Err(ReconcileError::NoSpace);
                }
                let is_waiting = state.role.follower().is_some_and(|own| own.has_waiting());

                if !is_waiting && state.sequencer.durable_point() == state.sequencer.points().last()
                {
                    return Ok(());
                }
            }
            progress.await;
        }
    }

    /// Serves another replica's fetch: sends the entries after `after` and up to `until`, if this
    /// log has them.
    pub(crate) fn serve_fetch(
        self: &Rc<Self>,
        epoch: Epoch,
        after: LogPoint,
        until: LogPoint,
        outbox: &Arc<Outbox>,
    ) {
        let log = self.clone();
        let outbox = outbox.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let from = {
                let state = log.state.borrow();
                let points = state.sequencer.points();
                let is_out = log.has_ended() || state.fence.suspect_flags().is_halted;
                (points.has(until) && !is_out).then(|| points.floor(after))
            };
            let chunk = match from {
                Some(from) => Some(log.entries_after(from, Some(until), FETCH_BYTES).await),
                None => None,
            };
            let body = match chunk {
                Some(Ok(chunk)) => Body::Fetched(chunk.entries),
                Some(Err(NoEntries::Trimmed { first: to }))
                    if log.state.borrow().fence.is_confirmed() =>
                {
                    let producers =
                        log.state.borrow().sequencer.producers().entries_for_reset(to.end);
                    Body::Reset { number: 0, reset: Reset { to, producers } }
                }
                _ => Body::Unable(Unable::NotThere),
            };
            let mut message = log.message(epoch, body);
            let fence = &log.state.borrow().fence;
            // Marks that have survived an unclean election hold in its generation too.
            if let Body::Fetched(Entries { marks: Some(marks), .. }) = &mut message.body
                && fence.is_confirmed()
            {
                marks.generation = fence.loss_generation();
            }
            outbox.send(message);
        }));
    }
}

fn reconcile_error(error: ChangeError) -> ReconcileError {
    match error {
        ChangeError::DiskFull { .. } => ReconcileError::NoSpace,
        ChangeError::TooFewFiles { .. } => ReconcileError::NoDescriptors,
        _stopped_or_fenced => ReconcileError::Ended,
    }
}
