//! A standalone engine's transactional producer, and its transaction.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use palisade_engine_format::id::{Epoch, Offset, PartitionId};
use palisade_engine_format::transaction::{Decision, TransactionId};
use palisade_engine_format::{Producer, RecordBatch};
use palisade_engine_protocol::{AppendOptions, Sequences};

use super::coordinator::{Joining, Outcome, PendingEnd, Requester, SessionRule};
use super::participants::Participant;
use super::{Session, TransactionError, Transactions};
use crate::groups::{GroupError, Groups};
use crate::handles::{Append, Appender, Partition};
use crate::keyed::{KeyedState, StateBatch};
use crate::partition::{AppendError, Appended, Isolation};

/// Sequence numbers count records, and wrap at this value; see [`Sequences::CountRecords`].
const SEQUENCE_END: u64 = 1 << 31;

/// Tokio lets a task finish only 128 waits in one turn, but each turn polls all that are ready.
/// Without this limit, the time to include partitions would grow with the square of their number.
const TICKETS_AT_ONCE: usize = 512;

/// Runs the transactions of one transactional id, one at a time. Create one with
/// [`Engine::producer`](crate::Engine::producer).
#[derive(Debug)]
pub struct TransactionalProducer {
    transactions: Transactions,
    requester: Requester,
    session: Session,
    /// The coordinator may have begun a transaction in this session, and has not reported its end.
    has_begun: bool,
    /// How the last transaction ends. `None` while only the coordinator knows that.
    outcome: Option<Decision>,
}

/// Appends, changes of keyed state and positions that take effect together, or not at all. Dropping it aborts it.
#[derive(Debug)]
#[must_use = "a transaction that is dropped is aborted"]
pub struct Transaction<'a> {
    producer: &'a mut TransactionalProducer,
    /// `None` until the coordinator has begun the transaction.
    id: Option<TransactionId>,
    writers: BTreeMap<PartitionId, Writer>,
    /// A call is running, has failed or was cancelled.
    is_broken: bool,
}

#[derive(Debug)]
struct Writer {
    appender: Appender,
    /// The epoch to which the appender is bound.
    epoch: Option<Epoch>,
    sequence: u64,
}

impl TransactionalProducer {
    pub(super) fn new(
        transactions: Transactions,
        requester: Requester,
        session: Session,
    ) -> TransactionalProducer {
        TransactionalProducer {
            transactions,
            requester,
            session,
            has_begun: false,
            outcome: Some(Decision::Abort),
        }
    }

    /// Begins a transaction. Its timeout runs from its first append or position.
    pub fn begin(&mut self) -> Transaction<'_> {
        self.outcome = Some(Decision::Abort);
        Transaction { producer: self, id: None, writers: BTreeMap::new(), is_broken: false }
    }

    /// Returns how the last transaction has ended, for example after its commit was cancelled or has
    /// failed. A transaction that is still undecided is aborted. After `Commit`, readers see it.
    ///
    /// # Errors
    ///
    /// [`TransactionError::Fenced`] if a successor has taken over, or an error of a commit. The call
    /// may be repeated.
    #[expect(clippy::missing_panics_doc, reason = "the panic guards an invariant of this type")]
    pub async fn outcome(&mut self) -> Result<Decision, TransactionError> {
        if self.has_begun {
            let (decided, _) = self.decide(Decision::Abort).await?;
            self.outcome.get_or_insert(decided.decision);
        }
        self.transactions.coordinator.delivery(self.requester.clone()).await?.wait().await?;
        Ok(self.outcome.expect("only a transaction that has begun is undecided"))
    }

    async fn join(
        &self,
        participants: Vec<Participant>,
        joining: Joining,
    ) -> Result<TransactionId, TransactionError> {
        let coordinator = &self.transactions.coordinator;
        coordinator.join(self.requester.clone(), self.session, participants, joining).await
    }

    async fn decide(
        &mut self,
        decision: Decision,
    ) -> Result<(Outcome, PendingEnd), TransactionError> {
        let coordinator = &self.transactions.coordinator;
        let requester = self.requester.clone();
        let decided =
            coordinator.end(requester, self.session, decision, SessionRule::NewSession).await?;
        self.session = decided.0.next;
        self.has_begun = false;
        Ok(decided)
    }
}

