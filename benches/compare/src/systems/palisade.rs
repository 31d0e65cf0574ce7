//! Palisade through its public API, with one shard, default settings and `Committed`
//! acknowledgements.
//!
//! The callers are tasks on a thread with its own core or on the shard, as the API intends, or they
//! are blocking threads. Each append builds and checksums its batch, as the other logs do.

use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use anyhow::Result;
use futures_util::stream::{self, FuturesUnordered};
use futures_util::{StreamExt, TryStreamExt};
use palisade_benches::executor::block_on;
use palisade_benches::load::{on_shard, wait_for};
use palisade_benches::placement::Placed;
use palisade_benches::stopwatch::{Stopwatch, pause};
use palisade_engine::{blocking, Engine, Partition, RecordBatch, AppendOptions, Durability, Read};
use palisade_engine::blocking::LocalEngine;
use palisade_engine::id::{Offset, PartitionName};
use palisade_engine::error::AppendError;
use tokio::sync::oneshot;

use super::run::Run;
use super::{Each, Log};
use crate::cold::drop_pages;
use crate::gauge::{Gauge, Sample, Tally};
use crate::work::{Batch, Operation, Route, Work};

/// How many partitions are created or trimmed at once.
const AT_ONCE: usize = 64;
const READ_BYTES: usize = 1 << 20;

pub(super) struct PalisadeLog {
    engine: Engine,
    partitions: Partitions,
}

/// The partitions that the callers append to.
#[derive(Clone)]
struct Partitions {
    all: Arc<[Partition]>,
    durability: Durability,
}

/// Where the callers' tasks run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tasks {
    OnOneThread,
    OnTheShard,
}

impl PalisadeLog {
    pub(super) fn open(directory: &Path, work: &Work) -> Result<PalisadeLog> {
        palisade_engine::io::raise_open_files();
        let shards = palisade_engine::EngineConfig::new(directory).shard_per_core();
        PalisadeLog::on(Engine::builder(directory).shards(shards).pin_shards(true).open()?, work)
    }

    fn on(engine: Engine, work: &Work) -> Result<PalisadeLog> {
        let partitions = blocking::wait(open_partitions(&engine, work.partitions))?;
        let durability = match work.operation {
            Operation::AppendUnsynced => Durability::Accepted,
            Operation::AppendDurable | Operation::ReadBack => Durability::Committed,
        };
        let partitions = Partitions { all: partitions.into(), durability };
        Ok(PalisadeLog { engine, partitions })
    }
}

impl Partitions {
    async fn append_in_turn(&self, partition: usize, batch: &RecordBatch) -> Result<Wake> {
        let options = AppendOptions { durability: self.durability, ..AppendOptions::default() };
        match self.all[partition].append(batch.clone(), options).await {
            Ok(_) => Ok(Wake::Done),
            Err(AppendError::Busy { retry_after }) => Ok(Wake::RetryAfter(retry_after)),
            Err(error) => Err(error.into()),
        }
    }

    /// Runs one caller, with one append in flight at a time.
    async fn call(&self, gauge: &Gauge, work: &Work, caller: usize) -> Result<Tally> {
        let mut tally = Tally::default();
        let mut route = Route::of(work, caller);
        let batch = Batch::of(work, caller as u64);
        while !gauge.is_over() {
            let asked = Stopwatch::start();
            let records = record_batch(&batch)?;
            let partition = route.next();
            while let Wake::RetryAfter(wait) = self.append_in_turn(partition, &records).await? {
                wait_for(&self.all[partition], wait).await;
            }
            tally.acknowledge(gauge, asked, batch.bytes());
        }
        Ok(tally)
    }

