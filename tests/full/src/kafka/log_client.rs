//! An idempotent Kafka producer and a consumer, as the kit's client.

use std::net::IpAddr;
use std::time::Duration;

use palisade_kafka::messages::{
    FetchPartition, FetchRequest, FetchTopic, InitProducerIdRequest, ListOffsetsPartition,
    ListOffsetsRequest, ListOffsetsTopic, PartitionProduceData, ProduceRequest, Records,
    TopicProduceData,
};
use palisade_kafka_records::{Batch, BatchBuilder, Producer};
use palisade_testkit::{Client, Error, Outcome};
use tokio::time::{sleep, timeout};

use super::TOPIC;
use super::connection::{Connection, any_broker, check};

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(300);
const RETRIES: usize = 5;
const FETCH_BYTES: i32 = 1 << 20;
const LATEST: i64 = -1;

#[derive(Default)]
pub(crate) struct LogClient {
    connection: Connection,
    producer: Option<Producer>,
    leader: Option<IpAddr>,
    /// The id and the next epoch of the fetch session.
    session: (i32, i32),
}

impl Client for LogClient {
    async fn append(&mut self, broker: IpAddr, record: &str) -> Result<Outcome, Error> {
        if self.leader != Some(broker) && self.find_leader(broker).await? != broker {
            return Ok(Outcome::Refused);
        }
        let mut batch = BatchBuilder::of(self.next_sequence(broker).await?);
        batch.push(0, None, Some(record.as_bytes()), [].into_iter());
        let records = Records(vec![batch.finish().into()]);
        let partition_data = vec![PartitionProduceData { index: 0, records }];
        let topic_data = vec![TopicProduceData { name: TOPIC.into(), partition_data }];
        let request =
            ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data, ..Default::default() };
        for _ in 0..RETRIES {
            match timeout(ATTEMPT_TIMEOUT, self.produce(&request)).await {
                Ok(Ok(outcome)) => return Ok(outcome),
                _ => self.leader = None,
            }
            sleep(RETRY_PAUSE).await;
        }
        self.produce(&request).await
    }

    /// A fetch may be stale, but the latest offset must not be.
    async fn read(&mut self, broker: IpAddr, from: u64) -> Result<Vec<String>, Error> {
        let records = self.fetch(broker, from).await?;
        if records.is_empty() && self.latest_offset(broker).await? > from {
            return Err("the log has grown since the fetch".into());
        }
        Ok(records)
    }
}

impl LogClient {
    async fn find_leader(&mut self, asked: IpAddr) -> Result<IpAddr, Error> {
        Ok(*self.leader.insert(self.connection.find_leader(asked, TOPIC).await?))
    }

    async fn next_sequence(&mut self, broker: IpAddr) -> Result<Producer, Error> {
        let producer = match self.producer {
            Some(last) => Producer { sequence: last.sequence + 1, ..last },
            None => {
                let new = self.connection.call(broker, &InitProducerIdRequest::default()).await?;
                check(new.error_code)?;
                Producer { id: new.producer_id, epoch: new.producer_epoch, sequence: 0 }
            }
        };
        Ok(*self.producer.insert(producer))
    }

    async fn produce(&mut self, request: &ProduceRequest) -> Result<Outcome, Error> {
        let leader = match self.leader {
            Some(leader) => leader,
            None => self.find_leader(any_broker()).await?,
        };
        let response = self.connection.call(leader, request).await?;
        let produced = &response.responses[0].partition_responses[0];
        check(produced.error_code)?;
        Ok(Outcome::Acknowledged(produced.base_offset.try_into()?))
    }

    async fn fetch(&mut self, broker: IpAddr, from: u64) -> Result<Vec<String>, Error> {
        let partition = FetchPartition {
            fetch_offset: from.try_into()?,
            partition_max_bytes: FETCH_BYTES,
            ..Default::default()
        };
        let topics =
            vec![FetchTopic { topic: TOPIC.into(), partitions: vec![partition], topic_id: 0 }];
        let mut request = FetchRequest { max_bytes: FETCH_BYTES, topics, ..Default::default() };
        (request.session_id, request.session_epoch) = self.session;
        let response = self.connection.call(broker, &request).await?;
        check(response.error_code)?;
        self.session = (response.session_id, request.session_epoch + 1);
        let Some(topic) = response.responses.first() else { return Ok(Vec::new()) };
        check(topic.partitions[0].error_code)?;
        Ok(values_of(&topic.partitions[0].records.0.concat(), from).expect("valid batches"))
    }

    async fn latest_offset(&mut self, broker: IpAddr) -> Result<u64, Error> {
        let partitions = vec![ListOffsetsPartition { timestamp: LATEST, ..Default::default() }];
        let topics = vec![ListOffsetsTopic { name: TOPIC.into(), partitions }];
        let response = self
            .connection
            .call(broker, &ListOffsetsRequest { topics, ..Default::default() })
            .await?;
        check(response.topics[0].partitions[0].error_code)?;
        Ok(response.topics[0].partitions[0].offset.try_into()?)
    }
}

fn values_of(mut batches: &[u8], from: u64) -> Result<Vec<String>, Error> {
    let mut values = Vec::new();
    while let Some((offset, rest)) = batches.split_first_chunk() {
        assert_eq!(u64::from_be_bytes(*offset), from + values.len() as u64, "a fetch skips");
        let length = u32::from_be_bytes(*rest.first_chunk().ok_or("no length")?) as usize;
        let batch = Batch::parse(batches.split_off(..12 + length).ok_or("a truncated batch")?)?;
        for record in batch.body()?.records() {
            values.push(String::from_utf8(record?.value.unwrap_or_default().to_vec())?);
        }
    }
    Ok(values)
}
