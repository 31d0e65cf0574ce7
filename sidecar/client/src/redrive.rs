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

use crate::data_client::{AppendOptions, unexpected};
use crate::error::ClientError;
use crate::queue_client::QueueClient;
use crate::queue_record::QueueRecord;

const READ_BYTES: usize = 1 << 20;
const RECEIVE_RECORDS: u32 = 256;

#[inline(never)]
pub(crate) fn run(queue: &QueueClient) -> BoxFuture<'_, Result<u64, ClientError>> {
    Box::pin(async move {
        let id = StreamId(queue.client.known_stream_id(&queue.queue).await?).to_string();
        let (read_ends, dead, batches) = Default::default();
        let mut redrive = Redrive { queue, id, read_ends, dead, batches, gap: None, count: 0 };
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
        for partition in Vec::from_iter(redrive.read_ends.keys().copied()) {
            let ConsumerResponse::Redriven { records } =
                queue.call(partition, QueueCall::Redrive).await?
            else {
                return Err(unexpected("a count"));
            };
            redrive.count_returned(partition, records);
        }
        from_stream?;
        redrive.write_off_deleted().await?;
        Ok(redrive.count)
    })
}

/// A dead-letter log that has lost records at its start.
struct Gap {
    stream: String,
    log_start: u64,
    /// The offset up to which this call reads the log.
    read_end: u64,
}

struct Redrive<'a> {
    queue: &'a QueueClient,
    /// The queue's id, as its letters have it.
    id: String,
    /// For each partition that had dead records, how many of them this call has not returned yet.
    dead: BTreeMap<u32, u64>,
    gap: Option<Gap>,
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
            if counts.dead > 0 || self.dead.contains_key(&partition) {
                self.dead.insert(partition, counts.dead);
            }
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
        let mut next = self.read_ends.values().copied().min().unwrap_or(0);
        let gap = |log_start| Gap { stream: name.to_owned(), log_start, read_end: marks.committed };
        if next < marks.log_start {
            next = marks.log_start;
            self.gap = Some(gap(next));
        }
        while next < marks.committed {
            let read = match client
                .read(name, LETTERS_PARTITION, next, READ_BYTES, Duration::ZERO)
                .await
            {
                Err(ClientError::Data(DataError::BelowLogStart { log_start })) => {
                    next = log_start;
                    self.gap = Some(gap(next));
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
            None => self.dead.contains_key(&origin.index.0),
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
                let batch = batch.finish();
                client
                    .append(&self.queue.queue, partition, batch, AppendOptions::default())
                    .await?;
            }
            self.queue.call(partition, QueueCall::NoteRedriven { records, end }).await?;
            self.count_returned(partition, records);
        }
        Ok(())
    }

    fn count_returned(&mut self, partition: u32, records: u64) {
        self.count += records;
        self.dead.entry(partition).and_modify(|dead| *dead = dead.saturating_sub(records));
    }

    /// Fails if dead records were neither in the log nor in the queue. The queue forgets them, so
    /// only one call fails.
    async fn write_off_deleted(&mut self) -> Result<(), ClientError> {
        let Some(Gap { stream, log_start, read_end }) = self.gap.take() else { return Ok(()) };
        let missing = self
            .dead
            .iter()
            .filter(|(partition, dead)| **dead > 0 && self.read_ends[*partition] < log_start);
        let missing: Vec<_> = missing.map(|(partition, dead)| (*partition, *dead)).collect();
        // A record that has moved to the log meanwhile is not lost. The next call can tell.
        if missing.is_empty()
            || self.queue.client.watermarks(&stream, LETTERS_PARTITION).await?.log_end > read_end
        {
            return Ok(());
        }
        let mut lost = 0;
        for (partition, records) in missing {
            self.queue.call(partition, QueueCall::NoteRedriven { records, end: read_end }).await?;
            lost += records;
        }
        Err(ClientError::DeadLettersLost { stream, redriven: self.count, lost })
    }
}

/// A lock that has expired has already given its record back.
fn ignore_stale(settled: Result<(), ClientError>) -> Result<(), ClientError> {
    match settled {
        Err(ClientError::StaleReceipts { .. }) => Ok(()),
        settled => settled,
    }
}
