//! [`QueueClient`], a competing consumer of a queue's partitions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{self, FuturesUnordered, StreamExt};
use palisade_engine::id::StreamId;
use palisade_engine::queue::{Receipt, Settlement};
use palisade_sidecar_metadata::state::QueueConfig;
use palisade_sidecar_metadata::wire::consumers::{
    ConsumerCall, ConsumerResponse, LIST_MAX, QueueCall, QueueCounts, WireSettlement,
};
use palisade_sidecar_metadata::wire::data::DataError;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::data_client::{DataClient, unexpected};
use crate::error::ClientError;
use crate::queue_record::QueueRecord;

/// The length of one long poll.
const WATCH_FOR: Duration = Duration::from_secs(20);
/// The pause after a long poll has failed.
const WATCH_PAUSE: Duration = Duration::from_millis(250);
/// Once one partition has answered a probe, the others get this long.
const STRAGGLER_WAIT: Duration = Duration::from_millis(500);
/// How often a consumer looks for new partitions.
const GROWTH_CHECK_EVERY: Duration = Duration::from_secs(10);
/// The most partitions that a call on the whole queue asks at once.
const PARTITIONS_AT_ONCE: usize = 256;

/// A consumer of a queue. Send records to the queue with the usual appends.
///
/// A clone is another consumer, and shares the connections. Calls must run on a tokio runtime.
#[derive(Debug)]
pub struct QueueClient {
    pub(crate) client: DataClient,
    pub(crate) queue: String,
    /// The partitions that are likely to have ready records, in the order in which to try them.
    ready: VecDeque<u32>,
    /// The long polls of the other partitions. They lock nothing, so none is ever wasted.
    watchers: JoinSet<u32>,
    watched: BTreeSet<u32>,
    listed: Option<(Instant, Vec<u32>)>,
}

/// A queue's settings and counts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueStatus {
    /// The queue's settings.
    pub config: QueueConfig,
    /// The counts of all partitions together.
    pub counts: QueueCounts,
    /// The counts of each partition.
    pub partitions: BTreeMap<u32, QueueCounts>,
}

impl Clone for QueueClient {
    fn clone(&self) -> QueueClient {
        QueueClient::new(self.client.clone(), &self.queue)
    }
}

impl QueueClient {
    /// Creates a consumer of the queue with this name.
    #[must_use]
    pub fn new(client: DataClient, queue: &str) -> QueueClient {
        let (ready, watchers, watched, listed) = Default::default();
        QueueClient { client, queue: queue.to_owned(), ready, watchers, watched, listed }
    }

    /// Locks and returns up to `records_max` records, from any partitions. If none is ready, it
    /// waits up to `wait`. Each partition returns at most 1,024 records or about 1 MiB.
    ///
    /// If the future is dropped or a response is lost, those records are delivered again after the
    /// queue's visibility.
    ///
    /// # Errors
    ///
    /// [`DataError::NotAQueue`], or another [`ClientError`] if no record was received and an owner
    /// did not answer in time.
    pub async fn receive(
        &mut self,
        records_max: usize,
        wait: Duration,
    ) -> Result<Vec<QueueRecord>, ClientError> {
        let until = Instant::now() + wait.min(Duration::from_secs(u32::MAX.into()));
        while let Some(Ok(partition)) = self.watchers.try_join_next() {
            self.note_ready(partition);
        }
        loop {
            self.find_ready().await?;
            let records = self.take(records_max).await?;
            if !records.is_empty() || Instant::now() >= until {
                return Ok(records);
            }
            let woken = timeout_at(
                until.min(Instant::now() + GROWTH_CHECK_EVERY),
                self.watchers.join_next(),
            );
            if let Ok(Some(Ok(partition))) = woken.await {
                self.note_ready(partition);
            }
        }
    }

    /// Receives once from each partition that is likely to be ready.
    async fn take(&mut self, records_max: usize) -> Result<Vec<QueueRecord>, ClientError> {
        let mut records = Vec::new();
        let mut failure = None;
        for _ in 0..self.ready.len() {
            let Some(partition) = self.ready.pop_front() else { break };
            let wanted = u32::try_from(records_max - records.len()).unwrap_or(u32::MAX);
            let call = ConsumerCall::Queue(QueueCall::Receive { records_max: wanted });
            let answer = self.client.consume(&self.queue, partition, &call, Duration::ZERO).await;
            match answer.and_then(|(response, values)| QueueRecord::cut(response, values)) {
                Ok(received) if received.is_empty() => self.watch(partition),
                Ok(received) => {
                    records.extend(received);
                    self.ready.push_back(partition);
                }
                Err(error) => {
                    failure = Some(error);
                    self.watch(partition);
                }
            }
            if records.len() >= records_max {
                break;
            }
        }
        failure.filter(|_| records.is_empty()).map_or(Ok(records), Err)
    }

