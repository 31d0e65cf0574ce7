//! The raw side of a comparison: the same bytes on a bare io_uring, with one operation for each
//! engine call.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use palisade_cli::bench::AckLevel;
use palisade_engine::id::BLOCK_BYTES;
use palisade_raw_ring::{DEPTH_MAX, RawFile, RawOperation, RawRing, RawWork};

use super::meter::{Meter, Round, per_second};
use super::pace::Pace;
use super::recorder::Sample;

/// The limit on the ring's registered memory. The queue depth is reduced to stay within it.
const RING_BYTES_MAX: usize = 64 << 20;
const WRITE_FILE_BYTES: u64 = 256 << 20;
/// The side's name in plots.
pub(crate) const SIDE: &str = "raw ring";

/// A raw ring, its files, and the conversion from its operations to records.
#[derive(Debug)]
pub(crate) struct RawSide {
    ring: RawRing,
    files: Vec<RawFile>,
    next: usize,
    work: RawWork,
    /// The number of engine records, including their framing, that one operation corresponds to.
    records_each: f64,
    record_bytes: u64,
    operations_per_s: f64,
    /// The fewest operations in a round.
    count_min: u64,
}

/// The results of one round.
#[derive(Clone, Debug)]
pub(crate) struct RawRound {
    pub(crate) records_per_s: f64,
    pub(crate) sample: Sample,
}

impl RawSide {
    /// Sets up block-aligned writes of one batch each to a pre-written file. The writes are synced
    /// unless the durability is `accepted`.
    pub(crate) fn writing(
        directory: &Path,
        batch_bytes: usize,
        depth: u32,
        ack_level: AckLevel,
        records: u64,
        record_bytes: u64,
    ) -> anyhow::Result<RawSide> {
        let operation = match ack_level {
            AckLevel::Accepted => RawOperation::Write,
            AckLevel::Local | AckLevel::Committed => RawOperation::WriteDurable,
        };
        let path = directory.join("raw");
        let file = RawFile::prewritten(&path, WRITE_FILE_BYTES)
            .with_context(|| format!("writing {}", path.display()))?;
        let bytes = batch_bytes.next_multiple_of(BLOCK_BYTES);
        let work = RawWork { operation, bytes, depth: depth_of(depth, bytes), count: 0 };
        #[expect(clippy::cast_precision_loss, reason = "a batch has fewer than 2^52 records")]
        let records_each = records as f64;
        RawSide::new(vec![file], work, records_each, record_bytes)
    }

    /// Sets up reads of `bytes` each from `files`, which hold `records_per_byte` records per byte.
    pub(crate) fn reading(
        files: &[PathBuf],
        bytes: usize,
        depth: u32,
        records_per_byte: f64,
        record_bytes: u64,
    ) -> anyhow::Result<RawSide> {
        let bytes = bytes.next_multiple_of(BLOCK_BYTES);
        let open = |path: &PathBuf| {
            RawFile::open(path).with_context(|| format!("opening {}", path.display()))
        };
        let mut files = files.iter().map(open).collect::<anyhow::Result<Vec<_>>>()?;
        files.retain(|file| file.length_bytes() >= bytes as u64);
        let work = RawWork {
            operation: RawOperation::Read,
            bytes,
            depth: depth_of(depth, bytes),
            count: 0,
        };
        #[expect(clippy::cast_precision_loss, reason = "an operation is below 2^52 bytes")]
        let records_each = records_per_byte * bytes as f64;
        RawSide::new(files, work, records_each, record_bytes)
    }

    fn new(
        files: Vec<RawFile>,
        work: RawWork,
        records_each: f64,
        record_bytes: u64,
    ) -> anyhow::Result<RawSide> {
        if files.is_empty() {
            bail!("every file is smaller than one operation of the raw ring");
        }
        let ring = RawRing::new(work.bytes, work.depth).context(
            "the raw ring needs io_uring, and enough locked memory (ulimit -l) for its buffers",
        )?;
        let operations_per_s = 0.0;
        let mut side = RawSide {
            ring,
            files,
            next: 0,
            work,
            records_each,
            record_bytes,
            operations_per_s,
            count_min: work.depth.into(),
        };
        // Calibrate, to learn how many operations fill a round.
        side.run_operations(u64::from(4 * side.work.depth))?;
        side.run_operations(side.count_in(Duration::from_millis(100)))?;
        Ok(side)
    }

    /// Follows the engine's schedule, if it has one.
    pub(crate) fn paced(mut self, pace: Option<Pace>) -> RawSide {
        if let Some(interval) = pace.map(|pace| pace.start_of(1)) {
            self.ring.set_interval(interval);
            self.operations_per_s = self.operations_per_s.min(per_second(1, interval));
            self.count_min = 2;
        }
        self
    }

    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        self.files.iter().map(|file| file.path().to_owned()).collect()
    }

    /// Returns the number of operations in flight.
    pub(crate) fn depth(&self) -> u32 {
        self.work.depth
    }

    /// Returns the size of one operation.
    pub(crate) fn operation_bytes(&self) -> usize {
        self.work.bytes
    }

    /// Runs one round that lasts about as long as the engine's.
    pub(crate) fn run_round(
        &mut self,
        round: Round,
        meter: &mut Meter,
    ) -> anyhow::Result<RawRound> {
        let (sample, elapsed) = self.run_operations(self.count_in(round.length))?;
        meter.push_point(SIDE, &sample, elapsed);
        Ok(RawRound { records_per_s: per_second(sample.records, elapsed), sample })
    }

    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a rate times seconds, bounded below"
    )]
    fn count_in(&self, length: Duration) -> u64 {
        ((self.operations_per_s * length.as_secs_f64()) as u64).max(self.count_min)
    }

    /// Runs `count` operations, going through the files one after another.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        clippy::cast_precision_loss,
        reason = "counts of records, far below 2^52"
    )]
    fn run_operations(&mut self, count: u64) -> anyhow::Result<(Sample, Duration)> {
        let mut left = count;
        let mut elapsed = Duration::ZERO;
        let mut sample = Sample::new();
        while left > 0 {
            let files = self.files.len();
            let file = &mut self.files[self.next % files];
            let whole = file.length_bytes() / self.work.bytes as u64;
            let count = if files == 1 { left } else { left.min(whole) };
            let run = self
                .ring
                .run(file, RawWork { count, ..self.work })
                .with_context(|| format!("the raw ring on {}", file.path().display()))?;
            elapsed += run.elapsed;
            run.latencies.iter().for_each(|latency| sample.record(*latency, 0, 0));
            left -= count;
            self.next += 1;
        }
        sample.records = (count as f64 * self.records_each) as u64;
        sample.record_bytes = sample.records * self.record_bytes;
        self.operations_per_s = per_second(count, elapsed);
        Ok((sample, elapsed))
    }
}

fn depth_of(depth: u32, bytes: usize) -> u32 {
    let fits = u32::try_from(RING_BYTES_MAX / bytes).unwrap_or(DEPTH_MAX);
    depth.min(DEPTH_MAX).min(fits).max(1)
}