impl Transaction<'_> {
    /// Adds partitions to the transaction with one durable write. Without this call, the first
    /// append to each partition waits for a write of its own.
    ///
    /// # Errors
    ///
    /// As for [`append`](Self::append).
    pub async fn include<'p>(
        &mut self,
        partitions: impl IntoIterator<Item = &'p Partition>,
    ) -> Result<(), TransactionError> {
        self.start_call()?;
        self.add_writers(partitions.into_iter().collect()).await?;
        self.is_broken = false;
        Ok(())
    }

    /// Appends a batch, and returns its offset once it is durable.
    ///
    /// # Errors
    ///
    /// [`TransactionError::Fenced`], [`TransactionError::Expired`], or another variant. The
    /// transaction can then only be aborted.
    pub async fn append(
        &mut self,
        partition: &Partition,
        batch: RecordBatch,
    ) -> Result<Appended, TransactionError> {
        self.append_expecting(partition, None, batch).await
    }

    /// Like [`append`](Self::append), but only if the partition has no record from `expected` on.
    /// Pass the offset after the last record that you have read: the gaps that transactions have left
    /// since do not count. Use the batch's offset from the result.
    ///
    /// # Errors
    ///
    /// [`AppendError::OffsetMismatch`] if another writer was first, even in a transaction that is
    /// still open. The others are those of [`append`](Self::append).
    pub async fn append_at(
        &mut self,
        partition: &Partition,
        expected: Offset,
        batch: RecordBatch,
    ) -> Result<Appended, TransactionError> {
        self.append_expecting(partition, Some(expected), batch).await
    }

    async fn append_expecting(
        &mut self,
        partition: &Partition,
        expected: Option<Offset>,
        batch: RecordBatch,
    ) -> Result<Appended, TransactionError> {
        self.start_call()?;
        let appended = self.submit(partition, expected, batch).await?.await;
        let appended = self.explain(appended).await?;
        self.is_broken = false;
        Ok(appended)
    }

    /// Like [`append`](Self::append), but keeps many batches in flight, as an [`Appender`] does.
    /// The commit waits for them.
    ///
    /// # Errors
    ///
    /// As for [`append`](Self::append). The error may be that of an earlier batch.
    pub async fn send(
        &mut self,
        partition: &Partition,
        batch: RecordBatch,
    ) -> Result<(), TransactionError> {
        self.start_call()?;
        drop(self.submit(partition, None, batch).await?);
        self.is_broken = false;
        Ok(())
    }

    /// Stores a group's next offsets to read, as [`Groups::commit`] does, if the transaction
    /// commits.
    ///
    /// # Errors
    ///
    /// As for [`append`](Self::append). [`GroupError::Fenced`] means that another consumer has
    /// taken over.
    pub async fn store(
        &mut self,
        groups: &Groups,
        group: &str,
        generation: u64,
        offsets: impl IntoIterator<Item = (u32, Offset)>,
    ) -> Result<(), TransactionError> {
        self.start_call()?;
        let offsets = offsets.into_iter().collect();
        let ticket = groups.ticket();
        let id = self.include_state(groups.partition()).await?;
        let stored = ticket.for_transaction(id).commit(group, generation, offsets).await;
        if let Err(GroupError::TransactionEnded) = stored {
            self.producer.join(Vec::new(), Joining::Verify).await?;
        }
        stored?;
        self.is_broken = false;
        Ok(())
    }

    /// Applies a batch to keyed state, if the transaction commits. Its conditions are checked now,
    /// and see the transaction's earlier writes. Until the transaction ends, other callers read the
    /// old values, and cannot change a key that the batch names.
    ///
    /// All writes of one transaction to one state must fit into one
    /// [batch](crate::keyed::BATCH_BYTES_MAX), in which each call takes about 1 KiB more.
    ///
    /// # Errors
    ///
    /// [`TransactionError::Write`], and those of [`append`](Self::append).
    pub async fn write(
        &mut self,
        state: &KeyedState,
        batch: StateBatch,
    ) -> Result<(), TransactionError> {
        self.start_call()?;
        let ticket = state.ticket();
        let id = self.include_state(state.partition()).await?;
        if !state.defer(id, ticket, batch).await.map_err(TransactionError::Write)? {
            self.producer.join(Vec::new(), Joining::Verify).await?;
            return Err(AppendError::TransactionEnded.into());
        }
        self.is_broken = false;
        Ok(())
    }

    /// Commits the transaction, and returns once readers see it in every partition, unless another
    /// transaction holds them back.
    ///
    /// # Errors
    ///
    /// The transaction is aborted, unless the error says that it
    /// [may have committed](TransactionError::may_have_committed). If the future is dropped, the
    /// transaction is either committed or aborted everywhere, and
    /// [`TransactionalProducer::outcome`] tells which.
    pub async fn commit(mut self) -> Result<(), TransactionError> {
        if let Err(error) = self.flush().await {
            if let Err(failure) = self.abort().await {
                tracing::debug!(%failure, "a failed transaction is aborted in the background");
            }
            return Err(error);
        }
        if self.id.is_none() {
            self.producer.outcome = Some(Decision::Commit);
            return Ok(());
        }
        let unknown = |error| match error {
            TransactionError::State(error) if !error.is_disk_full() => {
                TransactionError::Unknown(error)
            }
            error => error,
        };
        self.producer.outcome = None;
        let (outcome, delivery) = self.producer.decide(Decision::Commit).await.map_err(unknown)?;
        self.producer.outcome = Some(outcome.decision);
        match outcome.decision {
            Decision::Commit => delivery.wait().await.map_err(unknown),
            Decision::Abort => Err(TransactionError::Expired),
        }
    }

    /// Aborts the transaction, and returns once it holds back no reader.
    ///
    /// # Errors
    ///
    /// The transaction never commits, but may hold readers back until the cause is gone. After
    /// [`TransactionError::Fenced`], the producer must stop.
    pub async fn abort(self) -> Result<(), TransactionError> {
        if !self.producer.has_begun {
            return Ok(());
        }
        let (outcome, delivery) = self.producer.decide(Decision::Abort).await?;
        // A commit can only be that of the previous transaction, whose caller has been told.
        if outcome.decision == Decision::Abort { delivery.wait().await } else { Ok(()) }
    }

    /// The call must clear the flag when it succeeds, so that a cancelled one counts as failed.
    fn start_call(&mut self) -> Result<(), TransactionError> {
        if std::mem::replace(&mut self.is_broken, true) {
            return Err(TransactionError::EarlierFailed);
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), TransactionError> {
        self.start_call()?;
        let mut flushed = Ok(());
        for writer in self.writers.values_mut() {
            flushed = flushed.and(writer.appender.flush().await);
        }
        self.explain(flushed).await
    }

    async fn join(
        &mut self,
        participants: Vec<Participant>,
    ) -> Result<TransactionId, TransactionError> {
        if self.id.is_none() && self.producer.has_begun {
            // The previous transaction was dropped, or its end has failed.
            self.producer.decide(Decision::Abort).await?;
        }
        self.producer.has_begun = true;
        let id = self.producer.join(participants, Joining::Begin).await?;
        Ok(*self.id.insert(id))
    }

    /// Adds the partition of groups or of keyed state.
    async fn include_state(&mut self, log: &Partition) -> Result<TransactionId, TransactionError> {
        if !self.producer.transactions.engine.holds(log) {
            return Err(TransactionError::Foreign { partition: log.name().clone() });
        }
        self.join(vec![Participant::new(log.id(), log.name().stream.clone(), true)]).await
    }

    async fn add_writers(&mut self, mut new: Vec<&Partition>) -> Result<(), TransactionError> {
        let engine = &self.producer.transactions.engine;
        if let Some(foreign) = new.iter().find(|partition| !engine.holds(partition)) {
            return Err(TransactionError::Foreign { partition: foreign.name().clone() });
        }
        new.retain(|partition| !self.writers.contains_key(&partition.id()));
        if new.is_empty() {
            return Ok(());
        }
        let mut tickets = Vec::new();
        for some in new.chunks(TICKETS_AT_ONCE) {
            tickets.extend(try_join_all(some.iter().map(|partition| partition.ticket())).await?);
        }
        let participant =
            |it: &&Partition| Participant::new(it.id(), it.name().stream.clone(), false);
        let id = self.join(new.iter().map(participant).collect()).await?;
        for (partition, ticket) in new.into_iter().zip(tickets) {
            let handle = ticket.for_transaction(id.number).with_sequences(Sequences::CountRecords);
            let writer = Writer { appender: handle.appender(), epoch: handle.fence(), sequence: 0 };
            self.writers.insert(partition.id(), writer);
        }
        Ok(())
    }

    async fn submit(
        &mut self,
        partition: &Partition,
        expected: Option<Offset>,
        batch: RecordBatch,
    ) -> Result<Append, TransactionError> {
        if !self.writers.contains_key(&partition.id()) {
            self.add_writers(vec![partition]).await?;
        }
        let expected_offset = match expected {
            Some(expected) => Some(after_gaps(partition, expected).await),
            None => None,
        };
        let Session { producer: id, epoch } = self.producer.session;
        let writer = self.writers.get_mut(&partition.id()).expect("it was just added");
        // The partition may have joined through another handle. A sync checks this one's fence.
        if partition.fence().is_some_and(|bound| Some(bound) != writer.epoch) {
            partition.sync().await?;
        }
        let producer = Producer { id, epoch: epoch.into(), sequence: writer.sequence };
        writer.sequence = (writer.sequence + u64::from(batch.records())) % SEQUENCE_END;
        let options = AppendOptions { producer, expected_offset, ..AppendOptions::default() };
        let submitted = writer.appender.append(batch, options).await;
        self.explain(submitted).await
    }

    /// Asks the coordinator why a partition has seen the end of this transaction.
    async fn explain<T>(&self, result: Result<T, AppendError>) -> Result<T, TransactionError> {
        if let Err(AppendError::TransactionEnded | AppendError::ProducerFenced { .. }) = result {
            self.producer.join(Vec::new(), Joining::Verify).await?;
        }
        Ok(result?)
    }
}

/// Returns the stable offset if readers see no record from `offset` up to it, and otherwise `offset`.
/// The append compares the result with the log end, so a failed read can only make it refuse.
async fn after_gaps(partition: &Partition, offset: Offset) -> Offset {
    let stable = partition.stable_offset();
    let mut records = partition.clone().with_isolation(Isolation::Stable).records(offset..stable);
    if offset < stable && records.next().await.is_none() { stable } else { offset }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        let TransactionalProducer { transactions, requester, session, has_begun, .. } =
            &*self.producer;
        if *has_begun {
            transactions.coordinator.abandon(requester.name.clone(), *session);
        }
    }
}
