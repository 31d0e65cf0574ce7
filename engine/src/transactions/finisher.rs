//! The coordinator's background task. It brings each decision to the participants until all have
//! it, aborts the transactions that have exceeded their timeout, and forgets idle ids.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, select};
use futures_util::stream::{self, FuturesUnordered, StreamExt};
use palisade_engine_format::transaction::{Decision, TransactionId};
use palisade_engine_io::runtime::Runtime;
use tokio::sync::{Notify, mpsc, oneshot};

use super::TransactionError;
use super::commit_hold::CommitHold;
use super::coordinator::{Requester, SessionRule, TransactionCoordinator};
use super::endings::{Delivered, Endings, Finished};
use super::ledger::{self, Ledger, TransactionStatus};
use super::participants::Participants;
use super::record::{Phase, Session};
use crate::handles::Partition;
use crate::keyed::table::Table;
use crate::keyed::table_task::{TableHandle, TableTask};
use crate::partition::Freshness;

/// How often timeouts are checked and failed deliveries are repeated, while there is a transaction.
const TICK: Duration = Duration::from_millis(250);
/// How often idle ids are looked for.
const SWEEP_EVERY: Duration = Duration::from_secs(3600);
/// The most ends of one transaction in flight.
const ENDS_AT_ONCE: usize = 1024;

#[derive(Debug)]
pub(super) enum Command {
    /// Deliver the decision of a transaction once it is committed, and report the next attempt.
    Finish { name: String, id: TransactionId, reply: oneshot::Sender<Finished> },
    /// Abort a transaction that its producer has dropped, which may have been the last handle.
    Abandon { coordinator: Box<TransactionCoordinator>, name: String, session: Session },
}

/// What a piece of background work reports.
enum Done {
    Attempt(TransactionId, Delivered, Finished),
    /// An attempt has found its transaction open, because the disk has refused the decision.
    Undecided(String, TransactionId),
    /// The disk has refused the abort of a dropped transaction.
    NotAbandoned(String, Session),
    Tick {
        is_idle: bool,
    },
    Abandoned,
}

pub(super) struct Finisher {
    table: TableHandle,
    log: Partition,
    /// A strong handle would keep the coordinator running for ever.
    commands: mpsc::WeakUnboundedSender<Command>,
    participants: Arc<dyn Participants>,
    hold: Arc<CommitHold>,
    has_work: Arc<Notify>,
    /// When idle ids are next looked for, on CLOCK_BOOTTIME.
    sweep_at: Cell<Duration>,
}

impl Finisher {
    pub(super) fn new(
        coordinator: &TransactionCoordinator,
        participants: Arc<dyn Participants>,
    ) -> Finisher {
        Finisher {
            table: coordinator.table.clone(),
            log: coordinator.log.clone(),
            commands: coordinator.finisher.downgrade(),
            participants,
            hold: coordinator.hold.clone(),
            has_work: coordinator.has_work.clone(),
            sweep_at: Cell::default(),
        }
    }

    pub(super) async fn run(
        self,
        runtime: Rc<dyn Runtime>,
        mut commands: mpsc::UnboundedReceiver<Command>,
    ) {
        let mut endings = Endings::default();
        let mut not_abandoned = BTreeMap::new();
        let mut work = FuturesUnordered::new();
        work.push(self.tick(Box::pin(async {})));
        loop {
            tokio::select! {
                biased;
                _ = self.table.task().closed() => return,
                Some(done) = work.next() => match done {
                    Done::Attempt(id, delivered, finished) => {
                        endings.attempted(id, delivered, &finished);
                        self.hold.wake();
                    }
                    Done::Undecided(name, id) => {
                        if endings.found_undecided(id) {
                            work.push(self.attempt(name, id, Delivered::new()));
                        }
                    }
                    Done::NotAbandoned(name, session) => _ = not_abandoned.insert(name, session),
                    Done::Tick { is_idle } => {
                        for (name, session) in std::mem::take(&mut not_abandoned) {
                            if let Some(coordinator) = self.coordinator() {
                                coordinator.abandon(name, session);
                            }
                        }
                        work.push(self.tick(self.rest(runtime.clone(), is_idle)));
                    }
                    Done::Abandoned => {}
                },
                command = commands.recv() => match command {
                    Some(Command::Finish { name, id, reply }) => {
                        if let Some(delivered) = endings.wait(id, reply) {
                            work.push(self.attempt(name, id, delivered));
                        }
                    }
                    Some(Command::Abandon { coordinator, name, session }) => {
                        work.push(Box::pin(abandon(*coordinator, name, session)));
                    }
                    None => return,
                },
            }
        }
    }

    fn coordinator(&self) -> Option<TransactionCoordinator> {
        let finisher = self.commands.upgrade()?;
        Some(TransactionCoordinator {
            table: self.table.clone(),
            log: self.log.clone(),
            finisher,
            hold: self.hold.clone(),
            has_work: self.has_work.clone(),
        })
    }

