//! Two Kafka consumers that process the transfers exactly once. Both have the same instance id, so
//! each makes a zombie of the other when it joins.

use std::cell::Cell;
use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::join_all;
use palisade_kafka::messages::{FetchPartition, FetchRequest, FetchTopic};
use palisade_kafka_records::Batch;
use palisade_sidecar::admin::{AdminAnswer, CreateStreamRequest};
use palisade_sidecar::types::Policy;
use palisade_testkit::{Cluster, Error};
use palisade_workload::pace::Pace;
use palisade_workload::target::{ADMIN_DEADLINE, until};
use palisade_workload::transfers::history::{Content, Outcome, Place, Records, Violation, text_of};
use palisade_workload::transfers::{INPUT, TransferWorkload};
use tokio::time::timeout;

use super::connection::{Connection, any_broker, check};
use super::coordinator::Coordinator;
use super::group::GroupMember;
use super::transactional_producer::TransactionalProducer;

const GROUP: &str = "kafka-auditors";
const OUTPUT: Place = Place { stream: "kafka-statements", partition: 0 };
const NAMES: [&str; 2] = ["kafka auditor 1", "kafka auditor 2"];
const SESSION: Duration = Duration::from_secs(10);
const FETCH_BYTES: i32 = 1 << 20;
const READ_COMMITTED: i8 = 1;

#[derive(Default)]
pub(crate) struct Processors {
    has_output: Cell<bool>,
    commits: Cell<usize>,
}

impl Processors {
    pub(crate) fn commits(&self) -> usize {
        self.commits.get()
    }

    /// Works until it is dropped.
    pub(crate) async fn run(&self, cluster: &Cluster, transfers: &TransferWorkload, pace: &Pace) {
        let request = CreateStreamRequest {
            name: OUTPUT.stream.to_owned(),
            replicas: 3,
            policy: Some(Policy::SelfElect),
            ..Default::default()
        };
        while !self.has_output.get() {
            match cluster.admin().create_stream(&request, ADMIN_DEADLINE).await {
                Ok(AdminAnswer::Admitted { .. }) => self.has_output.set(true),
                Ok(AdminAnswer::Refused { reason, .. }) if reason == "stream_exists" => {
                    self.has_output.set(true);
                }
                _ => pace.wait().await,
            }
        }
        let compete = async |name| {
            loop {
                // Errors are expected during a fault. A group that stays stuck makes no commits.
                drop(timeout(SESSION, self.work(name, transfers, pace)).await);
                for _ in 0..fastrand::u8(1..=4) {
                    pace.wait().await;
                }
            }
        };
        join_all(NAMES.map(compete)).await;
    }

    /// Joins the group, and works until anything fails.
    async fn work(
        &self,
        name: &str,
        transfers: &TransferWorkload,
        pace: &Pace,
    ) -> Result<(), Error> {
        let mut producer = TransactionalProducer::start(name).await?;
        let mut member = GroupMember::join(GROUP).await?;
        let mut position = member.coordinator.position(INPUT.stream).await?.try_into()?;
        loop {
            let Fetched { records, next, .. } = fetch(INPUT, position).await?;
            transfers.history().read(INPUT, position..next, &records);
            if !records.is_empty() {
                let results = Vec::from_iter(records.into_keys().map(Content::ResultOf));
                let number = transfers.history().begin();
                let values = Vec::from_iter(results.iter().map(|it| text_of(number, *it)));
                let (base, ()) = tokio::try_join!(
                    producer.send(OUTPUT.stream, &values),
                    producer.store((GROUP, &mut member), INPUT.stream, next.try_into()?)
                )?;
                transfers.history().appended(number, OUTPUT, base, &results);
                if fastrand::u8(..8) == 0 {
                    producer.end(false).await?;
                    continue;
                }
                transfers.history().decide(number, Outcome::Unknown);
                producer.end(true).await?;
                transfers.history().decide(number, Outcome::Committed);
                self.commits.set(self.commits() + 1);
                position = next;
            }
            pace.wait().await;
        }
    }

    /// Checks the results, once all transactions have ended.
    pub(crate) async fn check(
        &self,
        transfers: &TransferWorkload,
    ) -> anyhow::Result<Vec<Violation>> {
        if !self.has_output.get() {
            return Ok(Vec::new());
        }
        let read = async || timeout(SESSION, read_results()).await?.map_err(|it| anyhow!("{it}"));
        let (results, position) = until(read).await?;
        let mut history = transfers.history();
        let known = history.check();
        history.read(OUTPUT, 0..u64::MAX, &results);
        let mut violations = history.check();
        violations.retain(|it| !known.contains(it));
        violations.extend(history.check_processed([INPUT, OUTPUT], position, &results));
        Ok(violations)
    }
}

/// Returns all results, and the group's position.
async fn read_results() -> Result<(Records, u64), Error> {
    let position = Coordinator::find(GROUP).await?.position(INPUT.stream).await?.try_into()?;
    let mut results = Records::new();
    let mut from = 0;
    loop {
        let Fetched { records, next, high_watermark } = fetch(OUTPUT, from).await?;
        results.extend(records);
        if next >= high_watermark {
            return Ok((results, position));
        }
        if next == from {
            return Err(format!("a Kafka consumer is stuck at {OUTPUT}@{from}").into());
        }
        from = next;
    }
}

struct Fetched {
    records: Records,
    /// The offset after the last batch.
    next: u64,
    high_watermark: u64,
}

async fn fetch(place: Place, from: u64) -> Result<Fetched, Error> {
    let partition = FetchPartition {
        fetch_offset: from.try_into()?,
        partition_max_bytes: FETCH_BYTES,
        ..Default::default()
    };
    let request = FetchRequest {
        max_bytes: FETCH_BYTES,
        isolation_level: READ_COMMITTED,
        session_epoch: -1,
        topics: vec![FetchTopic {
            topic: place.stream.into(),
            partitions: vec![partition],
            topic_id: 0,
        }],
        ..Default::default()
    };
    let mut connection = Connection::default();
    let leader = connection.find_leader(any_broker(), place.stream).await?;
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