    /// Probes all partitions if none is known to be ready, or if there may be new ones. A long poll
    /// could still be unaware of a record that the caller has just sent.
    async fn find_ready(&mut self) -> Result<(), ClientError> {
        let partitions = match &self.listed {
            Some((at, _)) if at.elapsed() < GROWTH_CHECK_EVERY && !self.ready.is_empty() => {
                return Ok(());
            }
            Some((at, partitions)) if at.elapsed() < GROWTH_CHECK_EVERY => partitions.clone(),
            _ => self
                .listed
                .insert((Instant::now(), self.client.partition_indexes(&self.queue).await?))
                .1
                .clone(),
        };
        let mut ready = match partitions[..] {
            [only] => vec![only],
            _ => self.probe(&partitions).await?,
        };
        // Consumers that start together must not all begin with the same partition.
        fastrand::shuffle(&mut ready);
        self.ready = ready.iter().copied().collect();
        ready.sort_unstable();
        partitions
            .into_iter()
            .filter(|it| ready.binary_search(it).is_err())
            .for_each(|it| self.watch(it));
        Ok(())
    }

    /// Returns the partitions that have a ready record. It fails only if none answers.
    async fn probe(&self, partitions: &[u32]) -> Result<Vec<u32>, ClientError> {
        let probe = |partition: &u32| {
            let partition = *partition;
            async move {
                Ok((
                    partition,
                    wait_ready(&self.client, &self.queue, partition, Duration::ZERO).await?,
                ))
            }
        };
        let mut probes: FuturesUnordered<_> = partitions.iter().map(probe).collect();
        let mut answers = Vec::new();
        while answers.is_empty() {
            match probes.next().await {
                Some(Ok(answer)) => answers.push(answer),
                Some(Err(error)) if probes.is_empty() => return Err(error),
                Some(Err(_)) => {}
                None => break,
            }
        }
        let others = probes.for_each(|answer: Result<_, ClientError>| {
            answers.extend(answer.ok());
            std::future::ready(())
        });
        // A partition that is late or has failed is watched like an empty one.
        _ = timeout(STRAGGLER_WAIT, others).await;
        Ok(answers
            .into_iter()
            .filter_map(|(partition, is_ready)| is_ready.then_some(partition))
            .collect())
    }

    fn watch(&mut self, partition: u32) {
        if !self.watched.insert(partition) {
            return;
        }
        let client = self.client.clone();
        let queue = self.queue.clone();
        self.watchers.spawn(async move {
            loop {
                match wait_ready(&client, &queue, partition, WATCH_FOR).await {
                    Ok(true) => return partition,
                    Ok(false) => {}
                    // The next probe reports the error if it affects all partitions.
                    Err(error) => {
                        tracing::debug!(queue, partition, %error, "a long poll has failed");
                        sleep(WATCH_PAUSE).await;
                    }
                }
            }
        });
    }

    fn note_ready(&mut self, partition: u32) {
        self.watched.remove(&partition);
        if !self.ready.contains(&partition) {
            self.ready.push_back(partition);
        }
    }

    /// Returns whether any partition has a ready record. An empty [`receive`](Self::receive) does
    /// not prove that none has, because it passes over the partitions that do not answer.
    ///
    /// Returns `None` if no known partition has one, but no voter has reported how many there are.
    ///
    /// # Errors
    ///
    /// [`DataError::NotAQueue`], or another [`ClientError`] if an owner did not answer in time.
    pub async fn has_ready(&self) -> Result<Option<bool>, ClientError> {
        let indexes = self.client.partition_indexes(&self.queue).await?;
        let is_complete = self.client.known_partitions(&self.queue) > 0;
        let ask = |index| wait_ready(&self.client, &self.queue, index, Duration::ZERO);
        let mut answers = stream::iter(indexes).map(ask).buffer_unordered(PARTITIONS_AT_ONCE);
        while let Some(is_ready) = answers.next().await {
            if is_ready? {
                return Ok(Some(true));
            }
        }
        Ok(is_complete.then_some(false))
    }

