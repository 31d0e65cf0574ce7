//! DeleteRecords: trims partitions.

use palisade_engine::Offset;
use palisade_engine::error::ChangeError;
use palisade_sidecar::StreamRoute;
use palisade_sidecar::types::CompactionConfig;

use crate::admin::configs;
use crate::api::{Call, Handler};
use crate::cluster::{Cluster, topic};
use crate::lists::{each, in_parallel};
use crate::wire::{ErrorCode, Failure, api, messages};

const LATEST: i64 = -1;
/// The most partitions that one request trims at a time.
const TRIMS_MAX: usize = 64;

api! {
    DeleteRecords = 21, versions 0..=2, flexible since 2;
    DeleteRecordsRequest => DeleteRecordsResponse
}

messages! {
    DeleteRecordsRequest {
        topics: Vec<DeleteRecordsTopic>;
        timeout_ms: i32;
    }
    DeleteRecordsTopic {
        name: String;
        partitions: Vec<DeleteRecordsPartition>;
    }
    DeleteRecordsPartition {
        partition_index: i32;
        offset: i64;
    }
    DeleteRecordsResponse {
        throttle_time_ms: i32;
        topics: Vec<TrimmedTopic>;
    }
    TrimmedTopic {
        name: String;
        partitions: Vec<TrimmedPartition>;
    }
    TrimmedPartition {
        partition_index: i32;
        low_watermark: i64;
        error_code: ErrorCode;
    }
}

impl Handler for DeleteRecordsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_admin(
            self.topics.iter().map(|it| &it.name),
            ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        )
    }

    fn refuse(&self, failure: &Failure) -> DeleteRecordsResponse {
        let topics = each(&self.topics, |it| TrimmedTopic {
            name: it.name.clone(),
            partitions: each(&it.partitions, |asked| result(asked, Err(failure.code))),
        });
        DeleteRecordsResponse { topics, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DeleteRecordsResponse, Failure> {
        let table = call.cluster.table();
        let mut topics = Vec::new();
        for DeleteRecordsTopic { name, partitions } in &self.topics {
            let stream = topic(&table, name);
            let policy = check_policy(call.cluster, stream).await;
            let trimming = in_parallel(partitions, TRIMS_MAX, |asked| async move {
                result(asked, trim(call.cluster, stream, policy, asked).await)
            });
            topics.push(TrimmedTopic { name: name.clone(), partitions: trimming.await });
        }
        Ok(DeleteRecordsResponse { topics, ..Default::default() })
    }
}

fn result(asked: &DeleteRecordsPartition, start: Result<i64, ErrorCode>) -> TrimmedPartition {
    let error_code = ErrorCode::of(&start);
    let low_watermark = start.unwrap_or(-1);
    TrimmedPartition { partition_index: asked.partition_index, low_watermark, error_code }
}

/// A topic that is only compacted holds state, which a trim would destroy.
async fn check_policy(cluster: &Cluster, topic: Option<&StreamRoute>) -> Result<(), ErrorCode> {
    let compacted = topic.filter(|it| CompactionConfig::of_labels(&it.labels).is_some());
    let Some(topic) = compacted else { return Ok(()) };
    let config = configs::load(cluster, &topic.name).await.map_err(|failure| failure.code)?;
    if config.only_compacts() { Err(ErrorCode::POLICY_VIOLATION) } else { Ok(()) }
}

async fn trim(
    cluster: &Cluster,
    topic: Option<&StreamRoute>,
    policy: Result<(), ErrorCode>,
    &DeleteRecordsPartition { partition_index, offset }: &DeleteRecordsPartition,
) -> Result<i64, ErrorCode> {
    let (partition, _) = cluster.served(topic, partition_index)?;
    policy?;
    let to = match offset {
        LATEST => partition.watermarks().committed,
        _ => Offset(u64::try_from(offset).or(Err(ErrorCode::OFFSET_OUT_OF_RANGE))?),
    };
    match partition.trim(to).await {
        Ok(start) => Ok(start.0.cast_signed()),
        Err(ChangeError::Busy { .. }) => Err(ErrorCode::REQUEST_TIMED_OUT),
        Err(ChangeError::OpenTransaction { .. }) => Err(ErrorCode::POLICY_VIOLATION),
        Err(ChangeError::OutOfRange { .. }) => Err(ErrorCode::OFFSET_OUT_OF_RANGE),
        Err(
            error @ (ChangeError::DiskFull { .. }
            | ChangeError::TooFewFiles { .. }
            | ChangeError::Stopped { .. }),
        ) => {
            tracing::warn!(%error, "cannot delete records for a Kafka client");
            Err(ErrorCode::KAFKA_STORAGE_ERROR)
        }
        Err(_) => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
    }
}
