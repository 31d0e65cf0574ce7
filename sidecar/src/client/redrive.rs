//! Returns dead records to their queue. A record leaves its dead-letter stream only after the queue
//! has it again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_engine::id::StreamId;
use palisade_engine::queue::{ORIGIN_HEADER, ORIGIN_ID_HEADER, Receipt, Settlement, revived};
use palisade_engine::{PartitionName, Record, RecordBatchBuilder};
use palisade_sidecar_metadata::state::LETTERS_PARTITION;
use palisade_sidecar_metadata::wire::consumers::{ConsumerCall, ConsumerResponse, QueueCall};
use palisade_sidecar_metadata::wire::data::DataError;

use super::data_client::{AppendOptions, unexpected};
use super::error::ClientError;
use super::queue_client::QueueClient;
use super::queue_record::QueueRecord;

const READ_BYTES: usize = 1 << 20;
const RECEIVE_RECORDS: u32 = 256;

#[inline(never)]
pub(super) fn run(queue: &QueueClient) -> BoxFuture<'_, Result<u64, ClientError>> {
    Box::pin(async move {
        let id = StreamId(queue.client.known_stream_id(&queue.queue).await?).to_string();
        let (read_ends, with_dead, batches) = Default::default();
        let mut redrive = Redrive { queue, id, read_ends, with_dead, batches, count: 0 };
        let from_stream = match redrive.ask_partitions().await? {
            None => Ok(()),
            Some(name) => match queue.client.is_queue(&name).await {
                Ok(true) => redrive.drain_queue(&name).await,
                Ok(false) => redrive.read_log(&name).await,
                // The stream was deleted with its records. Newer ones are still in the queue.
                Err(ClientError::UnknownStream { .. }) => Ok(()),
                Err(error) => Err(error),
            },
        };
        for partition in redrive.read_ends.keys() {
            let ConsumerResponse::Redriven { records } =
                queue.call(*partition, QueueCall::Redrive).await?
            else {
                return Err(unexpected("a count"));
            };
            redrive.count += records;
        }
        from_stream.map(|()| redrive.count)
    })
}

struct Redrive<'a> {
    queue: &'a QueueClient,
    /// The queue's id, as its letters have it.
    id: String,
    /// The partitions that have dead records.
    with_dead: BTreeSet<u32>,
    /// For each partition of the queue, how far earlier calls have read a dead-letter log.
    read_ends: BTreeMap<u32, u64>,
    /// The letters to send, by their partition.
    batches: BTreeMap<u32, Vec<RecordBatchBuilder>>,
    count: u64,
}

