//! Question: what do durable acknowledgements and committed positions cost, beside a plain stream?
//!
//! Workload: nodes in this process, and clients on one thread over loopback. Queues get batches of
//! 100 records of 1 KiB, and have eight consumers that receive 100 records at a time. The plain
//! stream has the same eight partitions, each with one reader.
//!
//! Goals: stated with each row below.

#![expect(clippy::cast_precision_loss, reason = "rates are only displayed")]

#[path = "../shared/cluster.rs"]
mod cluster;
mod load;

use cluster::Cluster;
use futures_util::future::try_join_all;
use load::{BATCH_RECORDS, CONSUMERS, Target};
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::batch_of;
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring, is_wanted, scaled};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::Stopwatch;
use palisade_sidecar::NodeAgent;
use palisade_sidecar::client::{GroupClient, RecordBatch};
use palisade_sidecar::types::StreamKind;

/// The batches that the producer keeps in flight.
const WINDOW: usize = 16;
/// The commits, and the appends beside them, that are in flight.
const SMALL_WINDOW: usize = 64;
const GROUPS: usize = 10_000;

fn ratio(work: &str, unit: &'static str, beside: &'static str, least: f64) -> Comparison {
    let goal = Some(Goal::RelationAtLeast(least));
    Comparison { work: work.to_owned(), unit, beside, relation: Relation::Ratio, goal }
}

fn at_most(work: &str, unit: &'static str, most: f64) -> Comparison {
    Comparison { goal: Some(Goal::AtMost(most)), ..ratio(work, unit, "", 0.0) }
}

fn create(cluster: &Cluster, name: &'static str, kind: StreamKind, partitions: u32) -> Target {
    cluster.create(name, kind, partitions);
    Target { client: cluster.client.clone(), name, partitions }
}

fn batch() -> RecordBatch {
    batch_of(BATCH_RECORDS.into(), 1024)
}

/// Returns the batches of one round, which every partition gets equally, and their records.
fn round(batches: u64) -> (u64, u64) {
    let batches = scaled(batches).next_multiple_of(CONSUMERS.into());
    (batches, batches * u64::from(BATCH_RECORDS))
}

fn rate(cluster: &Cluster, count: u64, work: impl Future<Output = ()> + Send + 'static) -> f64 {
    let clock = Stopwatch::start();
    cluster.run(work);
    count as f64 / clock.elapsed().as_secs_f64()
}

/// Deletes the records of a log, as a queue does itself.
fn trim(cluster: &Cluster, stream: &str) {
    let engines = cluster.members.nodes.iter().filter_map(NodeAgent::engine);
    let partitions = engines.flat_map(|engine| engine.stream_partitions(stream));
    for partition in partitions.filter(|partition| partition.epoch().is_some()) {
        let trimming = partition.trim(partition.watermarks().committed);
        cluster.client_runtime.block_on(trimming).expect("no fault occurs");
    }
}

fn compare_flow(table: &mut RatioTable, cluster: &Cluster, work: &str, batches: u64) {
    let queue = create(cluster, "queue", StreamKind::Queue, CONSUMERS);
    let log = create(cluster, "log", StreamKind::Log, CONSUMERS);
    let (batches, records) = round(batches);
    let through_queue = || {
        let producing = queue.clone().produce(batch(), batches, WINDOW);
        let draining = queue.clone().drain(records);
        rate(cluster, records, async { _ = tokio::join!(producing, draining) })
    };
    let through_log = || {
        let log = log.clone();
        let work = async move {
            let readers = log.start_readers(records).await;
            log.produce(batch(), batches, WINDOW).await;
            readers.join_all().await;
        };
        let rate = rate(cluster, records, work);
        trim(cluster, "log");
        rate
    };
    table.alternate(ratio(work, "records/s", "a plain stream", 0.5), through_queue, through_log);
}

fn resident_bytes() -> f64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("procfs is mounted");
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB"));
    1024.0 * line.expect("Linux reports it").trim().parse::<f64>().expect("it is a number")
}

