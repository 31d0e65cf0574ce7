//! Translates between Kafka's topic configs and a stream's settings and labels. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use palisade_engine::{BATCH_BYTES_MAX, PartitionSettings, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};
use palisade_sidecar::StreamRoute;
use palisade_sidecar::admin::{AdminChange, ConfigureRequest, CreateStreamRequest, StreamHealth};
use palisade_sidecar::types::{AUTOMATIC_POLICY_LABEL, Policy, REPLICAS_TARGET_LABEL};

use super::cleanup::{COMPACTION_CONFIGS, Cleanup, POLICY};
use super::definitions::{DEFINITIONS, Definition, invalid, items};
use crate::cluster::topic_defaults::TopicDefaults;
use crate::wire::Failure;

/// Each config that was set is stored as a label with this prefix. If the stream has a setting for
/// it, that setting has the current value, and the label only tells it from a default.
const LABEL_PREFIX: &str = StreamRoute::KAFKA_CONFIG_PREFIX;
pub(crate) const MIN_IN_SYNC: &str = "min.insync.replicas";
pub(crate) const MAJORITY_POLICY: &str = "palisade.majority.policy";

/// The largest batch. The engine's limit includes its own header.
pub(crate) const MESSAGE_BYTES_MAX: usize = BATCH_BYTES_MAX - 1024;

const POLICIES: [(&str, Policy); 3] = [
    ("fail-closed", Policy::FailClosed),
    ("serve-settled", Policy::ServeSettled),
    ("self-elect", Policy::SelfElect),
];

/// The configs whose range is narrower than in Kafka.
const BOUNDED: [&str; 3] = ["max.message.bytes", MIN_IN_SYNC, "segment.bytes"];

/// The configs of one topic. As in a stream, 0 means no limit or the default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicConfig {
    /// `None` follows the replicas.
    policy: Option<Policy>,
    pub(super) segment_bytes: u64,
    pub(super) retention_bytes: u64,
    pub(super) retention_ms: u64,
    pub(super) cleanup: Cleanup,
    min_in_sync: u8,
    /// Whether the stream continues with fewer replicas than its ack quorum now.
    has_minimum: bool,
    /// Whether `palisade stream` has chosen an ack quorum that no `min.insync.replicas` gives.
    has_other_quorum: bool,
    replicas: u8,
    /// The count to which a new topic grows as hosts join.
    replicas_target: Option<u8>,
    labels: BTreeMap<String, String>,
}

impl TopicConfig {
    /// Returns the configs of a new topic that names none.
    pub(crate) fn new(defaults: TopicDefaults) -> TopicConfig {
        let settings = defaults.settings;
        TopicConfig {
            policy: Some(settings.policy).filter(|policy| *policy != Policy::SelfElect),
            retention_bytes: settings.retention_bytes,
            retention_ms: settings.retention_ms,
            replicas_target: defaults.replicas_target,
            ..TopicConfig::unset(defaults.replicas)
        }
    }

    fn unset(replicas: u8) -> TopicConfig {
        TopicConfig {
            policy: None,
            replicas_target: None,
            segment_bytes: 0,
            retention_bytes: 0,
            retention_ms: 0,
            cleanup: Cleanup::default(),
            min_in_sync: majority_of(replicas),
            has_minimum: false,
            has_other_quorum: false,
            replicas,
            labels: BTreeMap::new(),
        }
    }

    /// Returns what deleting every config leaves. The cluster's settings apply only to new topics,
    /// so deleting a config never deletes records.
    pub(crate) fn defaults(&self) -> TopicConfig {
        TopicConfig { has_minimum: self.has_minimum, ..TopicConfig::unset(self.replicas) }
    }

    pub(crate) fn policy(&self) -> Policy {
        self.policy.unwrap_or_else(|| Policy::default_for(self.replicas, self.ack_quorum()))
    }

    pub(crate) fn ack_quorum(&self) -> u8 {
        self.min_in_sync.max(majority_of(self.replicas))
    }

