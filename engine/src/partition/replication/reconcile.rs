//! Becomes the owner of a set of several: the log is brought to exactly the point that won, then the marker is written
//! (`PROTOCOL.md` 9 and 10).

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select;

use super::entry_source::NoEntries;
use crate::id::{Epoch, NodeId, Offset};
use crate::io::disk::Disk;
use crate::partition::api::change::ChangeError;
use crate::partition::api::grant::GrantError;
use crate::partition::fencing::events::GateEvent;
use crate::partition::fencing::role::StepDown;
use crate::partition::lifecycle::start::TakeUp;
use crate::partition::lifecycle::truncate::DueCut;
use crate::partition::log::PartitionLog;
use crate::replica::LogPoint;
use crate::replica::message::{Append, Body, Entries, Reset, Unable};
use crate::replica::outbox::Outbox;

/// What a replica is asked for at a time.
const FETCH_BYTES: usize = 1 << 20;

/// How long one replica may take to answer.
const FETCH_WAIT: Duration = Duration::from_secs(1);

/// How often all replicas are asked, and the pause in between, before nobody can supply the point.
const ROUNDS_MAX: u32 = 40;
const ROUND_PAUSE: Duration = Duration::from_millis(50);

/// Why the log does not end at the point that won.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unreached {
    /// A higher epoch was promised, or the log takes no part any more.
    Ended,
    /// Nobody has what is missing.
    NoSource,
    /// The disk is full.
    NoRoom,
    /// The process has no file descriptors left.
    NoFiles,
}

/// What a replica supplied to one that lacks entries.
enum Supplied {
    Entries(Entries),
    /// What is missing lies below the log start of the others: it is gone everywhere, or will be.
    Reset(Reset),
}

/// How the log and the point that won stand to each other.
enum Gap {
    None,
    /// The log has the point and goes on behind it.
    Beyond,
    /// The log has dropped what lies there, and it may have been something else.
    Dropped,
    Missing {
        from: LogPoint,
    },
}

