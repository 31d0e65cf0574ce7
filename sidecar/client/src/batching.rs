//! `BatchingProducer`: collects single records into batches, by size and a short linger.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::stream;
use palisade_engine::{Compression, Record, RecordBatch, RecordBatchBuilder};
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::data::Durability;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use crate::data_client::AppendOptions;
use crate::error::ClientError;
use crate::producer_client::ProducerClient;

/// The settings of a [`BatchingProducer`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct BatchingOptions {
    /// The size at which a batch is sent. Default: 256 KiB.
    pub batch_bytes: usize,
    /// How long a batch's first record waits for more. Default: 1 ms.
    pub linger: Duration,
    /// The compression of each batch. Default: none.
    pub compression: Compression,
    /// When a batch is acknowledged. Default: once it is committed.
    pub durability: Durability,
}

impl Default for BatchingOptions {
    fn default() -> BatchingOptions {
        let (compression, durability) = Default::default();
        BatchingOptions {
            batch_bytes: 256 << 10,
            linger: Duration::from_millis(1),
            compression,
            durability,
        }
    }
}

/// Appends single records to one partition, in order and at most once, like Kafka's producer.
///
/// A task on the current tokio runtime sends the batches, up to five at a time. After a batch has
/// failed, so do all later records. Dropping the producer still sends what it has accepted.
///
/// # Examples
///
/// ```
/// use palisade_sidecar::client::{
///     BatchingOptions, BatchingProducer, DataClient, DataClientConfig, ProducerClient, Record,
/// };
///
#[doc = include_str!("example_cluster.txt")]
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let (node_address, node, voter, _directory) = start_cluster().await?;
/// let client = DataClient::new(DataClientConfig::new(vec![node_address]));
/// let producer = ProducerClient::new(client, "orders", 0);
/// let mut producer = BatchingProducer::new(producer, BatchingOptions::default())?;
///
/// producer.send(&Record::new(b"tea").with_key(b"table 7")).await?;
/// let cake = producer.send(&Record::new(b"cake").with_key(b"table 7")).await?;
///
/// assert_eq!(cake.offset().await?, 1);
/// producer.close().await?;
/// # node.stop().await?;
/// # voter.stop().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct BatchingProducer {
    buffer: Arc<Buffer>,
    task: JoinHandle<()>,
}

/// The acknowledgement of one record.
#[derive(Debug)]
pub struct Delivery {
    batch: watch::Receiver<Outcome>,
    index: u32,
}

/// A batch's base offset or error, once it is known.
type Outcome = Option<Result<u64, ClientError>>;

#[derive(Debug)]
struct Buffer {
    options: BatchingOptions,
    state: Mutex<State>,
    /// Tells the task that a batch was opened or filled, or that the producer was closed.
    filled: Notify,
    /// Tells the producer that the task has taken the open batch or has failed.
    taken: Notify,
}

#[derive(Debug, Default)]
struct State {
    open: Option<OpenBatch>,
    is_closed: bool,
    failure: Option<ClientError>,
}

#[derive(Debug)]
struct OpenBatch {
    records: RecordBatchBuilder,
    outcome: watch::Sender<Outcome>,
    due: Instant,
    is_full: bool,
}

impl BatchingProducer {
    /// Starts the task that sends the batches through `producer`.
    ///
    /// # Errors
    ///
    /// [`ClientError::Batch`]: this build lacks the chosen compression.
    pub fn new(
        producer: ProducerClient,
        options: BatchingOptions,
    ) -> Result<BatchingProducer, ClientError> {
        RecordBatch::builder().finish().compressed(options.compression)?;
        let (state, filled, taken) = Default::default();
        let buffer = Arc::new(Buffer { options, state, filled, taken });
        Ok(BatchingProducer { task: tokio::spawn(buffer.clone().send_all(producer)), buffer })
    }

