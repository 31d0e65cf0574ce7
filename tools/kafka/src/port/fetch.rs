//! Fetch: reads whole batches within the client's byte limits, and waits for them as a long poll.
//! Fetch sessions are declined, so every request lists all of its partitions.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::{self, FuturesUnordered, StreamExt};
use palisade_engine::error::ReadError;
use palisade_engine::{Epoch, Freshness, Offset, Partition, Read, ShardIndex, StoredBatch};
use palisade_kafka_records::{Batch, Compression, REWRITTEN_BYTES};
use palisade_sidecar::security::{Action, Caller};

use super::connection::only_shard;
use super::shard::{FetchedBytes, Shard};
use crate::cluster::{millis, topic};
use crate::consumer_session::ConsumerSession;
use crate::offsets::CONFIRMATIONS_MAX;
use crate::protocol::{
    ErrorCode, FetchPartition, FetchRequest, FetchResponse, FetchedPartition, FetchedTopic, Records,
};
use crate::stored::{as_kafka, read_failed, served_at};

/// The most bytes of batches in one response, unless the first batch alone is larger.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// The longest long poll, whatever the client asks for. It may be gone.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// The delay of a response that has only errors. Some clients would ask again in a tight loop.
const ERROR_DELAY: Duration = Duration::from_millis(50);

/// The most partitions that one request reads at a time.
const READS_MAX: usize = 8;

/// How long one confirmation of leadership serves a connection's empty responses. It is shorter
/// than the silence after which a leader is replaced.
const IDLE_CONFIRMATION_AGE_MAX: Duration = Duration::from_secs(1);

/// The same for responses with records, which a partition without its followers would delay.
const BUSY_CONFIRMATION_AGE_MAX: Duration = Duration::from_secs(5);

const ZSTD_SINCE: i16 = 10;

/// A request that is being served.
pub(super) struct Fetch<'a> {
    shard: &'a Shard,
    /// Each topic's name, and how many of the cursors are its own.
    topics: Vec<(String, usize)>,
    cursors: Vec<Cursor>,
    bytes: FetchedBytes<'a>,
    bytes_min: usize,
    bytes_max: usize,
    wait: Duration,
    allows_zstd: bool,
}

/// One partition of a request, and what was read from it so far.
struct Cursor {
    index: i32,
    served: Result<(Partition, Epoch), ErrorCode>,
    next: Offset,
    room_bytes: usize,
    /// Whether waiting would add nothing to this partition's part of the response.
    is_done: bool,
    parts: Vec<Bytes>,
}

fn size(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}

impl<'a> Fetch<'a> {
    pub(super) fn new(
        shard: &'a Shard,
        caller: &Caller,
        request: FetchRequest,
        version: i16,
    ) -> Fetch<'a> {
        let (cluster, mut topics, mut cursors) = (&shard.port.cluster, Vec::new(), Vec::new());
        let table = cluster.table();
        for asked in request.topics {
            let stream = topic(&table, &asked.topic);
            let allowed = caller.check(Action::Consume(&asked.topic));
            let allowed = allowed.or(Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
            let served = |partition| allowed.and_then(|()| cluster.served(stream, partition));
            let cursor = |it: &FetchPartition| Cursor::new(it, served(it.partition));
            cursors.extend(asked.partitions.iter().map(cursor));
            topics.push((asked.topic, asked.partitions.len()));
        }
        Fetch {
            shard,
            topics,
            cursors,
            bytes: shard.start_fetch(),
            bytes_min: size(request.min_bytes),
            bytes_max: size(request.max_bytes).min(RESPONSE_BYTES_MAX),
            wait: millis(request.max_wait_ms).min(WAIT_MAX),
            allows_zstd: version >= ZSTD_SINCE,
        }
    }

    pub(super) fn only_shard(&self) -> Option<ShardIndex> {
        only_shard(self.cursors.iter().filter_map(|it| Some(it.served.as_ref().ok()?.0.shard())))
    }

    pub(super) async fn run(
        mut self,
        session: &ConsumerSession,
    ) -> (FetchResponse, FetchedBytes<'a>) {
        let (shard, cluster) = (self.shard, &self.shard.port.cluster);
        let deadline = cluster.now() + self.wait;
        self.read().await;
        while self.bytes.get() < self.bytes_min
            && !self.cursors.iter().any(|it| it.is_done || it.served.is_err())
            && let Some(left) = deadline.checked_sub(cluster.now())
        {
            let mut waits: FuturesUnordered<_> =
                self.cursors.iter_mut().map(Cursor::wait).collect();
            if shard.within(left, waits.next()).await.flatten().is_none() {
                break;
            }
            drop(waits);
            self.read().await;
        }
        self.confirm(session).await;
        if self.bytes.get() == 0 && self.cursors.iter().any(|it| it.served.is_err()) {
            shard.runtime.sleep(ERROR_DELAY.min(self.wait)).await;
        }
        let mut partitions = self.cursors.into_iter().map(Cursor::into_response);
        let topic = |(topic, count)| FetchedTopic {
            topic,
            partitions: partitions.by_ref().take(count).collect(),
        };
        let responses = self.topics.into_iter().map(topic).collect();
        (FetchResponse { responses, ..Default::default() }, self.bytes)
    }

    /// A leader that was replaced without knowing it must not pass off its high watermark as the
    /// end of the log. A round for each response would slow a consumer of many idle partitions.
    async fn confirm(&mut self, session: &ConsumerSession) {
        let now = self.shard.port.cluster.now();
        let since = now.saturating_sub(match self.bytes.get() {
            0 => IDLE_CONFIRMATION_AGE_MAX,
            _ => BUSY_CONFIRMATION_AGE_MAX,
        });
        let is_due =
            |(it, epoch): &(Partition, Epoch)| !session.is_confirmed(it.id(), *epoch, since);
        let due = self.cursors.iter_mut().filter(|it| it.served.as_ref().is_ok_and(is_due));
        let rounds = stream::iter(due);
        rounds.for_each_concurrent(CONFIRMATIONS_MAX, |it| it.confirm(session, now)).await;
    }

