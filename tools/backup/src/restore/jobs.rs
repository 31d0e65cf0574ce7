//! Sends the saved jobs of one partition to a new queue in a cluster.
//!
//! Every attempt sends the same batches in the same order. A batch's producer epoch and sequence
//! add up to its number, so the queue's own log shows how far the restore has come, even after its
//! table has forgotten the producer.

use futures_util::stream;
use palisade_engine::transfer::{QueueReplay, UnfinishedJobs};
use palisade_engine::{Offset, StoredBatch};
use palisade_sidecar::client::{
    AppendOptions, ClientError, DataError, ProducerClient, RecordBatch, TransferClient,
};

use super::SiteClock;
use crate::Result;
use crate::error::Context;
use crate::manifest::SavedLog;
use crate::repository::Repository;

const READ_BYTES: u32 = 1 << 20;
/// The most producer epochs for the jobs of one object.
const EPOCHS_MAX: usize = 8;

/// Sends the jobs that were unfinished when the queue's state was read, and all later ones.
pub(super) async fn restore_jobs(
    repository: &Repository,
    saved: &SavedLog,
    queue: &TransferClient,
    producer_id: u64,
    clock: SiteClock,
) -> Result<()> {
    let name = &format!("{}/{}", queue.stream, queue.partition);
    let unfinished = find_unfinished(repository, saved, name).await?;
    let mut sender = Sender::resume(queue, producer_id).await.cannot("restore", name)?;
    for object in &saved.objects {
        let mut batches = Vec::new();
        for stored in repository.load(*object).await?.1 {
            let jobs = unfinished.jobs_in(&stored, clock.now(), producer_id);
            for jobs in jobs.cannot("restore", name)? {
                let jobs = jobs.compressed(stored.encoding().compression);
                batches.push(jobs.cannot("restore", name)?);
            }
        }
        sender.send(&batches).await.cannot("restore", name)?;
        repository.counters.advance(object.records());
    }
    Ok(())
}

async fn find_unfinished(
    repository: &Repository,
    saved: &SavedLog,
    name: &str,
) -> Result<UnfinishedJobs> {
    let state_end = Offset(saved.state_end.unwrap_or(u64::MAX));
    let mut replay = QueueReplay::new(Offset(saved.start));
    for object in saved.objects.iter().filter(|object| object.start < state_end.0) {
        let batches = repository.load(*object).await?.1;
        let mut state = batches.iter().filter(|batch| batch.base_offset() < state_end);
        state.try_for_each(|batch| replay.apply(batch)).cannot("restore", name)?;
    }
    replay.finish().cannot("restore", name)
}

/// Sends those batches that the queue lacks.
struct Sender<'a> {
    queue: &'a TransferClient,
    producer_id: u64,
    producer: ProducerClient,
    /// The number of the next batch that [`Sender::send`] gets.
    next: u64,
    /// The queue has the batches below this number.
    stored: u64,
    /// The offset up to which the queue's log has been searched.
    searched: u64,
}

impl<'a> Sender<'a> {
    /// Continues the last epoch, so that the queue drops a batch that an earlier attempt still has
    /// in flight.
    async fn resume(queue: &'a TransferClient, producer_id: u64) -> Result<Self, ClientError> {
        let producer = producer_of(queue, producer_id, 0);
        let mut sender = Sender { queue, producer_id, producer, next: 0, stored: 0, searched: 0 };
        if let Some(epoch) = sender.search().await? {
            let sequence = sender.stored - u64::from(epoch);
            sender.producer = producer_of(queue, producer_id, epoch).starting_at(sequence);
        }
        Ok(sender)
    }

    async fn send(&mut self, batches: &[RecordBatch]) -> Result<(), ClientError> {
        let first = self.next;
        self.next += batches.len() as u64;
        let mut epochs = 1;
        while self.stored < self.next {
            let known = usize::try_from(self.stored - first).expect("it is below a length");
            let lacking = Vec::from_iter(batches[known..].iter().map(|batch| (batch.clone(), ())));
            let count = |(), answer| {
                use DataError::AlreadyAppended;
                let is_stored =
                    matches!(answer, Ok(_) | Err(ClientError::Data(AlreadyAppended { .. })));
                self.stored += u64::from(is_stored);
            };
            match self
                .producer
                .append_all(stream::iter(lacking), AppendOptions::default(), count)
                .await
            {
                Err(error) if ends_epoch(&error) && epochs < EPOCHS_MAX => {
                    epochs += 1;
                    self.search().await?;
                    let epoch = u32::try_from(self.stored).or(Err(error))?;
                    self.producer = producer_of(self.queue, self.producer_id, epoch).never_sent();
                }
                sent => sent?,
            }
        }
        Ok(())
    }

    /// Reads the queue's new batches. Returns the epoch of the last restored one among them.
    async fn search(&mut self) -> Result<Option<u32>, ClientError> {
        let marks = self.queue.bounds().await?.watermarks;
        let mut epoch = None;
        self.searched = self.searched.max(marks.log_start.0);
        while self.searched < marks.committed.0 {
            let batches = match self.queue.export(self.searched, READ_BYTES).await {
                Err(ClientError::Data(DataError::BelowLogStart { log_start, .. })) => {
                    self.searched = log_start;
                    continue;
                }
                read => read?.batches,
            };
            let Some(last) = batches.last() else { break };
            self.searched = last.next_offset().0;
            let mut producers = batches.iter().map(StoredBatch::producer);
            if let Some(own) = producers.rfind(|producer| producer.id == self.producer_id) {
                self.stored = self.stored.max(u64::from(own.epoch) + own.sequence + 1);
                epoch = Some(own.epoch);
            }
        }
        Ok(epoch)
    }
}

fn producer_of(queue: &TransferClient, id: u64, epoch: u32) -> ProducerClient {
    ProducerClient::named(queue.client.clone(), &queue.stream, queue.partition, id, epoch)
}

/// Returns whether the queue's table of producers cannot continue the epoch.
fn ends_epoch(error: &ClientError) -> bool {
    use DataError::{OutOfOrder, ProducerFenced, ProducerForgotten};

    matches!(
        error,
        ClientError::RunOver { .. }
            | ClientError::Data(
                OutOfOrder { .. } | ProducerFenced { .. } | ProducerForgotten { .. }
            )
    )
}
