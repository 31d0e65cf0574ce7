//! The requests about a partition's offsets: ListOffsets, OffsetForLeaderEpoch and DeleteRecords.

use futures_util::stream::{self, StreamExt};
use palisade_engine::error::ChangeError;
use palisade_engine::error::ReadError;
use palisade_engine::{Epoch, Freshness, Offset, Partition, Read, StoredBatch, WallTime};
use palisade_kafka_records::Batch;

use crate::cluster::{Cluster, topic};
use crate::control::Control;
use crate::protocol::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, EpochEndOffset,
    EpochPartition, EpochTopic, EpochTopicResult, ErrorCode, ListOffsetsPartition,
    ListOffsetsRequest, ListOffsetsResponse, ListedOffset, ListedTopic,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, TrimmedPartition, TrimmedTopic,
};
use crate::stored::{as_kafka, read_failed, served_at};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// The most partitions whose leadership one request confirms at a time.
pub(crate) const CONFIRMATIONS_MAX: usize = 1_024;

/// The most partitions that one request trims at a time.
const TRIMS_MAX: usize = 64;

/// The most partitions that one request searches at a time.
const SEARCHES_MAX: usize = 16;

/// An offset, and the timestamp of its record or -1.
type Found = (i64, i64);

/// Confirms that this broker still leads the partitions, so that their logs have every acknowledged
/// record. The results keep their order.
async fn confirm(
    served: Vec<Result<(Partition, Epoch), ErrorCode>>,
) -> impl Iterator<Item = Result<Partition, ErrorCode>> {
    let round = |served: Result<(Partition, Epoch), ErrorCode>| async move {
        let (partition, _) = served?;
        partition.bounds(Freshness::Latest).await.map_err(read_failed)?;
        Ok(partition)
    };
    stream::iter(served)
        .map(round)
        .buffered(CONFIRMATIONS_MAX)
        .collect::<Vec<_>>()
        .await
        .into_iter()
}

pub(crate) async fn list(
    cluster: &Cluster,
    control: &Control,
    request: ListOffsetsRequest,
) -> ListOffsetsResponse {
    let (table, mut served, mut topics) = (cluster.table(), Vec::new(), Vec::new());
    for asked in &request.topics {
        let stream = topic(&table, &asked.name);
        served.extend(asked.partitions.iter().map(|it| cluster.served(stream, it.partition_index)));
    }
    let mut confirmed = confirm(served).await;
    for asked in request.topics {
        let list = |(wanted, partition): (ListOffsetsPartition, Result<Partition, ErrorCode>)| async move {
            let partition_index = wanted.partition_index;
            let found = match partition {
                Ok(partition) => find(control, &partition, wanted.timestamp).await,
                Err(code) => Err(code),
            };
            let (error_code, (offset, timestamp)) =
                (ErrorCode::of(&found), found.unwrap_or((-1, -1)));
            let listed = ListedOffset { partition_index, error_code, ..Default::default() };
            ListedOffset { offset, timestamp, ..listed }
        };
        let wanted: Vec<_> = asked.partitions.into_iter().zip(&mut confirmed).collect();
        let partitions = stream::iter(wanted).map(list).buffered(SEARCHES_MAX).collect().await;
        topics.push(ListedTopic { name: asked.name, partitions });
    }
    ListOffsetsResponse { topics, ..Default::default() }
}

async fn find(
    control: &Control,
    partition: &Partition,
    timestamp: i64,
) -> Result<Found, ErrorCode> {
    let time = match (timestamp, u64::try_from(timestamp)) {
        (LATEST, _) => return Ok((partition.watermarks().committed.0.cast_signed(), -1)),
        (EARLIEST, _) => return Ok((partition.watermarks().log_start.0.cast_signed(), -1)),
        (_, Ok(millis)) => WallTime(millis.saturating_mul(1000)),
        (_, Err(_)) => return Err(ErrorCode::UNSUPPORTED_VERSION),
    };
    let mut found = None;
    // The engine finds the batch. If the matching records of that one were trimmed, read on.
    if let Some(mut from) = partition.offset_at_timestamp(time).await.map_err(read_failed)? {
        while found.is_none()
            && let Some(batch) = batch_at(partition, from).await?
        {
            let next = batch.next_offset();
            (found, from) = (first_in(control, batch, from, timestamp).await?, next);
        }
    }
    // Records from Palisade's own clients may have no other time than that of their append.
    let from = partition.offset_at(time).await.map_err(read_failed)?;
    if found.is_none_or(|(offset, _)| from.0.cast_signed() < offset)
        && let Some(batch) = batch_at(partition, from).await?
    {
        let earlier = first_in(control, batch, from, timestamp).await?;
        found = found.into_iter().chain(earlier).min();
    }
    Ok(found.unwrap_or((-1, -1)))
}

