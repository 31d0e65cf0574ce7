//! `palisade bench steady`: runs a broker's ordinary load. Producers append at a fixed rate, a
//! consumer tails them, another drains a backlog, and retention deletes, all at once.

mod live_stream;
mod report;

use std::thread::ScopedJoinHandle;

use anyhow::{Context, ensure};
use futures_executor::block_on;
use futures_util::{StreamExt, TryFutureExt, TryStreamExt};
use palisade_cli::bench::SteadyArgs;
use palisade_engine::id::Offset;
use palisade_engine::{Engine, Partition, PartitionSettings, Setting, ShardLimits};
use palisade_raw_ring::Host;

use self::live_stream::LiveStream;
use self::report::{Results, SteadyReport};
use super::consumer::Consumer;
use super::meter::{Measured, Meter, Point, Round, Stop};
use super::read::FILL_IN_FLIGHT;
use super::recorder::Recorder;
use super::scratch::{Scratch, allocate_first_segments, close, create, disk_bytes, find, settle};
use super::traffic::{Batches, Traffic};
use super::{check, html};
use crate::outcome::{Outcome, UsageError};

pub(super) fn run(args: &SteadyArgs, json: bool) -> anyhow::Result<Outcome> {
    let common = &args.common;
    check::common(common)?;
    check::rate(Some(args.rate))?;
    let readers_max = ShardLimits::default().readers_waiting_max as u64;
    ensure!(
        (1..=readers_max).contains(&args.partitions),
        UsageError(format!("--partitions must be from 1 to {readers_max}"))
    );
    ensure!(args.keep >= 1 << 20, UsageError("--keep must be at least 1 MiB".into()));
    let batches = Batches::new(args.batch_size, common.size)?;
    let stored_bytes = args.keep.saturating_add(args.backlog);
    let scratch = Scratch::new(common, disk_bytes(args.partitions, stored_bytes))?;
    let bench = Steady { args, batches, scratch };

    let engine = bench.scratch.open("log", common)?;
    let backlog = bench.fill(&engine, "backlog", args.backlog, PartitionSettings::default())?;
    let live = bench.fill(&engine, "live", args.keep, live_settings(args))?;
    close(engine)?;
    // A new engine has none of the backlog in memory.
    let engine = bench.scratch.open("log", common)?;
    let backlog = find(&engine, &backlog)?;
    let live = find(&engine, &live)?;
    allocate_first_segments(&live)?;
    settle(&engine);
    let (results, points) = bench.measure(&live, &backlog)?;
    close(engine)?;

    let report = SteadyReport::new(args, &results, Host::of(bench.scratch.path()));
    if let Some(path) = &common.html {
        html::write_page(path, &report.lines(), &html::plots(&points)?, &report)?;
    }
    println!("{}", if json { serde_json::to_string(&report)? } else { report.lines().join("\n") });
    Ok(Outcome::Done)
}

/// Gives each partition its share of `--keep`, in segments that are small enough to expire.
fn live_settings(args: &SteadyArgs) -> PartitionSettings {
    let settings = PartitionSettings::default();
    let share = args.keep / args.partitions;
    settings
        .with(Setting::SegmentBytes(settings.segment_bytes.min(share / 4)))
        .with(Setting::RetentionBytes(Some(share)))
        .bounded()
}

struct Steady<'a> {
    args: &'a SteadyArgs,
    batches: Batches,
    scratch: Scratch,
}

impl Steady<'_> {
    /// Creates a stream with `bytes` of records. A stream without records has no partitions.
    fn fill(
        &self,
        engine: &Engine,
        name: &str,
        bytes: u64,
        settings: PartitionSettings,
    ) -> anyhow::Result<Vec<Partition>> {
        if bytes == 0 {
            return Ok(Vec::new());
        }
        if !self.args.common.quiet {
            eprintln!("filling the {name} stream with {} MiB", bytes >> 20);
        }
        let partitions = create(engine, name, self.args.partitions, settings)?;
        let traffic = Traffic::new(&self.batches, partitions.len(), self.args.skew);
        let appends = (0..bytes.div_ceil(self.batches.mean_record_bytes())).map(|_| {
            let append = traffic.next();
            partitions[append.partition]
                .append(append.batch.records.clone(), Default::default())
                .map_ok(drop)
        });
        let appends = futures_util::stream::iter(appends).buffer_unordered(FILL_IN_FLIGHT);
        block_on(appends.try_collect::<()>()).with_context(|| format!("filling {name}"))?;
        Ok(partitions)
    }

    fn measure(
        &self,
        live: &[Partition],
        backlog: &[Partition],
    ) -> anyhow::Result<(Results, Vec<Point>)> {
        let common = &self.args.common;
        let drain = |_, recorder: &Recorder, stop: &Stop| {
            while !stop.is_set() {
                let consumer = Consumer::new(backlog, vec![Offset::ZERO; backlog.len()]);
                consumer.drain(recorder, &|| stop.is_set())?;
            }
            Ok(())
        };
        let round = |side| Round { side, ramp: common.ramp, length: common.runtime };
        let run_drain =
            |round| (!backlog.is_empty()).then(|| self.run_side(round, 1, &drain)).transpose();
        let alone = run_drain(Round { length: common.runtime / 4, ..round("drain alone") })?;

        let expired = || live.iter().map(|it| it.watermarks().log_start.0).sum::<u64>();
        let expired_before = expired();
        let stream = LiveStream::new(live, &self.batches, self.args);
        let (produced, tailed, drained) = std::thread::scope(|scope| {
            let tail = || self.run_side(round("end to end"), 1, &|_, it, _| stream.tail(it));
            let tailed = scope.spawn(tail);
            let drained = scope.spawn(|| run_drain(round("drain")));
            let produce = |thread, it: &Recorder, stop: &Stop| stream.produce(thread, it, stop);
            let produced = self.run_side(round("append"), common.threads, &produce);
            stream.end_appends();
            (produced, join(tailed), join(drained))
        });
        let (append, append_points) = produced?;
        let (end_to_end, tail_points) = tailed?;
        let (drain, drain_points) = drained?.unzip();
        let results = Results {
            append,
            end_to_end,
            drain,
            drain_alone: alone.map(|(measured, _)| measured),
            expired_records: expired() - expired_before,
        };
        Ok((results, [append_points, tail_points, drain_points.unwrap_or_default()].concat()))
    }

    /// Runs one kind of client on `threads` threads.
    fn run_side(
        &self,
        round: Round,
        threads: u16,
        client: &Client,
    ) -> anyhow::Result<(Measured, Vec<Point>)> {
        let mut meter = Meter::new(self.scratch.path(), round.length, self.args.common.quiet);
        let recorders: Vec<_> = (0..threads).map(|_| Recorder::new()).collect();
        let work = |thread, recorder: &Recorder, stop: &Stop| {
            if let Err(error) = client(thread, recorder, stop) {
                recorder.record_error(format_args!("{error:#}"));
            }
        };
        let measured = check::measured(meter.run(round, &recorders, work, || {}));
        Ok((measured.context(round.side)?, meter.points))
    }
}

/// The work of one thread, which is given its number.
type Client<'a> = dyn Fn(usize, &Recorder, &Stop) -> anyhow::Result<()> + Sync + 'a;

fn join<T>(thread: ScopedJoinHandle<T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