    /// Copies a record into the open batch. It waits while that batch is full, which is the
    /// backpressure.
    ///
    /// # Errors
    ///
    /// [`ClientError::Batch`] if no batch can hold the record, which affects no other record.
    /// Otherwise the error of an earlier batch.
    pub async fn send(&mut self, record: &Record<'_>) -> Result<Delivery, ClientError> {
        loop {
            if let Some(delivery) = self.buffer.try_push(record)? {
                return Ok(delivery);
            }
            self.buffer.taken.notified().await;
        }
    }

    /// Sends the open batch at once, and waits until all records are acknowledged.
    ///
    /// # Errors
    ///
    /// The error of the first batch that has failed.
    pub async fn close(mut self) -> Result<(), ClientError> {
        self.buffer.close();
        (&mut self.task).await.map_err(|ended| WireError::Io(std::io::Error::other(ended)))?;
        self.buffer.state().failure.clone().map_or(Ok(()), Err)
    }
}

impl Drop for BatchingProducer {
    fn drop(&mut self) {
        self.buffer.close();
    }
}

impl Delivery {
    /// Waits for the acknowledgement, and returns the record's offset.
    ///
    /// # Errors
    ///
    /// As for [`ProducerClient::append`].
    pub async fn offset(mut self) -> Result<u64, ClientError> {
        let outcome = self.batch.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        // Without an outcome, the runtime has dropped the task.
        Ok(outcome.ok_or(WireError::Closed)?? + u64::from(self.index))
    }
}

impl Buffer {
    /// Returns `None` if the open batch is full.
    fn try_push(&self, record: &Record<'_>) -> Result<Option<Delivery>, ClientError> {
        let mut state = self.state();
        if let Some(failure) = &state.failure {
            return Err(failure.clone());
        }
        let open = state.open.get_or_insert_with(|| OpenBatch {
            records: RecordBatch::builder(),
            outcome: watch::Sender::new(None),
            due: Instant::now() + self.options.linger,
            is_full: false,
        });
        let index = open.records.records();
        let pushed = (!open.is_full).then(|| open.records.push_record(record));
        if let (Some(Err(error)), 0) = (pushed, index) {
            state.open = None;
            return Err(error.into());
        }
        let is_pushed = pushed == Some(Ok(()));
        open.is_full = !is_pushed || open.records.payload_bytes() >= self.options.batch_bytes;
        if open.is_full || index == 0 {
            self.filled.notify_one();
        }
        Ok(is_pushed.then(|| Delivery { batch: open.outcome.subscribe(), index }))
    }

    /// Waits until the open batch is due. Returns `None` once the producer is closed and empty.
    async fn take(&self) -> Option<(RecordBatch, watch::Sender<Outcome>)> {
        loop {
            let (taken, due, is_closed) = {
                let state = &mut *self.state();
                let is_due = |open: &mut OpenBatch| {
                    state.is_closed || open.is_full || open.due <= Instant::now()
                };
                (
                    state.open.take_if(is_due),
                    state.open.as_ref().map(|open| open.due),
                    state.is_closed,
                )
            };
            if let Some(OpenBatch { records, outcome, .. }) = taken {
                self.taken.notify_one();
                let batch = records.finish().compressed(self.options.compression);
                return Some((batch.expect("the codec was checked at the start"), outcome));
            }
            match due {
                None if is_closed => return None,
                None => self.filled.notified().await,
                Some(due) => _ = timeout_at(due, self.filled.notified()).await,
            }
        }
    }

    async fn send_all(self: Arc<Self>, mut producer: ProducerClient) {
        let batches =
            stream::unfold(&*self, |buffer| async move { Some((buffer.take().await?, buffer)) });
        let options =
            AppendOptions { durability: self.options.durability, ..AppendOptions::default() };
        let sent = producer.append_all(batches, options, |outcome, answer| {
            outcome.send_replace(Some(answer.map(|appended| appended.base_offset)));
        });
        if let Err(error) = sent.await {
            let mut state = self.state();
            state.open.take().map(|open| open.outcome.send_replace(Some(Err(error.clone()))));
            state.failure = Some(error);
            self.taken.notify_one();
        }
    }

    fn close(&self) {
        self.state().is_closed = true;
        self.filled.notify_one();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // The state is consistent after every step, so a poisoned lock is harmless.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
