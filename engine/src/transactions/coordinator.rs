//! The coordinator of the transactional ids in one partition's keyed state, for a standalone engine
//! or a node of a cluster. It has no stable API.
//!
//! Each answer is sent only after the state that it reports is committed, and the owner confirmed.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::transaction::{Decision, TransactionId};
use tokio::sync::{Notify, mpsc, oneshot};

use super::commit_hold::{CommitHold, Held};
use super::endings::Finished;
use super::finisher::{Command, Finisher};
use super::ledger::{self, Ledger, TransactionStatus};
use super::participants::Participant;
pub use super::participants::Participants;
pub use super::record::{Joining, Outcome, SessionRule};
use super::record::{Moment, Phase, Record, Session};
use super::{ID_BYTES_MAX, TIMEOUT_MAX, TransactionError};
use crate::handles::Partition;
use crate::keyed::StateError;
use crate::keyed::entry::Purpose;
use crate::keyed::table::Table;
use crate::keyed::table_task::{TableHandle, TableTask};
use crate::partition::Freshness;

/// A handle to a coordinator, which runs until it is closed or its last handle is dropped.
#[derive(Clone, Debug)]
pub struct TransactionCoordinator {
    pub(super) table: TableHandle,
    pub(super) log: Partition,
    /// It has one command for each request in flight.
    pub(super) finisher: mpsc::UnboundedSender<Command>,
    pub(super) hold: Arc<CommitHold>,
    /// Notified when a transaction is unfinished, because the finisher rests while none is.
    pub(super) has_work: Arc<Notify>,
}

/// Who makes a request.
#[derive(Clone, Debug)]
pub struct Requester {
    /// The transactional id.
    pub name: String,
    /// `None` may use any id. A user may use its own ids, and those that belong to no user.
    pub user: Option<String>,
}

/// Lets the caller wait until a decision has reached all participants.
#[derive(Debug)]
pub struct PendingEnd(Option<oneshot::Receiver<Finished>>);

impl PendingEnd {
    /// Waits for the next attempt.
    pub async fn wait(self) -> Result<(), TransactionError> {
        match self.0 {
            Some(finished) => finished.await.unwrap_or(Err(StateError::Closed.into())),
            None => Ok(()),
        }
    }

    /// Like [`wait`](Self::wait), for a caller that is about to begin the next transaction.
    pub async fn wait_for_previous(self) -> Result<(), TransactionError> {
        self.wait().await.map_err(|error| match error {
            TransactionError::Unfinished { partition, cause, .. } => {
                TransactionError::PreviousUnfinished { partition, cause }
            }
            error => error,
        })
    }
}

/// What a request to join has found.
enum Joined {
    Open(TransactionId),
    /// It must wait for the end of this earlier transaction.
    After(TransactionId),
}

/// The result of a rule: its answer, and the changes beside those of the record.
type Ruled<T> = Result<(T, Vec<(Vec<u8>, Option<Vec<u8>>)>), TransactionError>;

impl TransactionCoordinator {
    /// Loads the state, and goes on with the transactions that it has.
    pub async fn open(
        log: Partition,
        participants: Arc<dyn Participants>,
    ) -> Result<TransactionCoordinator, StateError> {
        let table = TableHandle::start(&log, Purpose::Transactions).await?;
        let (finisher, commands) = mpsc::unbounded_channel();
        let hold = Arc::new(CommitHold::new(table.clone(), log.clone()));
        let coordinator =
            TransactionCoordinator { table, log, finisher, hold, has_work: Arc::default() };
        let finisher = Finisher::new(&coordinator, participants);
        coordinator.log.spawn(move |runtime| finisher.run(runtime, commands));
        Ok(coordinator)
    }

