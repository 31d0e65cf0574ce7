//! The tasks that append the batches of `palisade produce`, one for each partition in use.
//!
//! A writer starts with its partition's first batch, and keeps several batches in flight. Sequence
//! numbers keep them in order, and make retries idempotent.

use std::collections::{HashMap, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;

use anyhow::Context;
use futures_util::stream::{self, StreamExt};
use palisade_cli::{ProduceArgs, ProducerName};
use palisade_sidecar::client::{
    AppendOptions, Appended, ClientError, DataClient, DataError, ProducerClient, RecordBatch,
};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::probe::Probe;
use super::totals::Totals;
use crate::client::shared_transaction::SharedTransaction;

/// The most bytes in the batches that writers have got and that are not answered.
pub(super) const UNANSWERED_BYTES_MAX: usize = 64 << 20;
/// What a batch takes beside its payload.
const BATCH_OVERHEAD_BYTES: usize = 256;
/// The maximum number of batches queued for one writer, in addition to those in flight.
const BATCHES_WAITING_MAX: usize = 4;
/// The most writers that run at once. A task takes a hundred times the memory of an idle writer.
const RUNNING_MAX: usize = 1024;

/// A batch's number of records, and its share of [`UNANSWERED_BYTES_MAX`].
type Tag = (u64, OwnedSemaphorePermit);

pub(super) fn cost_bytes(batch: &RecordBatch) -> usize {
    batch.payload().len() + BATCH_OVERHEAD_BYTES
}

/// The writers of all partitions.
pub(super) struct Writers<'a> {
    args: &'a ProduceArgs,
    shared: Arc<Shared>,
    transaction: Option<SharedTransaction>,
    tasks: JoinSet<Writer>,
    queues: HashMap<u32, Sender<(RecordBatch, Tag)>>,
    /// The partitions of the running writers, oldest first.
    running: VecDeque<u32>,
    /// The writers without a task, which keep their producers' sequence numbers.
    idle: HashMap<u32, Writer>,
    room: Arc<Semaphore>,
}

struct Shared {
    client: DataClient,
    stream: String,
    producer: Option<ProducerName>,
    totals: Arc<Totals>,
}

impl<'a> Writers<'a> {
    pub(super) fn new(
        client: DataClient,
        args: &'a ProduceArgs,
        transaction: Option<SharedTransaction>,
        totals: Arc<Totals>,
    ) -> Self {
        let stream = args.stream.clone();
        Writers {
            args,
            shared: Arc::new(Shared { client, stream, producer: args.producer, totals }),
            transaction,
            tasks: JoinSet::new(),
            queues: HashMap::new(),
            running: VecDeque::new(),
            idle: HashMap::new(),
            room: Arc::new(Semaphore::new(UNANSWERED_BYTES_MAX)),
        }
    }

    /// Makes a partition's writer continue behind the batches that an earlier run has stored.
    pub(super) fn resume(&mut self, partition: u32, stored_batches: u64) {
        let sink = Sink::Plain(self.producer(partition).starting_at(stored_batches));
        self.idle.insert(partition, Writer { partition, sink });
    }