fn compare_backlog(table: &mut RatioTable, cluster: &Cluster) {
    let comparison = ratio(
        "queue: receive and acknowledge behind a backlog of 10 million",
        "records/s",
        "a short one",
        0.8,
    );
    if !is_wanted(&comparison.work) {
        return;
    }
    let [long, short] = ["long", "short"].map(|name| create(cluster, name, StreamKind::Queue, 1));
    let (fifth, fifth_records) = round(20_000);
    let growth = |_| {
        let before = resident_bytes();
        cluster.run(long.clone().produce(batch(), fifth, WINDOW));
        (resident_bytes() - before) / fifth_records as f64
    };
    let busy = palisade_benches::machine::BusyTime::now();
    let grown = (0..5).map(growth).collect();
    table.gathered(
        at_most("queue: memory per waiting record, in five steps to 10 million", "B", 0.1),
        grown,
        busy,
    );
    let (batches, records) = round(3_000);
    let serve = |queue: &Target| {
        cluster.run(queue.clone().produce(batch(), batches, WINDOW));
        rate(cluster, records, queue.clone().drain(records))
    };
    table.alternate(comparison, || serve(&long), || serve(&short));
}

fn compare_commits(table: &mut RatioTable, cluster: &Cluster) {
    let comparison = ratio("10,000 groups commit, 64 in flight", "commits/s", "100 B appends", 0.5);
    if !is_wanted(&comparison.work) {
        return;
    }
    let log = create(cluster, "read", StreamKind::Log, 1);
    let rounds = scaled(15);
    let count = GROUPS as u64 * rounds;
    let small = batch_of(1, 100);
    cluster.run(log.clone().produce(small.clone(), rounds, SMALL_WINDOW));
    let groups = GroupClient::new(cluster.client.clone(), log.name);
    let members = cluster.run(async move {
        groups.join("group-0", &[0]).await?;
        let names: Vec<_> = (0..GROUPS).map(|number| format!("group-{number}")).collect();
        try_join_all(names.iter().map(|name| groups.join(name, &[0]))).await
    });
    let lists: Vec<_> = members
        .expect("no fault occurs")
        .chunks(GROUPS.div_ceil(SMALL_WINDOW))
        .map(<[_]>::to_vec)
        .collect();
    let commits = || rate(cluster, count, load::commit(lists.clone(), rounds));
    table.alternate(comparison, commits, || {
        rate(cluster, count, log.clone().produce(small.clone(), count, SMALL_WINDOW))
    });
    let engine = cluster.members.nodes[0].engine().expect("the engine is open");
    let state = engine.stream_partitions("read.__groups").remove(0);
    table.alone(at_most("10,000 groups: the log of their state", "MiB", 4.0), || {
        commits();
        let mut reader = state.reader(state.watermarks().log_start);
        let mut bytes = 0;
        while let Some(batch) = palisade_benches::executor::block_on(reader.next()) {
            // A trim can overtake the reader.
            match batch {
                Ok(batch) => bytes += batch.bytes().len(),
                Err(_) => (reader, bytes) = (state.reader(state.watermarks().log_start), 0),
            }
        }
        bytes as f64 / f64::from(1 << 20)
    });
}

fn main() {
    if !is_measuring() {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let mut table = RatioTable::new("queues", env!("CARGO_TARGET_TMPDIR"));
    let cluster = Cluster::start(&scratch.join("one"), 1, 1);
    compare_flow(&mut table, &cluster, "queue: send, receive and acknowledge, one replica", 8_000);
    compare_commits(&mut table, &cluster);
    compare_backlog(&mut table, &cluster);
    cluster.stop();
    let cluster = Cluster::start(&scratch.join("three"), 3, 1);
    compare_flow(
        &mut table,
        &cluster,
        "queue: send, receive and acknowledge, three replicas",
        4_000,
    );
    cluster.stop();
    table.finish();
}
