//! The calls with which a transaction's writer and its coordinator use one partition.

use bytes::Bytes;
use palisade_engine_format::RecordBatch;
use palisade_engine_format::id::Epoch;
use palisade_engine_format::transaction::{Decision, TransactionId, control_batch};
use palisade_engine_protocol::{AppendOptions, TransactionTerms};
use tokio::sync::oneshot;

use super::partition::Partition;
use crate::partition::{AppendError, Appended, DueList};
use crate::shard::{Query, Request};

/// Lets a writer append to one partition within a transaction, and keeps its late batches out.
/// Only a broker with a coordinator of its own needs it.
///
/// The writer takes a [ticket](Partition::ticket) *first*, and then has the coordinator confirm
/// that the transaction is undecided and includes the partition. From then on, each batch either
/// precedes the transaction's [end](Partition::end_transaction), or fails with
/// [`TransactionEnded`](AppendError::TransactionEnded) or [`Fenced`](AppendError::Fenced).
#[derive(Clone, Debug)]
pub struct Ticket {
    partition: Partition,
    generation: u32,
}

impl Ticket {
    pub(super) async fn take(partition: &Partition) -> Result<Ticket, AppendError> {
        if partition.has_open_state() {
            return Err(AppendError::HoldsState);
        }
        let named = partition.bound_epoch;
        let (epoch, generation) = ask(partition, |reply| Query::Ticket(named, reply)).await?;
        Ok(Ticket { partition: Partition { bound_epoch: epoch, ..partition.clone() }, generation })
    }

    /// Returns whether the partition would still take a batch of this transaction. A broker asks
    /// this if its client does not say when one transaction follows another.
    pub async fn is_valid_for(&self, id: TransactionId) -> bool {
        let partition = &self.partition;
        let terms = TransactionTerms::Data { number: id.number, ticket: self.generation };
        let is_taken = ask(partition, |reply| Query::TakesData(terms, id.producer, reply)).await;
        matches!(is_taken, Ok(true))
            && [Some(Epoch::NONE), partition.epoch()].contains(&Some(partition.bound_epoch))
    }

    /// Returns a handle whose appends belong to the transaction `number` of their
    /// [producer](AppendOptions::producer).
    #[must_use]
    pub fn for_transaction(self, number: u32) -> Partition {
        let terms = TransactionTerms::Data { number, ticket: self.generation };
        Partition { transaction: Some(terms), ..self.partition }
    }
}

/// Commits an end batch. An abort also moves the earlier ones into a list when that is due.
pub(super) async fn end(
    partition: &Partition,
    id: TransactionId,
    decision: Decision,
) -> Result<Appended, AppendError> {
    if !partition.has_transactions() {
        Ticket::take(partition).await?;
    }
    if decision == Decision::Abort
        && let Some(DueList { batch, below, epoch }) = ask(partition, Query::DueAbortList).await?
    {
        match append(partition, batch, TransactionTerms::List { below }, epoch).await {
            // Only the end may use the reserve. The next list has these aborts too.
            Ok(_) | Err(AppendError::DiskFull { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    let terms = TransactionTerms::End { producer: id.producer, number: id.number, decision };
    append(partition, control_batch(Bytes::new()), terms, partition.bound_epoch).await
}

async fn append(
    partition: &Partition,
    batch: RecordBatch,
    terms: TransactionTerms,
    bound_epoch: Epoch,
) -> Result<Appended, AppendError> {
    let partition = Partition { transaction: Some(terms), bound_epoch, ..partition.clone() };
    partition.append(batch, AppendOptions::default()).await
}

async fn ask<T>(
    partition: &Partition,
    query: impl FnOnce(oneshot::Sender<Result<T, AppendError>>) -> Query,
) -> Result<T, AppendError> {
    partition.check_thread().or(Err(AppendError::OtherThread))?;
    let (reply, answer) = oneshot::channel();
    let request = Request::Query { slot: partition.slot, query: query(reply) };
    partition.shard.send(request);
    answer.await.unwrap_or(Err(AppendError::Closed))
}
