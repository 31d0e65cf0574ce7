//! The workloads. They are the same for every system, and are selected by name on the command line.

use std::ops::Range;

use palisade_benches::raw_ring::fill_with_noise;

/// The operation that each caller repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Appends a batch and waits until that batch is synced.
    AppendDurable,
    /// Appends a batch without waiting for a sync.
    AppendUnsynced,
    /// Reads previously synced records with a cold page cache.
    ReadBack,
}

/// One row of the comparison.
#[derive(Clone, Copy, Debug)]
pub struct Work {
    /// The name for `--work`.
    pub name: &'static str,
    /// What each caller does.
    pub operation: Operation,
    /// The size of one record.
    pub record_bytes: usize,
    /// The number of records in a batch.
    pub records: usize,
    /// The number of callers. Each has one request in flight.
    pub callers: usize,
    /// The number of partitions that the callers use.
    pub partitions: usize,
}

const KIB: usize = 1024;
const MANY_CALLERS: usize = 64;

/// The payload that a log retains during a sample, over all its partitions. Twice this much fits
/// into the newest of raft-engine's files, which its purge does not rewrite.
const RETAINED_BYTES: usize = 64 << 20;

/// The workloads of `--short`: most of those with a goal of 3x, plus a single caller.
pub const SHORT: [&str; 5] = ["1k-x1-c1", "1k-x1-c64", "100b-p1", "100b-p100", "100b-p1000"];

/// All workloads, in the order of the table.
pub const WORKS: [Work; 13] = [
    durable("1k-x1-c1", KIB, 1, 1, 1),
    durable("1k-x1-c4", KIB, 1, 4, 1),
    durable("1k-x1-c64", KIB, 1, 64, 1),
    durable("1k-x1000-c1", KIB, 1_000, 1, 1),
    durable("1k-x1000-c4", KIB, 1_000, 4, 1),
    durable("100b-x1000-c1", 100, 1_000, 1, 1),
    durable("100b-x1000-c4", 100, 1_000, 4, 1),
    durable("100b-p1", 100, 1, 64, 1),
    durable("100b-p100", 100, 1, 64, 100),
    durable("100b-p1000", 100, 1, 64, 1_000),
    durable("100b-p10000", 100, 1, 64, 10_000),
    Work { operation: Operation::AppendUnsynced, ..durable("64k-unsynced", KIB, 63, 16, 1) },
    Work { operation: Operation::ReadBack, ..durable("read-back", KIB, 63, 1, 1) },
];

const fn durable(
    name: &'static str,
    record_bytes: usize,
    records: usize,
    callers: usize,
    partitions: usize,
) -> Work {
    let operation = Operation::AppendDurable;
    Work { name, operation, record_bytes, records, callers, partitions }
}

impl Work {
    /// Finds a row by its name.
    pub fn named(name: &str) -> Option<Work> {
        WORKS.into_iter().find(|work| work.name == name)
    }

    /// Returns the goal as a multiple of the fastest other log's throughput: 3 for small synced
    /// appends from many callers, and 1 otherwise.
    pub fn goal(&self) -> f64 {
        let is_small = self.operation == Operation::AppendDurable && self.records == 1;
        if is_small && self.callers >= MANY_CALLERS { 3.0 } else { 1.0 }
    }

    /// Returns the payload bytes of one batch.
    pub fn batch_bytes(&self) -> u64 {
        (self.record_bytes * self.records) as u64
    }

    /// Returns the new start of one of `logs` logs that holds the records `held`, once it has twice
    /// its share of the retained records.
    pub fn retained_start(&self, logs: usize, held: Range<u64>) -> Option<u64> {
        let share = (RETAINED_BYTES / self.record_bytes / logs).max(1) as u64;
        (held.end.saturating_sub(held.start) >= 2 * share).then(|| held.end - share)
    }

