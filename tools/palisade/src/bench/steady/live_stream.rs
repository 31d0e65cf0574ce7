//! A stream with producers on a schedule and a consumer at its end. The end-to-end latency runs
//! from a batch's scheduled start, so a producer that falls behind hides no delay.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use palisade_cli::bench::SteadyArgs;
use palisade_engine::id::Offset;
use palisade_engine::{Durability, Partition};
use palisade_raw_ring::stopwatch::Stopwatch;

use crate::bench::append::share_of;
use crate::bench::appender::Appender;
use crate::bench::consumer::{Consumer, ends_of, record_bytes_of};
use crate::bench::meter::Stop;
use crate::bench::pace::Pace;
use crate::bench::recorder::Recorder;
use crate::bench::traffic::{Batches, Traffic};

pub(super) struct LiveStream<'a> {
    args: &'a SteadyArgs,
    partitions: &'a [Partition],
    starts: Vec<Offset>,
    traffic: Traffic<'a>,
    batches_per_s: f64,
    /// For each partition, the scheduled starts of the batches that have not been delivered. A
    /// batch that overtakes another takes over its time.
    undelivered: Vec<Mutex<VecDeque<Duration>>>,
    appends_ended: Stop,
    clock: Stopwatch,
}

impl<'a> LiveStream<'a> {
    /// Starts the schedule.
    #[expect(clippy::cast_precision_loss, reason = "a rate needs no more than 52 bits")]
    pub(super) fn new(
        partitions: &'a [Partition],
        batches: &'a Batches,
        args: &'a SteadyArgs,
    ) -> LiveStream<'a> {
        LiveStream {
            args,
            partitions,
            starts: ends_of(partitions),
            traffic: Traffic::new(batches, partitions.len(), args.skew),
            batches_per_s: args.rate as f64 / batches.mean_record_bytes() as f64,
            undelivered: partitions.iter().map(|_| Mutex::default()).collect(),
            appends_ended: Stop::default(),
            clock: Stopwatch::start(),
        }
    }

    pub(super) fn produce(
        &self,
        thread: usize,
        recorder: &Recorder,
        stop: &Stop,
    ) -> anyhow::Result<()> {
        let common = &self.args.common;
        let appender = Appender {
            partitions: self.partitions,
            durability: Durability::Committed,
            depth: share_of(usize::try_from(common.depth)?, thread, common.threads.into()),
            clock: self.clock,
            pace: Some(Pace::new(self.batches_per_s, thread as u64, common.threads.into())),
        };
        let mut next = |scheduled| {
            let append = self.traffic.next();
            self.undelivered(append.partition).push_back(scheduled);
            append
        };
        appender.run(&mut next, recorder, stop);
        Ok(())
    }

    /// Tells the consumer that all producers have returned.
    pub(super) fn end_appends(&self) {
        self.appends_ended.set();
    }

    /// Consumes every batch that the producers append.
    pub(super) fn tail(&self, recorder: &Recorder) -> anyhow::Result<()> {
        let consumer = Consumer::new(self.partitions, self.starts.clone());
        consumer.tail(&|| self.appends_ended.is_set(), &|delivery| {
            let now = self.clock.elapsed();
            for batch in delivery.batches {
                let Some(scheduled) = self.undelivered(delivery.partition).pop_front() else {
                    return recorder.record_error("the consumer got a batch that nobody sent");
                };
                let latency = now.saturating_sub(scheduled);
                recorder.record(latency, batch.records().into(), record_bytes_of(batch));
            }
        })
    }

    fn undelivered(&self, partition: usize) -> MutexGuard<'_, VecDeque<Duration>> {
        self.undelivered[partition].lock().unwrap_or_else(PoisonError::into_inner)
    }
}