    /// With `min.insync.replicas=1`, both members of a pair acknowledge until one fails, as in Kafka.
    pub(crate) fn min_replicas(&self) -> Option<u8> {
        Some(self.min_in_sync).filter(|min| *min < self.ack_quorum())
    }

    pub(crate) fn of(stream: &StreamHealth, route: &StreamRoute) -> TopicConfig {
        let entry = &stream.entry;

        let mut config = TopicConfig {
            policy: Some(entry.policy)
                .filter(|_| !route.labels.contains_key(AUTOMATIC_POLICY_LABEL)),
            replicas_target: None,
            cleanup: Cleanup::default(),
            segment_bytes: entry.segment_bytes,
            retention_bytes: entry.retention_bytes,
            retention_ms: entry.retention_ms,
            min_in_sync: stream.min_replicas.unwrap_or(entry.ack_quorum),
            has_minimum: stream.min_replicas.is_some(),
            has_other_quorum: false,
            replicas: entry.replicas,
            labels: own_labels(route),
        };
        config.has_other_quorum = config.ack_quorum() != entry.ack_quorum
            || config.min_in_sync < least_in_sync(entry.replicas);
        config.restore(&COMPACTION_CONFIGS);
        // A policy without `delete` keeps the limits out of the stream.
        let has_limit = entry.retention_bytes > 0 || entry.retention_ms > 0;
        let is_compacted = stream.compaction.is_some();
        let asks_to_delete = |policy: &String| {
            let has = |wanted| items(policy).any(|item| item == wanted);
            has("delete") && (has("compact") || !is_compacted)
        };
        config.cleanup.deletes =
            has_limit || config.asked(POLICY).map_or(!is_compacted, asks_to_delete);
        if !config.cleanup.deletes {
            config.restore(&["retention.bytes", "retention.ms"]);
        }
        if let Some(compaction) = stream.compaction {
            config.cleanup.adopt(compaction);
        }
        config
    }

    /// Takes configs from their labels, because the cleanup policy keeps them out of the stream.
    fn restore(&mut self, names: &[&str]) {
        for name in names {
            if let Err(failure) = self.set(name, self.asked(name).cloned().as_deref()) {
                tracing::debug!(failure.message, "ignoring a config of an earlier release");
            }
        }
    }

    /// Returns whether every key must keep its latest record.
    pub(crate) fn only_compacts(&self) -> bool {
        self.cleanup.compacts && !self.cleanup.deletes
    }

    /// A retention limit as the stream gets it.
    fn in_force(&self, limit: u64) -> u64 {
        if self.cleanup.deletes { limit } else { 0 }
    }