async fn batch_at(partition: &Partition, from: Offset) -> Result<Option<StoredBatch>, ErrorCode> {
    let batch = match partition.read(Read { bytes_max: 1, ..Read::from(from) }).await {
        // A reader waits for the shard, but reads far more.
        Err(ReadError::Busy { .. }) => partition.reader(from).next().await.transpose(),
        answer => answer.map(|answer| answer.batches.into_iter().next()),
    };
    batch.map_err(read_failed)
}

/// Returns a batch's first record at or after `from` whose timestamp is at least `timestamp`.
async fn first_in(
    control: &Control,
    stored: StoredBatch,
    from: Offset,
    timestamp: i64,
) -> Result<Option<Found>, ErrorCode> {
    let search = move || {
        let bytes = as_kafka(&stored)?;
        let batch = Batch::parse(&bytes).or(Err(ErrorCode::CORRUPT_MESSAGE))?;
        let body = batch.body().or(Err(ErrorCode::CORRUPT_MESSAGE))?;
        for (record, offset) in body.records().zip(served_at(&stored, &batch)..) {
            let found = record.or(Err(ErrorCode::CORRUPT_MESSAGE))?.timestamp;
            if offset >= from.0 && found >= timestamp {
                return Ok(Some((offset.cast_signed(), found)));
            }
        }
        Ok(None)
    };
    control.decompress(search).await.unwrap_or(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER))
}

/// Clients never learn a leader epoch from this broker, so whichever epoch they name reaches to the
/// end of the log.
pub(crate) async fn epoch_ends(
    cluster: &Cluster,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let (table, mut served) = (cluster.table(), Vec::new());
    for asked in &request.topics {
        let stream = topic(&table, &asked.topic);
        served.extend(asked.partitions.iter().map(|it| cluster.served(stream, it.partition)));
    }
    let mut confirmed = confirm(served).await;
    let answer = |asked: EpochTopic| {
        let end = |(wanted, led): (&EpochPartition, Result<Partition, ErrorCode>)| {
            let EpochPartition { partition, leader_epoch, .. } = *wanted;
            let end = led.map(|it| it.watermarks().log_end.0.cast_signed());
            let (error_code, end_offset) = (ErrorCode::of(&end), end.unwrap_or(-1));
            EpochEndOffset { error_code, partition, leader_epoch, end_offset }
        };
        EpochTopicResult {
            partitions: asked.partitions.iter().zip(&mut confirmed).map(end).collect(),
            topic: asked.topic,
        }
    };
    let topics = request.topics.into_iter().map(answer).collect();
    OffsetForLeaderEpochResponse { topics, ..Default::default() }
}

pub(crate) async fn delete_records(
    cluster: &Cluster,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let (table, mut topics) = (cluster.table(), Vec::new());
    for asked in request.topics {
        let stream = topic(&table, &asked.name);
        let trim = |DeleteRecordsPartition { partition_index, offset }| async move {
            let start = match cluster.served(stream, partition_index) {
                Ok((partition, _)) => trim(&partition, offset).await,
                Err(code) => Err(code),
            };
            let (error_code, low_watermark) = (ErrorCode::of(&start), start.unwrap_or(-1));
            TrimmedPartition { partition_index, low_watermark, error_code }
        };
        let partitions =
            stream::iter(asked.partitions).map(trim).buffered(TRIMS_MAX).collect().await;
        topics.push(TrimmedTopic { name: asked.name, partitions });
    }
    DeleteRecordsResponse { topics, ..Default::default() }
}

async fn trim(partition: &Partition, offset: i64) -> Result<i64, ErrorCode> {
    let to = match offset {
        LATEST => partition.watermarks().committed,
        _ => Offset(u64::try_from(offset).or(Err(ErrorCode::OFFSET_OUT_OF_RANGE))?),
    };
    match partition.trim(to).await {
        Ok(start) => Ok(start.0.cast_signed()),
        Err(ChangeError::Busy { .. }) => Err(ErrorCode::REQUEST_TIMED_OUT),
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