    /// Reads the partitions that have news, in the client's order, until the response is full.
    async fn read(&mut self) {
        let mut cursors: Vec<_> = self.cursors.iter_mut().filter(|it| it.has_news()).collect();
        for some in cursors.chunks_mut(READS_MAX) {
            let room_bytes = self.bytes.room(self.bytes_max);
            let reads = join_all(some.iter_mut().map(|cursor| cursor.read(room_bytes))).await;
            let mut is_full = false;
            for (cursor, batches) in some.iter_mut().zip(reads) {
                for stored in batches.iter().filter(|batch| !batch.is_marker()) {
                    let Some(batch) = cursor.convert(stored, self.allows_zstd) else { break };
                    let room_bytes = self.bytes.room(self.bytes_max);
                    // The first batch is sent whatever its size, or the client would be stuck.
                    if self.bytes.get() > 0 && batch.len() > room_bytes.min(cursor.room_bytes) {
                        (cursor.is_done, is_full) = (true, is_full || batch.len() > room_bytes);
                        break;
                    }
                    self.bytes.add(batch.len());
                    cursor.push(stored, &batch);
                }
            }
            if is_full {
                return;
            }
        }
    }
}

impl Cursor {
    fn new(asked: &FetchPartition, served: Result<(Partition, Epoch), ErrorCode>) -> Cursor {
        let from = u64::try_from(asked.fetch_offset).or(Err(ErrorCode::OFFSET_OUT_OF_RANGE));
        Cursor {
            index: asked.partition,
            served: served.and_then(|served| from.and(Ok(served))),
            next: Offset(from.unwrap_or(0)),
            room_bytes: size(asked.partition_max_bytes),
            is_done: false,
            parts: Vec::new(),
        }
    }

    fn has_news(&self) -> bool {
        self.served.as_ref().is_ok_and(|(it, _)| it.watermarks().committed != self.next)
    }

    async fn confirm(&mut self, session: &ConsumerSession, now: Duration) {
        let Ok((partition, epoch)) = &self.served else { return };
        match partition.bounds(Freshness::Latest).await {
            Ok(_) => session.note_confirmed(partition.id(), *epoch, now),
            Err(error) => self.served = Err(read_failed(error)),
        }
    }

    async fn wait(&mut self) {
        if let Ok((partition, _)) = &self.served
            && let Err(error) = partition.wait_for(self.next).await
        {
            self.fail(read_failed(error));
        }
    }

    async fn read(&mut self, room_bytes: usize) -> Vec<StoredBatch> {
        let Ok((partition, epoch)) = &self.served else { return Vec::new() };
        let watermarks = partition.watermarks();
        // `acks=1` tells a producer offsets that are not committed yet.
        if (watermarks.committed..=watermarks.log_end).contains(&self.next) {
            return Vec::new();
        }
        // "Out of range" makes a consumer skip or repeat records. A leader that was replaced
        // without knowing it must not say that, so it first asks the other replicas.
        let is_beyond = self.next > watermarks.log_end;
        let freshness = if is_beyond { Freshness::Latest } else { Freshness::Known };
        let bytes_max = room_bytes.min(self.room_bytes).max(1);
        let read = Read { bytes_max, freshness, ..Read::from(self.next) };
        match partition.read_fenced(*epoch, read).await {
            Ok(answer) => return answer.batches,
            Err(ReadError::Busy { .. }) => self.is_done = true,
            Err(error) => self.fail(read_failed(error)),
        }
        Vec::new()
    }

    fn convert(&mut self, stored: &StoredBatch, allows_zstd: bool) -> Option<Bytes> {
        let is_zstd =
            |it: &Bytes| Batch::parse(it).is_ok_and(|it| it.compression() == Compression::Zstd);
        let checked = as_kafka(stored).and_then(|batch| match allows_zstd || !is_zstd(&batch) {
            true => Ok(batch),
            false => Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE),
        });
        checked.map_err(|code| self.fail(code)).ok()
    }

    /// Adds a batch behind a new prefix with its offset, without copying its records.
    fn push(&mut self, stored: &StoredBatch, batch: &Bytes) {
        let parsed = Batch::parse(batch).expect("it is valid");
        let prefix = parsed.prefix_at(served_at(stored, &parsed));
        self.parts.extend([Bytes::copy_from_slice(&prefix), batch.slice(REWRITTEN_BYTES..)]);
        self.room_bytes = self.room_bytes.saturating_sub(batch.len());
        self.next = stored.next_offset();
    }

    /// Batches that were read are sent first. The client's next request then gets the error.
    fn fail(&mut self, code: ErrorCode) {
        self.is_done = true;
        if self.parts.is_empty() {
            self.served = Err(code);
        }
    }

    fn into_response(self) -> FetchedPartition {
        let (partition_index, error_code) = (self.index, ErrorCode::of(&self.served));
        let response = FetchedPartition { partition_index, error_code, ..Default::default() };
        let Ok((partition, _)) = self.served else { return response };
        let watermarks = partition.watermarks();
        FetchedPartition {
            high_watermark: watermarks.committed.0.cast_signed(),
            last_stable_offset: watermarks.committed.0.cast_signed(),
            log_start_offset: watermarks.log_start.0.cast_signed(),
            records: Records(self.parts),
            ..response
        }
    }
}
