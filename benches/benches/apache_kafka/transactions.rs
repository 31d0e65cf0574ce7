//! A producer of small transactions, with the requests of a Java client since KIP-890.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{self as m, TopicName, TransactionalId};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use palisade_benches::stopwatch::{Stopwatch, pause};

use crate::connection::{Connection, TIMEOUT, wait_until};
use crate::topic::RECORD_BYTES;

pub(crate) const TOPIC: &str = "transactions";
pub(crate) const PARTITIONS: i32 = 3;

/// Kafka syncs every append, also in its own topics. It would wait 20 ms whenever a transaction
/// begins before the markers of the previous one are written.
pub(crate) const KAFKA_SETTINGS: &str = "log.flush.interval.messages=1\n\
    transaction.state.log.replication.factor=1\n\
    transaction.state.log.min.isr=1\n\
    add.partitions.to.txn.retry.backoff.ms=1\n";

/// The codes after which a client repeats its request.
const RETRIED: [i16; 6] = [6, 14, 15, 16, 19, 51];

pub(crate) struct Producer {
    connection: Connection,
    name: TransactionalId,
    id: i64,
    epoch: i16,
}

impl Producer {
    /// The broker must be the only one.
    pub(crate) fn start(broker: SocketAddr, name: String) -> Producer {
        let mut connection = Connection::to(broker);
        let name = TransactionalId(StrBytes::from_string(name));
        let find = m::FindCoordinatorRequest::default().with_key(name.0.clone()).with_key_type(1);
        let init = m::InitProducerIdRequest::default()
            .with_transactional_id(Some(name.clone()))
            .with_transaction_timeout_ms(900_000);
        let started = wait_until("the producer has started", || {
            connection.call_in(3, &find);
            Some(connection.call_in(5, &init)).filter(|started| started.error_code == 0)
        });
        Producer { connection, name, id: started.producer_id.0, epoch: started.producer_epoch }
    }

    /// Commits one record to each partition.
    pub(crate) fn commit_one(&mut self) {
        let batch = self.batch();
        let mut missing = Vec::from_iter(0..PARTITIONS);
        retry(|| {
            let data = |index: &i32| {
                PartitionProduceData::default().with_index(*index).with_records(Some(batch.clone()))
            };
            let topic = TopicProduceData::default()
                .with_name(TopicName(TOPIC.into()))
                .with_partition_data(missing.iter().map(data).collect());
            let request = m::ProduceRequest::default()
                .with_transactional_id(Some(self.name.clone()))
                .with_acks(-1)
                .with_timeout_ms(120_000)
                .with_topic_data(vec![topic]);
            let mut failed =
                self.connection.call_in(12, &request).responses.remove(0).partition_responses;
            failed.retain(|result| result.error_code != 0);
            missing = failed.iter().map(|result| result.index).collect();
            failed.first().map_or(0, |result| result.error_code)
        });
        let request = m::EndTxnRequest::default()
            .with_transactional_id(self.name.clone())
            .with_producer_id(self.id.into())
            .with_producer_epoch(self.epoch)
            .with_committed(true);
        retry(|| {
            let ended = self.connection.call_in(5, &request);
            (self.id, self.epoch) = (ended.producer_id.0, ended.producer_epoch);
            ended.error_code
        });
    }

    fn batch(&self) -> Bytes {
        let now = UNIX_EPOCH.elapsed().expect("the clock is set");
        let record = Record {
            transactional: true,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: -1,
            producer_id: self.id,
            producer_epoch: self.epoch,
            timestamp_type: TimestampType::Creation,
            offset: 0,
            sequence: 0,
            timestamp: now.as_secs().cast_signed() * 1_000,
            key: None,
            value: Some(Bytes::from_static(&[7; RECORD_BYTES])),
            headers: Default::default(),
        };
        let options = RecordEncodeOptions { version: 2, compression: Compression::None };
        let mut batch = Vec::new();
        RecordBatchEncoder::encode(&mut batch, [&record], &options).expect("it is valid");
        batch.into()
    }
}

fn retry(mut attempt: impl FnMut() -> i16) {
    let clock = Stopwatch::start();
    while let code = attempt()
        && code != 0
    {
        assert!(RETRIED.contains(&code) && clock.elapsed() < TIMEOUT, "error {code}");
        pause(Duration::from_millis(1));
    }
}

/// Runs the producers on threads of their own, and returns their transactions per second.
pub(crate) fn rate(producers: &mut [Producer], length: Duration) -> f64 {
    let clock = &Stopwatch::start();
    let run = |producer: &mut Producer| {
        let mut count = 0;
        while count == 0 || clock.elapsed() < length {
            producer.commit_one();
            count += 1;
        }
        count
    };
    let count: u32 = std::thread::scope(|scope| {
        let threads: Vec<_> = producers.iter_mut().map(|it| scope.spawn(move || run(it))).collect();
        threads.into_iter().map(|it| it.join().expect("the producer has not failed")).sum()
    });
    f64::from(count) / clock.elapsed().as_secs_f64()
}
