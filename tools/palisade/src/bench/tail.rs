//! `palisade bench tail`: measures the throughput of reads that are served from the tail cache.

use anyhow::Context as _;
use futures_executor::block_on;
use palisade_cli::bench::TailArgs;
use palisade_engine::Read;
use palisade_raw_ring::Host;

use super::meter::{Meter, Round, Stop};
use super::read::{cold_reads, fill, scanner};
use super::recorder::Recorder;
use super::report::Report;
use super::scanner::{Span, split};
use super::scratch::{Scratch, close, create, settings_of};
use super::{check, finish, make_batch};
use crate::outcome::Outcome;

/// This is well below the size of a shard's tail cache.
const TAIL_BYTES: u64 = 8 << 20;
const KEEP_BYTES: u64 = 64 << 20;

pub(crate) fn run(args: &TailArgs, json: bool) -> anyhow::Result<Outcome> {
    let common = &args.common;
    check::common(common)?;
    let batch = make_batch(args.batch, common.size)?;
    let batches = (TAIL_BYTES / batch.bytes() as u64).max(1);
    let scratch = Scratch::new(common, 2 * KEEP_BYTES)?;
    let host = Host::of(scratch.path());
    let engine = scratch.open("log", common)?;
    let partitions = create(&engine, "bench", 1, settings_of(1, KEEP_BYTES))?;
    let partition = &partitions[0];
    // A shard caches only a little of a partition's tail until the partition has a tail reader.
    fill(partition, &batch, 1)?;
    let first = Read::from(partition.watermarks().log_start);
    block_on(partition.read(first)).context("reading the tail")?;
    fill(partition, &batch, batches)?;
    let marks = partition.watermarks();
    let spans: Vec<Span> = (0..common.depth)
        .flat_map(|_| split(Span { from: marks.log_start, end: marks.committed }, args.batch, 1))
        .collect();
    let recorders: Vec<Recorder> = (0..common.threads).map(|_| Recorder::new()).collect();
    let mut meter = Meter::new(scratch.path(), common.runtime, common.quiet);
    let round = Round { side: "palisade", ramp: common.ramp, length: common.runtime };
    let work = |index: usize, recorder: &Recorder, stop: &Stop| {
        scanner(partition, &spans, (index, recorders.len()), args.read_size, common)
            .run(recorder, stop);
    };
    let measured = check::measured(meter.run(round, &recorders, work, || {}))?;
    let cold_reads = cold_reads(&engine);
    drop(partitions);
    close(engine)?;
    let report = Report::of("tail", common, &[measured], host, scratch.used_bytes("log")?)
        .with_cold_reads(cold_reads);
    finish(&report, &meter, common, json)
}
