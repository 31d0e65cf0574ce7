//! One member of a group of KIP-848, and its steps towards its target. No I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Assignor, Heartbeat, JOINING, Partitions, Subscription, TopicPartition};
use crate::api::join_group::GroupProtocol;
use crate::cluster::millis;
use crate::groups::consumer_protocol::encode_assignment;
use crate::lists::each;
use crate::wire::ErrorCode;

/// Partitions, each with the member's epoch at its assignment.
type Held = BTreeMap<TopicPartition, i32>;

/// The part of a member that survives its coordinator. Its fields are a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredConsumer {
    pub(crate) epoch: i32,
    /// The epoch that the member has if it missed the response with the current one.
    pub(super) previous_epoch: i32,
    pub(crate) instance_id: Option<String>,
    pub(crate) rack_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(super) rebalance_timeout: Duration,
    pub(super) assignor: Option<Assignor>,
    pub(crate) subscription: Subscription,
    pub(super) assigned: Held,
    /// The member was told to release these, and has not confirmed that.
    pub(super) revoking: Held,
    /// The record has this at its end.
    #[serde(skip)]
    pub(crate) classic: Option<ClassicSettings>,
}

/// The settings of a member with the classic protocol. Its fields are a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClassicSettings {
    pub(super) session_timeout_ms: i32,
    /// The name and the subscription of each protocol.
    pub(super) protocols: Vec<(String, Vec<u8>)>,
}

impl ClassicSettings {
    pub(super) fn new(session_timeout_ms: i32, protocols: &[GroupProtocol]) -> ClassicSettings {
        let protocols = each(protocols, |it| (it.name.clone(), it.metadata.to_vec()));
        ClassicSettings { session_timeout_ms, protocols }
    }
}

impl StoredConsumer {
    /// Returns the assigned partitions as a classic member expects them.
    pub(super) fn classic_assignment(&self) -> Bytes {
        let first = self.classic.as_ref().and_then(|classic| classic.protocols.first());
        let subscription = first.map_or(&[][..], |(_, subscription)| subscription);
        encode_assignment(&self.subscription.name_partitions(self.assigned.keys()), subscription)
    }
}

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) stored: StoredConsumer,
    pub(crate) target: Partitions,
    pub(super) must_rejoin: bool,
    pub(super) heard_at: Duration,
    revoking_since: Duration,
    /// When a classic member was first told to join again.
    pub(super) told_to_join_at: Option<Duration>,
}

impl Member {
    pub(super) fn new(stored: StoredConsumer, now: Duration) -> Member {
        let target = stored.assigned.keys().copied().collect();
        Member {
            stored,
            target,
            must_rejoin: false,
            heard_at: now,
            revoking_since: now,
            told_to_join_at: None,
        }
    }

    pub(crate) fn is_classic(&self) -> bool {
        self.stored.classic.is_some()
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
        let own_timeout = self.stored.classic.as_ref().map(|it| millis(it.session_timeout_ms));
        let is_late = |since: Duration| now >= since.saturating_add(self.stored.rebalance_timeout);
        now >= self.heard_at.saturating_add(own_timeout.unwrap_or(session_timeout))
            || (is_late(self.revoking_since) && !self.stored.revoking.is_empty())
            || self.told_to_join_at.is_some_and(is_late)
    }

    pub(super) fn check_epoch(&self, heartbeat: &Heartbeat) -> Result<(), ErrorCode> {
        let is_held = |owned: &Partitions| owned.iter().all(|it| self.held_since(it).is_some());
        let has_missed_response = heartbeat.epoch == self.stored.previous_epoch
            && heartbeat.epoch < self.stored.epoch
            && heartbeat.owned.as_ref().is_some_and(is_held);
        let is_current = heartbeat.epoch == self.stored.epoch || has_missed_response;
        if heartbeat.epoch == JOINING || (is_current && !self.must_rejoin && !self.is_classic()) {
            Ok(())
        } else {
            Err(ErrorCode::FENCED_MEMBER_EPOCH)
        }
    }

    /// Takes over the settings of a heartbeat. Returns whether they call for a new assignment.
    pub(super) fn update(&mut self, heartbeat: &Heartbeat, now: Duration) -> bool {
        (self.heard_at, self.must_rejoin) = (now, false);
        self.told_to_join_at = None;
        let stored = &mut self.stored;
        if heartbeat.epoch == JOINING {
            stored.classic.clone_from(&heartbeat.classic);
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
