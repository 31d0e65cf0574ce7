//! Takes one sample of appends: opens a log, runs its callers beside retention, and measures its
//! disk space.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

use anyhow::Result;
use palisade_benches::raw_ring::disk_bytes;
use palisade_benches::stopwatch::Stopwatch;

use super::{Log, shape_of};
use crate::gauge::{Gauge, Limits, Sample, Tally};
use crate::work::{Batch, Route, Work};

/// The pause between two retention passes.
const RETENTION_EVERY: Duration = Duration::from_millis(250);

/// What one sample runs, and where.
#[derive(Clone, Copy)]
pub(super) struct Run<'a> {
    pub(super) directory: &'a Path,
    pub(super) work: &'a Work,
    pub(super) limits: Limits,
}

impl Run<'_> {
    /// Measures `callers` on the log that `open` returns.
    pub(super) fn measure<L: Log + ?Sized>(
        self,
        open: impl FnOnce() -> Result<Box<L>>,
        callers: impl FnOnce(&L, &Arc<Gauge>) -> Result<Vec<Tally>> + Send,
    ) -> Result<Sample> {
        let Run { directory, work, limits } = self;
        let clock = Stopwatch::start();
        let owned = open()?;
        let log = owned.as_ref();
        touch(log, work)?;
        let setup_s = clock.elapsed().as_secs_f64();
        let sample = thread::scope(|scope| {
            let (running, is_over) = mpsc::channel::<()>();
            let retention = scope.spawn(move || {
                while is_over.recv_timeout(RETENTION_EVERY) == Err(RecvTimeoutError::Timeout) {
                    log.apply_retention(work)?;
                }
                anyhow::Ok(())
            });
            let sample =
                Gauge::measure(directory, limits, shape_of(work), |gauge| callers(log, gauge));
            drop(running);
            join(retention)?;
            sample
        })?;
        let disk_bytes = Some(disk_bytes(directory)?);
        owned.close()?;
        Ok(Sample { setup_s, disk_bytes, ..sample })
    }
}

/// Appends once to every partition, because some systems create a partition on its first append.
fn touch<L: Log + ?Sized>(log: &L, work: &Work) -> Result<()> {
    let batch = Batch::of(work, 0);
    on_each_thread(work.callers, |caller| {
        Route::of(work, caller)
            .each()
            .try_for_each(|partition| log.append(caller, partition, &batch))
    })
    .map(drop)
}

/// Runs each caller on its own thread.
pub(super) fn append_from_threads(log: &dyn Log, work: &Work, gauge: &Gauge) -> Result<Vec<Tally>> {
    on_each_thread(work.callers, |caller| {
        let mut tally = Tally::default();
        let mut route = Route::of(work, caller);
        let batch = Batch::of(work, caller as u64);
        while !gauge.is_over() {
            let asked = Stopwatch::start();
            log.append(caller, route.next(), &batch)?;
            tally.acknowledge(gauge, asked, batch.bytes());
        }
        Ok(tally)
    })
}

fn on_each_thread<T: Send>(
    callers: usize,
    run: impl Fn(usize) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    thread::scope(|scope| {
        let run = &run;
        let threads: Vec<_> = (0..callers).map(|caller| scope.spawn(move || run(caller))).collect();
        threads.into_iter().map(join).collect()
    })
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
