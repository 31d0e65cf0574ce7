//! `palisade bench consume`: measures reads through the network, optionally compared with a bare
//! TCP stream on loopback.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use futures_util::future::try_join_all;
use palisade_cli::bench::ConsumeArgs;
use palisade_engine::Offset;
use palisade_raw_ring::Host;
use palisade_raw_ring::stopwatch::Stopwatch;
use palisade_sidecar::client::DataClient;

use super::cluster::Cluster;
use super::run_on_this_thread;
use crate::bench::meter::{Measured, Meter, Round, Stop};
use crate::bench::raw::RawRound;
use crate::bench::recorder::Recorder;
use crate::bench::report::Report;
use crate::bench::scanner::{Span, split};
use crate::bench::scratch::Scratch;
use crate::bench::{check, finish, make_batch};
use crate::outcome::{Outcome, UsageError};

/// A node sends no more than this in one response.
const READ_BYTES_MAX: u64 = palisade_sidecar_metadata::wire::data::READ_BYTES_MAX as u64;

pub(in crate::bench) fn run(args: &ConsumeArgs, json: bool) -> anyhow::Result<Outcome> {
    let ConsumeArgs { read, cluster } = args;
    let common = &read.common;
    check::common(common)?;
    check::partitions(cluster.partitions)?;
    if !(1..=READ_BYTES_MAX).contains(&read.read_size) {
        return Err(UsageError(format!("--read-size must be from 1 to {READ_BYTES_MAX}")).into());
    }
    let batch = make_batch(read.batch, common.size)?;
    let batches = (read.data / cluster.partitions).div_ceil(batch.bytes() as u64).max(1);
    let filled_bytes = (batches * batch.bytes() as u64).saturating_mul(cluster.partitions);
    let scratch = Scratch::new(common, cluster.local_bytes(filled_bytes.saturating_mul(2)))?;
    let host = Host::of(scratch.path());
    let cluster = Cluster::open(cluster, common, &scratch, None)?;
    cluster.fill(&batch, batches)?;

    let whole = Span { from: Offset::ZERO, end: Offset(batches * read.batch) };
    let spans = split(whole, read.batch, common.depth.div_ceil(cluster.partitions).into());
    let recorders: Vec<_> = (0..common.threads).map(|_| Recorder::new()).collect();
    let work = |thread: usize, recorder: &Recorder, stop: &Stop| {
        let client = cluster.client(common.depth as usize);
        let scan = Scan { cluster: &cluster, client: &client, args, spans: &spans, recorder, stop };
        let readers = (0..common.depth).skip(thread).step_by(recorders.len());
        run_on_this_thread(recorder, async {
            try_join_all(readers.map(|reader| scan.run(reader))).await.map(drop)
        });
    };
    let bare = |_thread: usize, recorder: &Recorder, stop: &Stop| {
        stream_bare(args, recorder, stop).unwrap_or_else(|error| recorder.record_error(error));
    };
    let rounds = read.raw.rounds();
    let mut meter =
        Meter::new(scratch.path(), common.runtime * if read.raw.raw { 2 } else { 1 }, common.quiet);
    let round = Round { side: "palisade", ramp: common.ramp, length: common.runtime / rounds };
    let mut results = Vec::new();
    let mut bare_results = Vec::new();
    for _ in 0..rounds {
        results.push(check::measured(meter.run(round, &recorders, work, || {}))?);
        if read.raw.raw {
            let measured: Measured = check::measured(meter.run(
                Round { side: "bare TCP", ..round },
                &recorders,
                bare,
                || {},
            ))?;
            bare_results.push(RawRound {
                records_per_s: measured.records_per_s(),
                sample: measured.sample,
            });
        }
    }
    let report = Report::of("consume", common, &results, host, cluster.close(&scratch)?);
    let shape = ("bare TCP", usize::try_from(read.read_size)?, common.threads.into());
    finish(
        &report.with_replicas(args.cluster.replicas).with_baseline(shape, &bare_results),
        &meter,
        common,
        json,
    )
}

/// The readers of one thread.
struct Scan<'a> {
    cluster: &'a Cluster,
    client: &'a DataClient,
    args: &'a ConsumeArgs,
    spans: &'a [Span],
    recorder: &'a Recorder,
    stop: &'a Stop,
}

impl Scan<'_> {
    /// Reads one span after the other. The readers take different spans until all have been read.
    async fn run(&self, reader: u32) -> anyhow::Result<()> {
        let read = &self.args.read;
        let partitions = self.cluster.partitions as usize;
        let bytes_max = usize::try_from(read.read_size)?;
        for turn in (reader as usize..).step_by(read.common.depth as usize) {
            let partition = u32::try_from(turn % partitions)?;
            let Span { from: Offset(mut from), end } =
                self.spans[turn / partitions % self.spans.len()];
            while from < end.0 {
                if self.stop.is_set() {
                    return Ok(());
                }
                let clock = Stopwatch::start();
                let answer = self.client.read(
                    &self.cluster.stream,
                    partition,
                    from,
                    bytes_max,
                    Duration::ZERO,
                );
                let records = answer.await?.next_offset - from;
                self.recorder.record(clock.elapsed(), records, records * read.common.size);
                from += records;
            }
        }
        Ok(())
    }
}

/// Receives blocks of `--read-size` from another thread that sends them without a pause.
fn stream_bare(args: &ConsumeArgs, recorder: &Recorder, stop: &Stop) -> anyhow::Result<()> {
    let read = &args.read;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut receiver = TcpStream::connect(listener.local_addr()?)?;
    let (mut sender, _) = listener.accept()?;
    let records = (read.read_size / read.common.size).max(1);
    let mut block = vec![1; usize::try_from(records * read.common.size)?];
    let sent = block.clone();
    // It ends when the receiver closes the connection.
    std::thread::spawn(move || while sender.write_all(&sent).is_ok() {});
    while !stop.is_set() {
        let clock = Stopwatch::start();
        receiver.read_exact(&mut block)?;
        recorder.record(clock.elapsed(), records, block.len() as u64);
    }
    Ok(())
}