impl<D: Disk> PartitionLog<D> {
    /// Brings the log to `start`, then writes the marker and leads.
    pub(crate) fn take_over_in_background(
        self: &Rc<Self>,
        take_up: TakeUp,
        start: LogPoint,
        elected_itself: bool,
    ) {
        self.context.connections.subscribe(self.id, self);
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let epoch = take_up.epoch;
            let begun = match Box::pin(log.reach(epoch, start)).await {
                Ok(()) => log.begin_epoch(take_up, start.end, elected_itself).await,
                unreached => unreached,
            };
            log.end_taking_over(epoch, begun);
        }));
    }

    fn end_taking_over(&self, epoch: Epoch, begun: Result<(), Unreached>) {
        self.step_down(&StepDown::Reconciled { epoch, has_failed: begun.is_err() });
        let partition = self.id;
        let event = match begun {
            Ok(()) | Err(Unreached::Ended) => return,
            Err(Unreached::NoSource) => GateEvent::NoSource { partition, epoch },
            Err(Unreached::NoFiles) => {
                let reason = "the node is at its limit on open files".to_owned();
                GateEvent::NotBegun { partition, epoch, reason }
            }
            Err(Unreached::NoRoom) => {
                GateEvent::NotBegun { partition, epoch, reason: "the disk is full".to_owned() }
            }
        };
        self.context.gate.events.post(event);
    }

    async fn begin_epoch(
        self: &Rc<Self>,
        take_up: TakeUp,
        start: Offset,
        elected_itself: bool,
    ) -> Result<(), Unreached> {
        let _changing = self.changing.lock().await;
        if !self.is_taking_over(take_up.epoch) {
            return Err(Unreached::Ended);
        }
        let _paused = self.pause();
        if self.drain().await.is_err() || !self.is_taking_over(take_up.epoch) {
            return Err(Unreached::Ended);
        }
        let epoch = take_up.epoch;
        if let Err(error) = self.begin_changes(Some(take_up)).await {
            return Err(match self.fail_grant(error) {
                GrantError::DiskFull => Unreached::NoRoom,
                GrantError::Busy { .. } => Unreached::NoFiles,
                _ => Unreached::Ended,
            });
        }
        if !self.is_taking_over(epoch) {
            // It was given back while the disk took its time, and others rely on that.
            if self.state.borrow().role.owns(epoch) {
                self.resign();
            }
            return Err(Unreached::Ended);
        }
        self.lead(start, elected_itself);
        Ok(())
    }

    fn is_taking_over(&self, epoch: Epoch) -> bool {
        let state = self.state.borrow();
        state.role.is_reconciling(epoch)
            && state.fence.promised() == epoch
            && !state.lifecycle.has_ended()
    }

    /// Makes the log end at exactly `start`.
    async fn reach(self: &Rc<Self>, epoch: Epoch, start: LogPoint) -> Result<(), Unreached> {
        let mut from = None;
        loop {
            if !self.is_taking_over(epoch) {
                return Err(Unreached::Ended);
            }
            match self.gap(start, from) {
                Gap::None => return Ok(()),
                Gap::Dropped => {
                    self.reset_to(epoch, Reset::default()).await.map_err(unreached)?;
                    from = None;
                }
                Gap::Beyond => {
                    let last = self.state.borrow().sequencer.points().last();
                    self.cut_to(epoch, DueCut { last, at: start }).await.map_err(unreached)?;
                }
                Gap::Missing { from: after } => {
                    let entries = match self.fetch(epoch, after, start).await? {
                        Supplied::Entries(entries) => entries,
                        Supplied::Reset(reset) => {
                            self.reset_to(epoch, reset).await.map_err(unreached)?;
                            from = None;
                            continue;
                        }
                    };
                    let before = entries.before;
                    if self.state.borrow().sequencer.points().has(before) {
                        self.take_fetched(epoch, entries).await?;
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
        if state.must_begin_anew(start) {
            return Gap::Dropped;
        }
        match points.has(start) {
            true => Gap::Beyond,
            false => Gap::Missing { from: from.unwrap_or_else(|| points.floor(start)) },
        }
    }

    /// Asks one replica after the other for the entries behind `after`.
    async fn fetch(
        self: &Rc<Self>,
        epoch: Epoch,
        after: LogPoint,
        until: LogPoint,
    ) -> Result<Supplied, Unreached> {
        let sources = match self.state.borrow().role.reconciliation() {
            Some(taking) => taking.sources().to_vec(),
            None => return Err(Unreached::Ended),
        };
        for _ in 0..ROUNDS_MAX {
            for node in &sources {
                let answer = self.ask(*node, epoch, after, until).await;
                if !self.is_taking_over(epoch) {
                    return Err(Unreached::Ended);
                }
                match answer {
                    Some(Body::Fetched(entries)) if !entries.parts.is_empty() => {
                        return Ok(Supplied::Entries(entries));
                    }
                    Some(Body::Reset { reset, .. }) => return Ok(Supplied::Reset(reset)),
                    _ => {}
                }
            }
            self.context.runtime.sleep(ROUND_PAUSE).await;
        }
        Err(Unreached::NoSource)
    }

    async fn ask(
        self: &Rc<Self>,
        node: NodeId,
        epoch: Epoch,
        after: LogPoint,
        until: LogPoint,
    ) -> Option<Body> {
        let link = self.context.link(node);
        link.storage()?;
        if let Some(taking) = self.state.borrow_mut().role.reconciliation_mut() {
            taking.ask(node);
        }
        link.send(self.message(epoch, Body::Fetch { after, until }));
        let answered = async {
            loop {
                let progress = self.progress.notified();
                {
                    let mut state = self.state.borrow_mut();
                    let answer = state.role.reconciliation_mut()?.take_answer();
                    if answer.is_some() || link.storage().is_none() {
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

    /// Takes the answer to [`ask`](Self::ask); gives back what is for the owner of an epoch.
    pub(crate) fn hear_to_take_over(&self, node: NodeId, epoch: Epoch, body: Body) -> Option<Body> {
        let mut state = self.state.borrow_mut();
        let Some(taking) = state.role.reconciliation_mut() else { return Some(body) };
        let other = taking.receive(node, epoch, body);
        drop(state);
        if other.is_none() {
            self.progress.notify_waiters();
        }
        other
    }

    /// Appends what was fetched as a follower would, and waits until it is durable.
    async fn take_fetched(
        self: &Rc<Self>,
        epoch: Epoch,
        entries: Entries,
    ) -> Result<(), Unreached> {
        let to_nobody = Arc::new(Outbox::default());
        to_nobody.close();
        let (committed, log_start) = (LogPoint::START, Offset::ZERO);
        let append = Append { number: 0, entries, committed, log_start, asks: false };
        self.follow_owner(epoch, append, &to_nobody);
        loop {
            let progress = self.progress.notified();
            if !self.is_taking_over(epoch) || self.state.borrow().fence.doubt().is_halted {
                return Err(Unreached::Ended);
            }
            {
                let state = self.state.borrow();
                if state.lifecycle.no_room().is_some() {
                    return Err(Unreached::NoRoom);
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

    /// Gives another replica the entries behind `after`, up to `until`, if this one has them.
    pub(crate) fn supply(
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
                let is_out = state.lifecycle.is_stopped() || state.fence.doubt().is_halted;
                (points.has(until) && !is_out).then(|| points.floor(after))
            };
            let piece = match from {
                Some(from) => Some(log.entries_after(from, Some(until), FETCH_BYTES).await),
                None => None,
            };
            let body = match piece {
                Some(Ok(piece)) => Body::Fetched(piece.entries),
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

fn unreached(error: ChangeError) -> Unreached {
    match error {
        ChangeError::DiskFull { .. } => Unreached::NoRoom,
        ChangeError::TooFewFiles { .. } => Unreached::NoFiles,
        _stopped_or_fenced => Unreached::Ended,
    }
}
