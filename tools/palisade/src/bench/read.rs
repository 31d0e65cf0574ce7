//! `palisade bench read`: measures scans of an uncached log, optionally compared with raw reads of
//! the same files.

use std::path::{Path, PathBuf};

use anyhow::Context;
use futures_executor::block_on;
use futures_util::{StreamExt, TryStreamExt};
use palisade_cli::bench::{CommonArgs, ReadArgs};
use palisade_engine::{AppendOptions, Engine, Partition, RecordBatch};
use palisade_raw_ring::Host;

use super::meter::{Meter, Round};
use super::raw::{RawRound, RawSide};
use super::recorder::Recorder;
use super::report::Report;
use super::scanner::{Scanner, Span, split};
use super::scratch::{Scratch, close, create, settings_of};
use super::{check, finish, make_batch};
use crate::outcome::{Outcome, UsageError};

/// Batches in flight while the log is filled.
pub(super) const FILL_IN_FLIGHT: usize = 32;

pub(crate) fn run(args: &ReadArgs, json: bool) -> anyhow::Result<Outcome> {
    let common = &args.common;
    check::common(common)?;
    let batch = make_batch(args.batch, common.size)?;
    let batches = args.data.div_ceil(batch.bytes() as u64);
    if batches < u64::from(common.depth) {
        return Err(UsageError(format!(
            "--data {} holds {batches} batches, too few for --depth {}",
            args.data, common.depth
        ))
        .into());
    }
    let scratch = Scratch::new(common, args.data.saturating_mul(2))?;
    let host = Host::of(scratch.path());
    let engine = scratch.open("log", common)?;
    let filled = create(&engine, "bench", 1, settings_of(1, args.data))?;
    fill(&filled[0], &batch, batches)?;
    let name = filled[0].name().clone();
    drop(filled);
    close(engine)?;

    // Reopen the engine so that none of the log is cached.
    let engine = scratch.open("log", common)?;
    let partition = engine.find(&name).context("reopening the filled partition")?;
    let marks = partition.watermarks();
    let whole = Span { from: marks.log_start, end: marks.committed };
    let mut ring = if args.raw.raw { Some(raw_side(&scratch, args, batches)?) } else { None };
    let mut meter = Meter::new(
        scratch.path(),
        common.runtime * if ring.is_some() { 2 } else { 1 },
        common.quiet,
    );
    let recorders: Vec<Recorder> = (0..common.threads).map(|_| Recorder::new()).collect();
    let spans = split(whole, args.batch, u64::from(common.depth));
    let rounds = args.raw.rounds();
    let round = Round { side: "palisade", ramp: common.ramp, length: common.runtime / rounds };
    let mut results = Vec::new();
    let mut raw_results = Vec::<RawRound>::new();
    for _ in 0..rounds {
        let work = |index: usize, recorder: &Recorder, stop: &super::meter::Stop| {
            let scanner =
                scanner(&partition, &spans, (index, recorders.len()), args.read_size, common);
            scanner.run(recorder, stop);
        };
        results.push(check::measured(meter.run(round, &recorders, work, || {}))?);
        if let Some(ring) = &mut ring {
            raw_results.push(ring.run_round(round, &mut meter)?);
        }
    }
    let cold_reads = cold_reads(&engine);
    drop(partition);
    close(engine)?;
    let report = Report::of("read", common, &results, host, scratch.used_bytes("log")?)
        .with_cold_reads(cold_reads)
        .with_raw(ring.as_ref(), &raw_results);
    finish(&report, &meter, common, json)
}

/// Builds the scanner of one thread, which gets every `threads`-th span.
pub(crate) fn scanner<'a>(
    partition: &'a Partition,
    spans: &[Span],
    (thread, threads): (usize, usize),
    read_bytes: u64,
    common: &CommonArgs,
) -> Scanner<'a> {
    Scanner {
        partition,
        spans: spans.iter().skip(thread).step_by(threads).copied().collect(),
        bytes_max: usize::try_from(read_bytes).unwrap_or(usize::MAX),
        record_bytes: common.size,
    }
}

/// Appends `count` copies of `batch`, waiting for all of them.
pub(crate) fn fill(partition: &Partition, batch: &RecordBatch, count: u64) -> anyhow::Result<()> {
    let appends = futures_util::stream::iter(0..count)
        .map(|_| partition.append(batch.clone(), AppendOptions::default()));
    let filled = block_on(appends.buffer_unordered(FILL_IN_FLIGHT).try_collect::<Vec<_>>());
    filled.map(drop).context("filling the log")
}

/// Returns how many reads of this engine have gone to the disk.
pub(crate) fn cold_reads(engine: &Engine) -> u64 {
    engine.metrics().shards.iter().map(|shard| shard.cold_reads).sum()
}

/// Sets up raw reads of the longest segments, taking as many as are needed to cover the log.
fn raw_side(scratch: &Scratch, args: &ReadArgs, batches: u64) -> anyhow::Result<RawSide> {
    let mut files = segment_files(&scratch.join("log")).context("listing the segments")?;
    files.sort_by_key(|(_, length)| std::cmp::Reverse(*length));
    let mut bytes = 0;
    files.retain(|(_, length)| {
        let is_needed = bytes < args.data;
        bytes += if is_needed { *length } else { 0 };
        is_needed
    });
    let paths: Vec<PathBuf> = files.into_iter().map(|(path, _)| path).collect();
    let read_bytes = usize::try_from(args.read_size).context("--read-size")?;
    #[expect(clippy::cast_precision_loss, reason = "both are below 2^52")]
    let records_per_byte = (batches * args.batch) as f64 / args.data as f64;
    let depth = args.common.depth;
    RawSide::reading(&paths, read_bytes, depth, records_per_byte, args.common.size)
}

/// Lists the segment files below `directory` with their lengths, sorted by path.
fn segment_files(directory: &Path) -> std::io::Result<Vec<(PathBuf, u64)>> {
    let mut files = Vec::new();
    for entry in walkdir::WalkDir::new(directory).sort_by_file_name() {
        let path = entry?.into_path();
        // The engine is running and may have removed the file since it was listed.
        if path.extension().is_some_and(|extension| extension == "segment")
            && let Ok(metadata) = path.symlink_metadata()
        {
            files.push((path, metadata.len()));
        }
    }
    Ok(files)
}
