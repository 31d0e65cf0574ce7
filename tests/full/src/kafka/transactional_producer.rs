//! A Kafka producer with a transactional id, which writes to the first partition of one topic. It
//! speaks either the versions of KIP-890 or those before.

use std::net::IpAddr;
use std::time::Duration;

use palisade_kafka::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddedTopic, EndTxnRequest,
    InitProducerIdRequest, PartitionProduceData, PendingPartition, PendingTopic, ProduceRequest,
    Records, TopicProduceData, TxnOffsetCommitRequest,
};
use palisade_kafka_records::{BatchBuilder, Producer, set_append_time};
use palisade_testkit::Error;

use super::connection::{Connection, any_broker, check};
use super::group::GroupMember;

const INIT_PRODUCER_ID_VERSION: i16 = 4;
const WITH_KIP_890: Versions = Versions { produce: 12, end_txn: 5, txn_offset_commit: 5 };
const BEFORE_KIP_890: Versions = Versions { produce: 9, end_txn: 3, txn_offset_commit: 3 };

/// A transaction outlasts most failovers, but not all.
pub(super) const TIMEOUT: Duration = Duration::from_secs(8);
const REQUEST_TIMEOUT_MS: i32 = 8_000;
/// The byte of a batch, and the bit in it, that make the batch part of a transaction.
const TRANSACTIONAL: (usize, u8) = (22, 0x10);

#[derive(Clone, Copy, PartialEq, Eq)]
struct Versions {
    produce: i16,
    end_txn: i16,
    txn_offset_commit: i16,
}

pub(super) struct TransactionalProducer {
    name: String,
    topic: &'static str,
    versions: Versions,
    connection: Connection,
    coordinator: IpAddr,
    /// It has the sequence number of the next batch.
    producer: Producer,
}

impl TransactionalProducer {
    /// Fences the previous producer of that name.
    pub(super) async fn start(
        name: &str,
        topic: &'static str,
        timeout: Duration,
    ) -> Result<TransactionalProducer, Error> {
        let name = name.to_owned();
        let mut connection = Connection::default();
        let coordinator = connection.find_coordinator(&name, 1).await?;
        let request = InitProducerIdRequest {
            transactional_id: Some(name.clone()),
            transaction_timeout_ms: timeout.as_millis().try_into()?,
            ..Default::default()
        };
        let started = connection.call_at(coordinator, INIT_PRODUCER_ID_VERSION, &request).await?;
        check(started.error_code)?;
        let producer =
            Producer { id: started.producer_id, epoch: started.producer_epoch, sequence: 0 };
        let versions = if fastrand::bool() { WITH_KIP_890 } else { BEFORE_KIP_890 };
        Ok(TransactionalProducer { name, topic, versions, connection, coordinator, producer })
    }

    pub(super) async fn find_coordinator(&mut self) -> Result<(), Error> {
        self.coordinator = Connection::default().find_coordinator(&self.name, 1).await?;
        Ok(())
    }

    /// Begins a transaction that may store an offset of `group`. With KIP-890, the brokers do that.
    pub(super) async fn begin(&mut self, group: Option<&str>) -> Result<(), Error> {
        if self.versions == WITH_KIP_890 {
            return Ok(());
        }
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.name.clone(),
            v3_and_below_producer_id: self.producer.id,
            v3_and_below_producer_epoch: self.producer.epoch,
            v3_and_below_topics: vec![AddedTopic { name: self.topic.into(), partitions: vec![0] }],
        };
        let added = self.connection.call(self.coordinator, &request).await?;
        check(added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code)?;
        let Some(group) = group else { return Ok(()) };
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.name.clone(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            group_id: group.into(),
        };
        check(self.connection.call(self.coordinator, &request).await?.error_code)
    }

    /// Builds the transaction's next batch.
    pub(super) fn next_batch(&mut self, values: &[String]) -> Vec<u8> {
        let mut batch = BatchBuilder::of(self.producer);
        for value in values {
            batch.push(0, None, Some(value.as_bytes()), [].into_iter());
            self.producer.sequence += 1;
        }
        let mut batch = batch.finish();
        batch[TRANSACTIONAL.0] |= TRANSACTIONAL.1;
        // This also renews the checksum.
        set_append_time(&mut batch, 0);
        batch
    }

    /// Sends a batch to the leader, and returns its offset.
    pub(super) async fn send(&self, batch: Vec<u8>) -> Result<u64, Error> {
        let leader = Connection::default().find_leader(any_broker(), self.topic).await?;
        self.send_to(leader, batch).await
    }

    pub(super) async fn send_to(&self, broker: IpAddr, batch: Vec<u8>) -> Result<u64, Error> {
        let partition_data =
            vec![PartitionProduceData { index: 0, records: Records(vec![batch.into()]) }];
        let request = ProduceRequest {
            transactional_id: Some(self.name.clone()),
            acks: -1,
            timeout_ms: REQUEST_TIMEOUT_MS,
            topic_data: vec![TopicProduceData { name: self.topic.into(), partition_data }],
        };
        let response =
            Connection::default().call_at(broker, self.versions.produce, &request).await?;
        let produced = &response.responses[0].partition_responses[0];
        check(produced.error_code)?;
        Ok(produced.base_offset.try_into()?)
    }

    /// Adds a member's offset in a topic's first partition to the transaction.
    pub(super) async fn store(
        &self,
        (group, member): (&str, &mut GroupMember),
        topic: &str,
        offset: i64,
    ) -> Result<(), Error> {
        let partitions = vec![PendingPartition { committed_offset: offset, ..Default::default() }];
        let request = TxnOffsetCommitRequest {
            transactional_id: self.name.clone(),
            group_id: group.into(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            generation_id: member.generation,
            member_id: member.id.clone(),
            group_instance_id: Some(group.into()),
            topics: vec![PendingTopic { name: topic.into(), topic_id: 0, partitions }],
        };
        let to = &mut member.coordinator;
        let version = self.versions.txn_offset_commit;
        let stored = to.connection.call_at(to.address, version, &request).await?;
        check(stored.topics[0].partitions[0].error_code)
    }

    /// Ends the transaction. With KIP-890, the response names the producer of the next one.
    pub(super) async fn end(&mut self, commits: bool) -> Result<(), Error> {
        let request = EndTxnRequest {
            transactional_id: self.name.clone(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            committed: commits,
        };
        let version = self.versions.end_txn;
        let ended = self.connection.call_at(self.coordinator, version, &request).await?;
        check(ended.error_code)?;
        if self.versions == WITH_KIP_890 {
            self.producer =
                Producer { id: ended.producer_id, epoch: ended.producer_epoch, sequence: 0 };
        }
        Ok(())
    }
}
