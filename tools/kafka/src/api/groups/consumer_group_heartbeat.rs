//! ConsumerGroupHeartbeat: the one request with which a member of a group of KIP-848 joins, gets
//! and releases partitions, and leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use palisade_sidecar::StreamRoute;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::cluster::{millis, topic};
use crate::groups::Group;
use crate::groups::consumer::{
    Assignor, Heartbeat, JOINING, LEAVING, Partitions, RESTARTING, Subscription, TopicPartition,
};
use crate::lists::each;
use crate::topic_pattern::TopicPattern;
use crate::wire::{ErrorCode, Failure, Nullable, api, messages};

/// Before this version, the coordinator chooses a new member's id.
const OWN_MEMBER_ID_SINCE: i16 = 1;
const ID_BYTES_MAX: usize = 255;
const NAMES_BYTES_MAX: usize = 256 << 10;
/// Source: the classic protocol's `heartbeat.interval.ms`.
const INTERVAL: Duration = Duration::from_secs(3);
/// A partition that moves is not read until the next heartbeat of its new holder.
const RECONCILING_INTERVAL: Duration = Duration::from_millis(250);

api! {
    ConsumerGroupHeartbeat = 68, versions 0..=1, flexible since 0;
    ConsumerGroupHeartbeatRequest => ConsumerGroupHeartbeatResponse
}

messages! {
    ConsumerGroupHeartbeatRequest {
        group_id: String;
        member_id: String;
        member_epoch: i32;
        instance_id: Option<String>;
        rack_id: Option<String>;
        rebalance_timeout_ms: i32;
        subscribed_topic_names: Option<Vec<String>>;
        subscribed_topic_regex: Option<String>, in 1..;
        server_assignor: Option<String>;
        topic_partitions: Option<Vec<AssignedTopic>>;
    }
    ConsumerGroupHeartbeatResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
        member_id: Option<String>;
        member_epoch: i32;
        heartbeat_interval_ms: i32;
        assignment: Nullable<Assignment>;
    }
    Assignment {
        topic_partitions: Vec<AssignedTopic>;
    }
    AssignedTopic {
        topic_id: u128;
        partitions: Vec<i32>;
    }
}

impl Handler for ConsumerGroupHeartbeatRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::JoinGroup)?;
        self.subscribed_topic_names
            .iter()
            .flatten()
            .try_for_each(|name| call.require(Action::Consume(name)))
    }

    fn refuse(&self, failure: &Failure) -> ConsumerGroupHeartbeatResponse {
        ConsumerGroupHeartbeatResponse {
            error_code: failure.code,
            error_message: failure.text(),
            ..Default::default()
        }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<ConsumerGroupHeartbeatResponse, Failure> {
        let is_new = self.member_id.is_empty() && self.member_epoch == JOINING;
        let member_id = if is_new && call.header.version < OWN_MEMBER_ID_SINCE {
            palisade_sidecar::random_uuid().to_string()
        } else {
            self.member_id.clone()
        };
        self.check(&member_id).map_err(|rule| ErrorCode::INVALID_REQUEST.because(rule))?;
        let unsupported =
            || ErrorCode::UNSUPPORTED_ASSIGNOR.because("the assignors are uniform and range");
        let assignor =
            self.server_assignor.as_deref().map(|it| Assignor::named(it).ok_or_else(unsupported));
        let heartbeat = Heartbeat {
            member_id: member_id.clone(),
            epoch: self.member_epoch,
            instance_id: self.instance_id.clone(),
            rack_id: self.rack_id.clone(),
            client: call.client(),
            rebalance_timeout: (self.rebalance_timeout_ms >= 0)
                .then(|| millis(self.rebalance_timeout_ms)),
            assignor: assignor.transpose()?,
            subscription: self.subscription(call).await?,
            owned: self.topic_partitions.as_deref().map(partitions_of),
        };
        let apply = move |group: &mut Group, now| Ok(group.consumer_heartbeat(&heartbeat, now));
        let standing = call.groups.call(&self.group_id, apply).await??;

        let interval = if standing.is_reconciling { RECONCILING_INTERVAL } else { INTERVAL };
        let interval = interval.min(call.cluster.config.session_timeout / 3);
        let assignment = standing.assignment.map(|it| Assignment {
            topic_partitions: each(by_topic(&it), |(topic_id, partitions)| AssignedTopic {
                topic_id,
                partitions,
            }),
        });
        Ok(ConsumerGroupHeartbeatResponse {
            member_id: Some(member_id),
            member_epoch: standing.epoch,
            heartbeat_interval_ms: interval.as_millis().try_into().expect("it is a few seconds"),
            assignment: Nullable(assignment),
            ..Default::default()
        })
    }
}