    /// Settles records, and returns once the result is durable on the ack quorum.
    ///
    /// # Errors
    ///
    /// - [`ClientError::StaleReceipts`]: some receipts hold no lock. The others were settled.
    /// - [`DataError::ForeignReceipt`], [`DataError::NotAQueue`]: nothing was changed.
    /// - Any other error: some records may have been settled. The call is safe to repeat.
    pub async fn settle(&self, receipts: &[Receipt], how: Settlement) -> Result<(), ClientError> {
        let how = WireSettlement::of(how).ok_or_else(|| unexpected("a known settlement"))?;
        if !self.client.is_queue(&self.queue).await? {
            return Err(DataError::NotAQueue.into());
        }
        let id = self.client.known_stream_id(&self.queue).await?;
        let mut by_partition = BTreeMap::<u32, Vec<_>>::new();
        for receipt in receipts {
            if !receipt.is_from(StreamId(id)) {
                return Err(DataError::ForeignReceipt { receipt: receipt.to_string() }.into());
            }
            by_partition.entry(receipt.partition()).or_default().push(receipt.to_bytes());
        }
        let calls = by_partition.iter().flat_map(|(partition, receipts)| {
            let settle =
                move |receipts: &[_]| QueueCall::Settle { receipts: receipts.to_vec(), how };
            receipts.chunks(LIST_MAX).map(move |receipts| (*partition, settle(receipts)))
        });
        let calls: Vec<_> = calls.collect();
        let mut receipts = Vec::new();
        for response in
            join_all(calls.into_iter().map(|(partition, call)| self.call(partition, call))).await
        {
            let ConsumerResponse::Settled { stale } = response? else {
                return Err(unexpected("a settlement"));
            };
            receipts.extend(stale.into_iter().map(Receipt::from_bytes));
        }
        if receipts.is_empty() { Ok(()) } else { Err(ClientError::StaleReceipts { receipts }) }
    }

    /// Returns the queue's settings. Unlike [`status`](Self::status), this needs only one
    /// partition.
    ///
    /// # Errors
    ///
    /// [`DataError::NotAQueue`], or another [`ClientError`] if no owner answered in time.
    pub async fn config(&self) -> Result<QueueConfig, ClientError> {
        let indexes = self.client.partition_indexes(&self.queue).await?;
        let mut answers: FuturesUnordered<_> =
            indexes.into_iter().map(|index| self.call(index, QueueCall::Status)).collect();
        let mut failure = unexpected("a status");
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(ConsumerResponse::Status { config, .. }) => return Ok(config),
                Ok(_) => return Err(unexpected("a status")),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Returns the queue's settings, and asks every owner for its counts.
    ///
    /// # Errors
    ///
    /// [`DataError::NotAQueue`], or another [`ClientError`] if an owner did not answer in time.
    pub async fn status(&self) -> Result<QueueStatus, ClientError> {
        let indexes = self.client.partition_indexes(&self.queue).await?;
        let ask = |index| async move { (index, self.call(index, QueueCall::Status).await) };
        let mut answers = stream::iter(indexes).map(ask).buffer_unordered(PARTITIONS_AT_ONCE);
        let mut status = None;
        while let Some((index, response)) = answers.next().await {
            let ConsumerResponse::Status { counts, config, .. } = response? else {
                return Err(unexpected("a status"));
            };
            let empty =
                QueueStatus { config, counts: QueueCounts::default(), partitions: BTreeMap::new() };
            let status = status.get_or_insert(empty);
            status.counts.add(counts);
            status.partitions.insert(index, counts);
        }
        status.ok_or_else(|| unexpected("a partition"))
    }

    pub(crate) async fn call(
        &self,
        partition: u32,
        call: QueueCall,
    ) -> Result<ConsumerResponse, ClientError> {
        Ok(self
            .client
            .consume(&self.queue, partition, &ConsumerCall::Queue(call), Duration::ZERO)
            .await?
            .0)
    }

    /// Returns dead records to the queue with a delivery count of zero, and returns their number.
    ///
    /// This covers the records that are still in the queue, and those in its dead-letter stream
    /// that no earlier call has returned. A dead-letter queue gives its records up, and a log keeps
    /// them. After an error or beside another redrive, a record can be returned twice.
    ///
    /// # Errors
    ///
    /// [`ClientError::DeadLettersLost`], [`DataError::NotAQueue`], or another [`ClientError`] if an
    /// owner did not answer in time.
    pub async fn redrive(&self) -> Result<u64, ClientError> {
        super::redrive::run(self).await
    }
}

async fn wait_ready(
    client: &DataClient,
    queue: &str,
    partition: u32,
    wait: Duration,
) -> Result<bool, ClientError> {
    let wait_ms = u32::try_from(wait.as_millis()).expect("a long poll is short");
    match client
        .consume(queue, partition, &ConsumerCall::Queue(QueueCall::WaitReady { wait_ms }), wait)
        .await?
        .0
    {
        ConsumerResponse::IsReady(is_ready) => Ok(is_ready),
        _ => Err(unexpected("the end of a wait")),
    }
}
