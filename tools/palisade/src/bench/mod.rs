//! `palisade bench`: runs a workload on an engine in a scratch directory, and measures it the way
//! fio does.
//!
//! - `check` validates the flags, and `scratch` sets up a directory and an engine.
//! - `append`, `read`, `tail`, `sweep` and `steady` are the benchmarks.
//! - `network` has `produce` and `consume`, which measure a cluster instead.
//! - `appender`, `shard_writers`, `scanner` and `consumer` make the load. Each fills a `recorder`.
//! - `meter` runs the threads, and `raw` runs the raw ring for comparison.
//! - `report` and `html` print the results.

mod append;
mod appender;
mod calls;
mod check;
mod consumer;
mod html;
mod meter;
mod network;
mod pace;
mod raw;
mod read;
mod recorder;
mod report;
mod scanner;
mod scratch;
mod shard_writers;
mod steady;
mod sweep;
mod tail;
mod traffic;
mod usage;

use std::fs::File;

use anyhow::Context;
use palisade_cli::bench::{BenchCommand, CommonArgs};
use palisade_engine::RecordBatch;
use palisade_raw_ring::fill_with_noise;

use crate::outcome::{Outcome, UsageError};
use meter::Meter;
use report::Report;

pub(crate) fn run(command: &BenchCommand, json: bool) -> anyhow::Result<Outcome> {
    let common = match command {
        BenchCommand::Append(args) => &args.common,
        BenchCommand::Read(args) => &args.common,
        BenchCommand::Tail(args) => &args.common,
        BenchCommand::Partitions(args) => &args.common,
        BenchCommand::Produce(args) => &args.common,
        BenchCommand::Consume(args) => &args.read.common,
        BenchCommand::Sweep(args) => &args.common,
        BenchCommand::Steady(args) => &args.common,
    };
    // Check that the page can be written before spending time on the measurement.
    if let Some(path) = &common.html {
        let made = File::options().create(true).append(true).open(path);
        drop(made.with_context(|| format!("writing {}", path.display()))?);
    }
    match command {
        BenchCommand::Append(args) => append::run(args, json),
        BenchCommand::Read(args) => read::run(args, json),
        BenchCommand::Tail(args) => tail::run(args, json),
        BenchCommand::Partitions(args) => append::run_partitions(args, json),
        BenchCommand::Produce(args) => network::produce::run(args, json),
        BenchCommand::Consume(args) => network::consume::run(args, json),
        BenchCommand::Sweep(args) => sweep::run(args, json),
        BenchCommand::Steady(args) => steady::run(args, json),
    }
}

/// Builds the batch that is appended repeatedly. It holds random bytes, so no layer can compress
/// it.
fn make_batch(records: u64, record_bytes: u64) -> anyhow::Result<RecordBatch> {
    let too_large = |error: &dyn std::fmt::Display| {
        UsageError(format!("--batch {records} records of --size {record_bytes}: {error}"))
    };
    if records == 0 {
        return Err(too_large(&"a batch needs at least one record").into());
    }
    // Check the size before allocating the record.
    if record_bytes > palisade_engine::BATCH_BYTES_MAX as u64 {
        return Err(too_large(&"larger than the maximum batch size").into());
    }
    let mut record = vec![0; usize::try_from(record_bytes)?];
    let mut builder = RecordBatch::builder();
    for seed in 0..records {
        fill_with_noise(&mut record, seed);
        builder.push(&record).map_err(|error| too_large(&error))?;
    }
    Ok(builder.finish())
}

fn finish(
    report: &Report,
    meter: &Meter,
    common: &CommonArgs,
    json: bool,
) -> anyhow::Result<Outcome> {
    if let Some(path) = &common.html {
        html::write_page(path, &report.lines(), &html::plots(&meter.points)?, report)?;
    }
    report.print(json)?;
    Ok(Outcome::Done)
}
