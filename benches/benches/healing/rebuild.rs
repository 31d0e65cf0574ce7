//! One of four nodes is lost, and the others rebuild its replicas while a writer appends.

use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures_util::future::{try_join, try_join_all};
use palisade_benches::figure::Goal;
use palisade_benches::machine::BusyTime;
use palisade_benches::ratio::{RatioTable, is_wanted, rounds, scaled};
use palisade_benches::raw_ring::{RawFile, RawOperation, RawRing, RawWork};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::quantile;
use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, ChangeRequest, CreateStreamRequest, PartitionEntry,
};
use palisade_sidecar::client::AppendOptions;
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, STREAM, TIMEOUT, batch_of, until};
use crate::row;

const LOST: &str = "n4";
const PARTITIONS: u32 = 16;
const BATCH_BYTES: usize = 512 << 10;
const BATCHES_PER_PARTITION: u64 = 160;
const BASELINE: Duration = Duration::from_secs(4);

pub(crate) async fn measure(table: &mut RatioTable) -> anyhow::Result<()> {
    let work = "rebuild of a lost node";
    if !is_wanted(work) {
        return Ok(());
    }
    let before = BusyTime::now();
    let mut samples = Vec::new();
    let mut device = Vec::new();
    for _ in 0..rounds() {
        let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
        samples.push(round(&scratch).await?);
        let mut file = RawFile::prewritten(&scratch.join("ring"), 256 << 20)?;
        let raw = RawWork {
            operation: RawOperation::WriteDurable,
            bytes: BATCH_BYTES,
            depth: 16,
            count: scaled(1024),
        };
        device.push(RawRing::new(BATCH_BYTES, raw.depth)?.run(&mut file, raw)?.mb_per_s());
    }
    let [speeds, during, usual] =
        [0, 1, 2].map(|column| samples.iter().map(|it| it[column]).collect());
    let speed = row(format!("{work}, speed"), "MB/s", "raw ring", Goal::RelationAtLeast(0.5));
    table.gathered_beside(speed, speeds, device, before);
    let latency = row(format!("{work}, p99 of appends"), "ms", "before", Goal::RelationAtMost(2.0));
    table.gathered_beside(latency, during, usual, before);
    Ok(())
}

/// Returns the speed, and the writer's p99 during the rebuild and before it.
async fn round(scratch: &Scratch) -> anyhow::Result<[f64; 3]> {
    let stream = CreateStreamRequest { partitions: PARTITIONS, ..Default::default() };
    let mut cluster = Cluster::start(scratch.path(), 4, stream).await?;
    let is_affected = |it: &PartitionEntry| it.replicas.iter().any(|node| node == LOST);
    let affected: Vec<_> =
        cluster.partitions().await?.into_iter().filter(is_affected).map(|it| it.index).collect();
    // The node is lost first, which saves writing a replica that nobody reads.
    cluster.members.named_mut(LOST)?.process.kill()?;
    until("the loss", async || Ok(cluster.admin.nodes(TIMEOUT).await?.iter().any(|it| it.gone)))
        .await?;
    let client = cluster.client();
    let batch = batch_of(BATCH_BYTES);
    try_join_all(affected.iter().map(async |index| {
        for _ in 0..scaled(BATCHES_PER_PARTITION) {
            client.append(STREAM, *index, batch.clone(), AppendOptions::default()).await?;
        }
        anyhow::Ok(())
    }))
    .await?;
    let is_over = Cell::new(false);
    let rebuilding = async {
        sleep(BASELINE * 3 / 2).await;
        let key = "replicas.replace".to_owned();
        let value = "1s".to_owned();
        let request =
            ChangeRequest::new(AdminChange::SetConfig { key, value, expected_version: None });
        let began = Instant::now();
        let answer = cluster.admin.change(&request, TIMEOUT).await?;
        ensure!(matches!(answer, AdminAnswer::Admitted { .. }), "{answer:?}");
        until("the rebuild", async || Ok(!cluster.partitions().await?.iter().any(is_affected)))
            .await?;
        is_over.set(true);
        Ok((began, Instant::now()))
    };
    let written = *affected.first().context("the node has no replica")?;
    let (acks, (began, ended)) =
        try_join(cluster.write(written, 1024, |_| is_over.get()), rebuilding).await?;
    let p99 = |within: Range<Instant>| {
        let started = acks.iter().filter(|ack| within.contains(&(ack.at - ack.latency)));
        quantile(&mut Vec::from_iter(started.map(|ack| ack.latency)), 0.99).as_secs_f64() * 1e3
    };
    let megabytes =
        (affected.len() * BATCH_BYTES) as f64 * scaled(BATCHES_PER_PARTITION) as f64 / 1e6;
    Ok([megabytes / (ended - began).as_secs_f64(), p99(began..ended), p99(began - BASELINE..began)])
}
