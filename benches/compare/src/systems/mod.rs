//! The systems under test. Each is used as its authors intend, with its fastest settings for the
//! same durability.
//!
//! README.md says what "durable" means for each system, and how that was checked.

mod okaywal;
mod palisade;
mod raft_engine;
mod raw;
#[cfg(feature = "rocksdb")]
mod rocksdb;
mod run;
mod walrus;

use std::path::Path;

use anyhow::Result;
use palisade_benches::stopwatch::Stopwatch;

use self::palisade::Tasks;
use self::run::{Run, append_from_threads};
use crate::gauge::{BatchShape, Limits, Sample};
use crate::work::{Batch, Operation, Work};

pub use self::walrus::{
    DIRECTORY_VARIABLE as WALRUS_DIRECTORY_VARIABLE, QUIET_VARIABLE as WALRUS_QUIET_VARIABLE,
};

/// A system under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum System {
    /// A bare io_uring loop over a pre-written file, with one `RWF_DSYNC` write per batch.
    Raw,
    /// Palisade, with the callers as tasks on one thread.
    Palisade,
    /// Palisade, with the callers as tasks on the shard's thread.
    PalisadeShard,
    /// Palisade, with one blocking thread per caller.
    PalisadeThreads,
    /// Palisade as a `LocalEngine`, with the appends of all callers in one call.
    PalisadeLocal,
    /// raft-engine: TiKV's log of many Raft groups in one file.
    RaftEngine,
    /// raft-engine from one thread, with the appends of all callers in one write.
    RaftEngineBatched,
    /// okaywal: group commit over one pre-allocated file.
    Okaywal,
    /// walrus: one block of 10 MB per topic.
    Walrus,
    /// RocksDB's write-ahead log, with a memtable that never fills.
    #[cfg(feature = "rocksdb")]
    Rocksdb,
}

