//! Transactions for a program without an executor.

use std::time::Duration;

use palisade_engine_format::RecordBatch;
use palisade_engine_format::id::Offset;

use super::{Engine, Partition, wait};
use crate::groups::Groups;
use crate::partition::Appended;
use crate::transactions::{self, TransactionError};

/// A blocking [`transactions::Transactions`]. Its calls fail as their namesakes do.
///
/// ```
/// use palisade_engine::{Offset, RecordBatch, blocking};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir_in(".")?;
/// # let builder = palisade_engine::Engine::builder(directory.path());
/// # let engine = blocking::Engine::from(builder.open()?);
/// let debits = engine.open_partition(&"debits/0".parse()?)?;
/// let credits = engine.open_partition(&"credits/0".parse()?)?;
/// let log = engine.open_partition(&"transactions/0".parse()?)?;
/// let mut producer = blocking::Transactions::open(&engine, log, [])?.producer("teller")?;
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
#[derive(Clone, Debug)]
pub struct Transactions(transactions::Transactions);

/// A blocking [`transactions::TransactionalProducer`].
#[derive(Debug)]
pub struct TransactionalProducer(transactions::TransactionalProducer);

/// A blocking [`transactions::Transaction`]. Dropping it aborts it.
#[derive(Debug)]
#[must_use = "a transaction that is dropped is aborted"]
pub struct Transaction<'a>(transactions::Transaction<'a>);

#[expect(clippy::missing_errors_doc, reason = "the type's documentation covers them")]
impl Transactions {
    /// Loads the state from `log`, and ends the transactions of the last run.
    pub fn open(
        engine: &Engine,
        log: Partition,
        groups: impl IntoIterator<Item = Groups>,
    ) -> Result<Transactions, TransactionError> {
        let groups = Vec::from_iter(groups);
        wait(transactions::Transactions::open(&engine.0, log.0, groups)).map(Transactions)
    }

    /// Returns the asynchronous handle, which has all other calls.
    #[must_use]
    pub fn as_async(&self) -> &transactions::Transactions {
        &self.0
    }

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
        wait(self.0.producer_with_timeout(name, timeout)).map(TransactionalProducer)
    }
}

impl TransactionalProducer {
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
