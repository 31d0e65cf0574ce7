//! A Kafka producer with a transactional id, which speaks the versions of KIP-890.

use std::net::IpAddr;

use palisade_kafka::messages::{
    EndTxnRequest, InitProducerIdRequest, PartitionProduceData, PendingPartition, PendingTopic,
    ProduceRequest, Records, TopicProduceData, TxnOffsetCommitRequest,
};
use palisade_kafka_records::{BatchBuilder, Producer, set_append_time};
use palisade_testkit::Error;

use super::connection::{Connection, any_broker, check};
use super::group::GroupMember;

const PRODUCE_VERSION: i16 = 12;
const INIT_PRODUCER_ID_VERSION: i16 = 4;
const END_TXN_VERSION: i16 = 5;
const TXN_OFFSET_COMMIT_VERSION: i16 = 5;

const TIMEOUT_MS: i32 = 8_000;
/// The byte of a batch, and the bit in it, that make the batch part of a transaction.
const TRANSACTIONAL: (usize, u8) = (22, 0x10);

pub(super) struct TransactionalProducer {
    name: String,
    connection: Connection,
    coordinator: IpAddr,
    producer: Producer,
}

impl TransactionalProducer {
    /// Fences the previous producer of that name.
    pub(super) async fn start(name: &str) -> Result<TransactionalProducer, Error> {
        let name = name.to_owned();
        let mut connection = Connection::default();
        let coordinator = connection.find_coordinator(&name, 1).await?;
        let request = InitProducerIdRequest {
            transactional_id: Some(name.clone()),
            transaction_timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        let started = connection.call_at(coordinator, INIT_PRODUCER_ID_VERSION, &request).await?;
        check(started.error_code)?;
        let producer =
            Producer { id: started.producer_id, epoch: started.producer_epoch, sequence: 0 };
        Ok(TransactionalProducer { name, connection, coordinator, producer })
    }

    /// Sends the transaction's only batch to a topic's first partition, and returns its offset.
    pub(super) async fn send(&self, topic: &str, values: &[String]) -> Result<u64, Error> {
        let mut batch = BatchBuilder::of(self.producer);
        values.iter().for_each(|it| batch.push(0, None, Some(it.as_bytes()), [].into_iter()));
        let mut batch = batch.finish();
        batch[TRANSACTIONAL.0] |= TRANSACTIONAL.1;
        // This also renews the checksum.
        set_append_time(&mut batch, 0);
        let partition_data =
            vec![PartitionProduceData { index: 0, records: Records(vec![batch.into()]) }];
        let request = ProduceRequest {
            transactional_id: Some(self.name.clone()),
            acks: -1,
            timeout_ms: TIMEOUT_MS,
            topic_data: vec![TopicProduceData { name: topic.into(), partition_data }],
        };
        let mut connection = Connection::default();
        let leader = connection.find_leader(any_broker(), topic).await?;
        let response = connection.call_at(leader, PRODUCE_VERSION, &request).await?;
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
        let stored = to.connection.call_at(to.address, TXN_OFFSET_COMMIT_VERSION, &request).await?;
        check(stored.topics[0].partitions[0].error_code)
    }

    /// Ends the transaction. The response names the producer of the next one.
    pub(super) async fn end(&mut self, commits: bool) -> Result<(), Error> {
        let request = EndTxnRequest {
            transactional_id: self.name.clone(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            committed: commits,
        };
        let ended = self.connection.call_at(self.coordinator, END_TXN_VERSION, &request).await?;
        check(ended.error_code)?;
        self.producer =
            Producer { id: ended.producer_id, epoch: ended.producer_epoch, sequence: 0 };
        Ok(())
    }
}