    /// Sets a config, or restores its default for `None`. A number that Kafka allows and Palisade
    /// does not becomes the nearest valid one.
    pub(crate) fn set(&mut self, name: &str, value: Option<&str>) -> Result<(), Failure> {
        let value = value.map(str::trim);
        if let Some(value) = value {
            let unknown = || invalid(name, "there is no such config; DescribeConfigs lists them");
            let checked = Definition::of(name).ok_or_else(unknown)?.check(value);
            if checked.is_err() && BOUNDED.contains(&name) {
                return Err(self.out_of_range(name));
            }
            checked?;
        }
        let number = value.and_then(|it| it.parse::<u64>().ok());
        // Kafka has -1 for no limit, so its 0 becomes the smallest limit.
        let limit = number.map_or(0, |it| it.max(1));
        match name {
            "retention.ms" => self.retention_ms = limit,
            "retention.bytes" => self.retention_bytes = limit,
            "segment.bytes" => {
                self.segment_bytes =
                    number.map_or(0, |it| it.clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX));
            }
            MIN_IN_SYNC => {
                let asked = number.map_or(majority_of(self.replicas), |count| {
                    count.try_into().unwrap_or(u8::MAX)
                });
                if asked > self.replicas {
                    return Err(self.out_of_range(name));
                }
                self.min_in_sync = asked.max(least_in_sync(self.replicas));
            }
            MAJORITY_POLICY => {
                let policy = POLICIES.iter().find(|it| Some(it.0) == value);
                self.policy = policy.map(|(_, policy)| *policy);
            }
            _ if name == POLICY || COMPACTION_CONFIGS.contains(&name) => {
                self.cleanup.set(name, value);
            }
            _ => {}
        }
        let key = format!("{LABEL_PREFIX}{name}");
        match value {
            Some(value) => self.labels.insert(key, value.to_owned()),
            None => self.labels.remove(&key),
        };
        Ok(())
    }

    /// Like [`set`](Self::set), for a topic that has had the configs `before`. It returns whether
    /// the config must be stored.
    ///
    /// A number that is out of range is refused, unless the topic has accepted such a number and
    /// nothing changes. MirrorMaker repeats all configs of the source whenever one of them changes.
    pub(crate) fn change(
        &mut self,
        name: &str,
        value: Option<&str>,
        before: &TopicConfig,
    ) -> Result<bool, Failure> {
        let previous = before.values().remove(name);
        let is_repeated = value.is_some() && value.map(str::trim) == previous.as_deref();
        if is_repeated && name == MIN_IN_SYNC && before.has_other_quorum {
            return Ok(false);
        }
        match self.set(name, value) {
            // An earlier release has accepted the value.
            Err(_) if is_repeated => return Ok(false),
            result => result?,
        }
        match self.adjusted(name) {
            Some(nearest) if before.adjusted(name).as_ref() != Some(&nearest) => {
                Err(self.out_of_range(name))
            }
            _ => Ok(Definition::of(name).is_some()),
        }
    }

    /// Returns the value that a client has asked for, if the config was set.
    pub(crate) fn asked(&self, name: &str) -> Option<&String> {
        self.labels.get(&format!("{LABEL_PREFIX}{name}"))
    }

    /// Returns the value of a config, if the client has asked for another.
    fn adjusted(&self, name: &str) -> Option<String> {
        let asked = self.asked(name).filter(|_| BOUNDED.contains(&name))?;
        self.values().remove(name).filter(|value| value.parse::<i64>() != asked.parse())
    }

    fn out_of_range(&self, name: &str) -> Failure {
        let (least, most) = match name {
            MIN_IN_SYNC => (least_in_sync(self.replicas).into(), self.replicas.into()),
            "segment.bytes" => (SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX),
            _ => (0, MESSAGE_BYTES_MAX as u64),
        };
        invalid(name, format!("it is out of range; expected a whole number from {least} to {most}"))
    }

    /// Checks the rules between several configs.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.cleanup.check()
    }

    /// Returns the request that creates a topic with these configs.
    pub(crate) fn creation(&self, topic: &str, partitions: u32) -> ConfigureRequest {
        // The voters know the cluster's limits best, but apply none to a compacted topic.
        let limit = |name, limit| {
            (self.cleanup.compacts || !self.cleanup.deletes || self.asked(name).is_some())
                .then(|| self.in_force(limit))
        };
        let mut request = ConfigureRequest::new(AdminChange::CreateStream(CreateStreamRequest {
            name: topic.to_owned(),
            partitions,
            replicas: self.replicas,
            ack_quorum: Some(self.ack_quorum()),
            policy: self.policy,
            segment_bytes: self.segment_bytes,
            retention_bytes: limit("retention.bytes", self.retention_bytes),
            retention_ms: limit("retention.ms", self.retention_ms),
            ..Default::default()
        }));
        request.min_replicas = self.min_replicas();
        request.compaction = self.cleanup.change(|_| true);
        request.labels =
            self.labels.iter().map(|(key, it)| (key.clone(), Some(it.clone()))).collect();
        request.labels.insert(StreamRoute::KAFKA_TOPIC_LABEL.to_owned(), Some(String::new()));
        if let Some(target) = self.replicas_target {
            request.labels.insert(REPLICAS_TARGET_LABEL.to_owned(), Some(target.to_string()));
        }
        request
    }

    /// Returns the request that stores exactly the configs in `names`. It does not depend on their
    /// previous values, which another client may be changing.
    pub(crate) fn alteration(&self, topic: &str, names: &BTreeSet<&str>) -> ConfigureRequest {
        let switches = names.contains(POLICY);
        let limit = |name, limit| (switches || names.contains(name)).then(|| self.in_force(limit));
        let mut request = ConfigureRequest::new(AdminChange::AlterStream {
            name: topic.to_owned(),
            expected_version: None,
            policy: names.contains(MAJORITY_POLICY).then_some(self.policy()),
            segment_bytes: names.contains("segment.bytes").then_some(self.segment_bytes),
            retention_bytes: limit("retention.bytes", self.retention_bytes),
            retention_ms: limit("retention.ms", self.retention_ms),
        });
        request.compaction = self.cleanup.change(|name| names.contains(name));
        if names.contains(MIN_IN_SYNC) {
            request.ack_quorum = Some(self.ack_quorum());
            request.min_replicas = self.min_replicas().or(self.has_minimum.then_some(0));
        }
        let label = |name: &&str| (format!("{LABEL_PREFIX}{name}"), self.asked(name).cloned());
        request.labels = names.iter().map(label).collect();
        if names.contains(MAJORITY_POLICY) && self.policy.is_none() {
            request.labels.insert(AUTOMATIC_POLICY_LABEL.to_owned(), Some(String::new()));
        }
        request
    }

    /// Returns the value of each config. Those that Kafka 4 has dropped appear only if they are
    /// set.
    pub(crate) fn values(&self) -> BTreeMap<&str, String> {
        // Any negative value means no limit, and Kafka reports the one that was set.
        let limit = |name, limit: u64| match self.asked(name) {
            _ if limit > 0 => limit.to_string(),
            Some(asked) if asked.starts_with('-') => asked.clone(),
            _ => "-1".to_owned(),
        };
        let segment_bytes = match self.segment_bytes {
            0 => PartitionSettings::default().segment_bytes,
            bytes => bytes,
        };
        let policy = POLICIES.iter().filter(|it| it.1 == self.policy()).map(|it| it.0).collect();
        let defaults = DEFINITIONS.iter().filter_map(|it| Some((it.name, it.default?.to_owned())));
        let mut values: BTreeMap<_, _> = defaults.collect();
        if let Some(both) = self.asked("message.timestamp.difference.max.ms") {
            values.insert("message.timestamp.after.max.ms", both.clone());
            values.insert("message.timestamp.before.max.ms", both.clone());
        }
        values.extend(self.labels.iter().map(|(key, it)| (&key[LABEL_PREFIX.len()..], it.clone())));
        values.extend([
            ("max.message.bytes", batch_bytes_max(self.asked("max.message.bytes")).to_string()),
            (MIN_IN_SYNC, self.min_in_sync.to_string()),
            (MAJORITY_POLICY, policy),
            ("retention.bytes", limit("retention.bytes", self.retention_bytes)),
            ("retention.ms", limit("retention.ms", self.retention_ms)),
            ("segment.bytes", segment_bytes.to_string()),
        ]);
        let cleanup = COMPACTION_CONFIGS.into_iter().chain([POLICY]);
        values.extend(cleanup.map(|name| (name, self.cleanup.value(name, self.asked(name)))));
        values
    }
}

/// Returns the labels of a stream that hold its Kafka configs.
fn own_labels(stream: &StreamRoute) -> BTreeMap<String, String> {
    stream.labels.clone().into_iter().filter(|(key, _)| key.starts_with(LABEL_PREFIX)).collect()
}

fn majority_of(replicas: u8) -> u8 {
    replicas / 2 + 1
}

/// A smaller quorum than a majority needs more replicas for an election, so it tolerates no more
/// failures. Only a pair gains: either member can go on alone.
fn least_in_sync(replicas: u8) -> u8 {
    if replicas == 2 { 1 } else { majority_of(replicas) }
}

/// Returns the largest batch of a topic, given the value that was asked for.
pub(crate) fn batch_bytes_max(label: Option<&String>) -> usize {
    label.and_then(|bytes| bytes.parse().ok()).unwrap_or(usize::MAX).min(MESSAGE_BYTES_MAX)
}