    /// Describes the workload for the table.
    pub fn describe(&self) -> String {
        let size = match self.record_bytes {
            bytes if bytes.is_multiple_of(KIB) => format!("{} KiB", bytes / KIB),
            bytes => format!("{bytes} B"),
        };
        let batches = format!("{size} x {}", self.records);
        match self.operation {
            Operation::ReadBack => format!("{batches}, read back in order, cold"),
            Operation::AppendUnsynced => format!("{batches}, not synced, {} callers", self.callers),
            Operation::AppendDurable => format!(
                "{batches}, durable, {} callers, {} partitions",
                self.callers, self.partitions
            ),
        }
    }
}

/// Records to be appended together.
#[derive(Clone, Debug)]
pub struct Batch {
    records: Vec<Vec<u8>>,
    bytes: u64,
}

impl Batch {
    /// Creates a batch of random bytes that is unique to `seed`.
    pub fn of(work: &Work, seed: u64) -> Batch {
        let record = |index| {
            let mut record = vec![0; work.record_bytes];
            fill_with_noise(&mut record, seed * work.records as u64 + index);
            record
        };
        let records: Vec<_> = (0..work.records as u64).map(record).collect();
        Batch { bytes: work.batch_bytes(), records }
    }

    /// Returns the records in order.
    pub fn records(&self) -> &[Vec<u8>] {
        &self.records
    }

    /// Returns the total payload bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

/// The random sequence of partitions that one caller appends to. Callers share no partition if
/// there are enough.
#[derive(Debug)]
pub struct Route {
    caller: usize,
    stride: usize,
    partitions: usize,
    random: fastrand::Rng,
}

impl Route {
    /// Creates the route of `caller`.
    pub fn of(work: &Work, caller: usize) -> Route {
        let random = fastrand::Rng::with_seed(caller as u64);
        Route { caller, stride: work.callers, partitions: work.partitions, random }
    }

    /// Returns the next partition.
    pub fn next(&mut self) -> usize {
        if self.partitions <= self.stride {
            return self.caller % self.partitions;
        }
        let own = (self.partitions - self.caller).div_ceil(self.stride);
        self.caller + self.stride * self.random.usize(0..own)
    }

    /// Returns each partition of this caller once.
    pub fn each(&self) -> impl Iterator<Item = usize> + use<> {
        let end = self.partitions.max(self.caller % self.partitions + 1);
        let first = if self.partitions <= self.stride {
            self.caller % self.partitions
        } else {
            self.caller
        };
        (first..end).step_by(self.stride)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callers_share_no_partition_and_leave_none_out() {
        let work = Work::named("100b-p1000").expect("a row");
        let mut seen = vec![0; work.partitions];

        for caller in 0..work.callers {
            let mut route = Route::of(&work, caller);
            let own: Vec<usize> = route.each().collect();
            own.iter().for_each(|&partition| seen[partition] += 1);
            (0..200).for_each(|_| assert!(own.contains(&route.next())));
        }

        assert!(seen.iter().all(|&times| times == 1));
    }

    #[test]
    fn callers_beyond_the_partitions_share_them() {
        let work = Work::named("1k-x1-c64").expect("a row");

        let mut route = Route::of(&work, 63);

        assert_eq!(route.next(), 0);
        assert_eq!(route.each().collect::<Vec<_>>(), [0]);
    }

    #[test]
    fn only_small_synced_appends_of_many_callers_are_to_be_three_times_as_fast() {
        let goals = WORKS.map(|work| (work.name, work.goal()));
        let high: Vec<_> =
            goals.iter().filter(|(_, goal)| *goal > 1.0).map(|(name, _)| *name).collect();

        assert_eq!(high, ["1k-x1-c64", "100b-p1", "100b-p100", "100b-p1000", "100b-p10000"]);
        assert!(SHORT.iter().all(|name| Work::named(name).is_some()));
    }

    #[test]
    fn log_is_trimmed_to_its_share_once_it_holds_twice_that() {
        let work = Work::named("1k-x1-c64").expect("a row");

        let starts = [10..2_057, 10..2_058].map(|held| work.retained_start(64, held));

        assert_eq!(starts, [None, Some(1_034)]);
    }

    #[test]
    fn names_tell_rows_apart() {
        for work in WORKS {
            assert_eq!(Work::named(work.name).map(|found| found.describe()), Some(work.describe()));
        }
    }
}