    /// Fences the id's previous producer, and ends its transaction. See `Record::restart` for
    /// `own`. A new id belongs to `owner`, which is empty without authentication. The requester
    /// takes over an id that belongs to no user, or to one for whom `is_deleted` holds.
    pub async fn start_producer(
        &self,
        requester: Requester,
        timeout: Duration,
        own: Option<Session>,
        owner: String,
        is_deleted: impl FnOnce(&str) -> bool + Send + 'static,
    ) -> Result<(Session, PendingEnd), TransactionError> {
        if !(1..=ID_BYTES_MAX).contains(&requester.name.len()) {
            return Err(TransactionError::BadId);
        }
        if !(Duration::from_millis(1)..=TIMEOUT_MAX).contains(&timeout) {
            return Err(TransactionError::BadTimeout);
        }
        let Requester { name, user } = requester;
        self.change(Requester { name, user: None }, move |record, _, moment| {
            if let (Some(record), Some(user)) = (record.as_mut(), &user)
                && record.user != *user
            {
                if !record.user.is_empty() && !is_deleted(&record.user) {
                    return Err(TransactionError::OtherUser);
                }
                record.user.clone_from(user);
            }
            let record = match record {
                Some(record) => record.restart(own, timeout, moment).map(|()| record)?,
                none => none.insert(Record::new(owner, timeout, moment)),
            };
            Ok((record.session, Vec::new()))
        })
        .await
    }

    /// Confirms that the session's transaction is undecided and has these participants, and returns
    /// it. The request first waits for the end of the previous transaction.
    pub async fn join(
        &self,
        requester: Requester,
        session: Session,
        participants: Vec<Participant>,
        joining: Joining,
    ) -> Result<TransactionId, TransactionError> {
        let participants = Arc::new(participants);
        let mut delivered = None;
        loop {
            let participants = participants.clone();
            let joined = self.change(requester.clone(), move |record, ledger, moment| {
                let record = record.as_mut().ok_or(TransactionError::Fenced)?;
                if matches!(record.phase, Phase::Ending(_))
                    && (session, joining) == (record.session, Joining::Begin)
                {
                    return Ok((Joined::After(record.transaction), Vec::new()));
                }
                record.join(session, joining, moment.now)?;
                let added = ledger.adding(record.transaction, &participants)?;
                if joining == Joining::Verify && !added.is_empty() {
                    return Err(TransactionError::NotOpen);
                }
                Ok((Joined::Open(record.transaction), added))
            });
            match joined.await? {
                (Joined::Open(id), _) => return Ok(id),
                // The disk has refused its completion. This write succeeds, or reports the refusal.
                (Joined::After(previous), _) if delivered == Some(previous) => {
                    let name = requester.name.clone();
                    self.table.run(move |task| ledger::complete(task, &name, previous)).await??;
                }
                (Joined::After(previous), delivery) => {
                    delivery.wait_for_previous().await?;
                    delivered = Some(previous);
                }
            }
        }
    }

    /// Decides the session's transaction. After [`TransactionError::State`], the decision may have
    /// been stored. A commit waits while a backup [holds](Self::hold_commits) it.
    pub async fn end(
        &self,
        requester: Requester,
        session: Session,
        decision: Decision,
        renewal: SessionRule,
    ) -> Result<(Outcome, PendingEnd), TransactionError> {
        loop {
            let hold = self.hold.clone();
            let decided = self.change(requester.clone(), move |record, _, moment| {
                let record = record.as_mut().ok_or(TransactionError::Fenced)?;
                let commits = (decision, record.phase) == (Decision::Commit, Phase::Open);
                if commits && !hold.admit_commit() {
                    return Ok((None, Vec::new()));
                }
                Ok((Some(record.decide(session, decision, renewal, moment)?), Vec::new()))
            });
            if let (Some(outcome), delivery) = decided.await? {
                return Ok((outcome, delivery));
            }
            self.hold.wait().await?;
        }
    }

    /// Makes new commits wait for at most `length`, while a backup takes its cut. A `length` of
    /// zero ends the hold.
    pub async fn hold_commits(&self, length: Duration) -> Result<Held, StateError> {
        self.hold.hold(length).await
    }

    /// Aborts a transaction for an operator and fences its producer, unless the transaction is
    /// decided. Returns the decision that holds, or `None` if the coordinator no longer knows it.
    pub async fn abort(
        &self,
        requester: Requester,
        id: TransactionId,
    ) -> Result<(Option<Decision>, PendingEnd), TransactionError> {
        self.change(requester, move |record, _, moment| {
            Ok((record.as_mut().and_then(|record| record.abort(id, moment)), Vec::new()))
        })
        .await
    }

