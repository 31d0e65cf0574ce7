//! `palisade bench append` and `palisade bench partitions`: measures acknowledged appends,
//! optionally compared with a raw ring or with a single partition.

use palisade_cli::bench::{AppendArgs, CommonArgs, PartitionsArgs, RawArgs, WriteArgs};
use palisade_engine::{Engine, Partition};
use palisade_engine_format::GROUP_HEADER_BYTES;
use palisade_raw_ring::Host;
use palisade_raw_ring::stopwatch::Stopwatch;

use super::appender::{Append, Appender, Batch};
use super::meter::{Measured, Meter, Round, Stop};
use super::pace::Pace;
use super::raw::{RawRound, RawSide};
use super::recorder::Recorder;
use super::report::Report;
use super::scratch::{
    Scratch, Trimmer, allocate_first_segments, close, create, disk_bytes, settings_of, settle,
};
use super::shard_writers::{ShardWriters, by_shard};
use super::{check, finish};
use crate::outcome::Outcome;

/// One side of the comparison. Each side has its own engine, so that it inherits no journal,
/// write-back or memory layout from the other.
struct Target {
    side: &'static str,
    engine: Engine,
    partitions: Vec<Partition>,
    trimmer: Trimmer,
}

impl Target {
    fn close(self) -> anyhow::Result<()> {
        drop(self.partitions);
        close(self.engine)
    }
}

/// The workload, which is the same for all sides and rounds.
struct Load<'a> {
    common: &'a CommonArgs,
    write: &'a WriteArgs,
    batch: Batch,
    kind: Kind,
    is_comparison: bool,
}

/// The variants of this benchmark.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// `bench append`.
    FromThreads,
    /// `bench append --on-shard`.
    OnShard,
    /// `bench partitions`.
    AgainstOnePartition,
}

pub(crate) fn run(args: &AppendArgs, json: bool) -> anyhow::Result<Outcome> {
    if args.on_shard {
        check::writers_for_every_shard(&args.common, args.partitions)?;
    }
    let kind = if args.on_shard { Kind::OnShard } else { Kind::FromThreads };
    measure(&args.common, &args.write, &args.raw, args.partitions, kind, json)
}

pub(crate) fn run_partitions(args: &PartitionsArgs, json: bool) -> anyhow::Result<Outcome> {
    measure(&args.common, &args.write, &args.raw, args.partitions, Kind::AgainstOnePartition, json)
}

fn measure(
    common: &CommonArgs,
    write: &WriteArgs,
    raw: &RawArgs,
    partitions: u64,
    kind: Kind,
    json: bool,
) -> anyhow::Result<Outcome> {
    let compares_with_one = kind == Kind::AgainstOnePartition;
    check::common(common)?;
    check::partitions(partitions)?;
    check::rate(write.rate)?;
    let batch = Batch::new(write.batch, common.size)?;
    let batch_bytes = batch.records.bytes() + GROUP_HEADER_BYTES;
    let baseline_bytes = if compares_with_one { disk_bytes(1, write.keep) } else { 0 };
    let needed_bytes = disk_bytes(partitions, write.keep).saturating_add(baseline_bytes);
    let scratch = Scratch::new(common, needed_bytes)?;
    let host = Host::of(scratch.path());
    let stored = (batch_bytes as u64).div_ceil(write.batch);
    let target = |side, name: &str, count| -> anyhow::Result<Target> {
        let engine = scratch.open(name, common)?;
        let partitions = create(&engine, "bench", count, settings_of(count, write.keep))?;
        allocate_first_segments(&partitions)?;
        Ok(Target { side, engine, partitions, trimmer: Trimmer::new(count, write.keep, stored) })
    };
    let many = target("palisade", "log", partitions)?;
    let one = if compares_with_one { Some(target("one partition", "one", 1)?) } else { None };
    let depth = common.depth;
    let durability = write.durability;
    let raw_side = || {
        RawSide::writing(scratch.path(), batch_bytes, depth, durability, write.batch, common.size)
    };
    let mut ring = raw.raw.then(raw_side).transpose()?.map(|it| it.paced(pace_of(write, 0, 1)));
    let is_comparison = compares_with_one || raw.raw;
    let load = Load { common, write, batch, kind, is_comparison };
    let rounds = if is_comparison { u32::from(raw.rounds) } else { 1 };
    let mut meter =
        Meter::new(scratch.path(), common.runtime * if rounds > 1 { 2 } else { 1 }, common.quiet);
    let mut results = Vec::new();
    let mut one_results = Vec::new();
    let mut raw_results = Vec::<RawRound>::new();
    for _ in 0..rounds {
        results.push(load.run_round(&many, rounds, &mut meter)?);
        if let Some(one) = &one {
            one_results.push(load.run_round(one, rounds, &mut meter)?);
        }
        if let Some(ring) = &mut ring {
            raw_results.push(ring.run_round(load.round("raw ring", rounds), &mut meter)?);
        }
    }
    many.close()?;
    one.map(Target::close).transpose()?;
    let bench = if compares_with_one { "partitions" } else { "append" };
    let mut report = Report::of(bench, common, &results, host, scratch.used_bytes("log")?)
        .with_raw(ring.as_ref(), &raw_results);
    if compares_with_one {
        report = report.with_one_partition(&one_results);
    }
    finish(&report, &meter, common, json)
}

