//! Question: how does Palisade's broker compare with Apache Kafka, driven by the same client?
//!
//! Workload: one or three brokers as processes on loopback, with `acks=all`, and batches of 16
//! records of 1 KiB. Kafka runs once with a sync for each append, and once with its defaults.
//! `benches/rivals --kafka` fetches Kafka and runs this.
//!
//! Goals: against Kafka with syncs, four times the throughput and a quarter of the p99. Against its
//! defaults, the same throughput for writing and for a cold read. With three replicas, 1,000
//! partitions keep 0.9 of the throughput of 100. A lag monitor takes no longer than on Kafka. Small
//! transactions run twice as fast as on Kafka with syncs.

#![expect(clippy::cast_precision_loss, reason = "rates are only displayed")]

mod brokers;
mod connection;
mod consumer;
mod java;
mod lag_monitor;
mod topic;
mod transactions;

use std::fs::File;
use std::time::Duration;

use brokers::Brokers;
use java::Java;
use lag_monitor::LagMonitor;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::machine::BusyTime;
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring, is_wanted, rounds, scaled};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::{Stopwatch, pause};
use topic::{RECORD_BYTES, Topic};
use transactions::Producer;

/// A round of writing ends after this time, or this many records on all replicas together.
const WRITE_MS: u64 = 3_000;
const WRITE_RECORDS_MAX: u64 = 768 << 10;

/// The batches of a round at the fixed rate.
const PACED_BATCHES: u64 = 200;

/// The records of one run of Kafka's tools.
const TOOL_RECORDS: u64 = 200_000;

/// The scrapes of a lag monitor during which the JVM compiles its hot code.
const WARM_UP_SCRAPES: u64 = 50;

/// A row's name and unit, and its goals against Kafka with syncs and with its defaults.
type Row = (&'static str, &'static str, [Option<Goal>; 2]);

const EQUAL: Option<Goal> = Some(Goal::RelationAtLeast(1.0));
const LIGHT_ROWS: [Row; 3] = [
    ("produce", "MB/s", [Some(Goal::RelationAtLeast(4.0)), EQUAL]),
    ("cold drain", "MB/s", [None, EQUAL]),
    ("end-to-end p99 at 1 MB/s", "ms", [Some(Goal::RelationAtMost(0.25)), None]),
];
const TOOL_ROWS: [Row; 2] =
    [("ProducerPerformance", "MB/s", [None; 2]), ("ConsumerPerformance", "MB/s", [None; 2])];

fn sync(brokers: &Brokers) {
    let directory = File::open(brokers.directory()).expect("the brokers have created it");
    rustix::fs::syncfs(directory).expect("no fault occurs");
}

fn megabytes_of(records: u64) -> f64 {
    records as f64 * RECORD_BYTES as f64 / 1e6
}

/// Produces at full speed. Returns the number of records, and the rate in MB/s.
fn produce_round(topic: &Topic) -> (u64, f64) {
    let clock = Stopwatch::start();
    let records_max = WRITE_RECORDS_MAX / topic.brokers.addresses().len() as u64;
    let records = topic.produce(Duration::from_millis(scaled(WRITE_MS)), records_max);
    // A rate is sustained only if the device keeps up with it.
    sync(topic.brokers);
    (records, megabytes_of(records) / clock.elapsed().as_secs_f64())
}

fn light_round(topic: &Topic) -> [f64; 3] {
    let starts = topic.ends();
    let (records, produce) = produce_round(topic);

    topic.brokers.drop_pages();
    let ends = topic.ends();
    let clock = Stopwatch::start();
    assert_eq!(topic.drain(&starts, &ends), records, "every record is read once");
    let drain = megabytes_of(records) / clock.elapsed().as_secs_f64();

    let p99 = topic.end_to_end_p99(scaled(PACED_BATCHES));
    sync(topic.brokers);
    [produce, drain, p99.as_secs_f64() * 1e3]
}

fn tool_round(java: &Java, topic: &Topic) -> [f64; 2] {
    let produce = java.producer_performance(topic, scaled(TOOL_RECORDS));
    sync(topic.brokers);
    topic.brokers.drop_pages();
    let consume = java.consumer_performance(topic, scaled(TOOL_RECORDS));
    [produce, consume].map(|records_per_s| records_per_s * RECORD_BYTES as f64 / 1e6)
}

/// Runs the topics in turn, and compares the first with each of the others.
fn compare<const N: usize>(
    table: &mut RatioTable,
    work: &str,
    rows: [Row; N],
    topics: &[Topic; 3],
    round: impl Fn(&Topic) -> [f64; N],
) {
    let before = BusyTime::now();
    let results: Vec<_> = (0..rounds()).map(|_| topics.each_ref().map(&round)).collect();
    for (row, (name, unit, goals)) in rows.into_iter().enumerate() {
        let values = |side: usize| results.iter().map(|result| result[side][row]).collect();
        for (other, beside) in ["Kafka with syncs", "Kafka's defaults"].into_iter().enumerate() {
            let work = format!("{work}, {name}");
            let relation = Relation::Ratio;
            let comparison = Comparison { work, unit, beside, relation, goal: goals[other] };
            table.gathered_beside(comparison, values(0), values(1 + other), before);
        }
    }
}