    fn attempt(
        &self,
        name: String,
        id: TransactionId,
        mut delivered: Delivered,
    ) -> LocalBoxFuture<'_, Done> {
        Box::pin(async move {
            // The read returns once the decision is committed, after which no owner changes it.
            let asked = name.clone();
            let status =
                self.table.read(Freshness::Known, move |table| Ledger(table).status(&asked));
            let finished = match status.await.flatten() {
                Ok(Some(status)) if status.transaction == id => match status.phase {
                    Phase::Open => return Done::Undecided(name, id),
                    Phase::Ending(decision) => self.deliver(status, decision, &mut delivered).await,
                    Phase::Idle | Phase::Ended(_) => Ok(()),
                },
                Ok(_) => Ok(()),
                Err(error) => Err(error.into()),
            };
            Done::Attempt(id, delivered, finished)
        })
    }

    /// Sends the ends that are missing, and completes the transaction if all have arrived.
    async fn deliver(
        &self,
        TransactionStatus { name, transaction: id, mut participants, .. }: TransactionStatus,
        decision: Decision,
        delivered: &mut Delivered,
    ) -> Finished {
        participants.retain(|participant| !delivered.contains(&participant.id));
        let end = |participant| {
            self.participants.end(participant, id, decision).map(move |ended| (participant, ended))
        };
        let mut ends = stream::iter(&participants).map(end).buffer_unordered(ENDS_AT_ONCE);
        let mut failure = None;
        while let Some((participant, ended)) = ends.next().await {
            match ended {
                Ok(()) => _ = delivered.insert(participant.id),
                Err(cause) => _ = failure.get_or_insert_with(|| (participant.name(), cause.into())),
            }
        }
        if let Some((partition, cause)) = failure {
            return Err(TransactionError::Unfinished { decision, partition, cause });
        }
        // The next request or tick writes this change. If it is lost, the ends are merely repeated.
        let complete = move |task: &mut TableTask| {
            if let Err(error) = ledger::complete(task, &name, id) {
                tracing::warn!(%error, name, "cannot record that a transaction has ended");
            }
        };
        Ok(self.table.post(complete).await?)
    }

    /// Resolves when the next tick is due. Without transactions, that is the next sweep.
    fn rest(&self, runtime: Rc<dyn Runtime>, is_idle: bool) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            if is_idle {
                let until_sweep =
                    self.sweep_at.get().saturating_sub(self.log.clock().now().boottime);
                select(pin!(self.has_work.notified()), runtime.sleep(until_sweep)).await;
            }
            runtime.rest(TICK).await;
        })
    }

    fn tick<'a>(&'a self, rest: LocalBoxFuture<'a, ()>) -> LocalBoxFuture<'a, Done> {
        Box::pin(async move {
            rest.await;
            let mut result = self.continue_unfinished().await;
            let now = self.log.clock().now().boottime;
            if now >= self.sweep_at.get() {
                self.sweep_at.set(now + SWEEP_EVERY);
                result = self.forget_idle().await.and(result);
            }
            if let Err(error) = &result {
                tracing::debug!(%error, "the transactions are checked again at the next tick");
            }
            Done::Tick { is_idle: matches!(result, Ok(0)) }
        })
    }

    /// Aborts the overdue transactions, and has the decided ones delivered. Returns how many were
    /// unfinished.
    async fn continue_unfinished(&self) -> Result<usize, TransactionError> {
        let now = self.log.clock().wall();
        let find_due = move |table: &Table| {
            let mut names = Ledger(table).names(false, "", usize::MAX);
            let unfinished = names.len();
            names.retain(|name| match Ledger(table).record(name) {
                Ok(Some(record)) => record.phase != Phase::Open || record.is_overdue(now),
                Ok(None) | Err(_) => true,
            });
            (unfinished, names)
        };
        let (unfinished, due) = self.table.read(Freshness::Known, find_due).await?;
        let Some(coordinator) = self.coordinator() else { return Ok(unfinished) };
        let expire = |name| {
            coordinator.change(Requester { name, user: None }, |record, _, moment| {
                record.iter_mut().for_each(|record| record.expire(moment));
                Ok(((), Vec::new()))
            })
        };
        let results = stream::iter(due).map(expire).buffer_unordered(ENDS_AT_ONCE);
        results.fold(Ok(unfinished), async |all, result| result.and(all)).await
    }

    async fn forget_idle(&self) -> Finished {
        let now = self.log.clock().wall();
        let mut next = Some(Bytes::new());
        while let Some(after) = next {
            next = self.table.run(move |task| ledger::forget_idle(task, &after, now)).await??;
        }
        Ok(())
    }
}

async fn abandon(coordinator: TransactionCoordinator, name: String, session: Session) -> Done {
    let requester = Requester { name: name.clone(), user: None };
    let abort = async {
        let aborted = coordinator.end(requester, session, Decision::Abort, SessionRule::NewSession);
        aborted.await?.1.wait().await
    };
    match abort.await {
        Err(TransactionError::State(error)) if error.is_disk_full() => {
            return Done::NotAbandoned(name, session);
        }
        Err(error) => tracing::debug!(%error, "a dropped transaction has not ended yet"),
        Ok(()) => {}
    }
    Done::Abandoned
}
