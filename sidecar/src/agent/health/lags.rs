//! Lists the replicas that are not in sync with this owner, and sums them up for a report.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::Engine;
use palisade_engine::id::{Epoch, NodeId};
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::wire::session::MetadataPoint;
use palisade_sidecar_metadata::wire::session::health::{LISTED_LAGS_MAX, PartitionLag, PeerLag};
use tokio::time::Instant;

use crate::agent::assignments::state::Assignments;
use crate::agent::disk_usage::id_of;

/// A sample is reused for this many times as long as it took, up to [`REUSED_FOR_MAX`]. It visits
/// every partition, and would slow down the failover of tens of thousands.
const REUSE_FACTOR: u32 = 20;
const REUSED_FOR_MAX: Duration = Duration::from_millis(1500);

/// The lags of all grants up to a metadata point.
#[derive(Default)]
pub(super) struct LagSample {
    pub(super) applied: MetadataPoint,
    pub(super) lagging: Vec<PeerLag>,
    expires_at: Option<Instant>,
}

impl LagSample {
    pub(super) fn refresh(&mut self, assignments: &Assignments, engine: Option<&Engine>) {
        let began = Instant::now();
        if self.expires_at.is_some_and(|at| began < at) {
            return;
        }
        // Read first: the lags then cover every grant up to this point.
        self.applied = assignments.applied();
        self.lagging = by_peer(engine.map(|it| list(assignments, it)).unwrap_or_default());
        self.expires_at = Some(began + REUSED_FOR_MAX.min(began.elapsed() * REUSE_FACTOR));
    }
}

/// Returns every replica that is not known to be in sync, with its node.
fn list(assignments: &Assignments, engine: &Engine) -> Vec<(NodeId, PartitionLag)> {
    // The engine measures nothing until it owns a partition, and a replica that the report leaves
    // out would count as in sync. These come first, so that a new owner is in one of the lists.
    let own = engine.config().coordinator.map(|coordinator| coordinator.node);
    let mut unmeasured = Vec::new();
    for grant in assignments.inbox().held() {
        let id = grant.partition;
        let owned = engine.partition(&id).and_then(|partition| partition.epoch());
        if owned.is_none_or(|epoch| epoch < Epoch::from_packed(grant.epoch)) {
            let partition = id_of(id);
            let lag = PartitionLag { partition, is_reached: false, lag_records: None, lag_ms: 0 };
            let others = grant.replicas.iter().filter(|replica| Some(replica.node) != own);
            unmeasured.extend(others.map(|replica| (replica.node, lag)));
        }
    }
    let lags = engine.lagging_replicas().into_iter().map(|(id, lag)| {
        let is_reached = lag.is_reached;
        let lag_records = lag.records;
        let lag_ms = millis(lag.duration);
        (lag.node, PartitionLag { partition: id_of(id), is_reached, lag_records, lag_ms })
    });
    lags.chain(unmeasured).collect()
}

/// Sums the lags up by node, and lists the longest ones.
fn by_peer(mut lags: Vec<(NodeId, PartitionLag)>) -> Vec<PeerLag> {
    lags.sort_by_key(|(_, lag)| Reverse(lag.lag_ms));
    let mut peers: BTreeMap<NodeId, PeerLag> = BTreeMap::new();
    // Each node gets its part of the list, so that a dead one does not crowd the others out.
    for (node, _) in &lags {
        peers.entry(*node).or_insert_with(|| PeerLag::none(*node));
    }
    let listed_max = (LISTED_LAGS_MAX / peers.len().max(1)).max(1);
    let mut listed_left = LISTED_LAGS_MAX;
    for (node, lag) in lags {
        let peer = peers.get_mut(&node).expect("each node was entered above");
        peer.replicas += 1;
        peer.lag_records = peer.lag_records.saturating_add(lag.lag_records.unwrap_or(0));
        peer.lag_ms = peer.lag_ms.max(lag.lag_ms);
        if listed_left > 0 && peer.listed.len() < listed_max {
            peer.listed.push(lag);
            listed_left -= 1;
        }
    }
    peers.into_values().collect()
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::state::PartitionId;
    use palisade_sidecar_metadata::wire::session::health::{REPORT_BYTES_MAX, to_json};
    use uuid::Uuid;

    use super::*;

    fn lags(nodes: u32) -> Vec<(NodeId, PartitionLag)> {
        let lag = |index: u32| {
            let partition = PartitionId { stream: Uuid::from_u128(index.into()), index };
            let lag_records = Some(1 << 40);
            let lag_ms = index.into();
            (
                NodeId::of(1 + index % nodes),
                PartitionLag { partition, is_reached: false, lag_records, lag_ms },
            )
        };
        (0..10_000).map(lag).collect()
    }

    #[test]
    fn report_counts_ten_thousand_lagging_replicas_and_stays_small() {
        let peers = by_peer(lags(2));

        assert_eq!((peers[1].replicas, peers[1].lag_ms), (5_000, 9_999));
        assert_eq!((peers[1].listed[0].lag_ms, peers[1].unlisted()), (9_999, 4_872));
        assert!(to_json(&peers).len() < 40 << 10);
        assert!(to_json(&by_peer(lags(1_000))).len() < REPORT_BYTES_MAX / 2);
    }
}