    /// Lets the caller wait for the end of the id's last transaction, if that is decided.
    pub(super) async fn delivery(
        &self,
        requester: Requester,
    ) -> Result<PendingEnd, TransactionError> {
        Ok(self.change(requester, |_, _, _| Ok(((), Vec::new()))).await?.1)
    }

    /// Hands an id over to a user. Returns whether the id exists.
    pub async fn assign(&self, name: String, owner: String) -> Result<bool, TransactionError> {
        let assigned = self.change(Requester { name, user: None }, move |record, _, _| {
            let Some(record) = record else { return Ok((false, Vec::new())) };
            record.user = owner;
            Ok((true, Vec::new()))
        });
        Ok(assigned.await?.0)
    }

    /// Aborts the session's transaction in the background, as soon as the disk has space for that.
    pub(super) fn abandon(&self, name: String, session: Session) {
        // A coordinator that has closed aborts the transaction when it is opened again.
        let coordinator = Box::new(self.clone());
        drop(self.finisher.send(Command::Abandon { coordinator, name, session }));
    }

    pub async fn describe(&self, name: String) -> Result<Option<TransactionStatus>, StateError> {
        self.table.read(Freshness::Latest, move |table| Ledger(table).status(&name)).await?
    }

    /// Returns a page of the ids after `after`: all of them, or those with an unfinished
    /// transaction.
    pub async fn list(
        &self,
        is_all: bool,
        after: String,
        count_max: usize,
    ) -> Result<Vec<TransactionStatus>, StateError> {
        let list = move |table: &Table| {
            let names = Ledger(table).names(is_all, &after, count_max);
            names.iter().filter_map(|name| Ledger(table).status(name).transpose()).collect()
        };
        self.table.read(Freshness::Latest, list).await?
    }

    /// Waits until the state has closed, and returns the reason.
    pub async fn closed(&self) -> StateError {
        self.table.task().closed().await
    }

    pub async fn close(&self) {
        self.table.task().close().await;
    }

    /// Applies a rule to an id's record, and stores the result. If the transaction is then ending,
    /// the finisher learns that even if the caller has gone.
    pub(super) async fn change<T: Send + 'static>(
        &self,
        Requester { name, user }: Requester,
        rule: impl FnOnce(&mut Option<Record>, Ledger<'_>, Moment) -> Ruled<T> + Send + 'static,
    ) -> Result<(T, PendingEnd), TransactionError> {
        let finisher = self.finisher.clone();
        let has_work = self.has_work.clone();
        let moment = self.moment();
        let job = move |task: &mut TableTask| {
            let ledger = Ledger(task.table());
            let before = ledger.record(&name)?;
            let owned = before.as_ref().filter(|record| !record.user.is_empty());
            if owned.zip(user).is_some_and(|(record, user)| record.user != user) {
                return Err(TransactionError::OtherUser);
            }
            let mut record = before.clone();
            let (answer, mut changes) = rule(&mut record, ledger, moment)?;
            let Some(record) = record else { return Ok((answer, PendingEnd(None))) };
            changes.extend(ledger.replacing(&name, before.as_ref(), &record));
            ledger::write(task, &changes, moment.now, moment.fresh_producer)?;
            if record.is_unfinished() {
                has_work.notify_one();
            }
            let finished = matches!(record.phase, Phase::Ending(_)).then(|| {
                let (reply, finished) = oneshot::channel();
                // Without the finisher, the reply is dropped and reads as `Closed`.
                drop(finisher.send(Command::Finish { name, id: record.transaction, reply }));
                finished
            });
            Ok((answer, PendingEnd(finished)))
        };
        self.table.run(job).await?
    }

    pub(super) fn moment(&self) -> Moment {
        // Kafka's ids are the engine's minus one, and must be positive `i64`s.
        let random = u64::try_from(self.log.random_u128() >> 66).expect("it has 62 bits");
        Moment { now: self.log.clock().wall(), fresh_producer: random + 1 }
    }
}
