//! Log reconciliation: a newly elected owner fetches or truncates entries until its log ends
//! exactly at the winning point, then writes its marker (`PROTOCOL.md` 9 and 10).

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select;

use super::entry_source::NoEntries;
use crate::id::{Epoch, NodeId, Offset};
use crate::partition::api::change::ChangeError;
use crate::partition::api::grant::GrantError;
use crate::partition::fencing::events::GateEvent;
use crate::partition::fencing::role::StepDown;
use crate::partition::lifecycle::start::Activation;
use crate::partition::lifecycle::truncate::TruncationRequest;
use crate::partition::log::PartitionLog;
use crate::replica::LogPoint;
use crate::replica::message::{Append, Body, Entries, Reset, Unable};
use crate::replica::outbox::Outbox;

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
        let _changing = self.stored.changing.lock().await;
        if !self.is_reconciling(activation.epoch) {
            return Err(ReconcileError::Ended);
        }
        let _paused = self.stored.pause();
        if self.stored.drain().await.is_err() || !self.is_reconciling(activation.epoch) {
            return Err(ReconcileError::Ended);
        }
        let epoch = activation.epoch;
        if let Err(error) = self.begin_changes(Some(activation)).await {
            return Err(match self.fail_grant(error) {
                GrantError::DiskFull => ReconcileError::NoSpace,
                GrantError::Busy { .. } => ReconcileError::NoDescriptors,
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
        state.role.is_reconciling(epoch)
            && state.fence.promised() == epoch
            && !self.stored.lifecycle.has_ended()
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
        if state.must_reset(start) {
            return Gap::Dropped;
        }
        match points.has(start) {
            true => Gap::Beyond,
            false => Gap::Missing { from: from.unwrap_or_else(|| points.floor(start)) },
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
                let progress = self.stored.progress.notified();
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
            self.stored.progress.notify_waiters();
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
        let (committed, log_start) = (LogPoint::START, Offset::ZERO);
        let append = Append { number: 0, entries, committed, log_start, wants_report: false };
        self.follow_owner(epoch, append, &closed_outbox);
        loop {
            let progress = self.stored.progress.notified();
            if !self.is_reconciling(epoch) || self.state.borrow().fence.suspect_flags().is_halted {
                return Err(ReconcileError::Ended);
            }
            {
                let state = self.state.borrow();
                if self.stored.lifecycle.is_disk_full() {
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
        let (log, outbox) = (self.clone(), outbox.clone());
        self.context.runtime.spawn(Box::pin(async move {
            let from = {
                let state = log.state.borrow();
                let points = state.sequencer.points();
                let is_out =
                    log.stored.lifecycle.is_stopped() || state.fence.suspect_flags().is_halted;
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
                    let producers = log.state.borrow().sequencer.producers().entries_below(to.end);
                    Body::Reset { number: 0, reset: Reset { to, producers } }
                }
                _ => Body::Unable(Unable::NotThere),
            };
            outbox.send(log.message(epoch, body));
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
