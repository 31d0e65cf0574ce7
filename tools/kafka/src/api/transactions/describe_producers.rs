//! DescribeProducers: every producer that a replica remembers, with its open transaction. As in
//! Kafka, followers answer too, because tools ask one broker about all of its replicas.

use std::collections::BTreeMap;

use palisade_engine::PartitionId;
use palisade_engine::id::{PartitionIndex, StreamId};
use palisade_engine::status::ProducerStatus;
use palisade_engine::transactions::Session;
use palisade_sidecar::StreamRoute;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::cluster::{partition_of, topic};
use crate::lists::{distinct, each};
use crate::stored::read_failed;
use crate::transactions::producer_of;
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    DescribeProducers = 61, versions 0..=0, flexible since 0;
    DescribeProducersRequest => DescribeProducersResponse
}

messages! {
    DescribeProducersRequest {
        topics: Vec<ProducersTopic>;
    }
    ProducersTopic {
        name: String;
        partition_indexes: Vec<i32>;
    }
    DescribeProducersResponse {
        throttle_time_ms: i32;
        topics: Vec<ProducersOfTopic>;
    }
    ProducersOfTopic {
        name: String;
        partitions: Vec<ProducersOfPartition>;
    }
    ProducersOfPartition {
        partition_index: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
        active_producers: Vec<ActiveProducer>;
    }
    ActiveProducer {
        producer_id: i64;
        producer_epoch: i32;
        last_sequence: i32, or -1;
        last_timestamp: i64, or -1;
        coordinator_epoch: i32, or -1;
        current_txn_start_offset: i64, or -1;
    }
}

impl Handler for DescribeProducersRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        self.topics.iter().try_for_each(|it| call.require_or_view(Action::Consume(&it.name)))
    }

    fn refuse(&self, failure: &Failure) -> DescribeProducersResponse {
        let topics = each(&self.topics, |topic| ProducersOfTopic {
            name: topic.name.clone(),
            partitions: each(&topic.partition_indexes, |index| result(*index, Err(failure.code))),
        });
        DescribeProducersResponse { topics, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DescribeProducersResponse, Failure> {
        let table = call.cluster.table();
        let mut topics = Vec::new();
        for ProducersTopic { name, partition_indexes } in &self.topics {
            let mut partitions = Vec::new();
            for &index in distinct(partition_indexes) {
                partitions.push(result(index, producers(call, topic(&table, name), index).await));
            }
            topics.push(ProducersOfTopic { name: name.clone(), partitions });
        }
        Ok(DescribeProducersResponse { topics, ..Default::default() })
    }
}

fn result(index: i32, found: Result<Vec<ActiveProducer>, ErrorCode>) -> ProducersOfPartition {
    ProducersOfPartition {
        partition_index: index,
        error_code: ErrorCode::of(&found),
        error_message: None,
        active_producers: found.unwrap_or_default(),
    }
}

async fn producers(
    call: &Call<'_>,
    topic: Option<&StreamRoute>,
    index: i32,
) -> Result<Vec<ActiveProducer>, ErrorCode> {
    let (topic, index) = partition_of(topic, index)?;
    let id = PartitionId { stream: StreamId(topic.id), index: PartitionIndex(index) };
    // A replica that has moved away leaves a log behind, which follows no owner.
    let is_member = topic.partitions[index as usize].replicas.contains(&call.cluster.id);
    let partition = call.cluster.engine.partition(&id);
    let partition = partition.filter(|partition| is_member || partition.epoch().is_some());
    let partition = partition.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
    let open = partition.open_transactions().await.map_err(read_failed)?;
    let remembered = partition.producers().await.map_err(read_failed)?;
    let mut producers: BTreeMap<_, _> =
        remembered.iter().map(|status| (status.producer.id, describe(status))).collect();
    // The oldest transaction comes first, and is the one that holds readers back.
    for transaction in open.iter().rev() {
        let id = transaction.id.producer;
        let producer = producers.entry(id).or_insert_with(|| unknown(id));
        producer.current_txn_start_offset = transaction.first_offset.0.cast_signed();
    }
    // A native producer may have an id that Kafka cannot express.
    Ok(producers.into_values().filter(|producer| producer.producer_id >= 0).collect())
}

fn describe(status: &ProducerStatus) -> ActiveProducer {
    let ProducerStatus { producer, records, append_time, .. } = *status;
    let sequence_last = producer.sequence.wrapping_add(records.saturating_sub(1).into());
    ActiveProducer {
        producer_epoch: producer.epoch.cast_signed(),
        last_sequence: i32::try_from(sequence_last % (1 << 31)).expect("it has 31 bits"),
        last_timestamp: (append_time.0 / 1000).cast_signed(),
        ..unknown(producer.id)
    }
}

fn unknown(id: u64) -> ActiveProducer {
    let producer_id = producer_of(Session::new(id, 0)).0;
    ActiveProducer { producer_id, producer_epoch: -1, ..Default::default() }
}