impl ConsumerGroupHeartbeatRequest {
    /// Returns the rule that the request breaks.
    fn check(&self, member_id: &str) -> Result<(), &'static str> {
        let ids = [
            Some(&*self.group_id),
            Some(member_id),
            self.instance_id.as_deref(),
            self.rack_id.as_deref(),
        ];
        let names = self.subscribed_topic_names.as_ref();
        if ids.into_iter().flatten().any(|id| id.trim().is_empty() || id.len() > ID_BYTES_MAX) {
            return Err("an id is empty or too long");
        }
        if names.into_iter().flatten().map(String::len).sum::<usize>() > NAMES_BYTES_MAX {
            return Err("the list of topics is too long; subscribe to a regular expression");
        }
        match self.member_epoch {
            JOINING if self.rebalance_timeout_ms < 0 => {
                Err("a new member needs a rebalance timeout")
            }
            JOINING if self.topic_partitions != Some(Vec::new()) => {
                Err("a new member must own an empty list of partitions")
            }
            JOINING if names.is_none() && self.subscribed_topic_regex.is_none() => {
                Err("a new member needs a subscription")
            }
            RESTARTING if self.instance_id.is_none() => Err("only a static member can come back"),
            RESTARTING | LEAVING | JOINING.. => Ok(()),
            _ => Err("the member's epoch is invalid"),
        }
    }

    /// Finds the member's topics again, with the rights that it has now. That may take a while, so
    /// it happens outside the coordinator.
    async fn subscription(&self, call: &Call<'_>) -> Result<Subscription, Failure> {
        let id = self.member_id.clone();
        let stored = move |group: &mut Group, _| {
            let member = group.consumer().and_then(|group| group.members().get(&id));
            Ok(member.map(|it| it.stored.subscription.clone()).unwrap_or_default())
        };
        let Subscription { names, pattern, .. } = match self.member_epoch {
            ..JOINING => return Ok(Subscription::default()),
            JOINING => Subscription::default(),
            _ => call.groups.call(&self.group_id, stored).await?,
        };
        let names = self.subscribed_topic_names.clone().map_or(names, BTreeSet::from_iter);
        let pattern = self.subscribed_topic_regex.clone().unwrap_or(pattern);
        let table = call.cluster.table();
        let mut found: Vec<_> = names.iter().filter_map(|name| topic(&table, name)).collect();
        if !pattern.is_empty() {
            let mut cached = call.peer.session.pattern.lock().await;
            let compiled = cached.take().filter(|it| it.text() == pattern);
            let compiled = cached.insert(compiled.map_or_else(|| TopicPattern::new(&pattern), Ok)?);
            found.extend(compiled.search(call.cluster, &table).await?);
        }
        found.retain(|topic| call.may(Action::Consume(&topic.name)));
        let count = |it: &StreamRoute| it.partitions.len().try_into().expect("an index is a u32");
        let topics = found.into_iter().map(|it| (it.name.clone(), (it.id, count(it)))).collect();
        Ok(Subscription {
            names,
            pattern,
            topics,
            found_at: (table.at().lineage, table.at().index),
        })
    }
}

fn partitions_of(topics: &[AssignedTopic]) -> Partitions {
    let partition = |topic, index: &i32| TopicPartition { index: index.cast_unsigned(), topic };
    topics
        .iter()
        .flat_map(|it| each(&it.partitions, |index| partition(it.topic_id, index)))
        .collect()
}

pub(super) fn by_topic<'a>(
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
) -> BTreeMap<u128, Vec<i32>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for partition in partitions {
        topics.entry(partition.topic).or_default().push(partition.index.cast_signed());
    }
    topics
}
