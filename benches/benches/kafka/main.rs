//! Question: what does Kafka's protocol cost, compared with Palisade's own?
//!
//! Workload: one or three brokers in this process, and a client on loopback with one connection to
//! one partition. Batches have records of 1 KiB, and are acknowledged by a quorum. The baseline is
//! the same work through the same node's data port. Reads take 1 MiB at a time, from disk.
//!
//! Goals: stated with each row below.

#![expect(clippy::cast_precision_loss, reason = "rates are only displayed")]

mod client;
#[path = "../shared/cluster.rs"]
mod cluster;
mod process;

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use cluster::Cluster;
use palisade_benches::executor::block_on;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{AppendWork, batch_of};
use palisade_benches::placement::Placed;
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring, scaled};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::Stopwatch;
use palisade_engine::Partition;
use palisade_kafka::{Broker, BrokerConfig};
use palisade_kafka_records::BatchBuilder;
use palisade_sidecar::types::StreamKind;

const RECORD_BYTES: usize = 1 << 10;
const READ_BYTES: u32 = 1 << 20;

/// A stream of one partition, with the handle and the Kafka port of its owner.
struct Topic<'a> {
    cluster: &'a Cluster,
    name: String,
    partition: Partition,
    address: SocketAddr,
}

impl<'a> Topic<'a> {
    fn create(cluster: &'a Cluster, brokers: &[Broker], name: String) -> Topic<'a> {
        cluster.create(&name, StreamKind::Log, 1);
        let client = cluster.client.clone();
        let stream = name.clone();
        let first = batch_of(1, 1);
        let once = AppendWork { count: 1, window: 1 };
        cluster.run(async move { cluster::append(&client, (&stream, 1), &first, once).await });
        let owned = cluster.members.nodes.iter().zip(brokers).find_map(|(node, broker)| {
            block_on(node.routes().wait_for(|table| table.stream(&name).is_some()))?;
            let partition = node.engine()?.stream_partitions(&name).pop()?;
            partition.epoch().map(|_| (partition, broker.address()))
        });
        let (partition, address) = owned.expect("it has an owner");
        Topic { cluster, name, partition, address }
    }

    /// Runs a client, and returns its rate in MB/s for that many records.
    fn rate(&self, records: u64, client: impl Future<Output = ()> + Send + 'static) -> f64 {
        let clock = Stopwatch::start();
        self.cluster.run(client);
        records as f64 * RECORD_BYTES as f64 / 1e6 / clock.elapsed().as_secs_f64()
    }

    /// Deletes the last round's records, so that this one recycles their segments.
    fn trim(&self) {
        let end = self.partition.watermarks().committed;
        block_on(self.partition.trim(end)).expect("no fault occurs");
    }

    fn produce(&self, records: u16, work: AppendWork) -> f64 {
        let mut batch = BatchBuilder::default();
        for record in batch_of(records.into(), RECORD_BYTES).iter().expect("it is uncompressed") {
            batch.push(1, None, Some(record.value()), record.headers());
        }
        let address = self.address;
        let name = self.name.clone();
        let batch = Bytes::from(batch.finish());
        self.trim();
        let client = async move { client::produce(address, &name, batch, work).await };
        self.rate(work.count * u64::from(records), client)
    }

    fn append(&self, records: u16, work: AppendWork) -> f64 {
        let batch = batch_of(records.into(), RECORD_BYTES);
        let client = self.cluster.client.clone();
        let name = self.name.clone();
        self.trim();
        let client = async move { cluster::append(&client, (&name, 1), &batch, work).await };
        self.rate(work.count * u64::from(records), client)
    }

    fn fetch(&self) -> f64 {
        let marks = self.partition.watermarks();
        let address = self.address;
        let name = self.name.clone();
        let from = marks.log_start.0;
        let end = marks.committed.0;
        let bytes_max = READ_BYTES.cast_signed();
        self.rate(
            end - from,
            async move { client::fetch(address, &name, from, end, bytes_max).await },
        )
    }

    fn read(&self) -> f64 {
        let marks = self.partition.watermarks();
        let client = self.cluster.client.clone();
        let name = self.name.clone();
        let mut next = marks.log_start.0;
        let end = marks.committed.0;
        let bytes_max = READ_BYTES as usize;
        self.rate(end - next, async move {
            while next < end {
                let read = client.read(&name, 0, next, bytes_max, Duration::ZERO).await;
                next = read.expect("no fault occurs").next_offset;
            }
        })
    }
}

fn compare(table: &mut RatioTable, cluster: &Cluster) {
    let start = |node| {
        let mut config = BrokerConfig::default();
        config.listen.set_port(0);
        cluster.voter_runtime.block_on(Broker::start(node, config)).expect("the broker starts")
    };
    let brokers: Vec<_> = cluster.members.nodes.iter().map(start).collect();
    let _placed = Placed::off_the_shards(&cluster.members.nodes[0].engine().expect("it is open"));
    for records in [16_u16, 256] {
        let replicas = if brokers.len() == 1 { "one replica" } else { "three replicas" };
        let comparison = |verb: &str| Comparison {
            work: format!("Kafka {verb}, {records} KiB, {replicas}"),
            unit: "MB/s",
            beside: "the data port",
            relation: Relation::Ratio,
            goal: Some(Goal::RelationAtLeast(0.85)),
        };
        let topic = |name| Topic::create(cluster, &brokers, format!("{name}-{records}"));
        let kafka = topic("kafka");
        let own = topic("own");
        let work = AppendWork { count: scaled((256 << 10) / u64::from(records)), window: 16 };
        // Both logs get their segments before the first round.
        kafka.produce(records, work);
        own.append(records, work);
        table.alternate(
            comparison("produce"),
            || kafka.produce(records, work),
            || own.append(records, work),
        );
        table.alternate(comparison("fetch"), || kafka.fetch(), || own.read());
    }
}

fn measure_process(table: &mut RatioTable, scratch: &Scratch) {
    let at_most = |work: &str, unit, most| Comparison {
        work: work.to_owned(),
        unit,
        beside: "",
        relation: Relation::Ratio,
        goal: Some(Goal::AtMost(most)),
    };
    let mut runs =
        (0..).map(|run| process::start_and_idle(&scratch.join(&format!("single-{run}"))));
    let mut next = || runs.next().expect("the range has no end");
    table.alone(at_most("a single broker is ready", "ms", 1000.0), || next().0.as_secs_f64() * 1e3);
    table.alone(at_most("a single broker's idle memory", "MB", 150.0), || next().1 as f64 / 1e6);
}

fn main() {
    if !is_measuring() {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let mut table = RatioTable::new("kafka", env!("CARGO_TARGET_TMPDIR"));
    for nodes in [1, 3] {
        let cluster = Cluster::start(&scratch.join(&format!("{nodes}-nodes")), nodes, 1);
        compare(&mut table, &cluster);
        cluster.stop();
    }
    measure_process(&mut table, &scratch);
    table.finish();
}