impl Redrive<'_> {
    /// Loads the position of each partition, and returns the name of the dead-letter stream.
    async fn ask_partitions(&mut self) -> Result<Option<String>, ClientError> {
        let queue = self.queue;
        let mut dead_letter = None;
        for partition in queue.client.partition_indexes(&queue.queue).await? {
            let ConsumerResponse::Status { config, redriven_end, counts } =
                queue.call(partition, QueueCall::Status).await?
            else {
                return Err(unexpected("a status"));
            };
            self.read_ends.insert(partition, redriven_end);
            self.with_dead.extend((counts.dead > 0).then_some(partition));
            dead_letter = config.dead_letter;
        }
        Ok(dead_letter)
    }

    async fn read_log(&mut self, name: &str) -> Result<(), ClientError> {
        let read = self.read_letters(name).await;
        // A position in the previous log may have overwritten one in the new log.
        if self.count > 0
            && let Err(error @ ClientError::StreamReplaced { .. }) =
                self.queue.client.owners(name).await
        {
            for partition in self.read_ends.keys() {
                self.queue.call(*partition, QueueCall::NoteRedriven { records: 0, end: 0 }).await?;
            }
            return Err(error);
        }
        read
    }

    async fn read_letters(&mut self, name: &str) -> Result<(), ClientError> {
        let client = &self.queue.client;
        let marks = client.watermarks(name, LETTERS_PARTITION).await?;
        // An owner resets its position before its first letter to a new log. So positions that are
        // loaded now are right for the letters below this end.
        self.ask_partitions().await?;
        // An owner of release 0.2 keeps its position, which then may lie beyond the end.
        self.read_ends.values_mut().filter(|end| **end > marks.committed).for_each(|end| *end = 0);
        let mut next = self.read_ends.values().copied().min().unwrap_or(0).max(marks.log_start);
        while next < marks.committed {
            let read = match client
                .read(name, LETTERS_PARTITION, next, READ_BYTES, Duration::ZERO)
                .await
            {
                Err(ClientError::Data(DataError::BelowLogStart { log_start })) => {
                    next = log_start;
                    continue;
                }
                read => read?,
            };
            for (offset, letter) in read.batches.iter().flat_map(|batch| batch.full_records()) {
                if let Some(partition) = self.origin_of(&letter)
                    && (self.read_ends[&partition].max(next)..marks.committed).contains(&offset)
                {
                    self.push(partition, &letter)?;
                }
            }
            next = read.next_offset.min(marks.committed);
            self.send(next).await?;
        }
        Ok(())
    }

    async fn drain_queue(&mut self, name: &str) -> Result<(), ClientError> {
        let source = QueueClient::new(self.queue.client.clone(), name);
        // The records of other queues stay locked until the end, so that each is seen once.
        let mut others = Vec::new();
        let drained = self.take_letters(&source, &mut others).await;
        let returned = source.settle(&others, Settlement::Return).await;
        drained.and(ignore_stale(returned))
    }

    async fn take_letters(
        &mut self,
        source: &QueueClient,
        others: &mut Vec<Receipt>,
    ) -> Result<(), ClientError> {
        let client = &source.client;
        // A record that dies again during this call is left for the next one.
        let end = client.watermarks(&source.queue, LETTERS_PARTITION).await?.committed;
        let mut seen = BTreeSet::new();
        loop {
            let call = ConsumerCall::Queue(QueueCall::Receive { records_max: RECEIVE_RECORDS });
            let (response, values) =
                client.consume(&source.queue, LETTERS_PARTITION, &call, Duration::ZERO).await?;
            let mut taken = Vec::new();
            let mut has_progress = false;
            for letter in QueueRecord::cut(response, values)? {
                let offset = letter.receipt.offset().0;
                has_progress |= offset < end && seen.insert(offset);
                match letter.with_record(|record| self.origin_of(record)).filter(|_| offset < end) {
                    Some(partition) => {
                        letter.with_record(|record| self.push(partition, record))?;
                        taken.push(letter.receipt);
                    }
                    None => others.push(letter.receipt),
                }
            }
            self.send(0).await?;
            source.settle(&taken, Settlement::Acknowledge).await?;
            if !has_progress {
                return Ok(());
            }
        }
    }

    /// Returns the partition of this queue that a letter has come from.
    fn origin_of(&self, letter: &Record<'_>) -> Option<u32> {
        let (_, origin) = letter.headers().find(|(name, _)| *name == ORIGIN_HEADER)?;
        let origin: PartitionName = str::from_utf8(origin).ok()?.split_once('@')?.0.parse().ok()?;
        let is_own = match letter.headers().find(|(name, _)| *name == ORIGIN_ID_HEADER) {
            Some((_, id)) => id == self.id.as_bytes(),
            // A letter of release 0.2 has only the name.
            None => self.with_dead.contains(&origin.index.0),
        };
        let is_own = is_own && origin.stream.as_str() == self.queue.queue;
        Some(origin.index.0).filter(|partition| is_own && self.read_ends.contains_key(partition))
    }

    fn push(&mut self, partition: u32, letter: &Record<'_>) -> Result<(), ClientError> {
        let batches = self.batches.entry(partition).or_default();
        if batches.last_mut().is_none_or(|batch| revived(batch, letter).is_err()) {
            let mut batch = palisade_engine::RecordBatch::builder();
            revived(&mut batch, letter)?;
            batches.push(batch);
        }
        Ok(())
    }

    /// Appends the letters to the queue, and notes that a dead-letter log was read up to `end`.
    async fn send(&mut self, end: u64) -> Result<(), ClientError> {
        for (partition, batches) in std::mem::take(&mut self.batches) {
            let records = batches.iter().map(|batch| u64::from(batch.records())).sum();
            for batch in batches {
                let client = &self.queue.client;
                let batch = batch.finish().into();
                client
                    .append(&self.queue.queue, partition, batch, AppendOptions::default())
                    .await?;
            }
            self.queue.call(partition, QueueCall::NoteRedriven { records, end }).await?;
            self.count += records;
        }
        Ok(())
    }
}

/// A lock that has expired has already given its record back.
fn ignore_stale(settled: Result<(), ClientError>) -> Result<(), ClientError> {
    match settled {
        Err(ClientError::StaleReceipts { .. }) => Ok(()),
        settled => settled,
    }
}
