//! Transactions for a program without an executor.

use std::time::Duration;

use palisade_engine_format::RecordBatch;
use palisade_engine_format::id::Offset;

use super::{Engine, Partition, wait};
use crate::groups::Groups;
use crate::keyed::{KeyedState, StateBatch};
use crate::partition::Appended;
use crate::transactions::{self, Decision, TransactionError};

/// A blocking [`transactions::TransactionalProducer`]. Its calls fail as their namesakes do.
///
/// ```
/// use palisade_engine::{Offset, RecordBatch, blocking};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir_in(".")?;
/// let engine = blocking::Engine::open(directory.path())?;
/// let debits = engine.open_partition(&"debits/0".parse()?)?;
/// let credits = engine.open_partition(&"credits/0".parse()?)?;
/// let mut producer = engine.producer("teller")?;
///
/// let mut transfer = producer.begin();
/// transfer.append(&debits, RecordBatch::single(b"ann -5")?)?;
/// transfer.append(&credits, RecordBatch::single(b"bob +5")?)?;
/// transfer.commit()?;
///
/// assert_eq!(credits.records(Offset(0)).count(), 1);
/// # engine.close()?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct TransactionalProducer(transactions::TransactionalProducer);

/// A blocking [`transactions::Transaction`]. Dropping it aborts it.
#[derive(Debug)]
#[must_use = "a transaction that is dropped is aborted"]
pub struct Transaction<'a>(transactions::Transaction<'a>);

#[expect(clippy::missing_errors_doc, reason = "they are those of the asynchronous calls")]
impl Engine {
    /// Starts the producer with the transactional id `name`, and fences its predecessor.
    pub fn producer(&self, name: &str) -> Result<TransactionalProducer, TransactionError> {
        wait(self.0.producer(name)).map(TransactionalProducer)
    }

    /// Like [`producer`](Self::producer), with a timeout for its transactions.
    pub fn producer_with_timeout(
        &self,
        name: &str,
        timeout: Duration,
    ) -> Result<TransactionalProducer, TransactionError> {
        let transactions = wait(self.0.transactions())?;
        wait(transactions.producer_with_timeout(name, timeout)).map(TransactionalProducer)
    }
}

impl TransactionalProducer {
    /// Returns how the last transaction has ended.
    ///
    /// # Errors
    ///
    /// As for [`transactions::TransactionalProducer::outcome`].
    pub fn outcome(&mut self) -> Result<Decision, TransactionError> {
        wait(self.0.outcome())
    }

    /// Begins a transaction.
    pub fn begin(&mut self) -> Transaction<'_> {
        Transaction(self.0.begin())
    }
}

#[expect(clippy::missing_errors_doc, reason = "they are those of the asynchronous calls")]
impl Transaction<'_> {
    /// Adds partitions to the transaction with one durable write.
    pub fn include<'p>(
        &mut self,
        partitions: impl IntoIterator<Item = &'p Partition>,
    ) -> Result<(), TransactionError> {
        let partitions = Vec::from_iter(partitions.into_iter().map(Partition::as_async));
        wait(self.0.include(partitions))
    }

    /// Appends a batch, and returns its offset once it is durable.
    pub fn append(
        &mut self,
        partition: &Partition,
        batch: RecordBatch,
    ) -> Result<Appended, TransactionError> {
        wait(self.0.append(&partition.0, batch))
    }

    /// Appends a batch if the partition has no record from `expected` on.
    pub fn append_at(
        &mut self,
        partition: &Partition,
        expected: Offset,
        batch: RecordBatch,
    ) -> Result<Appended, TransactionError> {
        wait(self.0.append_at(&partition.0, expected, batch))
    }

    /// Applies a batch to keyed state, if the transaction commits.
    pub fn write(&mut self, state: &KeyedState, batch: StateBatch) -> Result<(), TransactionError> {
        wait(self.0.write(state, batch))
    }

    /// Submits a batch. The commit waits for it.
    pub fn send(
        &mut self,
        partition: &Partition,
        batch: RecordBatch,
    ) -> Result<(), TransactionError> {
        wait(self.0.send(&partition.0, batch))
    }

    /// Stores a group's next offsets to read, if the transaction commits.
    pub fn store(
        &mut self,
        groups: &Groups,
        group: &str,
        generation: u64,
        offsets: impl IntoIterator<Item = (u32, Offset)>,
    ) -> Result<(), TransactionError> {
        let offsets = Vec::from_iter(offsets);
        wait(self.0.store(groups, group, generation, offsets))
    }

    /// Commits the transaction, and returns once readers see it.
    pub fn commit(self) -> Result<(), TransactionError> {
        wait(self.0.commit())
    }

    /// Aborts the transaction, and returns once it holds back no reader.
    pub fn abort(self) -> Result<(), TransactionError> {
        wait(self.0.abort())
    }
}
