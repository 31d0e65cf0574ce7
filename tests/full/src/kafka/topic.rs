//! A topic that a Kafka client writes in transactions, and a consumer of its committed records.

use std::cell::Cell;
use std::time::Duration;

use anyhow::anyhow;
use palisade_kafka::messages::{FetchPartition, FetchRequest, FetchTopic};
use palisade_kafka_records::Batch;
use palisade_sidecar::admin::{AdminAnswer, CreateStreamRequest};
use palisade_sidecar::types::Policy;
use palisade_testkit::{Cluster, Error};
use palisade_workload::target::{ADMIN_DEADLINE, until};
use palisade_workload::transfers::history::Records;
use tokio::time::{sleep, timeout};

use super::connection::{Connection, any_broker, check};

const CREATION_PAUSE: Duration = Duration::from_millis(300);
const READ_WAIT: Duration = Duration::from_secs(10);
const FETCH_BYTES: i32 = 1 << 20;
const READ_COMMITTED: i8 = 1;

pub(super) struct Topic {
    name: &'static str,
    exists: Cell<bool>,
}

impl Topic {
    pub(super) fn new(name: &'static str) -> Topic {
        Topic { name, exists: Cell::new(false) }
    }

    pub(super) fn exists(&self) -> bool {
        self.exists.get()
    }

    /// Tries until the topic exists.
    pub(super) async fn create(&self, cluster: &Cluster) {
        let request = CreateStreamRequest {
            name: self.name.to_owned(),
            replicas: 3,
            policy: Some(Policy::SelfElect),
            ..Default::default()
        };
        while !self.exists() {
            match cluster.admin().create_stream(&request, ADMIN_DEADLINE).await {
                Ok(AdminAnswer::Admitted { .. }) => self.exists.set(true),
                Ok(AdminAnswer::Refused { reason, .. }) if reason == "stream_exists" => {
                    self.exists.set(true);
                }
                _ => sleep(CREATION_PAUSE).await,
            }
        }
    }

    /// Waits until all transactions have ended, and returns the committed records.
    pub(super) async fn read_whole(&self) -> anyhow::Result<Records> {
        if !self.exists() {
            return Ok(Records::new());
        }
        let read = async || timeout(READ_WAIT, self.read()).await?.map_err(|why| anyhow!("{why}"));
        until(read).await
    }

    async fn read(&self) -> Result<Records, Error> {
        let mut all = Records::new();
        let mut from = 0;
        loop {
            let Fetched { records, next, high_watermark } = fetch(self.name, from).await?;
            all.extend(records);
            if next >= high_watermark {
                return Ok(all);
            }
            if next == from {
                return Err(format!("a Kafka consumer is stuck at {}@{from}", self.name).into());
            }
            from = next;
        }
    }
}

pub(super) struct Fetched {
    pub(super) records: Records,
    /// The offset after the last batch.
    pub(super) next: u64,
    high_watermark: u64,
}

/// Fetches committed records from a topic's first partition.
pub(super) async fn fetch(topic: &str, from: u64) -> Result<Fetched, Error> {
    let partition = FetchPartition {
        fetch_offset: from.try_into()?,
        partition_max_bytes: FETCH_BYTES,
        ..Default::default()
    };
    let request = FetchRequest {
        max_bytes: FETCH_BYTES,
        isolation_level: READ_COMMITTED,
        session_epoch: -1,
        topics: vec![FetchTopic { topic: topic.into(), partitions: vec![partition], topic_id: 0 }],
        ..Default::default()
    };
    let mut connection = Connection::default();
    let leader = connection.find_leader(any_broker(), topic).await?;
    let response = connection.call(leader, &request).await?;
    check(response.error_code)?;
    let found = &response.responses[0].partitions[0];
    check(found.error_code)?;
    let (records, next) = decode(&found.records.0.concat(), from).expect("the batches are valid");
    Ok(Fetched { records, next, high_watermark: found.high_watermark.try_into()? })
}

fn decode(mut batches: &[u8], from: u64) -> Result<(Records, u64), Error> {
    let mut records = Records::new();
    let mut next = from;
    while let Some((base, rest)) = batches.split_first_chunk() {
        let base = u64::from_be_bytes(*base);
        let length = u32::from_be_bytes(*rest.first_chunk().ok_or("no length")?) as usize;
        let bytes = batches.split_off(..12 + length).ok_or("a truncated batch")?;
        let last_delta = u32::from_be_bytes(*bytes[23..].first_chunk().ok_or("no header")?);
        next = next.max(base + u64::from(last_delta) + 1);
        // A batch without records passes a gap.
        if bytes[57..61] == [0; 4] {
            continue;
        }
        let batch = Batch::parse_compacted(bytes)?;
        if batch.is_control() {
            continue;
        }
        for record in batch.body()?.records() {
            let record = record?;
            let value = String::from_utf8_lossy(record.value.unwrap_or_default());
            records.insert(base + u64::from(record.offset_delta), value.trim_end().to_owned());
        }
    }
    Ok((records.split_off(&from), next))
}
