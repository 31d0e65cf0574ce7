//! `palisade bench sweep`: compares appending and reading back with the raw ring, for each
//! combination of a batch size, a partition count and a skew.

mod report;

use std::time::Duration;

use palisade_cli::bench::{AckLevel, BatchSize, Skew, SweepArgs};
use palisade_engine::{Durability, Partition, PartitionSettings};
use palisade_raw_ring::stopwatch::Stopwatch;
use palisade_raw_ring::{Host, MachineTicks};

use self::report::{Cell, Rounds, SweepReport};
use super::append::share_of;
use super::appender::Appender;
use super::consumer::{Consumer, ends_of};
use super::meter::{Measured, Meter, Round, Stop};
use super::raw::RawSide;
use super::recorder::Recorder;
use super::scratch::{Scratch, allocate_first_segments, close, create, find, settle};
use super::traffic::{Batches, Traffic};
use super::{check, html};
use crate::outcome::{Outcome, UsageError};

/// The raw ring's reads, which are large and deep enough for the device's full speed.
const RAW_READ_BYTES: usize = 512 << 10;
const RAW_READ_DEPTH: u32 = 8;

/// The space for the raw ring's file and the journals.
const FIXED_BYTES: u64 = 512 << 20;

pub(super) fn run(args: &SweepArgs, json: bool) -> anyhow::Result<Outcome> {
    let common = &args.common;
    check::common(common)?;
    args.partitions.iter().copied().try_for_each(check::partitions)?;
    anyhow::ensure!(args.data >= 1 << 20, UsageError("--data must be at least 1 MiB".into()));
    let batches = args.batch_sizes.iter().map(|size| Batches::new(*size, common.size));
    let batches = batches.collect::<anyhow::Result<Vec<_>>>()?;
    let columns = columns_of(args);
    let began = MachineTicks::now();
    let mut cells = Vec::new();
    for (size, batches) in args.batch_sizes.iter().zip(batches) {
        let mut row = Row::new(args, *size, batches)?;
        for &(partitions, skew) in &columns {
            let cell = row.measure(partitions, skew)?;
            if !common.quiet {
                eprintln!("{cell}");
            }
            cells.push(cell);
        }
    }
    let machine = MachineTicks::now().since(began);
    let report = SweepReport::new(args, cells, columns.len(), Host::of(&common.data_dir), machine);
    if let Some(path) = &common.html {
        html::write_page(path, &report.heading(), &report.heat_maps()?, &report)?;
    }
    println!("{}", if json { serde_json::to_string(&report)? } else { report.to_string() });
    Ok(Outcome::Done)
}

/// The distinct pairs of a partition count and a skew. One partition has no skew.
fn columns_of(args: &SweepArgs) -> Vec<(u64, Skew)> {
    let mut columns = Vec::new();
    for &skew in &args.skews {
        for &count in &args.partitions {
            let column = (count, if count == 1 { Skew::Even } else { skew });
            if !columns.contains(&column) {
                columns.push(column);
            }
        }
    }
    columns
}

/// One batch size, with its baselines.
struct Row<'a> {
    args: &'a SweepArgs,
    size: BatchSize,
    batches: Batches,
    raw_writes: RawSide,
    raw_reads: RawSide,
    scratch: Scratch,
}

impl<'a> Row<'a> {
    fn new(args: &'a SweepArgs, size: BatchSize, batches: Batches) -> anyhow::Result<Row<'a>> {
        let common = &args.common;
        // Preallocated segments and merges can take as much space again as the records.
        let needed_bytes = args.data.saturating_mul(2).saturating_add(FIXED_BYTES);
        let scratch = Scratch::new(common, needed_bytes)?;
        // With records of one byte, the rings' rates are in bytes.
        let raw_writes = RawSide::writing(
            scratch.path(),
            batches.mean_group_bytes(),
            common.depth,
            AckLevel::Committed,
            batches.mean_record_bytes(),
            1,
        )?;
        let raw_reads =
            RawSide::reading(&raw_writes.paths(), RAW_READ_BYTES, RAW_READ_DEPTH, 1.0, 1)?;
        Ok(Row { args, size, batches, raw_writes, raw_reads, scratch })
    }

    /// Measures one cell on a new engine. Its log grows from round to round.
    fn measure(&mut self, count: u64, skew: Skew) -> anyhow::Result<Cell> {
        let common = &self.args.common;
        let rounds = u32::from(self.args.rounds);
        let mut engine = self.scratch.open("log", common)?;
        let mut partitions = create(&engine, "bench", count, PartitionSettings::default())?;
        let traffic = Traffic::new(&self.batches, partitions.len(), skew);
        let round = Round { side: "palisade", ramp: common.ramp, length: common.runtime / rounds };
        let mut meter = Meter::new(self.scratch.path(), Duration::ZERO, true)
            .with_round_bytes_max(self.args.data / u64::from(rounds));
        let mut appends = Rounds::default();
        let mut reads = Rounds::default();
        for _ in 0..rounds {
            allocate_first_segments(&partitions)?;
            let starts = ends_of(&partitions);
            let appended = self.append(&partitions, &traffic, round, &mut meter)?;
            close(engine)?;
            let as_long = Round { length: appended.elapsed.min(round.length), ..round };
            appends.push(appended, self.raw_writes.run_round(as_long, &mut meter)?.records_per_s);

            // A new engine has no records in memory.
            engine = self.scratch.open("log", common)?;
            partitions = find(&engine, &partitions)?;
            settle(&engine);
            let consumer = Consumer::new(&partitions, starts);
            let read = meter.time(|recorder| consumer.drain(recorder, &|| false))?;
            let as_long = Round { length: read.elapsed.min(round.length), ..round };
            reads.push(read, self.raw_reads.run_round(as_long, &mut meter)?.records_per_s);
        }
        close(engine)?;
        self.scratch.remove("log")?;
        Ok(Cell::new(self.size, count, skew, &appends, &reads))
    }

    fn append(
        &self,
        partitions: &[Partition],
        traffic: &Traffic,
        round: Round,
        meter: &mut Meter,
    ) -> anyhow::Result<Measured> {
        let common = &self.args.common;
        let recorders: Vec<_> = (0..common.threads).map(|_| Recorder::new()).collect();
        let depth = usize::try_from(common.depth)?;
        let clock = Stopwatch::start();
        let work = |thread, recorder: &Recorder, stop: &Stop| {
            let durability = Durability::Committed;
            let depth = share_of(depth, thread, recorders.len());
            let appender = Appender { partitions, durability, depth, clock, pace: None };
            appender.run(&mut |_| traffic.next(), recorder, stop);
        };
        check::measured(meter.run(round, &recorders, work, || {}))
    }
}
