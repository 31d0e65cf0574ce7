//! DescribeProducers: the producers whose transactions hold back a partition's readers. Tools look
//! for hanging transactions with it, so other producers are left out.

use palisade_engine::Isolation;
use palisade_engine::transactions::Session;
use palisade_sidecar::StreamRoute;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::cluster::{leader_epoch, topic};
use crate::lists::{distinct, each};
use crate::stored::{batch_at, read_failed};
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

/// The epoch and the time are those of the transaction's first batch that the log still has.
async fn producers(
    call: &Call<'_>,
    topic: Option<&StreamRoute>,
    index: i32,
) -> Result<Vec<ActiveProducer>, ErrorCode> {
    let (partition, _, bounds) =
        call.cluster.confirmed(topic, index, leader_epoch::UNKNOWN).await?;
    let partition = partition.with_isolation(Isolation::Raw);
    let mut producers = Vec::new();
    for open in partition.open_transactions().await.map_err(read_failed)? {
        let is_readable =
            (bounds.watermarks.log_start..bounds.watermarks.committed).contains(&open.first_offset);
        let first = if is_readable { batch_at(&partition, open.first_offset).await? } else { None };
        producers.push(ActiveProducer {
            producer_id: producer_of(Session::new(open.id.producer, 0)).0,
            producer_epoch: first.as_ref().map_or(-1, |it| it.producer().epoch.cast_signed()),
            last_timestamp: first.map_or(-1, |it| (it.append_time().0 / 1000).cast_signed()),
            current_txn_start_offset: open.first_offset.0.cast_signed(),
            ..Default::default()
        });
    }
    Ok(producers)
}
