//! Reads many partitions through one subscription, as a broker's consumer does.

use std::time::Duration;

use anyhow::{Context, ensure};
use palisade_engine::error::ReadError;
use palisade_engine::id::Offset;
use palisade_engine::{Partition, StoredBatch, Subscription};
use palisade_raw_ring::stopwatch::Stopwatch;

use super::appender::STOP_CHECK_INTERVAL;
use super::calls::Calls;
use super::recorder::Recorder;

/// A consumer and its position in each partition.
pub(super) struct Consumer<'a> {
    partitions: &'a [Partition],
    positions: Vec<Offset>,
}

/// The result of one read.
pub(super) struct Delivery<'a> {
    pub(super) partition: usize,
    pub(super) batches: &'a [StoredBatch],
    latency: Duration,
}

/// Returns the high watermark of each partition.
pub(super) fn ends_of(partitions: &[Partition]) -> Vec<Offset> {
    partitions.iter().map(|partition| partition.watermarks().committed).collect()
}

/// Returns the bytes of a batch's records, without their framing.
pub(super) fn record_bytes_of(batch: &StoredBatch) -> u64 {
    batch.iter().map(|(_, record)| record.len() as u64).sum()
}

impl<'a> Consumer<'a> {
    pub(super) fn new(partitions: &'a [Partition], positions: Vec<Offset>) -> Consumer<'a> {
        Consumer { partitions, positions }
    }

    /// Reads to the end of all partitions, or until `is_stopped`.
    pub(super) fn drain(
        self,
        recorder: &Recorder,
        is_stopped: &dyn Fn() -> bool,
    ) -> anyhow::Result<()> {
        self.run(false, &|_| is_stopped(), &|delivery| {
            let records = delivery.batches.iter().map(|batch| u64::from(batch.records())).sum();
            let record_bytes = delivery.batches.iter().map(record_bytes_of).sum();
            recorder.record(delivery.latency, records, record_bytes);
        })
    }

    /// Waits for new records on every partition. Returns once `have_appends_ended` and it has
    /// delivered them all.
    pub(super) fn tail(
        self,
        have_appends_ended: &dyn Fn() -> bool,
        deliver: &dyn Fn(Delivery),
    ) -> anyhow::Result<()> {
        let is_done = |consumer: &Consumer| {
            have_appends_ended() && (0..consumer.positions.len()).all(|it| consumer.is_at_end(it))
        };
        self.run(true, &is_done, deliver)
    }

    fn is_at_end(&self, partition: usize) -> bool {
        self.positions[partition] >= self.partitions[partition].watermarks().committed
    }

    fn run(
        mut self,
        waits: bool,
        is_done: &dyn Fn(&Consumer) -> bool,
        deliver: &dyn Fn(Delivery),
    ) -> anyhow::Result<()> {
        let clock = Stopwatch::start();
        let mut subscription = Subscription::new();
        for (index, partition) in self.partitions.iter().enumerate() {
            subscription.insert(index, partition, self.positions[index]);
        }
        while !is_done(&self) {
            let started = clock.elapsed();
            let mut calls = Calls::new();
            calls.push(async {
                if waits { subscription.next().await } else { subscription.read().await }
            });
            let deliveries = loop {
                match calls.wait(STOP_CHECK_INTERVAL) {
                    Some(deliveries) if !deliveries.is_empty() => break deliveries,
                    None if !is_done(&self) => {}
                    _ => return Ok(()),
                }
            };
            let latency = clock.elapsed() - started;
            for palisade_engine::Delivery { token: partition, result, .. } in deliveries {
                let name =
                    std::fmt::from_fn(|f| write!(f, "{}", self.partitions[partition].name()));
                ensure!(
                    !matches!(result, Err(ReadError::BelowLogStart { .. })),
                    "retention has overtaken the consumer of {name}; raise --keep, or lower --rate"
                );
                let batches = &result.with_context(|| format!("reading {name}"))?.batches;
                for batch in batches {
                    let found = batch.base_offset();
                    let expected = self.positions[partition];
                    ensure!(
                        found == expected,
                        "{name} returned offset {found} instead of {expected}"
                    );
                    self.positions[partition] = batch.next_offset();
                }
                deliver(Delivery { partition, batches, latency });
            }
        }
        Ok(())
    }
}
