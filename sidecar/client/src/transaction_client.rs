//! [`TransactionClient`] and [`Transaction`]: appends and positions that take effect together.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::Stream;
use palisade_engine::RecordBatch;
use palisade_engine::transactions::coordinator::Joining;
use palisade_engine::transactions::{Decision, Session, TIMEOUT_DEFAULT};
use palisade_sidecar_metadata::wire::data::{Appended, DataError};
use palisade_sidecar_metadata::wire::transactions::{
    Claim, Ended, TransactionSummary, decision_of,
};
use tokio::runtime::Handle;

use crate::transaction_calls::TransactionCalls;
use crate::{AppendOptions, ClientError, DataClient, GroupMember, ProducerClient};

/// Runs the transactions of one transactional id, one at a time.
///
/// A transaction appends to logs and stores the positions of consumer groups, all or nothing. Only
/// the first producer of a cluster needs the metadata majority.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use palisade_sidecar::client::{DataClient, DataClientConfig, RecordBatch, TransactionClient};
///
#[doc = include_str!("example_cluster.txt")]
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let (node_address, node, voter, _directory) = start_cluster().await?;
/// let client = DataClient::new(DataClientConfig::new(vec![node_address]));
/// let mut producer = TransactionClient::start(client.clone(), "till 7").await?;
/// let mut batch = RecordBatch::builder();
/// batch.push(b"one cup of tea")?;
///
/// let transaction = producer.begin().await?;
/// transaction.append("orders", 0, batch.finish()).await?;
/// assert!(client.read("orders", 0, 0, 1 << 20, Duration::ZERO).await?.batches.is_empty());
/// transaction.commit().await?;
///
/// let read = client.read("orders", 0, 0, 1 << 20, Duration::ZERO).await?;
/// assert_eq!(read.batches[0].records().next(), Some((0, b"one cup of tea".as_slice())));
/// # node.stop().await?;
/// # voter.stop().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct TransactionClient {
    calls: TransactionCalls,
    name: String,
    session: Session,
    /// The coordinator may have begun a transaction in this session, and has not reported its end.
    has_begun: AtomicBool,
}

/// Appends and positions that take effect together, or not at all. Dropping it aborts it.
///
/// Calls may run concurrently. After one has failed or was cancelled, the transaction can only be
/// aborted.
#[derive(Debug)]
#[must_use = "a transaction that is dropped is aborted"]
pub struct Transaction<'a> {
    producer: &'a mut TransactionClient,
    writers: Mutex<BTreeMap<(String, u32), Writer>>,
    /// The number of calls that have begun and not succeeded.
    unfinished_calls: AtomicUsize,
}

type Writer = Arc<tokio::sync::Mutex<ProducerClient>>;

impl TransactionClient {
    /// Starts the producer with the transactional id `name`. Any earlier producer of that name is
    /// fenced, and its open transaction is aborted before this returns.
    ///
    /// # Errors
    ///
    /// - [`DataError::Invalid`]: the id is empty, or has more than 1,000 bytes.
    /// - [`DataError::Denied`]: the user may produce to no stream, or another user has the id.
    /// - [`DataError::TransactionsNotCreated`]: this is the cluster's first transactional producer,
    ///   and the voters have no majority.
    /// - [`DataError::TransactionUnfinished`]: a partition of the id's last transaction is down.
    /// - Another [`ClientError`] if no coordinator answered in time.
    pub async fn start(client: DataClient, name: &str) -> Result<TransactionClient, ClientError> {
        TransactionClient::start_with_timeout(client, name, TIMEOUT_DEFAULT).await
    }

    /// Like [`start`](Self::start), but a transaction is aborted once it has been open for
    /// `timeout` instead of a minute.
    ///
    /// # Errors
    ///
    /// As for [`start`](Self::start). The timeout is invalid below 1 ms and above an hour.
    pub async fn start_with_timeout(
        client: DataClient,
        name: &str,
        timeout: Duration,
    ) -> Result<TransactionClient, ClientError> {
        if !(1..=palisade_engine::transactions::ID_BYTES_MAX).contains(&name.len()) {
            let reason = palisade_engine::transactions::TransactionError::BadId.to_string();
            return Err(DataError::Invalid { reason }.into());
        }
        let calls = TransactionCalls(client);
        let session = calls.start(name, timeout).await?;
        Ok(TransactionClient { calls, name: name.to_owned(), session, has_begun: false.into() })
    }

    /// Returns the cluster's transactions that have not ended everywhere, ordered by their ids.
    ///
    /// # Errors
    ///
    /// [`ClientError`] if the user may not read the status, or a coordinator did not answer.
    pub async fn list(client: DataClient) -> Result<Vec<TransactionSummary>, ClientError> {
        TransactionCalls(client).list().await
    }

