//! One group id, under either protocol. It is a group of KIP-848 while any member uses that
//! protocol, and then also serves classic members. No I/O.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::oneshot::{self, Receiver, Sender};

use super::classic::ClassicGroup;
use super::consumer::{
    ClassicMembers, ConsumerGroup, FindTopics, Heartbeat, JOINING, Member, Standing,
    TopicPartition, conversion,
};
use super::consumer_protocol::PROTOCOL_TYPE;
use super::guard::GroupTopics;
use super::record::Record;
use super::usage::{Retention, Usage};
use super::{CLASSIC, CONSUMER, Caller, Client};
use crate::api::describe_groups::DescribedGroup;
use crate::api::join_group::{JoinGroupRequest, JoinGroupResponse};
use crate::api::sync_group::{SyncGroupRequest, SyncGroupResponse};
use crate::broker::BrokerConfig;
use crate::wire::{ErrorCode, Failure};

/// At most one of the two state machines exists.
pub(crate) struct Group {
    classic: ClassicGroup,
    consumer: ConsumerGroup,
    usage: Option<Usage>,
    is_usage_changed: bool,
    /// The topics of the commit that the current call has accepted.
    committed: Vec<String>,
    must_confirm: bool,
    /// The generation and the epoch that were last counted as rebalances.
    counted: (i32, i32),
}

/// What must happen after a call, in this order.
pub(super) struct Outcome {
    pub(super) records: Vec<Record>,
    /// A coordinator that was replaced without knowing it must not hand out an old assignment.
    pub(super) must_confirm: bool,
    pub(super) responses: Vec<Box<dyn FnOnce() + Send>>,
    pub(super) has_rebalanced: bool,
}

/// A group in a list.
pub(crate) struct Summary {
    pub(crate) protocol: &'static str,
    pub(crate) protocol_type: String,
    pub(crate) state: &'static str,
    pub(crate) topics: GroupTopics,
    /// Whether the coordinator has only the group's usage.
    pub(super) is_dormant: bool,
}

impl Summary {
    pub(super) fn dormant(protocol_type: &str, committed: BTreeSet<String>) -> Summary {
        let protocol_type = protocol_type.to_owned();
        let topics = GroupTopics::without_members(committed);
        Summary { protocol: CLASSIC, protocol_type, state: "Empty", topics, is_dormant: true }
    }
}

impl Group {
    pub(super) fn restore(records: Vec<Record>, config: &BrokerConfig, now: Duration) -> Group {
        let mut classic = None;
        let mut epoch = None;
        let mut members = Vec::new();
        let mut usage = None;
        for record in records {
            match record {
                Record::Classic(stored) => classic = stored,
                Record::Epoch(stored) => epoch = stored,
                Record::Consumer(id, stored) => members.extend(stored.map(|it| (id, *it))),
                Record::Usage(stored) => usage = stored,
            }
        }
        let classic = ClassicGroup::new(classic, config.initial_rebalance_delay, now);
        let mut consumer =
            ConsumerGroup::new(epoch.unwrap_or(0), members, config.session_timeout, now);
        // A coordinator of release 0.2.0 starts a classic group without deleting the other.
        if classic.exists() {
            consumer.clear();
        }
        let counted = (classic.generation(), consumer.epoch());
        Group {
            classic,
            consumer,
            usage,
            is_usage_changed: false,
            committed: Vec::new(),
            must_confirm: false,
            counted,
        }
    }

    /// A group that has only offsets does not exist here.
    pub(crate) fn exists(&self) -> bool {
        self.classic.exists() || self.consumer.exists()
    }

    fn has_members(&self) -> bool {
        self.classic.has_members() || !self.consumer.members().is_empty()
    }

    /// A group that has only offsets keeps the protocol type of its last members.
    pub(crate) fn describe_classic(&self) -> DescribedGroup {
        let mut described = self.classic.describe();
        if !self.classic.exists() {
            let usage = self.usage.as_ref().filter(|_| !self.exists());
            described.protocol_type = usage.map(|it| it.protocol_type.clone()).unwrap_or_default();
        }
        described
    }

    pub(crate) fn consumer(&self) -> Option<&ConsumerGroup> {
        Some(&self.consumer).filter(|group| group.exists())
    }