impl Load<'_> {
    fn round(&self, side: &'static str, rounds: u32) -> Round {
        Round { side, ramp: self.common.ramp, length: self.common.runtime / rounds }
    }

    /// Runs one round. A failed append ends the round and the command.
    fn run_round(
        &self,
        target: &Target,
        rounds: u32,
        meter: &mut Meter,
    ) -> anyhow::Result<Measured> {
        let depth = usize::try_from(self.common.depth)?;
        let shards = (self.kind == Kind::OnShard).then(|| by_shard(&target.partitions));
        let threads = shards.as_ref().map_or(self.common.threads.into(), Vec::len);
        let durability = self.write.durability.into();
        let work = |index: usize, recorder: &Recorder, stop: &Stop| {
            let depth = share_of(depth, index, threads);
            if let Some(shards) = &shards {
                let writers = ShardWriters {
                    partitions: shards[index].clone(),
                    batch: self.batch.clone(),
                    durability,
                    count: depth,
                    recorder: recorder.clone(),
                    stop: stop.clone(),
                };
                return writers.run(&target.engine);
            }
            let appender = Appender {
                partitions: &target.partitions,
                clock: Stopwatch::start(),
                durability,
                depth,
                pace: pace_of(self.write, index, threads),
            };
            let mut turn = index;
            let mut next = |_| {
                let partition = turn % target.partitions.len();
                turn = partition + threads;
                Append { partition, batch: &self.batch }
            };
            appender.run(&mut next, recorder, stop);
        };
        let recorders: Vec<_> = (0..threads).map(|_| Recorder::new()).collect();
        let round = self.round(target.side, rounds);
        let housekeeping = || target.trimmer.trim(&target.partitions);
        let measured = check::measured(meter.run(round, &recorders, work, housekeeping))?;
        if self.is_comparison {
            settle(&target.engine);
        }
        Ok(measured)
    }
}

/// Returns the schedule of one thread, if there is a `--rate`.
#[expect(clippy::cast_precision_loss, reason = "a rate is below 2^52 per second")]
pub(super) fn pace_of(write: &WriteArgs, thread: usize, threads: usize) -> Option<Pace> {
    let batches_per_s = write.rate? as f64 / write.batch as f64;
    Some(Pace::new(batches_per_s, thread as u64, threads as u64))
}

/// Returns the share of `depth` that thread `index` of `threads` keeps in flight.
pub(super) fn share_of(depth: usize, index: usize, threads: usize) -> usize {
    depth / threads + usize::from(index < depth % threads)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_add_up_to_the_depth() {
        for (depth, threads) in [(16, 1), (7, 3), (3, 3)] {
            let shares = (0..threads).map(|index| share_of(depth, index, threads));
            assert_eq!(shares.sum::<usize>(), depth);
        }
    }
}
