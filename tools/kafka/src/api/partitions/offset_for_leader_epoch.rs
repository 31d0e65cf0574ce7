//! OffsetForLeaderEpoch: where an epoch ends. A consumer that has read beyond that offset in that
//! epoch has read records that were truncated.

use palisade_sidecar::StreamRoute;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::cluster::{CONFIRMATIONS_MAX, Cluster, leader_epoch, topic};
use crate::lists::{each, in_parallel};
use crate::stored::read_failed;
use crate::wire::{ErrorCode, Failure, api, messages};

/// A leader epoch, and the offset after its last record.
type End = (i32, i64);
const UNDEFINED: End = (leader_epoch::UNKNOWN, -1);

api! {
    OffsetForLeaderEpoch = 23, versions 2..=4, flexible since 4;
    OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse
}

messages! {
    OffsetForLeaderEpochRequest {
        replica_id: i32, in 3.., or -2;
        topics: Vec<EpochTopic>;
    }
    EpochTopic {
        topic: String;
        partitions: Vec<EpochPartition>;
    }
    EpochPartition {
        partition: i32;
        current_leader_epoch: i32, or -1;
        leader_epoch: i32;
    }
    OffsetForLeaderEpochResponse {
        throttle_time_ms: i32;
        topics: Vec<EpochTopicResult>;
    }
    EpochTopicResult {
        topic: String;
        partitions: Vec<EpochEndOffset>;
    }
    EpochEndOffset {
        error_code: ErrorCode;
        partition: i32;
        leader_epoch: i32;
        end_offset: i64;
    }
}

impl Handler for OffsetForLeaderEpochRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        self.topics.iter().try_for_each(|it| call.require(Action::Describe(&it.topic)))
    }

    fn refuse(&self, failure: &Failure) -> OffsetForLeaderEpochResponse {
        self.response(std::iter::repeat(Err(failure.code)))
    }

    async fn answer(&self, call: &Call<'_>) -> Result<OffsetForLeaderEpochResponse, Failure> {
        let table = call.cluster.table();
        let mut asked = Vec::new();
        for EpochTopic { topic: name, partitions } in &self.topics {
            asked.extend(partitions.iter().map(|it| (topic(&table, name), it)));
        }
        let ends =
            in_parallel(&asked, CONFIRMATIONS_MAX, |(topic, it)| end(call.cluster, *topic, it));
        Ok(self.response(ends.await))
    }
}

impl OffsetForLeaderEpochRequest {
    fn response(
        &self,
        ends: impl IntoIterator<Item = Result<End, ErrorCode>>,
    ) -> OffsetForLeaderEpochResponse {
        let mut ends = ends.into_iter();
        let topics = each(&self.topics, |asked| EpochTopicResult {
            topic: asked.topic.clone(),
            partitions: each(asked.partitions.iter().zip(&mut ends), |(asked, end)| {
                let error_code = ErrorCode::of(&end);
                let (leader_epoch, end_offset) = end.unwrap_or(UNDEFINED);
                EpochEndOffset { error_code, partition: asked.partition, leader_epoch, end_offset }
            }),
        });
        OffsetForLeaderEpochResponse { topics, ..Default::default() }
    }
}

async fn end(
    cluster: &Cluster,
    topic: Option<&StreamRoute>,
    asked: &EpochPartition,
) -> Result<End, ErrorCode> {
    let (partition, _, bounds) =
        cluster.confirmed(topic, asked.partition, asked.current_leader_epoch).await?;
    let Some(epoch) = leader_epoch::last_epoch(asked.leader_epoch) else { return Ok(UNDEFINED) };
    Ok(match partition.epoch_end(epoch).await.map_err(read_failed)? {
        Some(end) => (leader_epoch::of(end.epoch), end.end_offset.0.cast_signed()),
        // The epoch is older than the log. An undefined end would make Java reset its position.
        None => (asked.leader_epoch, bounds.watermarks.log_start.0.cast_signed()),
    })
}
