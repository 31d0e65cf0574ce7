//! AddPartitionsToTxn: a client from before KIP-890 begins or extends its transaction. The later
//! versions are only for Kafka's brokers.

use palisade_engine::PartitionId;
use palisade_engine::id::{PartitionIndex, StreamId, StreamName};
use palisade_engine::transactions::Participant;
use palisade_sidecar::RoutingTable;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::cluster::{partition_of, topic};
use crate::lists::each;
use crate::transactions::{for_version, join, session_of};
use crate::wire::{ErrorCode, Failure, api, messages};

const FENCED_SINCE: i16 = 2;

api! {
    AddPartitionsToTxn = 24, versions 0..=3, flexible since 3;
    AddPartitionsToTxnRequest => AddPartitionsToTxnResponse
}

messages! {
    AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: String;
        v3_and_below_producer_id: i64;
        v3_and_below_producer_epoch: i16;
        v3_and_below_topics: Vec<AddedTopic>;
    }
    AddedTopic {
        name: String;
        partitions: Vec<i32>;
    }
    AddPartitionsToTxnResponse {
        throttle_time_ms: i32;
        results_by_topic_v3_and_below: Vec<AddedTopicResult>;
    }
    AddedTopicResult {
        name: String;
        results_by_partition: Vec<AddedPartitionResult>;
    }
    AddedPartitionResult {
        partition_index: i32;
        partition_error_code: ErrorCode;
    }
}

impl Handler for AddPartitionsToTxnRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::Transact)
    }

    fn refuse(&self, failure: &Failure) -> AddPartitionsToTxnResponse {
        self.response(|_, _| failure.code)
    }

    async fn answer(&self, call: &Call<'_>) -> Result<AddPartitionsToTxnResponse, Failure> {
        let table = call.cluster.table();
        let find = |name: &str, index| participant(call, &table, name, index);
        let topics = self.v3_and_below_topics.iter();
        let found = topics.flat_map(|it| it.partitions.iter().map(|index| find(&it.name, *index)));
        let Ok(participants) = found.collect::<Result<Vec<_>, _>>() else {
            let not_attempted = ErrorCode::OPERATION_NOT_ATTEMPTED;
            return Ok(
                self.response(|name, index| find(name, index).err().unwrap_or(not_attempted))
            );
        };
        let name = &self.v3_and_below_transactional_id;
        let session = session_of(self.v3_and_below_producer_id, self.v3_and_below_producer_epoch)?;
        let requester = call.requester(name);
        let joined = join(call.cluster, requester, session, participants);
        joined.await.map_err(|code| for_version(code, call.header.version, FENCED_SINCE))?;
        Ok(self.response(|_, _| ErrorCode::NONE))
    }
}

impl AddPartitionsToTxnRequest {
    fn response(&self, code_of: impl Fn(&str, i32) -> ErrorCode) -> AddPartitionsToTxnResponse {
        let topics = each(&self.v3_and_below_topics, |topic| AddedTopicResult {
            name: topic.name.clone(),
            results_by_partition: each(&topic.partitions, |&index| AddedPartitionResult {
                partition_index: index,
                partition_error_code: code_of(&topic.name, index),
            }),
        });
        AddPartitionsToTxnResponse { results_by_topic_v3_and_below: topics, ..Default::default() }
    }
}

fn participant(
    call: &Call<'_>,
    table: &RoutingTable,
    name: &str,
    index: i32,
) -> Result<Participant, ErrorCode> {
    call.require(Action::Produce(name))?;
    let (topic, index) = partition_of(topic(table, name), index)?;
    let id = PartitionId { stream: StreamId(topic.id), index: PartitionIndex(index) };
    let name = StreamName::new(name).or(Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))?;
    Ok(Participant::new(id, name, false))
}
