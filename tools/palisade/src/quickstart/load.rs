//! Appends records through the data client, and remembers which record was acknowledged at which
//! offset.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use hdrhistogram::Histogram;
use indicatif::ProgressBar;
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::{Clock, ClockReading};
use palisade_sidecar::client::{
    AppendOptions, DataClient, RecordBatch, RecordBatchBuilder, partition_of,
};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::input::Input;
use super::raw_device::{latencies, record};

/// The maximum number of records in a batch.
const BATCH_RECORDS_MAX: u32 = 1000;

/// A batch is sent at this size, even if it could hold more records.
const BATCH_BYTES_TARGET: usize = 1 << 20;

/// The maximum number of unacknowledged batches, over all partitions.
const BATCHES_IN_FLIGHT_MAX: usize = 48;

/// For each partition, the input record that was acknowledged at each offset.
#[derive(Debug)]
pub(crate) struct AckHistory {
    partitions: Vec<Vec<Acknowledged>>,
}

/// One acknowledged batch.
#[derive(Debug)]
pub(crate) struct Acknowledged {
    pub(crate) base_offset: u64,
    pub(crate) record_numbers: Vec<u32>,
}

impl AckHistory {
    pub(crate) fn new(partitions: u32) -> AckHistory {
        AckHistory { partitions: (0..partitions).map(|_| Vec::new()).collect() }
    }

    /// Notes that the records with these numbers were acknowledged from `base_offset` on.
    pub(crate) fn note_ack(&mut self, partition: u32, base_offset: u64, record_numbers: Vec<u32>) {
        self.partitions[partition as usize].push(Acknowledged { base_offset, record_numbers });
    }

    /// Returns the number of acknowledged records.
    pub(crate) fn records(&self) -> u64 {
        let batches = self.partitions.iter().flatten();
        batches.map(|batch| batch.record_numbers.len() as u64).sum()
    }

    /// Returns the size of the acknowledged records, whose numbers refer to `input`.
    pub(crate) fn bytes(&self, input: &Input) -> u64 {
        let numbers = self.partitions.iter().flatten().flat_map(|batch| &batch.record_numbers);
        numbers.map(|number| input.record(*number as usize).len() as u64).sum()
    }

    /// Returns the end offset of the acknowledged records of each partition.
    pub(crate) fn ends(&self) -> Vec<u64> {
        let end = |batch: &Acknowledged| batch.base_offset + batch.record_numbers.len() as u64;
        let ends = self.partitions.iter().map(|batches| batches.iter().map(end).max());
        ends.map(Option::unwrap_or_default).collect()
    }

    /// Returns the acknowledged batches of each partition, sorted by offset.
    pub(crate) fn partitions(&mut self) -> &[Vec<Acknowledged>] {
        for batches in &mut self.partitions {
            batches.sort_by_key(|batch| batch.base_offset);
        }
        &self.partitions
    }
}

/// The measurements of an append phase.
#[derive(Debug)]
pub(crate) struct AppendStats {
    pub(crate) records: u64,
    pub(crate) bytes: u64,
    pub(crate) elapsed: Duration,
    pub(crate) ack_ns: Histogram<u64>,
}

/// A batch that is being filled for one partition.
struct OpenBatch {
    builder: RecordBatchBuilder,
    record_numbers: Vec<u32>,
}

impl OpenBatch {
    fn new() -> OpenBatch {
        OpenBatch {
            builder: RecordBatchBuilder::with_capacity(64 << 10),
            record_numbers: Vec::new(),
        }
    }
}

struct Done {
    partition: u32,
    batch: Acknowledged,
    latency: Duration,
}

