//! `ProducerClient`: idempotent appends to one partition, despite connection and node failures.
//!
//! The client assigns sequence numbers, and the engine deduplicates.

use futures_util::Stream;
use palisade_engine::RecordBatch;
use palisade_sidecar_metadata::wire::data::{Appended, DataError, Producer};

use crate::data_client::{AppendOptions, DataClient, Earlier, PendingAppend};
use crate::error::ClientError;
use crate::pipeline::Pipeline;
use crate::retry::may_have_executed;

/// An idempotent producer for one partition: retries never duplicate a batch.
///
/// # Examples
///
/// A restarted job resends its first batch under the same producer id, and the log stores it once:
///
/// ```
/// use palisade_sidecar::client::{
///     AppendOptions, DataClient, DataClientConfig, ProducerClient, RecordBatch,
/// };
///
#[doc = include_str!("example_cluster.txt")]
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let (node_address, node, voter, _directory) = start_cluster().await?;
/// let client = DataClient::new(DataClientConfig::new(vec![node_address]));
/// let mut batch = RecordBatch::builder();
/// batch.push(b"one cup of tea")?;
/// let batch = batch.finish();
/// let options = AppendOptions::default();
/// let producer_id = 42;
/// let producer_epoch = 0;
///
/// let mut job = ProducerClient::named(client.clone(), "orders", 0, producer_id, producer_epoch);
/// let first = job.append(batch.clone(), options).await?;
///
/// let mut job = ProducerClient::named(client.clone(), "orders", 0, producer_id, producer_epoch);
/// let resent = job.append(batch, options).await?;
///
/// assert_eq!(resent.base_offset, first.base_offset);
/// assert_eq!(client.watermarks("orders", 0).await?.committed, 1);
/// # node.stop().await?;
/// # voter.stop().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct ProducerClient {
    client: DataClient,
    stream: String,
    partition: u32,
    next: Producer,
    /// Whether only this client sends the batches from its first sequence number on.
    is_new: bool,
    /// Whether the caller chose the producer id, and therefore also assigns the epochs.
    is_named: bool,
    /// Whether the outcome of the last batch is unknown.
    is_outcome_unknown: bool,
    /// The later producer epoch that has fenced this one.
    fenced_by: Option<u32>,
}

impl ProducerClient {
    /// Creates a producer with a new random id.
    #[must_use]
    pub fn new(client: DataClient, stream: &str, partition: u32) -> ProducerClient {
        let named = ProducerClient::named(client, stream, partition, fastrand::u64(1..), 0);
        ProducerClient { is_new: true, is_named: false, ..named }
    }

    /// Creates a producer with a given `id` and producer epoch `run`, starting at its first batch.
    /// Batches that it sends again, for example after a restart, are stored once.
    ///
    /// The caller must resend the same batches in the same order.
    ///
    /// - [`DataError::AlreadyAppended`] means that the batch is in the log, and the next may
    ///   follow.
    /// - [`DataError::ProducerForgotten`] on the first batch means that the log cannot tell whether
    ///   it has the batch; see [`never_sent`](Self::never_sent).
    /// - After an unknown outcome, or once the log has evicted the producer's state, every append
    ///   fails with [`ClientError::RunOver`]. Continue with a higher `run`.
    #[must_use]
    pub fn named(
        client: DataClient,
        stream: &str,
        partition: u32,
        id: u64,
        run: u32,
    ) -> ProducerClient {
        ProducerClient {
            client,
            stream: stream.to_owned(),
            partition,
            next: Producer { id, epoch: run, sequence: 0 },
            is_new: false,
            is_named: true,
            is_outcome_unknown: false,
            fenced_by: None,
        }
    }

    /// Declares that none of the following batches was ever sent with this producer id and epoch.
    ///
    /// If another process uses one of their sequence numbers first, the append fails with
    /// [`ClientError::RunOver`], and does not count as a retry. A log that has evicted producer
    /// state accepts a first batch only with this declaration, because it cannot tell whether it
    /// already has that batch.
    #[must_use]
    pub fn never_sent(self) -> ProducerClient {
        ProducerClient { is_new: true, ..self }
    }

    /// Makes a [named](Self::named) producer continue behind `stored_batches` that the log already
    /// has from its epoch, so that the caller need not send them again.
    #[must_use]
    pub fn starting_at(self, stored_batches: u64) -> ProducerClient {
        ProducerClient { next: Producer { sequence: stored_batches, ..self.next }, ..self }
    }