    fn protocol_type(&self) -> &str {
        if self.consumer.exists() { PROTOCOL_TYPE } else { self.classic.protocol_type() }
    }

    pub(super) fn summary(&self) -> Summary {
        let (protocol, state) = match self.consumer() {
            Some(group) => (CONSUMER, group.state_name()),
            None => (CLASSIC, self.classic.state_name()),
        };
        Summary {
            protocol,
            protocol_type: self.protocol_type().to_owned(),
            state,
            topics: self.topics(),
            is_dormant: false,
        }
    }

    pub(crate) fn join_classic(
        &mut self,
        request: JoinGroupRequest,
        client: Client,
        find: FindTopics<'_>,
        now: Duration,
    ) -> Result<Receiver<JoinGroupResponse>, ErrorCode> {
        if self.consumer.members().is_empty() {
            return self.classic.join(request, client, now).inspect(|_| self.consumer.clear());
        }
        let response = ClassicMembers(&mut self.consumer).join(&request, client, find, now)?;
        Ok(self.respond_confirmed(response))
    }

    pub(crate) fn sync_classic(
        &mut self,
        request: SyncGroupRequest,
        now: Duration,
    ) -> Result<Receiver<SyncGroupResponse>, ErrorCode> {
        if !self.consumer.exists() {
            return self.classic.sync(request, now);
        }
        let response = ClassicMembers(&mut self.consumer).sync(&request, now)?;
        Ok(self.respond_confirmed(response))
    }