/// Appends the given records of `input` to `stream`, partitioned by hash, and notes each
/// acknowledgement in `history`. Returns once all are acknowledged.
pub(crate) async fn append(
    client: &DataClient,
    stream: &str,
    input: &Input,
    numbers: Range<usize>,
    history: &mut AckHistory,
    progress: &ProgressBar,
) -> anyhow::Result<AppendStats> {
    let partitions = u32::try_from(history.partitions.len()).context("counting partitions")?;
    let mut stats =
        AppendStats { records: 0, bytes: 0, elapsed: Duration::ZERO, ack_ns: latencies() };
    let started = SystemClock.now();
    let mut sender = Sender::new(client, stream);
    let mut open_batches: Vec<OpenBatch> = (0..partitions).map(|_| OpenBatch::new()).collect();
    for number in numbers {
        let bytes = input.record(number);
        let partition = partition_of(bytes, partitions);
        let batch = &mut open_batches[partition as usize];
        let is_full = batch.builder.records() == BATCH_RECORDS_MAX
            || batch.builder.payload_bytes() + bytes.len() > BATCH_BYTES_TARGET;
        if is_full && batch.builder.records() > 0 {
            sender.send(partition, std::mem::replace(batch, OpenBatch::new())).await?;
            sender.collect_finished(history, &mut stats, progress)?;
        }
        batch.builder.push(bytes).with_context(|| format!("record {number} of the input"))?;
        batch.record_numbers.push(u32::try_from(number).context("numbering records")?);
        stats.bytes += bytes.len() as u64;
    }
    for (partition, batch) in (0..partitions).zip(open_batches) {
        if batch.builder.records() > 0 {
            sender.send(partition, batch).await?;
        }
    }
    sender.collect_all(history, &mut stats, progress).await?;
    stats.elapsed = SystemClock.now().elapsed_for_holder(started);
    Ok(stats)
}

/// Appends the first `count` records of `input` to partition 0, each after the acknowledgement of
/// the one before, and returns their latencies. Unlike those of [`append`], they include no
/// queueing.
pub(crate) async fn append_singly(
    client: &DataClient,
    stream: &str,
    input: &Input,
    count: u32,
    history: &mut AckHistory,
) -> anyhow::Result<Histogram<u64>> {
    let mut ack_ns = latencies();
    for number in 0..count {
        let bytes = input.record(number as usize);
        let mut batch = RecordBatch::builder();
        batch.push(bytes).with_context(|| format!("record {number} of the input"))?;
        let sent = SystemClock.now();
        let appended = client.append(stream, 0, batch.finish(), AppendOptions::default()).await;
        let appended = appended.with_context(|| format!("appending to {stream}/0"))?;
        record(&mut ack_ns, SystemClock.now().elapsed_for_holder(sent));
        history.note_ack(0, appended.base_offset, vec![number]);
    }
    Ok(ack_ns)
}

/// Sends batches, with a limit on how many are in flight.
struct Sender<'a> {
    client: &'a DataClient,
    stream: &'a str,
    permits: Arc<Semaphore>,
    in_flight: JoinSet<anyhow::Result<Done>>,
}

impl<'a> Sender<'a> {
    fn new(client: &'a DataClient, stream: &'a str) -> Sender<'a> {
        let permits = Arc::new(Semaphore::new(BATCHES_IN_FLIGHT_MAX));
        Sender { client, stream, permits, in_flight: JoinSet::new() }
    }

    async fn send(&mut self, partition: u32, filled: OpenBatch) -> anyhow::Result<()> {
        let permit = self.permits.clone().acquire_owned().await.context("sending a batch")?;
        let OpenBatch { builder, record_numbers } = filled;
        let sent: ClockReading = SystemClock.now();
        let pending = self
            .client
            .submit(self.stream, partition, builder.finish(), AppendOptions::default())
            .await
            .with_context(|| format!("appending to {}/{partition}", self.stream))?;
        let name = format!("{}/{partition}", self.stream);
        self.in_flight.spawn(async move {
            let appended =
                pending.acknowledged().await.with_context(|| format!("appending to {name}"))?;
            let latency = SystemClock.now().elapsed_for_holder(sent);
            drop(permit);
            let batch = Acknowledged { base_offset: appended.base_offset, record_numbers };
            Ok(Done { partition, batch, latency })
        });
        Ok(())
    }

    fn collect_finished(
        &mut self,
        history: &mut AckHistory,
        stats: &mut AppendStats,
        progress: &ProgressBar,
    ) -> anyhow::Result<()> {
        while let Some(done) = self.in_flight.try_join_next() {
            note_ack(done.context("an append task failed")??, history, stats, progress);
        }
        Ok(())
    }

    async fn collect_all(
        &mut self,
        history: &mut AckHistory,
        stats: &mut AppendStats,
        progress: &ProgressBar,
    ) -> anyhow::Result<()> {
        while let Some(done) = self.in_flight.join_next().await {
            note_ack(done.context("an append task failed")??, history, stats, progress);
        }
        Ok(())
    }
}

fn note_ack(done: Done, history: &mut AckHistory, stats: &mut AppendStats, progress: &ProgressBar) {
    let records = done.batch.record_numbers.len() as u64;
    record(&mut stats.ack_ns, done.latency);
    stats.records += records;
    progress.inc(records);
    history.partitions[done.partition as usize].push(done.batch);
}
