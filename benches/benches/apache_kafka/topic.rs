//! A topic, and the light client's loads on it. The client has a thread for each connection, and
//! sends ready-made requests, five at a time as the Java producer does.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use palisade_benches::load::batch_of;
use palisade_benches::stopwatch::{Stopwatch, pause, quantile};
use palisade_kafka::messages::{
    ConfigValue, CreatableTopic, CreateTopicsRequest, ErrorCode, ListOffsetsPartition,
    ListOffsetsRequest, ListOffsetsTopic, MetadataRequest, PartitionProduceData, ProduceRequest,
    Records, TopicProduceData,
};
use palisade_kafka_records::BatchBuilder;

use crate::brokers::Brokers;
use crate::connection::{Connection, frame, wait_until};
use crate::consumer::{Consumer, Offsets};

pub(crate) const RECORD_BYTES: usize = 1 << 10;
const BATCH_RECORDS: u64 = 16;
/// At full speed, a request stays just below the Java producer's limit of 1 MiB.
const REQUEST_BATCHES_MAX: usize = 60;
const REQUESTS_IN_FLIGHT: usize = 5;
/// The connections to each leader at full speed. Kafka serves one request of a connection at a
/// time, so with a single one it could not overlap its syncs.
const PRODUCERS: usize = 8;
/// The time between two batches at the fixed rate. Kafka must keep up even while it syncs.
const PACE: Duration = Duration::from_micros(16_384);
const FETCH_WAIT_MS: i32 = 500;
const TIMEOUT_MS: i32 = 120_000;

struct Leader {
    address: SocketAddr,
    /// Sorted.
    partitions: Vec<i32>,
}

pub(crate) struct Topic<'a> {
    pub(crate) brokers: &'a Brokers,
    pub(crate) name: &'static str,
    leaders: Vec<Leader>,
    batch: Bytes,
}

fn make_batch() -> Bytes {
    // Kafka's retention goes by this time.
    let now = UNIX_EPOCH.elapsed().expect("the clock is set").as_secs().cast_signed() * 1_000;
    let mut batch = BatchBuilder::default();
    for record in batch_of(BATCH_RECORDS, RECORD_BYTES).iter().expect("it is uncompressed") {
        batch.push(now, None, Some(record.value()), record.headers());
    }
    batch.finish().into()
}

/// Returns `None` until every partition has a leader, and all its replicas are in sync.
fn find_leaders(connection: &mut Connection, name: &str, count: i32) -> Option<Vec<Leader>> {
    let metadata = connection.call(&MetadataRequest::default());
    let mut all =
        metadata.topics.into_iter().find(|topic| topic.name.as_deref() == Some(name))?.partitions;
    all.retain(|it| it.leader_id >= 0 && it.isr_nodes.len() == metadata.brokers.len());
    all.sort_by_key(|it| it.partition_index);
    let leaders = metadata.brokers.iter().map(|broker| {
        let led = all.iter().filter(|it| it.leader_id == broker.node_id);
        let address = format!("{}:{}", broker.host, broker.port).parse().expect("it is numeric");
        Leader { address, partitions: led.map(|it| it.partition_index).collect() }
    });
    let leaders = leaders.filter(|leader| !leader.partitions.is_empty());
    (i32::try_from(all.len()) == Ok(count)).then(|| leaders.collect())
}

/// Sends Produce requests, and returns the number of acknowledged records.
fn send_all<'f>(leader: &Leader, mut frames: impl Iterator<Item = &'f Vec<u8>>) -> u64 {
    let mut connection = Connection::to(leader.address);
    let mut in_flight = 0;
    let mut records = 0;
    loop {
        if in_flight < REQUESTS_IN_FLIGHT
            && let Some(frame) = frames.next()
        {
            connection.send(frame);
            in_flight += 1;
        } else if in_flight > 0 {
            for result in &connection.receive::<ProduceRequest>().responses[0].partition_responses {
                assert_eq!(result.error_code, ErrorCode::NONE);
                records += BATCH_RECORDS;
            }
            in_flight -= 1;
        } else {
            return records;
        }
    }
}

/// Runs `work` for each leader and its number, on threads of their own.
fn in_parallel<T: Send>(leaders: &[Leader], work: impl Fn(usize, &Leader) -> T + Sync) -> Vec<T> {
    let work = &work;
    std::thread::scope(|scope| {
        let spawn = |(number, leader)| scope.spawn(move || work(number, leader));
        let threads: Vec<_> = leaders.iter().enumerate().map(spawn).collect();
        threads.into_iter().map(|it| it.join().expect("the client has not failed")).collect()
    })
}

impl<'a> Topic<'a> {
    /// Creates a topic with a replica on every broker, and waits until it is served.
    pub(crate) fn create(
        brokers: &'a Brokers,
        name: &'static str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> Topic<'a> {
        let mut connection = Connection::to(brokers.addresses()[0]);
        let count = brokers.addresses().len();
        wait_until("all brokers have joined", || {
            (connection.call(&MetadataRequest::default()).brokers.len() == count).then_some(())
        });
        let config =
            |it: &(&str, &str)| ConfigValue { name: it.0.into(), value: Some(it.1.into()) };
        let topics = vec![CreatableTopic {
            name: name.into(),
            num_partitions: partitions,
            replication_factor: i16::try_from(count).expect("there are few brokers"),
            configs: configs.iter().map(config).collect(),
            ..Default::default()
        }];
        let request = CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: false };
        let created = &connection.call(&request).topics[0];
        assert_eq!(created.error_code, ErrorCode::NONE, "{:?}", created.error_message);
        wait_until("the topic is served", || {
            let leaders = find_leaders(&mut connection, name, partitions)?;
            let topic = Topic { brokers, name, leaders, batch: make_batch() };
            topic.leaders.iter().all(|it| topic.ends_at(it).is_some()).then_some(topic)
        })
    }

