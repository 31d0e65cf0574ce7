//! Fetch: reads whole batches within the client's byte limits, and waits for them as a long poll.

use std::time::Duration;

use super::fetch_cursor::Room;
use super::fetch_session::FetchSession;
use super::shard::{FetchedBytes, Shard};
use crate::cluster::millis;
use crate::protocol::{FetchRequest, FetchResponse};

/// The most bytes of batches in one response, unless the first batch alone is larger.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// The longest long poll, whatever the client asks for. It may be gone.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// The delay of a response that has only errors. Some clients would ask again in a tight loop.
const ERROR_DELAY: Duration = Duration::from_millis(50);

/// Reading stops once this much has not fitted into the response.
const BACKLOG_BYTES_MAX: usize = 512 << 10;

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
) -> (FetchResponse, FetchedBytes<'a>) {
    let (cluster, wait) = (&shard.port.cluster, millis(request.max_wait_ms).min(WAIT_MAX));
    let deadline = cluster.now() + wait;
    let mut room = Room {
        bytes: shard.start_fetch(),
        bytes_max: size(request.max_bytes).min(RESPONSE_BYTES_MAX),
        allows_zstd: version >= ZSTD_SINCE,
    };
    session.fill(&mut room);
    while session.backlog_bytes() < BACKLOG_BYTES_MAX {
        let deliveries = session.subscription.read().await;
        if deliveries.is_empty() {
            break;
        }
        session.receive(deliveries, &mut room);
    }
    while room.bytes.get() < size(request.min_bytes)
        && session.backlog_bytes() == 0
        && !session.has_failure()
        && let Some(left) = deadline.checked_sub(cluster.now())
        && let Some(deliveries) = shard.within(left, session.subscription.next()).await
        && !deliveries.is_empty()
    {
        session.receive(deliveries, &mut room);
    }

    // A leader that was replaced without knowing it must not pass off its high watermark as the end
    // of the log. A round for each response would slow a consumer of many idle partitions.
    let (now, is_empty) = (cluster.now(), room.bytes.get() == 0);
    let age_max = if is_empty { IDLE_CONFIRMATION_AGE_MAX } else { BUSY_CONFIRMATION_AGE_MAX };
    session.confirm(now.saturating_sub(age_max), now).await;
    if is_empty && session.has_failure() {
        shard.runtime.sleep(ERROR_DELAY.min(wait)).await;
    }
    (session.finish(), room.bytes)
}
