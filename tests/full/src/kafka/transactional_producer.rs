//! A Kafka producer with a transactional id, which speaks the versions of KIP-890.

use std::net::IpAddr;

use palisade_kafka::protocol::{
    Encoder, ErrorCode, PartitionProduceData, ProduceRequest, ProduceResponse, Records,
    TopicProduceData,
};
use palisade_kafka_records::{BatchBuilder, Producer, set_append_time};
use palisade_testkit::Error;

use super::connection::{Connection, any_broker, check};
use super::group::GroupMember;

const PRODUCE: (i16, i16) = (0, 12);
const INIT_PRODUCER_ID: (i16, i16) = (22, 4);
const END_TXN: (i16, i16) = (26, 5);
const TXN_OFFSET_COMMIT: (i16, i16) = (28, 5);

const TIMEOUT_MS: i32 = 8_000;
/// The length of a compact array with one element.
const ONE_ELEMENT: i8 = 2;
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
        let write = |request: &mut Encoder| {
            request.write(&name);
            request.write(&TIMEOUT_MS);
            request.write(&-1_i64);
            request.write(&-1_i16);
            request.end_struct();
        };
        let producer = ask(&mut connection, coordinator, INIT_PRODUCER_ID, write).await?;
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
        let mut response =
            connection.call_flexible(leader, PRODUCE, |it| it.write(&request)).await?;
        let response: ProduceResponse = response.read()?;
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
        let write = |request: &mut Encoder| {
            request.write(&self.name);
            request.write(&group.to_owned());
            request.write(&self.producer.id);
            request.write(&self.producer.epoch);
            request.write(&member.generation);
            request.write(&member.id);
            // This is the member's instance id.
            request.write(&group.to_owned());
            request.write(&ONE_ELEMENT);
            request.write(&topic.to_owned());
            request.write(&ONE_ELEMENT);
            request.write(&0_i32);
            request.write(&offset);
            request.write(&-1_i32);
            request.write(&None::<String>);
            (0..3).for_each(|_| request.end_struct());
        };
        let to = &mut member.coordinator;
        let mut response =
            to.connection.call_flexible(to.address, TXN_OFFSET_COMMIT, write).await?;
        let _throttle: i32 = response.read()?;
        let _topics: i8 = response.read()?;
        let _name: String = response.read()?;
        let _partitions: i8 = response.read()?;
        let _index: i32 = response.read()?;
        check(response.read()?)
    }

    pub(super) async fn end(&mut self, commits: bool) -> Result<(), Error> {
        let write = |request: &mut Encoder| {
            request.write(&self.name);
            request.write(&self.producer.id);
            request.write(&self.producer.epoch);
            request.write(&commits);
            request.end_struct();
        };
        self.producer = ask(&mut self.connection, self.coordinator, END_TXN, write).await?;
        Ok(())
    }
}

/// Sends a request whose response names the producer of the next transaction.
async fn ask(
    connection: &mut Connection,
    coordinator: IpAddr,
    api: (i16, i16),
    write: impl FnOnce(&mut Encoder),
) -> Result<Producer, Error> {
    let mut response = connection.call_flexible(coordinator, api, write).await?;
    let _throttle: i32 = response.read()?;
    check(response.read::<ErrorCode>()?)?;
    Ok(Producer { id: response.read()?, epoch: response.read()?, sequence: 0 })
}