    /// Runs all callers through the blocking API, with one append of each in every call.
    fn call_blocking(&self, gauge: &Gauge, work: &Work) -> Result<Tally> {
        let all: Vec<blocking::Partition> = self.all.iter().cloned().map(Into::into).collect();
        let options = AppendOptions { durability: self.durability, ..AppendOptions::default() };
        let caller_of = |caller| (Route::of(work, caller), Batch::of(work, caller as u64));
        let mut callers: Vec<_> = (0..work.callers).map(caller_of).collect();
        let mut tally = Tally::default();
        let mut appends = Vec::with_capacity(work.callers);
        while !gauge.is_over() {
            let asked = Stopwatch::start();
            if let [(route, batch)] = &mut callers[..] {
                all[route.next()].append(record_batch(batch)?, options)?;
                tally.acknowledge(gauge, asked, batch.bytes());
                continue;
            }
            for (route, batch) in &mut callers {
                appends.push((&all[route.next()], record_batch(batch)?, options));
            }
            let results = blocking::Partition::append_many(appends.drain(..));
            for (result, (_, batch)) in results.into_iter().zip(&callers) {
                match result {
                    Ok(_) => tally.acknowledge(gauge, asked, batch.bytes()),
                    Err(AppendError::Busy { .. }) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(tally)
    }

    /// Runs all callers concurrently within the current task.
    async fn call_all(&self, gauge: &Gauge, work: &Work) -> Result<Vec<Tally>> {
        let mut callers: FuturesUnordered<_> =
            (0..work.callers).map(|caller| self.call(gauge, work, caller)).collect();
        let mut tallies = Vec::new();
        while let Some(tally) = callers.next().await {
            tallies.push(tally?);
        }
        Ok(tallies)
    }
}

enum Wake {
    Done,
    RetryAfter(Duration),
}

async fn open_partitions(engine: &Engine, count: usize) -> Result<Vec<Partition>> {
    let open = async |number| {
        let name: PartitionName = format!("compare/{number}").parse()?;
        anyhow::Ok(engine.open_partition(&name).await?)
    };
    stream::iter(0..count).map(open).buffered(AT_ONCE).try_collect().await
}

fn record_batch(batch: &Batch) -> Result<RecordBatch> {
    let mut builder = RecordBatch::builder();
    for record in batch.records() {
        builder.push(record)?;
    }
    Ok(builder.finish())
}

impl Log for PalisadeLog {
    fn append(&self, _caller: usize, partition: usize, batch: &Batch) -> Result<()> {
        let records = record_batch(batch)?;
        while let Wake::RetryAfter(wait) =
            block_on(self.partitions.append_in_turn(partition, &records))?
        {
            pause(wait);
        }
        Ok(())
    }

    fn apply_retention(&self, work: &Work) -> Result<()> {
        let partitions = &self.partitions.all;
        let trims = partitions.iter().filter_map(|partition| {
            let marks = partition.watermarks();
            let held = marks.log_start.0..marks.committed.0;
            Some(partition.trim(Offset(work.retained_start(partitions.len(), held)?)))
        });
        block_on(stream::iter(trims).buffer_unordered(AT_ONCE).try_for_each(async |_| Ok(())))?;
        Ok(())
    }

    fn close(self: Box<Self>) -> Result<()> {
        block_on(self.engine.close())?;
        Ok(())
    }
}

/// Takes a sample with the callers as tasks.
pub(super) fn sample(run: Run<'_>, tasks: Tasks) -> Result<Sample> {
    let work = run.work;
    let open = || PalisadeLog::open(run.directory, work).map(Box::new);
    run.measure(open, |log, gauge| match tasks {
        Tasks::OnOneThread => {
            // A single caller is fastest where the scheduler puts it, on the shard's core.
            let _placed = (work.callers > 1).then(|| Placed::off_the_shards(&log.engine));
            block_on(log.partitions.call_all(gauge, work))
        }
        Tasks::OnTheShard => {
            let partitions = log.partitions.clone();
            let gauge = gauge.clone();
            let work = work.clone();
            on_shard(&log.engine, move || async move { partitions.call_all(&gauge, &work).await })
        }
    })
}

/// Takes a sample with all callers on the thread that runs the engine. That thread also serves the
/// setup, the retention and the close, which come from other threads as they do for every system.
pub(super) fn sample_local(run: Run<'_>) -> Result<Sample> {
    let (opened, log) = mpsc::channel();
    let (start, gauge) = oneshot::channel::<Arc<Gauge>>();
    let (finished, tally) = mpsc::channel();
    let (stop, stopped) = oneshot::channel::<()>();
    std::thread::scope(|scope| {
        let caller = scope.spawn(move || {
            let engine = LocalEngine::open(run.directory)?;
            let log = PalisadeLog::on(engine.as_async().clone(), run.work)?;
            let partitions = log.partitions.clone();
            opened.send(log).map_err(|_| anyhow::anyhow!("the sample has ended"))?;
            let gauge = blocking::wait(gauge)?;
            finished.send(partitions.call_blocking(&gauge, run.work))?;
            // The sender is dropped when the log has been closed.
            drop(blocking::wait(stopped));
            anyhow::Ok(())
        });
        let sample = run.measure(
            || Ok(Box::new(log.recv()?)),
            move |_, gauge| {
                start.send(gauge.clone()).map_err(|_| anyhow::anyhow!("the caller has ended"))?;
                Ok(vec![tally.recv()??])
            },
        );
        drop(stop);
        caller.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        sample
    })
}

/// Times sequential 1 MiB reads of every partition. Opening is not timed.
pub(super) fn read_back(directory: &Path, work: &Work, each: Each<'_>) -> Result<f64> {
    let log = PalisadeLog::open(directory, work)?;
    drop_pages(directory)?;
    let clock = Stopwatch::start();
    for partition in &*log.partitions.all {
        let mut from = Offset(0);
        let end = partition.watermarks().committed;
        while from < end {
            let answer =
                block_on(partition.read(Read { bytes_max: READ_BYTES, ..Read::from(from) }))?;
            for batch in &answer.batches {
                batch.iter().for_each(|(_offset, record)| each(record));
            }
            anyhow::ensure!(answer.next_offset > from, "a read made no progress");
            from = answer.next_offset;
        }
    }
    let elapsed = clock.elapsed().as_secs_f64();
    Box::new(log).close()?;
    Ok(elapsed)
}
