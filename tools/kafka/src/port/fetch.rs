//! Fetch: reads whole batches within the client's byte limits, and waits for them as a long poll.

use std::time::Duration;

use super::fetch_cursor::Room;
use super::fetch_session::FetchSession;
use super::leader_hints::LeaderHints;
use super::shard::{FetchedBytes, Shard};
use crate::cluster::listener::Listener;
use crate::cluster::{Endpoint, Leader, millis};
use crate::wire::{ErrorCode, Records, api, messages};

api! {
    Fetch = 1, versions 4..=17, flexible since 12;
    FetchRequest => FetchResponse
}

messages! {
    FetchRequest {
        replica_id: i32, in ..=14, or -1;
        max_wait_ms: i32;
        min_bytes: i32;
        max_bytes: i32;
        isolation_level: i8;
        session_id: i32, in 7..;
        session_epoch: i32, in 7.., or -1;
        topics: Vec<FetchTopic>;
        forgotten_topics_data: Vec<ForgottenTopic>, in 7..;
        rack_id: String, in 11..;
    }
    FetchTopic {
        topic: String, in ..=12;
        topic_id: u128, in 13..;
        partitions: Vec<FetchPartition>;
    }
    FetchPartition {
        partition: i32;
        current_leader_epoch: i32, in 9.., or -1;
        fetch_offset: i64;
        last_fetched_epoch: i32, in 12.., or -1;
        log_start_offset: i64, in 5.., or -1;
        partition_max_bytes: i32;
    }
    ForgottenTopic {
        topic: String, in ..=12;
        topic_id: u128, in 13..;
        partitions: Vec<i32>;
    }
    FetchResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode, in 7..;
        session_id: i32, in 7..;
        responses: Vec<FetchedTopic>;
        node_endpoints: Vec<Endpoint>, in 16.., tag 0;
    }
    FetchedTopic {
        topic: String, in ..=12;
        topic_id: u128, in 13..;
        partitions: Vec<FetchedPartition>;
    }
    FetchedPartition {
        partition_index: i32;
        error_code: ErrorCode;
        high_watermark: i64, or -1;
        last_stable_offset: i64, or -1;
        log_start_offset: i64, in 5.., or -1;
        aborted_transactions: Vec<AbortedTransaction>;
        preferred_read_replica: i32, in 11.., or -1;
        records: Records;
        current_leader: Leader, in 12.., tag 1;
    }
    AbortedTransaction {
        producer_id: i64;
        first_offset: i64;
    }
}

/// The most bytes of batches in one response, unless the first batch alone is larger.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// The longest long poll, whatever the client asks for. It may be gone.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// The delay of a response that has only errors. Some clients would ask again in a tight loop.
const ERROR_DELAY: Duration = Duration::from_millis(50);

/// Reading stops once this much has not fitted into the response.
const BACKLOG_BYTES_MAX: usize = 512 << 10;

/// The most bytes without records, such as aborted ones, that one request reads. It then moves the
/// client as far as it has come. Once its wait is over, the second limit applies.
const SKIPPED_BYTES_MAX: usize = RESPONSE_BYTES_MAX;
const LATE_SKIPPED_BYTES_MAX: usize = 1 << 20;

/// How long one confirmation of leadership serves a connection's empty responses. It is shorter
/// than the silence after which a leader is replaced.
const IDLE_CONFIRMATION_AGE_MAX: Duration = Duration::from_secs(1);

/// The same for responses with records, which a partition without its followers would delay.
const BUSY_CONFIRMATION_AGE_MAX: Duration = Duration::from_secs(5);

const ZSTD_SINCE: i16 = 10;

fn size(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}

/// Answers a request that `session` has begun.
pub(super) async fn fetch<'a>(
    shard: &'a Shard,
    session: &mut FetchSession,
    request: &FetchRequest,
    version: i16,
    listener: &Listener,
) -> (FetchResponse, FetchedBytes<'a>) {
    let cluster = &shard.port.cluster;
    let wait = millis(request.max_wait_ms).min(WAIT_MAX);
    let deadline = cluster.now() + wait;
    let mut room = Room {
        bytes: shard.start_fetch(),
        bytes_max: size(request.max_bytes).min(RESPONSE_BYTES_MAX),
        allows_zstd: version >= ZSTD_SINCE,
    };
    let may_skip_more = |session: &FetchSession| {
        session.skipped_bytes() < LATE_SKIPPED_BYTES_MAX
            || (session.skipped_bytes() < SKIPPED_BYTES_MAX && cluster.now() < deadline)
    };
    session.fill(&mut room);
    while session.backlog_bytes() < BACKLOG_BYTES_MAX && may_skip_more(session) {
        let deliveries = session.subscription.read().await;
        if deliveries.is_empty() {
            break;
        }
        session.receive(deliveries, &mut room);
    }
    session.pass_gaps(&mut room).await;
    while room.bytes.get() < size(request.min_bytes)
        && session.backlog_bytes() == 0
        && !session.has_failure()
        && may_skip_more(session)
        && let Some(left) = deadline.checked_sub(cluster.now())
        && let Some(deliveries) = shard.within(left, session.subscription.next()).await
        && !deliveries.is_empty()
    {
        session.receive(deliveries, &mut room);
        session.pass_gaps(&mut room).await;
    }

    // A leader that was replaced without knowing it must not pass off its high watermark as the end
    // of the log. A round for each response would slow a consumer of many idle partitions.
    let now = cluster.now();
    let is_empty = room.bytes.get() == 0;
    let age_max = if is_empty { IDLE_CONFIRMATION_AGE_MAX } else { BUSY_CONFIRMATION_AGE_MAX };
    session.confirm(now.saturating_sub(age_max), now).await;
    if is_empty && session.has_failure() {
        shard.runtime.sleep(ERROR_DELAY.min(wait)).await;
    }
    (session.finish(LeaderHints::new(cluster, listener)), room.bytes)
}