impl System {
    /// Returns the name in the table and for `--system`.
    pub fn name(self) -> &'static str {
        match self {
            System::Raw => "raw",
            System::Palisade => "palisade",
            System::PalisadeShard => "palisade-shard",
            System::PalisadeThreads => "palisade-threads",
            System::PalisadeLocal => "palisade-local",
            System::RaftEngine => "raft-engine",
            System::RaftEngineBatched => "raft-engine-batched",
            System::Okaywal => "okaywal",
            System::Walrus => "walrus",
            #[cfg(feature = "rocksdb")]
            System::Rocksdb => "rocksdb",
        }
    }

    /// Returns whether this is one of the Palisade variants.
    pub fn is_own(self) -> bool {
        matches!(
            self,
            System::Palisade
                | System::PalisadeShard
                | System::PalisadeThreads
                | System::PalisadeLocal
        )
    }

    /// Returns whether each caller is a thread.
    pub fn has_thread_per_caller(self) -> bool {
        !matches!(
            self,
            System::Raw
                | System::PalisadeLocal
                | System::Palisade
                | System::PalisadeShard
                | System::RaftEngineBatched
        )
    }

    /// Returns whether the system frees the space of old records during a sample.
    fn has_retention(self) -> bool {
        self.is_own()
            || matches!(self, System::RaftEngine | System::RaftEngineBatched | System::Okaywal)
    }

    /// Returns the reason if the system cannot run this workload.
    pub fn skip_reason(self, work: &Work) -> Option<&'static str> {
        match (self, work.operation) {
            (System::Okaywal, Operation::AppendUnsynced) => Some("every commit syncs"),
            (
                System::PalisadeShard | System::PalisadeThreads | System::PalisadeLocal,
                Operation::ReadBack,
            ) => Some("reads as palisade does"),
            (System::RaftEngineBatched, Operation::ReadBack) => Some("reads as raft-engine does"),
            _ => None,
        }
    }

    /// Runs the workload once in an empty `directory`.
    ///
    /// # Errors
    ///
    /// Returns any error of the system under test.
    pub fn sample(self, directory: &Path, work: &Work, limits: Limits) -> Result<Sample> {
        // The raw ring overwrites one file, so it needs no limit either.
        let is_bounded = self.has_retention() || self == System::Raw;
        let limits = if is_bounded && work.operation != Operation::ReadBack {
            Limits { bytes_max: u64::MAX, ..limits }
        } else {
            limits
        };
        let run = Run { directory, work, limits };
        match self {
            System::Raw => raw::sample(directory, work, limits),
            _ if work.operation == Operation::ReadBack => self.read_sample(directory, work, limits),
            System::Palisade => palisade::sample(run, Tasks::OnOneThread),
            System::PalisadeShard => palisade::sample(run, Tasks::OnTheShard),
            System::PalisadeLocal => palisade::sample_local(run),
            System::RaftEngineBatched => raft_engine::sample_batched(run),
            _ => run.measure(
                || self.open(directory, work),
                |log, gauge| append_from_threads(log, work, gauge),
            ),
        }
    }

    /// Opens the log in `directory`.
    ///
    /// # Errors
    ///
    /// Returns any error of the system under test.
    pub fn open(self, directory: &Path, work: &Work) -> Result<Box<dyn Log>> {
        Ok(match self {
            System::Raw => anyhow::bail!("a raw ring keeps no log"),
            System::Palisade
            | System::PalisadeShard
            | System::PalisadeThreads
            | System::PalisadeLocal => Box::new(palisade::PalisadeLog::open(directory, work)?),
            System::RaftEngine | System::RaftEngineBatched => {
                Box::new(raft_engine::RaftEngineLog::open(directory, work)?)
            }
            System::Okaywal => Box::new(okaywal::OkaywalLog::open(directory, work)?),
            System::Walrus => Box::new(walrus::WalrusLog::open(directory, work)?),
            #[cfg(feature = "rocksdb")]
            System::Rocksdb => Box::new(rocksdb::RocksdbLog::open(directory, work)?),
        })
    }

    /// Reopens `directory` with a cold page cache and passes every record to `each`. Returns the
    /// seconds spent reading.
    ///
    /// # Errors
    ///
    /// Returns any error of the system under test.
    pub fn read_back(self, directory: &Path, work: &Work, each: Each<'_>) -> Result<f64> {
        match self {
            System::Raw => anyhow::bail!("a raw ring keeps no log"),
            System::Palisade
            | System::PalisadeShard
            | System::PalisadeThreads
            | System::PalisadeLocal => palisade::read_back(directory, work, each),
            System::RaftEngine | System::RaftEngineBatched => {
                raft_engine::read_back(directory, work, each)
            }
            System::Okaywal => okaywal::read_back(directory, work, each),
            System::Walrus => walrus::read_back(directory, work, each),
            #[cfg(feature = "rocksdb")]
            System::Rocksdb => rocksdb::read_back(directory, work, each),
        }
    }

    fn read_sample(self, directory: &Path, work: &Work, limits: Limits) -> Result<Sample> {
        let clock = Stopwatch::start();
        let log = self.open(directory, work)?;
        let batch = Batch::of(work, 0);
        let batches = read_back_batches(work, limits);
        for _ in 0..batches {
            log.append(0, 0, &batch)?;
        }
        log.close()?;
        let setup_s = clock.elapsed().as_secs_f64();
        let mut records = 0_u64;
        let mut bytes = 0_u64;
        let busy = palisade_benches::machine::BusyTime::now();
        let elapsed_s = self.read_back(directory, work, &mut |record| {
            records += 1;
            bytes += record.len() as u64;
        })?;
        let used_by_others = palisade_benches::machine::BusyTime::now().used_by_others_since(busy);
        let expected = batches * work.records as u64;
        anyhow::ensure!(records == expected, "{records} records came back of {expected}");
        Ok(Sample {
            records_per_s: records as f64 / elapsed_s,
            mb_per_s: bytes as f64 / 1e6 / elapsed_s,
            ack_p50_us: None,
            ack_p99_us: None,
            setup_s,
            used_by_others,
            device_bytes_per_record: None,
            disk_bytes: None,
        })
    }
}

/// Returns the number of batches to read back. The limit of 256 MiB keeps a round short.
pub fn read_back_batches(work: &Work, limits: Limits) -> u64 {
    (limits.bytes_max.min(256 << 20) / work.batch_bytes()).max(1)
}

/// A callback for each record that is read back.
pub type Each<'a> = &'a mut dyn FnMut(&[u8]);

/// A log that several caller threads append to.
pub trait Log: Sync {
    /// Appends a batch with the workload's durability. A durable append returns only after a sync
    /// that started after the batch was written.
    ///
    /// # Errors
    ///
    /// Returns any error of the system under test.
    fn append(&self, caller: usize, partition: usize, batch: &Batch) -> Result<()>;

    /// Frees the records that [`Work::retained_start`] expires, if the system can.
    ///
    /// # Errors
    ///
    /// Returns any error of the system under test.
    fn apply_retention(&self, _work: &Work) -> Result<()> {
        Ok(())
    }

    /// Syncs everything and closes the log.
    ///
    /// # Errors
    ///
    /// Returns any error of the system under test.
    fn close(self: Box<Self>) -> Result<()>;
}

fn shape_of(work: &Work) -> BatchShape {
    BatchShape { records: work.records, bytes: work.batch_bytes() }
}
