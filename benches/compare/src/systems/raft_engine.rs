//! raft-engine 0.4: the logs of many Raft groups in one file. Waiting writers form a write group,
//! whose leader syncs once.
//!
//! A Raft group has one writer at a time, because its entries are numbered without gaps. So callers
//! that share a partition each get their own Raft group, which lets raft-engine batch them.

use std::path::Path;
use std::sync::{Mutex, MutexGuard};

use anyhow::Result;
use palisade_benches::stopwatch::Stopwatch;
use protobuf::descriptor::UninterpretedOption;
use raft_engine::{Command, Config, Engine, LogBatch, MessageExt, ReadableSize};

use super::run::Run;
use super::{Each, Log};
use crate::cold::drop_pages;
use crate::gauge::{Gauge, Sample, Tally};
use crate::work::{Batch, Operation, Route, Work};

/// The size of the files that are preallocated at the start, so that none is extended during the
/// measurement.
const PREFILL_MIB: u64 = 512;
/// Entries fetched at a time.
const FETCH_ENTRIES: u64 = 1_000;

/// An entry: any protobuf message with a number and bytes will do.
struct Entries;

impl MessageExt for Entries {
    type Entry = UninterpretedOption;

    fn index(entry: &UninterpretedOption) -> u64 {
        entry.get_positive_int_value()
    }
}

pub(super) struct RaftEngineLog {
    engine: Engine,
    /// The next index of each group, from 1.
    next: Vec<Mutex<u64>>,
    partitions: usize,
    is_synced: bool,
}

impl RaftEngineLog {
    pub(super) fn open(directory: &Path, work: &Work) -> Result<RaftEngineLog> {
        let engine = Engine::open(config(directory, work))?;
        let groups = work.partitions.max(work.callers);
        let next = (0..groups as u64)
            .map(|group| Mutex::new(engine.last_index(group + 1).unwrap_or(0) + 1))
            .collect();
        let is_synced = work.operation != Operation::AppendUnsynced;
        Ok(RaftEngineLog { engine, next, partitions: work.partitions, is_synced })
    }
}

fn config(directory: &Path, work: &Work) -> Config {
    Config {
        dir: directory.to_string_lossy().into_owned(),
        // Noise does not compress.
        batch_compression_threshold: ReadableSize(0),
        purge_threshold: ReadableSize::mb(PREFILL_MIB),
        enable_log_recycle: true,
        prefill_for_recycle: work.operation != Operation::ReadBack,
        prefill_limit: (work.operation != Operation::ReadBack)
            .then_some(ReadableSize::mb(PREFILL_MIB)),
        ..Config::default()
    }
}

impl RaftEngineLog {
    /// Adds a caller's batch to `log_batch`. The group stays locked until the caller has written
    /// it, so that the entries of a group reach the log in order.
    fn add(
        &self,
        log_batch: &mut LogBatch,
        (caller, partition): (usize, usize),
        batch: &Batch,
    ) -> Result<MutexGuard<'_, u64>> {
        let group = if self.partitions < self.next.len() { caller } else { partition };
        let mut next = self.next[group].lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        let entry = |(index, record): (u64, &Vec<u8>)| {
            let mut entry = UninterpretedOption::default();
            entry.set_positive_int_value(index);
            entry.set_string_value(record.clone());
            entry
        };
        let entries: Vec<_> = (*next..).zip(batch.records()).map(entry).collect();
        log_batch.add_entries::<Entries>(group as u64 + 1, &entries)?;
        *next += entries.len() as u64;
        Ok(next)
    }

    /// Runs all callers on this thread, with one append of each in every write.
    fn append_for_all(&self, work: &Work, gauge: &Gauge) -> Result<Tally> {
        let caller_of = |caller| (Route::of(work, caller), Batch::of(work, caller as u64));
        let mut callers: Vec<_> = (0..work.callers).map(caller_of).collect();
        let mut tally = Tally::default();
        let mut log_batch = LogBatch::with_capacity(work.callers);
        while !gauge.is_over() {
            let asked = Stopwatch::start();
            for (caller, (route, batch)) in callers.iter_mut().enumerate() {
                // No other thread appends, so the order needs no lock.
                drop(self.add(&mut log_batch, (caller, route.next()), batch)?);
            }
            self.engine.write(&mut log_batch, self.is_synced)?;
            callers.iter().for_each(|(_, batch)| tally.acknowledge(gauge, asked, batch.bytes()));
        }
        Ok(tally)
    }
}

/// Takes a sample with all callers on one thread, the counterpart of Palisade's tasks.
pub(super) fn sample_batched(run: Run<'_>) -> Result<Sample> {
    let open = || RaftEngineLog::open(run.directory, run.work).map(Box::new);
    run.measure(open, |log, gauge| Ok(vec![log.append_for_all(run.work, gauge)?]))
}

impl Log for RaftEngineLog {
    fn append(&self, caller: usize, partition: usize, batch: &Batch) -> Result<()> {
        let mut log_batch = LogBatch::with_capacity(1);
        let _group = self.add(&mut log_batch, (caller, partition), batch)?;
        self.engine.write(&mut log_batch, self.is_synced)?;
        Ok(())
    }

    fn apply_retention(&self, work: &Work) -> Result<()> {
        let mut compactions = LogBatch::default();
        for group in 1..=self.next.len() as u64 {
            let held = self.engine.first_index(group).zip(self.engine.last_index(group));
            let start = |(first, last)| work.retained_start(self.next.len(), first..last + 1);
            if let Some(index) = held.and_then(start) {
                compactions.add_command(group, Command::Compact { index });
            }
        }
        self.engine.write(&mut compactions, self.is_synced)?;
        self.engine.purge_expired_files()?;
        Ok(())
    }

    fn close(self: Box<Self>) -> Result<()> {
        Ok(self.engine.sync()?)
    }
}

/// Times fetching every entry of every group. Opening, which reads the whole log to index it, is
/// not timed.
pub(super) fn read_back(directory: &Path, work: &Work, each: Each<'_>) -> Result<f64> {
    let engine = Engine::open(config(directory, work))?;
    drop_pages(directory)?;
    let clock = Stopwatch::start();
    let mut entries = Vec::new();
    for group in engine.raft_groups() {
        let (Some(first), Some(last)) = (engine.first_index(group), engine.last_index(group))
        else {
            continue;
        };
        for from in (first..=last).step_by(FETCH_ENTRIES as usize) {
            let end = (from + FETCH_ENTRIES).min(last + 1);
            engine.fetch_entries_to::<Entries>(group, from, end, None, &mut entries)?;
            entries.drain(..).for_each(|entry| each(entry.get_string_value()));
        }
    }
    Ok(clock.elapsed().as_secs_f64())
}
