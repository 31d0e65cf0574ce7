//! The append loop of `--on-shard`. Its writers are tasks on the shard that has their partitions, so
//! no append crosses threads.

use std::cell::Cell;
use std::sync::mpsc;

use futures_util::stream::{FuturesUnordered, StreamExt};
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::Disk;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::io::transport::Transport;
use palisade_engine::io::{Environment, ShardMain};
use palisade_engine::{AppendOptions, Durability, Engine, Partition, ShardIndex};
use palisade_raw_ring::stopwatch::Stopwatch;

use super::appender::Batch;
use super::meter::Stop;
use super::recorder::Recorder;

/// The writers of one shard. Each keeps one batch in flight.
pub(super) struct ShardWriters {
    /// The shard's partitions. There is at least one.
    pub(super) partitions: Vec<Partition>,
    pub(super) batch: Batch,
    pub(super) durability: Durability,
    pub(super) count: usize,
    pub(super) recorder: Recorder,
    pub(super) stop: Stop,
}

impl ShardWriters {
    /// Appends until `stop` is set, and returns when the batches in flight have been answered.
    pub(super) fn run(self, engine: &Engine) {
        let recorder = self.recorder.clone();
        let shard = self.partitions[0].shard();
        let (finished, finish) = mpsc::channel();
        if let Err(error) = engine.spawn_main(shard, Task { writers: self, finished }) {
            recorder.record_error(error);
        } else if finish.recv().is_err() {
            recorder.record_error(format_args!("the writers on shard {} have panicked", shard.0));
        }
    }

    async fn write(&self, turn: &Cell<usize>, runtime: &dyn Runtime) {
        let options = AppendOptions { durability: self.durability, ..AppendOptions::default() };
        while !self.stop.is_set() {
            let partition = &self.partitions[turn.get()];
            turn.set((turn.get() + 1) % self.partitions.len());
            let clock = Stopwatch::start();
            loop {
                match partition.try_append(self.batch.records.clone(), options).await {
                    Ok(appended) => {
                        let records = u64::from(appended.records);
                        self.recorder.record(clock.elapsed(), records, self.batch.record_bytes);
                        break;
                    }
                    Err(AppendError::Busy { .. }) if self.stop.is_set() => return,
                    Err(AppendError::Busy { retry_after }) => {
                        self.recorder.record_busy();
                        runtime.sleep(retry_after).await;
                    }
                    Err(error) => return self.recorder.record_error(error),
                }
            }
        }
    }
}

/// Returns the partitions of each shard that has any.
pub(super) fn by_shard(partitions: &[Partition]) -> Vec<Vec<Partition>> {
    let mut shards = std::collections::BTreeMap::<ShardIndex, Vec<Partition>>::new();
    for partition in partitions {
        shards.entry(partition.shard()).or_default().push(partition.clone());
    }
    shards.into_values().collect()
}

struct Task {
    writers: ShardWriters,
    finished: mpsc::Sender<()>,
}

impl ShardMain for Task {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        let turn = Cell::new(0);
        let write = |_| self.writers.write(&turn, &*environment.runtime);
        (0..self.writers.count).map(write).collect::<FuturesUnordered<_>>().count().await;
        self.finished.send(()).expect("`ShardWriters::run` waits for this");
    }
}
