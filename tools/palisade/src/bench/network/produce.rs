//! `palisade bench produce`: the workload of `bench append`, through the network.

use futures_util::stream::{FuturesUnordered, StreamExt};
use palisade_cli::bench::ProduceArgs;
use palisade_engine_format::GROUP_HEADER_BYTES;
use palisade_raw_ring::Host;
use palisade_raw_ring::stopwatch::Stopwatch;
use palisade_sidecar::client::{AppendOptions, RecordBatch};

use super::cluster::Cluster;
use super::run_on_this_thread;
use crate::bench::append::{pace_of, share_of};
use crate::bench::meter::{Meter, Round, Stop};
use crate::bench::raw::RawSide;
use crate::bench::recorder::Recorder;
use crate::bench::report::Report;
use crate::bench::scratch::{Scratch, disk_bytes};
use crate::bench::{check, finish, make_batch};
use crate::outcome::Outcome;

pub(in crate::bench) fn run(args: &ProduceArgs, json: bool) -> anyhow::Result<Outcome> {
    let ProduceArgs { common, write, raw, cluster } = args;
    check::common(common)?;
    check::partitions(cluster.partitions)?;
    check::rate(write.rate)?;
    let batch = make_batch(write.batch, common.size)?;
    let scratch =
        Scratch::new(common, cluster.local_bytes(disk_bytes(cluster.partitions, write.keep)))?;
    let host = Host::of(scratch.path());
    let group_bytes = batch.bytes() + GROUP_HEADER_BYTES;
    let raw_side = || {
        RawSide::writing(
            scratch.path(),
            group_bytes,
            common.depth,
            write.durability,
            write.batch,
            common.size,
        )
    };
    let mut ring = raw.raw.then(raw_side).transpose()?.map(|it| it.paced(pace_of(write, 0, 1)));
    let cluster = Cluster::open(cluster, common, &scratch, Some(write.keep))?;
    cluster.fill(&make_batch(1, 1)?, 1)?;

    let rounds = raw.rounds();
    let recorders: Vec<_> = (0..common.threads).map(|_| Recorder::new()).collect();
    let mut meter =
        Meter::new(scratch.path(), common.runtime * if raw.raw { 2 } else { 1 }, common.quiet);
    let round = Round { side: "palisade", ramp: common.ramp, length: common.runtime / rounds };
    let work = |thread: usize, recorder: &Recorder, stop: &Stop| {
        run_on_this_thread(recorder, produce(&cluster, args, &batch, thread, recorder, stop));
    };
    let mut results = Vec::new();
    let mut raw_results = Vec::new();
    for _ in 0..rounds {
        results.push(check::measured(meter.run(round, &recorders, work, || {}))?);
        if let Some(ring) = &mut ring {
            raw_results.push(ring.run_round(Round { side: "raw ring", ..round }, &mut meter)?);
        }
    }
    let report = Report::of("produce", common, &results, host, cluster.close(&scratch)?);
    let report = report.with_replicas(args.cluster.replicas).with_raw(ring.as_ref(), &raw_results);
    finish(&report, &meter, common, json)
}

/// Appends until `stop` is set, then waits for the batches in flight. Latency runs from the
/// scheduled start to the acknowledgement, including retries.
async fn produce(
    cluster: &Cluster,
    args: &ProduceArgs,
    batch: &RecordBatch,
    thread: usize,
    recorder: &Recorder,
    stop: &Stop,
) -> anyhow::Result<()> {
    let threads = usize::from(args.common.threads);
    let depth = share_of(args.common.depth as usize, thread, threads);
    let client = cluster.client(depth);
    let pace = pace_of(&args.write, thread, threads);
    let options =
        AppendOptions { durability: args.write.durability.into(), ..AppendOptions::default() };
    let clock = Stopwatch::start();
    let mut in_flight = FuturesUnordered::new();
    let mut begun = 0;
    let append = async |partition, started| {
        let appended = client.append(&cluster.stream, partition, batch.clone(), options).await;
        appended.map(|_| started)
    };
    while !(stop.is_set() && in_flight.is_empty()) {
        let may_begin = in_flight.len() < depth && !stop.is_set();
        let now = clock.elapsed();
        let due = pace.map_or(now, |pace| pace.start_of(begun));
        if may_begin && due <= now {
            let partition =
                (thread as u64 + begun * threads as u64) % u64::from(cluster.partitions);
            in_flight.push(append(u32::try_from(partition)?, due));
            begun += 1;
            continue;
        }
        let answer = if may_begin {
            let pause = (due - now).min(crate::bench::appender::STOP_CHECK_INTERVAL);
            tokio::select! {
                Some(answer) = in_flight.next() => Some(answer),
                () = tokio::time::sleep(pause) => None,
            }
        } else {
            in_flight.next().await
        };
        if let Some(started) = answer.transpose()? {
            let records = u64::from(batch.records());
            recorder.record(
                clock.elapsed().saturating_sub(started),
                records,
                records * args.common.size,
            );
        }
    }
    Ok(())
}
