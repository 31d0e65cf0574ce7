//! ListOffsets: a partition's first or last offset, or the offset at a time.

use palisade_engine::Isolation;
use palisade_sidecar::StreamRoute;
use palisade_sidecar::security::Action;
use tokio::sync::Semaphore;

use crate::api::{Call, Handler};
use crate::cluster::{CONFIRMATIONS_MAX, leader_epoch, topic};
use crate::lists::{each, in_parallel};
use crate::stored::isolation_of;
use crate::time_search::TimeSearch;
use crate::wire::{ErrorCode, Failure, api, messages};

/// The timestamps with a special meaning.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const HIGHEST_TIMESTAMP: i64 = -3;
const HIGHEST_TIMESTAMP_SINCE: i16 = 7;
/// Older clients know only `LEADER_NOT_AVAILABLE` (KIP-207).
const OFFSET_NOT_AVAILABLE_SINCE: i16 = 5;
/// The most partitions that one request searches at a time.
const SEARCHES_MAX: usize = 16;

api! {
    ListOffsets = 2, versions 1..=7, flexible since 6;
    ListOffsetsRequest => ListOffsetsResponse
}

messages! {
    ListOffsetsRequest {
        replica_id: i32, or -1;
        isolation_level: i8, in 2..;
        topics: Vec<ListOffsetsTopic>;
    }
    ListOffsetsTopic {
        name: String;
        partitions: Vec<ListOffsetsPartition>;
    }
    ListOffsetsPartition {
        partition_index: i32;
        current_leader_epoch: i32, in 4.., or -1;
        timestamp: i64;
    }
    ListOffsetsResponse {
        throttle_time_ms: i32, in 2..;
        topics: Vec<ListedTopic>;
    }
    ListedTopic {
        name: String;
        partitions: Vec<ListedOffset>;
    }
    ListedOffset {
        partition_index: i32;
        error_code: ErrorCode;
        timestamp: i64, or -1;
        offset: i64, or -1;
        leader_epoch: i32, in 4.., or -1;
    }
}

impl Handler for ListOffsetsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        self.topics.iter().try_for_each(|it| call.require(Action::Describe(&it.name)))
    }

    fn refuse(&self, failure: &Failure) -> ListOffsetsResponse {
        self.response(std::iter::repeat(Err(failure.code)))
    }

    async fn answer(&self, call: &Call<'_>) -> Result<ListOffsetsResponse, Failure> {
        let table = call.cluster.table();
        let mut asked = Vec::new();
        for ListOffsetsTopic { name, partitions } in &self.topics {
            asked.extend(partitions.iter().map(|it| (topic(&table, name), it)));
        }
        let isolation = isolation_of(self.isolation_level);
        let searches = &Semaphore::new(SEARCHES_MAX);
        let results = in_parallel(&asked, CONFIRMATIONS_MAX, |(topic, it)| {
            list(call, *topic, it, isolation, searches)
        });
        Ok(self.response(results.await))
    }
}

impl ListOffsetsRequest {
    fn response(
        &self,
        results: impl IntoIterator<Item = Result<ListedOffset, ErrorCode>>,
    ) -> ListOffsetsResponse {
        let mut results = results.into_iter();
        let topics = each(&self.topics, |topic| ListedTopic {
            name: topic.name.clone(),
            partitions: each(topic.partitions.iter().zip(&mut results), |(asked, result)| {
                ListedOffset {
                    partition_index: asked.partition_index,
                    error_code: ErrorCode::of(&result),
                    ..result.unwrap_or_default()
                }
            }),
        });
        ListOffsetsResponse { topics, ..Default::default() }
    }
}

async fn list(
    call: &Call<'_>,
    topic: Option<&StreamRoute>,
    asked: &ListOffsetsPartition,
    isolation: Isolation,
    searches: &Semaphore,
) -> Result<ListedOffset, ErrorCode> {
    let (partition, epoch, bounds) =
        call.cluster.confirmed(topic, asked.partition_index, asked.current_leader_epoch).await?;
    let reads_stable = isolation == Isolation::Stable && asked.timestamp != EARLIEST;
    if reads_stable && partition.is_replaying_transactions() {
        let is_known = call.header.version >= OFFSET_NOT_AVAILABLE_SINCE;
        return Err(if is_known {
            ErrorCode::OFFSET_NOT_AVAILABLE
        } else {
            ErrorCode::LEADER_NOT_AVAILABLE
        });
    }
    let partition = partition.with_isolation(isolation);
    let _permit = searches.acquire().await;
    let search = TimeSearch::new(&partition, call.decompressor);
    let found = match asked.timestamp {
        LATEST if isolation == Isolation::Stable => Some((partition.stable_offset(), -1)),
        LATEST => Some((bounds.watermarks.committed, -1)),
        EARLIEST => Some((bounds.watermarks.log_start, -1)),
        HIGHEST_TIMESTAMP if call.header.version >= HIGHEST_TIMESTAMP_SINCE => {
            Box::pin(search.highest()).await?
        }
        ..0 => return Err(ErrorCode::UNSUPPORTED_VERSION),
        timestamp => Box::pin(search.first_from(timestamp)).await?,
    };
    let Some((offset, timestamp)) = found else { return Ok(ListedOffset::default()) };
    let written_in =
        bounds.epochs.iter().rfind(|it| it.start <= offset).filter(|_| asked.timestamp != LATEST);
    let leader_epoch = leader_epoch::of(written_in.map_or(epoch, |it| it.epoch));
    Ok(ListedOffset {
        offset: offset.0.cast_signed(),
        timestamp,
        leader_epoch,
        ..Default::default()
    })
}
