//! walrus 0.2: each topic has a 10 MB block in a sparse file. `SyncEach` opens files with `O_SYNC`
//! and also calls fsync.
//!
//! Callers that share a partition each get their own topic, because concurrent batches to one topic
//! fail. walrus's own benchmarks do the same. `WALRUS_DATA_DIR` sets the directory for the whole
//! process.

use std::io::ErrorKind;
use std::path::Path;
use std::thread;

use anyhow::{Result, ensure};
use palisade_benches::stopwatch::Stopwatch;
use walrus_rust::{FsyncSchedule, ReadConsistency, Walrus};

use super::{Each, Log};
use crate::cold::drop_pages;
use crate::work::{Batch, Operation, Work};

/// The parent process sets this variable, which is the only way to give walrus its directory.
pub const DIRECTORY_VARIABLE: &str = "WALRUS_DATA_DIR";
/// This variable stops walrus from printing.
pub const QUIET_VARIABLE: &str = "WALRUS_QUIET";
const READ_BYTES: usize = 1 << 20;

pub(super) struct WalrusLog {
    log: Walrus,
    topics: Vec<String>,
    partitions: usize,
    is_synced: bool,
}

impl WalrusLog {
    pub(super) fn open(directory: &Path, work: &Work) -> Result<WalrusLog> {
        // Data for the read-back workload is synced once before reading, because syncing each batch
        // would take minutes.
        let is_synced = work.operation == Operation::AppendDurable;
        let schedule = if is_synced { FsyncSchedule::SyncEach } else { FsyncSchedule::NoFsync };
        Ok(WalrusLog {
            log: open(directory, schedule)?,
            topics: topics(work),
            partitions: work.partitions,
            is_synced,
        })
    }
}

fn open(directory: &Path, schedule: FsyncSchedule) -> Result<Walrus> {
    let own = std::env::var_os(DIRECTORY_VARIABLE);
    ensure!(own.is_some_and(|own| own == directory), "{DIRECTORY_VARIABLE} is not set for walrus");
    let reading = ReadConsistency::AtLeastOnce { persist_every: u32::MAX };
    Ok(Walrus::with_consistency_and_schedule(reading, schedule)?)
}

fn topics(work: &Work) -> Vec<String> {
    (0..work.partitions.max(work.callers)).map(|topic| format!("t{topic}")).collect()
}

impl Log for WalrusLog {
    fn append(&self, caller: usize, partition: usize, batch: &Batch) -> Result<()> {
        let topic = if self.partitions < self.topics.len() { caller } else { partition };
        let topic = &self.topics[topic];
        if let [record] = batch.records() {
            return Ok(self.log.append_for_topic(topic, record)?);
        }
        if !self.is_synced {
            // walrus syncs a batch whatever the schedule is, but not a single append.
            for record in batch.records() {
                self.log.append_for_topic(topic, record)?;
            }
            return Ok(());
        }
        let records: Vec<&[u8]> = batch.records().iter().map(Vec::as_slice).collect();
        loop {
            match self.log.batch_append_for_topic(topic, &records) {
                Err(busy) if busy.kind() == ErrorKind::WouldBlock => thread::yield_now(),
                answer => return Ok(answer?),
            }
        }
    }

    fn close(self: Box<Self>) -> Result<()> {
        Ok(())
    }
}

/// Times reading every topic to its end. Opening, which scans every block, is not timed.
pub(super) fn read_back(directory: &Path, work: &Work, each: Each<'_>) -> Result<f64> {
    let log = open(directory, FsyncSchedule::SyncEach)?;
    drop_pages(directory)?;
    let clock = Stopwatch::start();
    for topic in topics(work) {
        loop {
            let entries = log.batch_read_for_topic(&topic, READ_BYTES, true)?;
            if entries.is_empty() {
                break;
            }
            entries.iter().for_each(|entry| each(&entry.data));
        }
    }
    Ok(clock.elapsed().as_secs_f64())
}