    /// Passes a batch to its partition's writer. Breaks if the writers have stopped.
    pub(super) async fn send(
        &mut self,
        partition: u32,
        batch: RecordBatch,
    ) -> anyhow::Result<ControlFlow<()>> {
        let bytes = u32::try_from(cost_bytes(&batch))?;
        let tag = (u64::from(batch.records()), self.room.clone().acquire_many_owned(bytes).await?);
        if !self.queues.contains_key(&partition) {
            self.make_room().await?;
            self.start(partition);
        }
        let is_sent = self.queues[&partition].send((batch, tag)).await.is_ok();
        Ok(if is_sent { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    }

    /// Lets the oldest task finish its batches, if no other may start. Only a failure ends a task
    /// otherwise, and no writer takes a batch after that.
    async fn make_room(&mut self) -> anyhow::Result<()> {
        if self.running.len() == RUNNING_MAX
            && let Some(oldest) = self.running.pop_front()
        {
            self.queues.remove(&oldest);
            if let Some(ended) = self.tasks.join_next().await {
                let writer = ended.context("a writer task failed")?;
                self.idle.insert(writer.partition, writer);
            }
        }
        Ok(())
    }

    fn start(&mut self, partition: u32) {
        let may_be_forgotten =
            self.args.producer.is_some() && !self.args.first && !self.idle.contains_key(&partition);
        let probe = may_be_forgotten.then(|| Probe::new(&self.shared.client, self.args, partition));
        let writer = self.idle.remove(&partition).unwrap_or_else(|| {
            let sink = match &self.transaction {
                Some(transaction) => Sink::Transaction(transaction.clone()),
                None => Sink::Plain(self.producer(partition)),
            };
            Writer { partition, sink }
        });
        let (queue, batches) = channel(BATCHES_WAITING_MAX);
        self.tasks.spawn(writer.run(self.shared.clone(), probe, batches));
        self.queues.insert(partition, queue);
        self.running.push_back(partition);
    }

    fn producer(&self, partition: u32) -> ProducerClient {
        let client = self.shared.client.clone();
        let stream = &self.args.stream;
        match self.args.producer {
            // The stored batches are skipped, so the log must not take any other for a retry. It
            // could only match a batch of a concurrent run, whose input may differ.
            Some(ProducerName { id, run }) => {
                ProducerClient::named(client, stream, partition, id, run).never_sent()
            }
            None => ProducerClient::new(client, stream, partition),
        }
    }

    /// Waits for all writers, which releases the transaction. After the first error or a signal,
    /// each has until the deadline to finish its batches in flight.
    pub(super) async fn finish(self) -> anyhow::Result<()> {
        let Writers { args, shared, mut tasks, queues, .. } = self;
        drop(queues);
        let overdue = async {
            shared.totals.stopped().await;
            sleep(args.client.deadline).await;
        };
        let joining = async {
            while let Some(ended) = tasks.join_next().await {
                ended.context("a writer task failed")?;
            }
            anyhow::Ok(())
        };
        tokio::select! {
            joined = joining => joined?,
            () = overdue => shared.totals.abandon(),
        }
        tasks.shutdown().await;
        Ok(())
    }
}

/// Where a writer sends its batches.
enum Sink {
    Plain(ProducerClient),
    Transaction(SharedTransaction),
}

struct Writer {
    partition: u32,
    sink: Sink,
}

impl Writer {
    /// With a `probe`, this first checks that the partition has not forgotten the named producer.
    async fn run(
        mut self,
        shared: Arc<Shared>,
        probe: Option<Probe>,
        mut queue: Receiver<(RecordBatch, Tag)>,
    ) -> Writer {
        let appending = async {
            if let Some((probe, name)) = probe.zip(shared.producer) {
                probe.check_not_forgotten(name).await?;
            }
            self.append_all(&shared, &mut queue).await
        };
        if let Err(error) = appending.await {
            shared.totals.fail(error);
        }
        self
    }

    /// Appends batches in order, retrying each until it is acknowledged or fails permanently.
    async fn append_all(
        &mut self,
        shared: &Shared,
        queue: &mut Receiver<(RecordBatch, Tag)>,
    ) -> Result<(), ClientError> {
        let partition = self.partition;
        let batches = stream::poll_fn(|context| queue.poll_recv(context));
        let batches = batches.take_until(shared.totals.stopped());
        let count = |tag: Tag, answer| shared.count(partition, tag.0, &answer);
        match &mut self.sink {
            Sink::Plain(producer) => {
                producer.append_all(batches, AppendOptions::default(), count).await
            }
            Sink::Transaction(transaction) => {
                transaction.get().append_all(&shared.stream, partition, batches, count).await
            }
        }
    }
}

impl Shared {
    fn count(&self, partition: u32, records: u64, answer: &Result<Appended, ClientError>) {
        match (answer, self.producer) {
            (Ok(Appended { base_offset, .. }), _) => self.totals.update(partition, |sent| {
                sent.records += records;
                sent.next_offset = sent.next_offset.max(Some(base_offset + records));
            }),
            // A concurrent run with the same producer is ahead, and its input may differ.
            (Err(ClientError::Data(DataError::AlreadyAppended { .. })), Some(name)) => {
                self.totals.fail(ClientError::RunOver { run: name.run });
            }
            (Err(ClientError::Data(DataError::AlreadyAppended { .. })), None) => {
                self.totals.update(partition, |sent| sent.repeated += records);
            }
            (Err(error), _) => {
                let is_unanswered = matches!(error, ClientError::Unknown { .. });
                self.totals.update(partition, |sent| sent.is_unanswered = is_unanswered);
                self.totals.fail(error.clone());
            }
        }
    }
}
