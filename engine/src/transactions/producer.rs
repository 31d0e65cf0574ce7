//! A standalone engine's transactional producer, and its transaction.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use palisade_engine_format::id::{Offset, PartitionId};
use palisade_engine_format::transaction::{Decision, TransactionId};
use palisade_engine_format::{Producer, RecordBatch};
use palisade_engine_protocol::{AppendOptions, Sequences};

use super::coordinator::{Delivery, Joining, Outcome, Renewal, Requester};
use super::participants::Participant;
use super::{Session, TransactionError, Transactions};
use crate::groups::{GroupError, Groups};
use crate::handles::{Append, Appender, Partition};
use crate::partition::{AppendError, Appended};

/// Sequence numbers count records, and wrap at this value; see [`Sequences::CountRecords`].
const SEQUENCE_END: u64 = 1 << 31;

/// Tokio lets a task finish only 128 waits in one turn, but each turn polls all that are ready.
/// Without this limit, the time to include partitions would grow with the square of their number.
const TICKETS_AT_ONCE: usize = 512;

/// Runs the transactions of one transactional id, one at a time. Create one with
/// [`Transactions::producer`].
#[derive(Debug)]
pub struct TransactionalProducer {
    transactions: Transactions,
    requester: Requester,
    session: Session,
    /// The coordinator may have begun a transaction in this session, and has not reported its end.
    has_begun: bool,
}

/// Appends and positions that take effect together, or not at all. Dropping it aborts it.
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
    sequence: u64,
}

impl TransactionalProducer {
    pub(super) fn new(
        transactions: Transactions,
        requester: Requester,
        session: Session,
    ) -> TransactionalProducer {
        TransactionalProducer { transactions, requester, session, has_begun: false }
    }

    /// Begins a transaction. Its timeout runs from its first append or position.
    pub fn begin(&mut self) -> Transaction<'_> {
        Transaction { producer: self, id: None, writers: BTreeMap::new(), is_broken: false }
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
    ) -> Result<(Outcome, Delivery), TransactionError> {
        let coordinator = &self.transactions.coordinator;
        let requester = self.requester.clone();
        let decided =
            coordinator.end(requester, self.session, decision, Renewal::NewSession).await?;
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
        self.start_call()?;
        let appended = self.submit(partition, batch).await?.await;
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
        drop(self.submit(partition, batch).await?);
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
        let (id, name) = groups.storage();
        let known = self.producer.transactions.local.groups.get(id);
        if !known.is_some_and(|known| known.is_same_state(groups)) {
            return Err(TransactionError::Foreign { partition: name.clone() });
        }
        let ticket = groups.ticket();
        let id = self.join(vec![Participant::new(*id, name.stream.clone(), true)]).await?;
        let stored = ticket.for_transaction(id).commit(group, generation, offsets).await;
        if let Err(GroupError::TransactionEnded) = stored {
            self.producer.join(Vec::new(), Joining::Verify).await?;
        }
        stored?;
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
    /// transaction is either committed or aborted everywhere.
    pub async fn commit(mut self) -> Result<(), TransactionError> {
        if let Err(error) = self.flush().await {
            if let Err(failure) = self.abort().await {
                tracing::debug!(%failure, "a failed transaction is aborted in the background");
            }
            return Err(error);
        }
        if self.id.is_none() {
            return Ok(());
        }
        let unknown = |error| match error {
            TransactionError::State(error) if !error.is_disk_full() => {
                TransactionError::Unknown(error)
            }
            error => error,
        };
        let (outcome, delivery) = self.producer.decide(Decision::Commit).await.map_err(unknown)?;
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

    async fn add_writers(&mut self, mut new: Vec<&Partition>) -> Result<(), TransactionError> {
        let engine = &self.producer.transactions.local.engine;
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
            self.writers
                .insert(partition.id(), Writer { appender: handle.appender(), sequence: 0 });
        }
        Ok(())
    }

    async fn submit(
        &mut self,
        partition: &Partition,
        batch: RecordBatch,
    ) -> Result<Append, TransactionError> {
        if !self.writers.contains_key(&partition.id()) {
            self.add_writers(vec![partition]).await?;
        }
        let Session { producer: id, epoch } = self.producer.session;
        let writer = self.writers.get_mut(&partition.id()).expect("it was just added");
        let producer = Producer { id, epoch: epoch.into(), sequence: writer.sequence };
        writer.sequence = (writer.sequence + u64::from(batch.records())) % SEQUENCE_END;
        let options = AppendOptions { producer, ..AppendOptions::default() };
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

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        let TransactionalProducer { transactions, requester, session, has_begun } = &*self.producer;
        if *has_begun {
            transactions.coordinator.abandon(requester.name.clone(), *session);
        }
    }
}