/// Compares Palisade on many partitions with itself on few.
fn compare_partitions(table: &mut RatioTable) {
    let work = "Palisade alone, three replicas, produce to 1,000 partitions";
    if !is_wanted(work) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let clusters = ["many", "few"].map(|name| Brokers::palisade(scratch.join(name), 3));
    let many = Topic::create(&clusters[0], "synced", 1_000, &[]);
    let few = Topic::create(&clusters[1], "synced", 100, &[]);
    // The partitions start during this round.
    for topic in [&many, &few] {
        produce_round(topic);
    }
    let comparison = Comparison {
        work: work.to_owned(),
        unit: "MB/s",
        beside: "100 partitions",
        relation: Relation::Ratio,
        goal: Some(Goal::RelationAtLeast(0.9)),
    };
    table.alternate(comparison, || produce_round(&many).1, || produce_round(&few).1);
}

/// Times a lag monitor's scrape, for groups that are idle and for groups that have just committed.
fn compare_lag_monitors(table: &mut RatioTable, java: &Java) {
    let work = "offsets of 100 groups among 1,000 topics";
    if !is_wanted(work) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let brokers = [
        Brokers::palisade(scratch.join("palisade"), 1),
        Brokers::kafka(java, scratch.join("kafka"), 1),
    ];
    let [mut palisade, mut kafka] =
        brokers.each_ref().map(|broker| LagMonitor::new(broker, scaled(1_000), scaled(100)));
    for monitor in [&mut palisade, &mut kafka] {
        monitor.commit();
        // Both brokers are still creating the topics' logs.
        pause(Duration::from_millis(scaled(10_000)));
        (0..scaled(WARM_UP_SCRAPES)).for_each(|_| monitor.scrape());
    }
    for (groups, commits) in [("idle", false), ("after a commit of each", true)] {
        let round = |monitor: &mut LagMonitor| {
            if commits {
                monitor.commit();
            }
            // A monitor's scrapes are far apart, so it gains nothing from a short-lived cache.
            pause(Duration::from_millis(scaled(2_000)));
            let clock = Stopwatch::start();
            monitor.scrape();
            clock.elapsed().as_secs_f64() * 1e3
        };
        let comparison = Comparison {
            work: format!("{work}, {groups}"),
            unit: "ms",
            beside: "Kafka's defaults",
            relation: Relation::Ratio,
            goal: Some(Goal::RelationAtMost(1.0)),
        };
        table.alternate(comparison, || round(&mut palisade), || round(&mut kafka));
    }
}

fn compare_transactions(table: &mut RatioTable, java: &Java) {
    let work = "small transactions";
    if !is_wanted(work) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let brokers = [
        Brokers::palisade(scratch.join("palisade"), 1),
        Brokers::kafka_with(java, scratch.join("kafka"), 1, transactions::KAFKA_SETTINGS),
    ];
    let [mut palisade, mut kafka] = brokers.each_ref().map(|brokers| {
        Topic::create(brokers, transactions::TOPIC, transactions::PARTITIONS, &[]);
        let start = |number| Producer::start(brokers.addresses()[0], format!("bench {number}"));
        let mut producers = Vec::from_iter((0..16).map(start));
        // The JVM compiles its hot code during this round.
        transactions::rate(&mut producers, Duration::from_millis(scaled(10 * WRITE_MS)));
        producers
    });
    let length = Duration::from_millis(scaled(WRITE_MS));
    for (count, name) in [(1, "one producer"), (16, "16 producers")] {
        let comparison = Comparison {
            work: format!("{work}, {name}"),
            unit: "transactions/s",
            beside: "Kafka with syncs",
            relation: Relation::Ratio,
            goal: Some(Goal::RelationAtLeast(2.0)),
        };
        let round =
            |producers: &mut [Producer]| transactions::rate(&mut producers[..count], length);
        table.alternate(comparison, || round(&mut palisade), || round(&mut kafka));
    }
}

fn compare_with_kafka(table: &mut RatioTable, java: &Java) {
    compare_transactions(table, java);
    compare_lag_monitors(table, java);
    for (replicas, name) in [(1, "one replica"), (3, "three replicas")] {
        for partitions in [100, 1_000] {
            let work = format!("{name}, {partitions} partitions");
            if !is_wanted(&work) {
                continue;
            }
            let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
            let kafka = Brokers::kafka(java, scratch.join("kafka"), replicas);
            let palisade = Brokers::palisade(scratch.join("palisade"), replicas);
            let topics = [
                Topic::create(&palisade, "synced", partitions, &[]),
                Topic::create(&kafka, "synced", partitions, &[("flush.messages", "1")]),
                Topic::create(&kafka, "default", partitions, &[]),
            ];
            // The JVM compiles its hot code during these rounds.
            for topic in topics.iter().chain(&topics) {
                light_round(topic);
            }
            compare(table, &work, LIGHT_ROWS, &topics, light_round);
            // The tools' own JVM takes most of a small machine, so one case is enough.
            if (replicas, partitions) == (1, 100) {
                compare(table, &work, TOOL_ROWS, &topics, |topic| tool_round(java, topic));
            }
        }
    }
}

fn main() {
    if !is_measuring() {
        return;
    }
    let mut table = RatioTable::new("apache_kafka", env!("CARGO_TARGET_TMPDIR"));
    compare_partitions(&mut table);
    match Java::from_environment() {
        Some(java) => compare_with_kafka(&mut table, &java),
        None => println!("skipped: `benches/rivals --kafka` runs the comparison with Apache Kafka"),
    }
    table.finish();
}