    fn ends_at(&self, leader: &Leader) -> Option<Offsets> {
        let latest = |&partition_index| ListOffsetsPartition {
            partition_index,
            timestamp: -1,
            ..Default::default()
        };
        let partitions = leader.partitions.iter().map(latest).collect();
        let topics = vec![ListOffsetsTopic { name: self.name.into(), partitions }];
        let request = ListOffsetsRequest { topics, ..Default::default() };
        let listed = Connection::to(leader.address).call(&request).topics.pop()?.partitions;
        let is_served = listed.iter().all(|it| it.error_code == ErrorCode::NONE);
        is_served.then(|| listed.iter().map(|it| (it.partition_index, it.offset)).collect())
    }

    /// Returns the end offsets at each leader.
    pub(crate) fn ends(&self) -> Vec<Offsets> {
        self.leaders.iter().map(|it| self.ends_at(it).expect("no leader has changed")).collect()
    }

    /// Encodes requests that together have one batch for each of a leader's partitions.
    fn requests(&self, leader: &Leader, batches_max: usize) -> Vec<Vec<u8>> {
        let data =
            |&index| PartitionProduceData { index, records: Records(vec![self.batch.clone()]) };
        let requests = leader.partitions.chunks(batches_max).map(|some| {
            let partition_data = some.iter().map(data).collect();
            let topic_data = vec![TopicProduceData { name: self.name.into(), partition_data }];
            ProduceRequest { acks: -1, timeout_ms: TIMEOUT_MS, topic_data, ..Default::default() }
        });
        requests.map(|request| frame(&request)).collect()
    }

    /// Produces at full speed, up to either limit. Returns the number of records.
    pub(crate) fn produce(&self, length: Duration, records_max: u64) -> u64 {
        let partitions: usize = self.leaders.iter().map(|it| it.partitions.len()).sum();
        let laps = records_max / BATCH_RECORDS / partitions as u64;
        let shares = self.leaders.iter().flat_map(|Leader { address, partitions }| {
            let shares = partitions.chunks(partitions.len().div_ceil(PRODUCERS));
            shares.map(|some| Leader { address: *address, partitions: some.to_vec() })
        });
        let produced = in_parallel(&shares.collect::<Vec<_>>(), |_, leader| {
            let requests = self.requests(leader, REQUEST_BATCHES_MAX);
            let clock = Stopwatch::start();
            send_all(
                leader,
                (0..laps).flat_map(|_| &requests).take_while(|_| clock.elapsed() < length),
            )
        });
        produced.iter().sum()
    }

    /// Reads all records between two results of [`ends`](Self::ends), and returns their number.
    pub(crate) fn drain(&self, starts: &[Offsets], ends: &[Offsets]) -> u64 {
        let read = in_parallel(&self.leaders, |number, leader| {
            let mut consumer = Consumer::new(leader.address, self.name, starts[number].clone());
            let mut records = 0;
            while *consumer.positions() != ends[number] {
                consumer.poll(FETCH_WAIT_MS, |_, _, count| records += u64::from(count));
            }
            records
        });
        read.iter().sum()
    }

    /// Produces at a fixed rate, and measures from each batch's scheduled time to its delivery.
    pub(crate) fn end_to_end_p99(&self, batches: u64) -> Duration {
        let starts = self.ends();
        let leaders = self.leaders.len() as u64;
        let count = batches.div_ceil(leaders);
        let latencies = in_parallel(&self.leaders, |number, leader| {
            let starts = &starts[number];
            let requests = self.requests(leader, 1);
            let mut consumer = Consumer::new(leader.address, self.name, starts.clone());
            // The session is set up before the schedule starts.
            consumer.poll(0, |_, _, _| unreachable!("nothing has been produced"));
            let due = |batch: u64| PACE.mul_f64(((batch + 1) * leaders + number as u64) as f64);
            let clock = Stopwatch::start();
            let mut latencies = Vec::new();
            let paced = (0..count).zip(requests.iter().cycle()).map(|(batch, request)| {
                pause(due(batch).saturating_sub(clock.elapsed()));
                request
            });
            std::thread::scope(|scope| {
                scope.spawn(|| send_all(leader, paced));
                while (latencies.len() as u64) < count {
                    consumer.poll(FETCH_WAIT_MS, |partition, offset, _| {
                        let lap = (offset - starts[&partition]).cast_unsigned() / BATCH_RECORDS;
                        let turn = leader.partitions.partition_point(|it| *it < partition);
                        let batch = lap * requests.len() as u64 + turn as u64;
                        latencies.push(clock.elapsed() - due(batch));
                    });
                }
            });
            latencies
        });
        quantile(&mut latencies.concat(), 0.99)
    }
}
