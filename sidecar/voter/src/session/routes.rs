//! Serves a node's routing table and its changes of labels, on a lookup connection.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use palisade_sidecar_metadata::net;
use palisade_sidecar_metadata::state::{Command, LabelChange, Labelled, Refusal, Stream, View};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::frame::{send, within};
use palisade_sidecar_metadata::wire::routes::{
    LabelAnswer, NodeRoute, OutOfSync, PartitionRoute, RouteUpdate, RouteUpdates, UnclaimedNames,
};
use palisade_sidecar_metadata::wire::session::MetadataPoint;
use tokio::time::{Instant, sleep, timeout};

use super::server::SessionContext;

/// The longest time between two messages of a feed.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
/// The shortest time between two updates.
const UPDATE_PAUSE_MIN: Duration = Duration::from_millis(10);
const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// These keep a message far below its size limit.
const PARTITIONS_PER_UPDATE_MAX: usize = 256;
const UPDATES_PER_MESSAGE_MAX: usize = 128;

pub(super) async fn set_labels(context: &SessionContext, change: LabelChange) -> LabelAnswer {
    let retry = |reason: String| LabelAnswer::Retry {
        reason,
        leader: context.role.leader_hint().map(|hint| hint.address),
    };
    let Some(term) = context.leases().leading_term() else {
        return retry("no voter that was asked is the leader".to_owned());
    };
    let command = Command::SetLabels(change);
    match context.role.propose_in(term, command, context.timings.lease).await {
        Answer::Admitted { .. } => LabelAnswer::Admitted,
        Answer::Refused {
            reason:
                reason @ (Refusal::StreamNotFound { .. }
                | Refusal::NodeNotFound { .. }
                | Refusal::BadCompaction { .. }
                | Refusal::LimitReached { .. }),
            ..
        } => LabelAnswer::Refused(reason),
        Answer::Refused { reason, .. } => retry(reason.to_string()),
        _ => retry("the change was not committed in time".to_owned()),
    }
}

/// Sends the whole table and then its changes, until the connection ends.
pub(super) async fn feed(
    context: &SessionContext,
    stream: &mut net::stream::Stream,
    mut unclaimed: Option<UnclaimedNames>,
) -> Result<(), WireError> {
    let mut applied = context.role.applied();
    let mut sent = Arc::new(View::default());
    let mut sent_out_of_sync = OutOfSync::default();
    while !context.role.is_outdated() {
        applied.borrow_and_update();
        let view = context.role.view();
        let began = Instant::now();
        let mut updates = updates(&sent, &view);
        let out_of_sync = context.role.health().out_of_sync();
        if out_of_sync != sent_out_of_sync {
            updates.insert(0, RouteUpdate::OutOfSync(out_of_sync.clone()));
            sent_out_of_sync = out_of_sync;
        }
        if let Some(sent) = &mut unclaimed
            && let now = UnclaimedNames::of(&view)
            && now != *sent
        {
            updates.insert(0, RouteUpdate::Unclaimed(now.clone()));
            *sent = now;
        }
        let mut updates = updates.into_iter().peekable();
        while updates.peek().is_some() {
            let message = RouteUpdates(updates.by_ref().take(UPDATES_PER_MESSAGE_MAX).collect());
            within(SEND_TIMEOUT, send(stream, &message)).await?;
        }
        sent = view;
        // Leave the voter most of its time during a large fail-over.
        sleep((3 * began.elapsed()).clamp(UPDATE_PAUSE_MIN, HEARTBEAT_INTERVAL)).await;
        if let Ok(Err(_stopped)) = timeout(HEARTBEAT_INTERVAL, applied.changed()).await {
            break;
        }
    }
    Err(WireError::Closed)
}

/// Lists the steps from the table of `before` to that of `now`.
fn updates(before: &View, now: &View) -> Vec<RouteUpdate> {
    let is_new = |node: &NodeRoute, id| {
        before.node(id).map(|it| NodeRoute::of(before, it)).as_ref() != Some(node)
    };
    let nodes = now.nodes().map(|node| (NodeRoute::of(now, node), node.id));
    let mut updates: Vec<_> = nodes
        .filter(|(node, id)| is_new(node, *id))
        .map(|(node, _)| RouteUpdate::Node(node))
        .collect();
    let deleted = before.streams().filter(|stream| now.stream(stream.uuid).is_none());
    updates.extend(deleted.map(|stream| RouteUpdate::StreamDeleted { name: stream.name.clone() }));
    for stream in now.streams() {
        let old = before.stream(stream.uuid);
        let labelled = Labelled::Stream(stream.uuid);
        let changed = changed_partitions(old, stream);
        let update = |partitions: &[(u32, PartitionRoute)]| RouteUpdate::Stream {
            id: stream.uuid.as_u128(),
            name: stream.name.clone(),
            labels: labels_of(now, labelled),
            partition_count: u32::try_from(stream.partitions.len()).unwrap_or(u32::MAX),
            partitions: partitions.to_vec(),
        };
        updates.extend(changed.chunks(PARTITIONS_PER_UPDATE_MAX).map(update));
        if changed.is_empty() && before.labels(labelled) != now.labels(labelled) {
            updates.push(update(&[]));
        }
    }
    updates.push(RouteUpdate::Complete(MetadataPoint { lineage: now.lineage, index: now.index }));
    updates
}

fn changed_partitions(old: Option<&Stream>, stream: &Stream) -> Vec<(u32, PartitionRoute)> {
    // Views share what has not changed.
    if old.is_some_and(|old| std::ptr::eq(old, stream)) {
        return Vec::new();
    }
    let mut old = old.into_iter().flat_map(|old| &old.partitions);
    let partitions = (0..).zip(&stream.partitions);
    let changed = partitions.filter(|(_, new)| old.next().is_none_or(|old| !Arc::ptr_eq(old, new)));
    changed.map(|(index, partition)| (index, PartitionRoute::of(partition))).collect()
}

fn labels_of(view: &View, labelled: Labelled) -> BTreeMap<String, String> {
    view.labels(labelled).cloned().unwrap_or_default()
}
