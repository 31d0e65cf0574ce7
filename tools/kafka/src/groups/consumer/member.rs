//! One member of a group of KIP-848, and its steps towards its target. No I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Assignor, Heartbeat, JOINING, Partitions, Subscription, TopicPartition};
use crate::wire::ErrorCode;

/// Partitions, each with the member's epoch at its assignment.
type Held = BTreeMap<TopicPartition, i32>;

/// The part of a member that survives its coordinator. Its fields are a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredConsumer {
    pub(crate) epoch: i32,
    /// The epoch that the member has if it missed the response with the current one.
    previous_epoch: i32,
    pub(crate) instance_id: Option<String>,
    pub(crate) rack_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    rebalance_timeout: Duration,
    pub(super) assignor: Option<Assignor>,
    pub(crate) subscription: Subscription,
    pub(super) assigned: Held,
    /// The member was told to release these, and has not confirmed that.
    pub(super) revoking: Held,
}

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) stored: StoredConsumer,
    pub(crate) target: Partitions,
    pub(super) must_rejoin: bool,
    pub(super) heard_at: Duration,
    revoking_since: Duration,
}

impl Member {
    pub(super) fn new(stored: StoredConsumer, now: Duration) -> Member {
        let target = stored.assigned.keys().copied().collect();
        Member { stored, target, must_rejoin: false, heard_at: now, revoking_since: now }
    }

    pub(crate) fn held(&self) -> impl Iterator<Item = &TopicPartition> {
        self.stored.assigned.keys().chain(self.stored.revoking.keys())
    }

    pub(super) fn held_since(&self, partition: &TopicPartition) -> Option<i32> {
        self.stored.assigned.get(partition).or(self.stored.revoking.get(partition)).copied()
    }

    pub(super) fn has_reached_target(&self) -> bool {
        self.stored.revoking.is_empty() && self.stored.assigned.keys().eq(&self.target)
    }

    pub(super) fn is_expired(&self, session_timeout: Duration, now: Duration) -> bool {
        let is_late = now >= self.revoking_since.saturating_add(self.stored.rebalance_timeout);
        now >= self.heard_at.saturating_add(session_timeout)
            || (is_late && !self.stored.revoking.is_empty())
    }

    pub(super) fn check_epoch(&self, heartbeat: &Heartbeat) -> Result<(), ErrorCode> {
        let is_held = |owned: &Partitions| owned.iter().all(|it| self.held_since(it).is_some());
        let has_missed_response = heartbeat.epoch == self.stored.previous_epoch
            && heartbeat.epoch < self.stored.epoch
            && heartbeat.owned.as_ref().is_some_and(is_held);
        let is_current = heartbeat.epoch == self.stored.epoch || has_missed_response;
        if heartbeat.epoch == JOINING || (is_current && !self.must_rejoin) {
            Ok(())
        } else {
            Err(ErrorCode::FENCED_MEMBER_EPOCH)
        }
    }

    /// Takes over the settings of a heartbeat. Returns whether they call for a new assignment.
    pub(super) fn update(&mut self, heartbeat: &Heartbeat, now: Duration) -> bool {
        (self.heard_at, self.must_rejoin) = (now, false);
        let stored = &mut self.stored;
        if heartbeat.epoch == JOINING {
            stored.instance_id.clone_from(&heartbeat.instance_id);
            stored.client_id.clone_from(&heartbeat.client.id);
            stored.client_host.clone_from(&heartbeat.client.host);
        }
        stored.rack_id = heartbeat.rack_id.clone().or(stored.rack_id.take());
        stored.rebalance_timeout = heartbeat.rebalance_timeout.unwrap_or(stored.rebalance_timeout);
        let has_new_assignor =
            heartbeat.assignor.is_some_and(|it| stored.assignor.replace(it) != Some(it));
        stored.subscription.update(heartbeat.subscription.clone()) || has_new_assignor
    }

    /// Returns the partitions of the target that are not assigned yet.
    pub(super) fn missing(&self) -> Partitions {
        self.target.iter().filter(|it| !self.stored.assigned.contains_key(it)).copied().collect()
    }

    /// The member first releases all that its target lacks. Only then does it enter the group's
    /// `epoch`, and get the partitions that are `free` for it.
    pub(super) fn reconcile(
        &mut self,
        heartbeat: &Heartbeat,
        epoch: i32,
        free: Partitions,
        now: Duration,
    ) {
        let may_own_any = |held: &Held| {
            held.keys().any(|it| heartbeat.owned.as_ref().is_none_or(|owned| owned.contains(it)))
        };
        let stored = &mut self.stored;
        if may_own_any(&stored.revoking) {
            return;
        }
        stored.revoking =
            stored.assigned.extract_if(.., |it, _| !self.target.contains(it)).collect();
        if may_own_any(&stored.revoking) {
            self.revoking_since = now;
            return;
        }
        stored.revoking.clear();
        stored.assigned.extend(free.into_iter().map(|partition| (partition, epoch)));
        if stored.epoch != epoch {
            (stored.previous_epoch, stored.epoch) = (heartbeat.epoch, epoch);
        }
    }
}