    /// Appends one batch and waits until it is acknowledged. The batch is retried until the
    /// client's deadline, and is stored at most once.
    ///
    /// `options` may set an expected offset; its `producer` is ignored. A batch is abandoned if its
    /// future is dropped or fails with [`ClientError::Unknown`]. Unless the producer is
    /// [named](Self::named), the next append then starts a new producer epoch, which fences late
    /// duplicates of the abandoned batch.
    ///
    /// # Errors
    ///
    /// As for [`DataClient::append`]. After [`DataError::ProducerFenced`] every append fails with
    /// that error, because another process has taken over the producer id.
    pub async fn append(
        &mut self,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> Result<Appended, ClientError> {
        self.append_after(batch, options, Earlier::none()).await
    }

    /// Appends a stream of batches in order, with up to five in flight.
    ///
    /// Each batch comes with a tag of your choice. `answered` gets every tag in order, with the
    /// result that [`append`](Self::append) would give. An expected offset in `options` applies to
    /// the first batch.
    ///
    /// # Errors
    ///
    /// The first error other than [`DataError::AlreadyAppended`] ends the call. The later batches
    /// in flight are answered with the same error, and are in the log only if the failed one is.
    pub async fn append_all<T>(
        &mut self,
        batches: impl Stream<Item = (RecordBatch, T)>,
        options: AppendOptions,
        answered: impl FnMut(T, Result<Appended, ClientError>),
    ) -> Result<(), ClientError> {
        let fresh_from = if self.is_new {
            0
        } else {
            self.client.watermarks(&self.stream, self.partition).await?.log_end
        };
        Pipeline::new(self, options, fresh_from).run(batches, answered).await
    }

    /// Sends a batch behind `ahead` others that have not been acknowledged.
    pub(crate) async fn submit_ahead(
        &self,
        ahead: u64,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> Result<PendingAppend, ClientError> {
        let producer = Some(Producer { sequence: self.next.sequence + ahead, ..self.next });
        let options = AppendOptions { producer, is_first_try: self.is_new, ..options };
        self.client.submit(&self.stream, self.partition, batch, options).await
    }

    /// Records that the oldest batch in flight was appended.
    pub(crate) fn advance(&mut self) {
        self.next.sequence += 1;
    }

    /// Records that batches in flight were abandoned.
    pub(crate) fn abandon(&mut self) {
        self.is_outcome_unknown = true;
    }

    /// Like [`append`](Self::append), for a batch that may have been sent with the next sequence.
    pub(crate) async fn append_after(
        &mut self,
        batch: RecordBatch,
        options: AppendOptions,
        mut earlier: Earlier,
    ) -> Result<Appended, ClientError> {
        if let Some(epoch) = self.fenced_by {
            return Err(DataError::ProducerFenced { epoch }.into());
        }
        loop {
            if self.is_outcome_unknown {
                if self.is_named {
                    // Another process with this id may be using the next epoch. The log would then
                    // drop each one's batches as duplicates of the other's.
                    return Err(ClientError::RunOver { run: self.next.epoch });
                }
                self.begin_epoch();
            }
            let producer = self.next;
            let is_first_try = self.is_new && earlier.unknown.is_none();
            let options = AppendOptions { producer: Some(producer), is_first_try, ..options };
            // The outcome stays unknown if this future is dropped.
            self.is_outcome_unknown = true;
            let stream = &self.stream;
            let earlier = std::mem::replace(&mut earlier, Earlier::none());
            let pending =
                self.client.submit_after(stream, self.partition, batch.clone(), options, earlier);
            let answer = async { pending.await?.acknowledged().await }.await;
            self.is_outcome_unknown = answer.as_ref().is_err_and(ends_epoch);
            match &answer {
                Ok(_) | Err(ClientError::Data(DataError::AlreadyAppended { .. })) => {
                    self.next.sequence += 1;
                }
                // The log evicted this producer after a long silence. None of its batches is in
                // flight.
                Err(ClientError::Data(DataError::OutOfOrder { expected: 0, .. }))
                    if producer.sequence > 0 =>
                {
                    continue;
                }
                // The log has a different batch with this sequence number: the id was reused for
                // other input.
                Err(ClientError::Data(DataError::OutOfOrder { expected, got }))
                    if got < expected =>
                {
                    return Err(ClientError::RunOver { run: producer.epoch });
                }
                Err(ClientError::Data(DataError::ProducerFenced { epoch })) => {
                    self.fenced_by = Some(*epoch);
                }
                Err(_) => {}
            }
            return answer;
        }
    }

    fn begin_epoch(&mut self) {
        self.next = match self.next.epoch.checked_add(1) {
            Some(epoch) => Producer { epoch, sequence: 0, ..self.next },
            None => Producer { id: fastrand::u64(1..), epoch: 0, sequence: 0 },
        };
    }
}

/// Returns whether the error ends the producer epoch.
fn ends_epoch(error: &ClientError) -> bool {
    may_have_executed(error) || matches!(error, ClientError::Data(DataError::OutOfOrder { .. }))
}
