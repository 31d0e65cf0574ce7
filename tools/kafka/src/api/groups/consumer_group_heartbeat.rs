//! ConsumerGroupHeartbeat: the one request with which a member of a group of KIP-848 joins, gets
//! and releases partitions, and leaves.

use std::collections::BTreeSet;
use std::time::Duration;

use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::cluster::millis;
use crate::groups::consumer::{
    Assignor, Heartbeat, JOINING, LEAVING, Partitions, PatternMatches, RESTARTING, Subscription,
    TopicPartition, by_topic,
};
use crate::groups::member_sessions::SeenIn;
use crate::groups::{Group, find_topics};
use crate::lists::each;
use crate::topic_pattern::TopicPattern;
use crate::wire::{ErrorCode, Failure, Nullable, api, messages};

/// Before this version, the coordinator chooses a new member's id.
const OWN_MEMBER_ID_SINCE: i16 = 1;
const ID_BYTES_MAX: usize = 255;
const NAMES_BYTES_MAX: usize = 256 << 10;
/// The most regular expressions of a group, and new topics, that one heartbeat matches. The other
/// members find the further topics in their own heartbeats.
const SHARED_PATTERNS_MAX: usize = 16;
const SHARED_TOPICS_MAX: usize = 256;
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
        let assignor = assignor.transpose()?;
        let stored = self.stored_subscription(call).await?;
        let subscription = self.subscription(call, &stored).await?;
        let heartbeat = Heartbeat {
            member_id: member_id.clone(),
            epoch: self.member_epoch,
            instance_id: self.instance_id.clone(),
            rack_id: self.rack_id.clone(),
            client: call.client(),
            rebalance_timeout: (self.rebalance_timeout_ms >= 0)
                .then(|| millis(self.rebalance_timeout_ms)),
            assignor,
            matches: self.match_new_topics(call, &stored, &subscription).await?,
            subscription,
            classic: None,
            owned: self.topic_partitions.as_deref().map(partitions_of),
        };
        let table = call.cluster.table();
        let find = move |names| find_topics(&table, names, Vec::new());
        let apply =
            move |group: &mut Group, now| Ok(group.consumer_heartbeat(&heartbeat, &find, now));
        let standing = call.use_group(&self.group_id, apply).await??;
        call.groups.sessions.note(
            &self.group_id,
            &member_id,
            &call.peer.session,
            SeenIn::Heartbeat,
        );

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

    async fn stored_subscription(&self, call: &Call<'_>) -> Result<Subscription, ErrorCode> {
        if self.member_epoch <= JOINING {
            return Ok(Subscription::default());
        }
        let id = self.member_id.clone();
        let stored = move |group: &mut Group, _| {
            let member = group.consumer().and_then(|group| group.members().get(&id));
            Ok(member.map(|it| it.stored.subscription.clone()).unwrap_or_default())
        };
        call.use_group(&self.group_id, stored).await
    }

    /// Finds the member's topics again, with the rights that it has now. That may take a while, so
    /// it happens outside the coordinator.
    async fn subscription(
        &self,
        call: &Call<'_>,
        stored: &Subscription,
    ) -> Result<Subscription, Failure> {
        if self.member_epoch < JOINING {
            return Ok(Subscription::default());
        }
        let names = self.subscribed_topic_names.clone();
        let names = names.map_or_else(|| stored.names.clone(), BTreeSet::from_iter);
        let pattern = self.subscribed_topic_regex.as_ref().unwrap_or(&stored.pattern).clone();
        let table = call.cluster.table();
        let mut matched = Vec::new();
        if !pattern.is_empty() {
            let mut cached = call.peer.session.pattern.lock().await;
            let compiled = cached.take().filter(|it| it.text() == pattern);
            let compiled = cached.insert(compiled.map_or_else(|| TopicPattern::new(&pattern), Ok)?);
            matched = compiled.search(call.cluster, &table).await?;
        }
        let mut found = Subscription { pattern, ..find_topics(&table, names, matched) };
        found.topics.retain(|name, _| call.may(Action::Consume(name)));
        Ok(found)
    }

    /// Tries the group's regular expressions on the topics that this member is the first to find.
    async fn match_new_topics(
        &self,
        call: &Call<'_>,
        stored: &Subscription,
        found: &Subscription,
    ) -> Result<PatternMatches, Failure> {
        let mut matches = PatternMatches::new();
        if found.topics == stored.topics {
            return Ok(matches);
        }
        let mut topics = found.topics.clone();
        let inspect = move |group: &mut Group, _| {
            let Some(group) = group.consumer() else { return Ok(Default::default()) };
            topics.retain(|name, (id, _)| !group.knows_topic(name, *id));
            let patterns = group.members().values().map(|it| &it.stored.subscription.pattern);
            let patterns = patterns.filter(|it| !it.is_empty() && !topics.is_empty());
            Ok((patterns.cloned().collect::<BTreeSet<_>>(), topics))
        };
        let (patterns, topics) = call.use_group(&self.group_id, inspect).await?;
        for text in patterns.into_iter().take(SHARED_PATTERNS_MAX) {
            let pattern = TopicPattern::new(&text)?;
            let matched = matches.entry(text).or_default();
            for name in topics.keys().take(SHARED_TOPICS_MAX) {
                matched.extend(pattern.matches(name).then(|| name.clone()));
                tokio::task::yield_now().await;
            }
        }
        Ok(matches)
    }
}

fn partitions_of(topics: &[AssignedTopic]) -> Partitions {
    let partition = |topic, index: &i32| TopicPartition { index: index.cast_unsigned(), topic };
    topics
        .iter()
        .flat_map(|it| each(&it.partitions, |index| partition(it.topic_id, index)))
        .collect()
}