    pub(crate) fn classic_heartbeat(
        &mut self,
        caller: Caller<'_>,
        find: FindTopics<'_>,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        if self.consumer.exists() {
            ClassicMembers(&mut self.consumer).heartbeat(caller, find, now)
        } else {
            self.classic.heartbeat(caller, now)
        }
    }

    fn respond_confirmed<T: Send + 'static>(&mut self, response: T) -> Receiver<T> {
        let (sender, receiver) = oneshot::channel();
        self.must_confirm = true;
        self.respond(sender, response);
        receiver
    }

    /// `find` looks up the topics of the classic members, if the heartbeat converts their group.
    pub(crate) fn consumer_heartbeat(
        &mut self,
        heartbeat: &Heartbeat,
        find: FindTopics<'_>,
        now: Duration,
    ) -> Result<Standing, Failure> {
        if heartbeat.epoch == JOINING {
            if let Some(stored) = self.classic.stored().filter(|it| !it.members.is_empty()) {
                let generation = stored.generation;
                let members = conversion::from_classic(stored, find).map_err(|reason| {
                    ErrorCode::GROUP_ID_NOT_FOUND.because(format!(
                        "the running classic group cannot be converted, because {reason}"
                    ))
                })?;
                self.consumer.adopt(generation, members, now);
            }
            self.classic.dissolve();
        }
        let standing = self.consumer.heartbeat(heartbeat, now)?;
        self.must_confirm |= standing.assignment.is_some();
        Ok(standing)
    }

    pub(crate) fn leave(
        &mut self,
        id: &str,
        instance_id: Option<&str>,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        if self.consumer.exists() {
            self.consumer.leave(id, instance_id, now)
        } else {
            self.classic.leave(id, instance_id, now)
        }
    }

    /// Returns the answer to a commit after which its sender must join again and fetch its offsets.
    pub(crate) fn fence(&mut self, member_id: &str) -> ErrorCode {
        self.classic.fence(member_id);
        self.consumer.fence(member_id);
        let is_classic = self.consumer.members().get(member_id).is_some_and(Member::is_classic);
        if self.consumer.exists() && !is_classic {
            ErrorCode::UNKNOWN_MEMBER_ID
        } else {
            ErrorCode::ILLEGAL_GENERATION
        }
    }

    pub(crate) fn accept_commit(
        &mut self,
        caller: Caller<'_>,
        topics: Vec<String>,
        partitions: &[TopicPartition],
        now: Duration,
    ) -> Result<(), ErrorCode> {
        if self.consumer.exists() {
            self.consumer.check_commit(caller, partitions)?
        } else {
            self.classic.check_commit(caller, now)?
        }
        self.committed = topics;
        Ok(())
    }

    /// As in Kafka, a producer need not name its consumer, and need not wait for a rebalance.
    pub(crate) fn accept_transactional_commit(
        &mut self,
        caller: Caller<'_>,
        topics: Vec<String>,
        partitions: &[TopicPartition],
        now: Duration,
    ) -> Result<(), ErrorCode> {
        if caller.generation >= 0 || !caller.member_id.is_empty() || caller.instance_id.is_some() {
            match self.accept_commit(caller, Vec::new(), partitions, now) {
                Ok(()) | Err(ErrorCode::REBALANCE_IN_PROGRESS) => {}
                // Producers know only the codes of the classic protocol.
                Err(ErrorCode::STALE_MEMBER_EPOCH) => return Err(ErrorCode::ILLEGAL_GENERATION),
                Err(code) => return Err(code),
            }
        }
        self.committed = topics;
        Ok(())
    }

    /// Holds the response of this call back until the coordinator has proved that it still is one.
    pub(crate) fn require_confirmation(&mut self) {
        self.must_confirm = true;
    }

    /// Returns `None` if the members are no consumers.
    pub(crate) fn subscribed_topics(&self) -> Option<BTreeSet<String>> {
        let mut topics = self.classic.subscribed_topics()?;
        for member in self.consumer.members().values() {
            let subscription = &member.stored.subscription;
            let names = subscription.names.iter().chain(subscription.topics.keys());
            topics.extend(names.map(String::as_str));
        }
        Some(topics.into_iter().map(str::to_owned).collect())
    }

    pub(crate) fn topics(&self) -> GroupTopics {
        let committed = self.usage().map(|usage| usage.topics.clone()).unwrap_or_default();
        GroupTopics { subscribed: self.subscribed_topics(), committed }
    }

    /// Returns whether the group existed.
    pub(crate) fn delete(&mut self) -> Result<bool, ErrorCode> {
        if self.has_members() {
            return Err(ErrorCode::NON_EMPTY_GROUP);
        }
        let existed = self.classic.delete()? || self.consumer.exists();
        self.consumer.clear();
        self.set_usage(None);
        Ok(existed)
    }

    pub(super) fn tick(&mut self, now: Duration) {
        self.classic.tick(now);
        self.consumer.tick(now);
        if let Some(stored) = conversion::to_classic(&self.consumer) {
            self.consumer.clear();
            self.classic.adopt(stored, now);
        }
    }

    pub(super) fn usage(&self) -> Option<&Usage> {
        self.usage.as_ref()
    }

    pub(super) fn is_unused_since(&self, usage: &Usage) -> bool {
        !self.has_members() && self.usage() == Some(usage)
    }

    pub(super) fn set_usage(&mut self, usage: Option<Usage>) {
        self.is_usage_changed |= self.usage != usage;
        self.usage = usage;
    }

    /// Records a commit, or that the group has members.
    pub(super) fn note_use(&mut self, retention: Option<Retention>, wall: Duration) {
        let topics = std::mem::take(&mut self.committed);
        if !topics.is_empty() || (self.usage.is_some() && self.has_members()) {
            let protocol_type = self.has_members().then(|| self.protocol_type().to_owned());
            let usage = self.usage.get_or_insert_default();
            self.is_usage_changed |= usage.renew(topics, retention, wall);
            if let Some(new) = protocol_type.filter(|it| *it != usage.protocol_type) {
                usage.protocol_type = new;
                self.is_usage_changed = true;
            }
        }
    }

    /// Sends a response once the changes so far are stored.
    pub(super) fn respond<T: Send + 'static>(&mut self, to: Sender<T>, response: T) {
        self.classic.effects.respond(Some(to), response);
    }

    pub(super) fn take_outcome(&mut self) -> Outcome {
        let effects = std::mem::take(&mut self.classic.effects);
        let mut records = self.consumer.take_changes();
        records.extend(effects.must_store.then(|| Record::Classic(self.classic.stored())));
        if std::mem::take(&mut self.is_usage_changed) {
            records.push(Record::Usage(self.usage.clone()));
        }
        let current = (self.classic.generation(), self.consumer.epoch());
        let counted = std::mem::replace(&mut self.counted, current);
        Outcome {
            records,
            must_confirm: std::mem::take(&mut self.must_confirm),
            responses: effects.responses,
            has_rebalanced: current > counted,
        }
    }
}

#[cfg(test)]
mod tests;