    /// Begins a transaction, whose timeout runs from its first append or position. This sends a
    /// request only to [`settle`](Self::settle) the previous one.
    ///
    /// # Errors
    ///
    /// As for [`settle`](Self::settle).
    pub async fn begin(&mut self) -> Result<Transaction<'_>, ClientError> {
        self.settle().await?;
        Ok(Transaction { producer: self, writers: Mutex::default(), unfinished_calls: 0.into() })
    }

    /// Returns how the last transaction has ended, if its end was unknown, and aborts it if it is
    /// undecided. Call it after [`ClientError::CommitUnknown`].
    ///
    /// # Errors
    ///
    /// [`DataError::TransactionFenced`], after which the producer must stop and cannot learn the
    /// outcome. After any other error, the call may be repeated.
    pub async fn settle(&mut self) -> Result<Option<Decision>, ClientError> {
        if !*self.has_begun.get_mut() {
            return Ok(None);
        }
        Ok(Some(decision_of(self.end(false).await?.has_committed)))
    }

    async fn end(&mut self, commits: bool) -> Result<Ended, ClientError> {
        let ended = self.calls.end(self.claim(), commits).await?;
        self.session = Session::new(ended.next.0, ended.next.1);
        *self.has_begun.get_mut() = false;
        Ok(ended)
    }

    fn claim(&self) -> Claim {
        Claim::new(self.name.clone(), None, self.session, Joining::Begin)
    }
}

impl Transaction<'_> {
    /// Appends a batch to a log, and returns its offset once the ack quorum has it.
    ///
    /// # Errors
    ///
    /// [`DataError::TransactionFenced`], [`DataError::TransactionExpired`],
    /// [`DataError::Invalid`] for a queue, or an error of [`DataClient::append`].
    pub async fn append(
        &self,
        stream: &str,
        partition: u32,
        batch: RecordBatch,
    ) -> Result<Appended, ClientError> {
        let writer = self.writer(stream, partition);
        self.track(async { writer.lock().await.append(batch, AppendOptions::default()).await })
            .await
    }

    /// Appends a stream of batches to one partition, as [`ProducerClient::append_all`] does.
    ///
    /// # Errors
    ///
    /// As for [`append`](Self::append).
    pub async fn append_all<T>(
        &self,
        stream: &str,
        partition: u32,
        batches: impl Stream<Item = (RecordBatch, T)>,
        answered: impl FnMut(T, Result<Appended, ClientError>),
    ) -> Result<(), ClientError> {
        let writer = self.writer(stream, partition);
        let options = AppendOptions::default();
        self.track(async { writer.lock().await.append_all(batches, options, answered).await }).await
    }

    /// Stores a consumer's next offsets to read, as [`GroupMember::commit`] does, if the transaction
    /// commits. [`GroupMember::position`] does not change.
    ///
    /// # Errors
    ///
    /// [`DataError::GroupFenced`] means that another consumer has taken over. The other errors are
    /// those of [`append`](Self::append).
    pub async fn store(
        &self,
        member: &GroupMember,
        offsets: &[(u32, u64)],
    ) -> Result<(), ClientError> {
        self.track(member.commit_with_claim(self.producer.claim(), offsets)).await
    }

    /// Commits the transaction, and returns once readers see it in every partition, unless another
    /// transaction holds them back.
    ///
    /// # Errors
    ///
    /// The transaction never takes effect, unless the error says that it
    /// [may have committed](ClientError::may_have_committed). If the future is dropped, the
    /// transaction is either committed or aborted everywhere.
    pub async fn commit(mut self) -> Result<(), ClientError> {
        if *self.unfinished_calls.get_mut() > 0 {
            if let Err(failure) = self.abort().await {
                tracing::debug!(%failure, "a failed transaction is left to its timeout");
            }
            return Err(ClientError::TransactionBroken);
        }
        if !*self.producer.has_begun.get_mut() {
            return Ok(());
        }
        match self.producer.end(true).await? {
            Ended { has_committed: false, .. } => Err(DataError::TransactionExpired.into()),
            Ended { unfinished: Some(reason), .. } => Err(ClientError::CommitUnfinished { reason }),
            Ended { .. } => Ok(()),
        }
    }

    /// Aborts the transaction, and returns once it holds back no reader.
    ///
    /// # Errors
    ///
    /// The transaction never commits, but may hold readers back for some time. After
    /// [`DataError::TransactionFenced`], the producer must stop.
    pub async fn abort(self) -> Result<(), ClientError> {
        if !*self.producer.has_begun.get_mut() {
            return Ok(());
        }
        match self.producer.end(false).await?.unfinished {
            Some(reason) => Err(DataError::Unavailable { reason }.into()),
            None => Ok(()),
        }
    }

    fn writer(&self, stream: &str, partition: u32) -> Writer {
        let new = || {
            let Session { producer, epoch, .. } = self.producer.session;
            let client = self.producer.calls.0.with_claim(self.producer.claim());
            let writer = ProducerClient::named(client, stream, partition, producer, epoch.into());
            // Each transaction has a producer epoch of its own.
            Arc::new(tokio::sync::Mutex::new(writer.never_sent()))
        };
        let mut writers = self.writers.lock().unwrap_or_else(PoisonError::into_inner);
        writers.entry((stream.to_owned(), partition)).or_insert_with(new).clone()
    }

    /// A call that is cancelled stays counted, like one that fails.
    async fn track<T>(
        &self,
        call: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        self.producer.has_begun.store(true, Ordering::Relaxed);
        self.unfinished_calls.fetch_add(1, Ordering::Relaxed);
        let result = call.await?;
        self.unfinished_calls.fetch_sub(1, Ordering::Relaxed);
        Ok(result)
    }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        if *self.producer.has_begun.get_mut()
            && let Ok(runtime) = Handle::try_current()
        {
            let calls = self.producer.calls.clone();
            let claim = self.producer.claim();
            // This cannot reach a later transaction, which has another session. If it fails, the
            // next `begin` or the timeout aborts the transaction.
            runtime.spawn(async move { calls.end(claim, false).await });
        }
    }
}
