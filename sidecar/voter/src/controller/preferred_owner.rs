//! Preferred-owner election: returns partitions to their preferred owners, a few at a time, once
//! those have been online for a while.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::state::{Duty, ElectOwner, PartitionId, Reason};

use super::clock_reading::Reading;
use super::input::{ElectorInput, NodeSession};

/// The number of partitions that are returned at once. Each one pauses briefly for its handover.
const RETURNED_MAX: usize = 16;
/// The longest wait before a failed return is retried.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(3600);

/// The backoff state of preferred-owner elections.
#[derive(Debug, Default)]
pub(crate) struct PreferredOwners {
    /// The time of each partition's last attempt, and the number of failed attempts in a row. An
    /// attempt fails if the preferred owner lags.
    tried: HashMap<PartitionId, (Reading, u32)>,
    /// When a scan last found no candidate. Scans are rate-limited because there may be very many
    /// partitions.
    idle: Option<Reading>,
}

impl PreferredOwners {
    /// Delays the return of a partition whose preferred owner could not serve it.
    pub(crate) fn postpone(&mut self, id: PartitionId, now: Reading) {
        let tries = self.tried.get(&id).map_or(0, |(_, tries)| tries + 1);
        self.tried.insert(id, (now, tries));
    }

    pub(crate) fn look(
        &mut self,
        input: ElectorInput,
        sessions: &BTreeMap<NodeId, NodeSession>,
    ) -> Vec<ElectOwner> {
        let Some(after) = input.view.owners_return_after() else { return Vec::new() };
        if self.idle.is_some_and(|idle| !input.is_due(idle)) {
            return Vec::new();
        }
        self.tried.retain(|id, _| input.view.is_away(*id));
        let is_back = |id: NodeId| {
            let is_serving = input.view.node(id).is_some_and(|node| node.duty == Duty::Serving);
            let has_stayed =
                sessions.get(&id).is_some_and(|session| input.now.since(session.since) > after);
            is_serving && has_stayed && input.is_live(sessions, id) && !input.cannot_serve(id)
        };
        let mut returning = Vec::new();
        for id in input.view.away() {
            if returning.len() == RETURNED_MAX {
                break;
            }
            let Some(partition) = input.view.partition(id) else { continue };
            let is_due = self.tried.get(&id).is_none_or(|(tried, tries)| {
                let pause = after.saturating_mul(2u32.saturating_pow(*tries)).min(RETRY_DELAY_MAX);
                input.now.since(*tried) > pause
            });
            let can_own = |node| {
                is_back(node)
                    && !input.lacks_link(sessions, node, id)
                    && input.view.copy_fault(node, id).is_none()
            };
            let is_wanted =
                partition.joining.is_none() && partition.preferred_owner().is_some_and(can_own);
            if !is_due || !is_wanted {
                continue;
            }
            self.postpone(id, input.now);
            let expected_epoch = partition.epoch;
            let reason = Reason::Returned;
            returning.push(ElectOwner { partition: id, expected_epoch, reason });
        }
        self.idle = returning.is_empty().then_some(input.now);
        returning
    }
}
