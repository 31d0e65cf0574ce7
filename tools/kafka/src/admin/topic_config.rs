//! Translates between Kafka's topic configs and a stream's settings and labels. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use palisade_engine::{BATCH_BYTES_MAX, PartitionSettings, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};
use palisade_sidecar::StreamRoute;
use palisade_sidecar::admin::{AdminChange, ConfigureRequest, CreateStreamRequest, StreamHealth};
use palisade_sidecar::types::CompactionConfig;
use palisade_sidecar::types::Policy;

use super::cleanup::{COMPACTION_CONFIGS, Cleanup, POLICY};
use crate::wire::{ErrorCode, Failure};

/// Each config that was set is stored as a label with this prefix. If the stream has a setting for
/// it, that setting has the current value, and the label only tells it from a default.
const LABEL_PREFIX: &str = "kafka.";
const BATCH_BYTES_LABEL: &str = "kafka.max.message.bytes";
const AHEAD_CONFIG: &str = "message.timestamp.after.max.ms";
const AHEAD_LABEL: &str = "kafka.message.timestamp.after.max.ms";
const TIMESTAMP_LABEL: &str = "kafka.message.timestamp.type";

/// The largest batch. The engine's limit includes its own header.
pub(crate) const MESSAGE_BYTES_MAX: usize = BATCH_BYTES_MAX - 1024;

const VALUE_BYTES_MAX: usize = 64;

const POLICIES: [(&str, Policy); 3] = [
    ("fail-closed", Policy::FailClosed),
    ("serve-settled", Policy::ServeSettled),
    ("self-elect", Policy::SelfElect),
];

/// These tune parts of Kafka's storage that Palisade lacks. Tools set them routinely, so they are
/// stored and reported, as is `compression.type`. They have no effect.
const WITHOUT_EFFECT: [&str; 13] = [
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "file.delete.delay.ms",
    "flush.messages",
    "flush.ms",
    "index.interval.bytes",
    "message.downconversion.enable",
    "message.format.version",
    "preallocate",
    "segment.index.bytes",
    "segment.jitter.ms",
    "segment.ms",
];

/// These turn on features that Palisade lacks, so only Kafka's default is accepted.
const ONLY_DEFAULT: &[(&str, &str)] = &[
    ("errors.deadletterqueue.group.enable", "false"),
    ("follower.replication.throttled.replicas", ""),
    ("leader.replication.throttled.replicas", ""),
    ("local.retention.bytes", "-2"),
    ("local.retention.ms", "-2"),
    ("max.decompressed.message.bytes", "2147483639"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
    ("message.timestamp.difference.max.ms", "9223372036854775807"),
    ("remote.copy.lag.bytes", "-1"),
    ("remote.copy.lag.ms", "0"),
    ("remote.log.copy.disable", "false"),
    ("remote.log.delete.on.disable", "false"),
    ("remote.storage.enable", "false"),
];
/// The configs whose range is narrower than in Kafka.
const BOUNDED: [&str; 3] = ["max.message.bytes", "min.insync.replicas", "segment.bytes"];

/// The configs of one topic. As in a stream, 0 means no limit or the default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicConfig {
    pub(super) policy: Policy,
    pub(super) segment_bytes: u64,
    pub(super) retention_bytes: u64,
    pub(super) retention_ms: u64,
    pub(super) cleanup: Cleanup,
    min_in_sync: u8,
    /// Whether the stream continues with fewer replicas than its ack quorum now.
    has_minimum: bool,
    replicas: u8,
    labels: BTreeMap<String, String>,
}

impl TopicConfig {
    /// Returns the defaults of a topic with this many replicas.
    pub(crate) fn new(replicas: u8) -> TopicConfig {
        TopicConfig {
            policy: Policy::ServeSettled,
            segment_bytes: 0,
            retention_bytes: 0,
            retention_ms: 0,
            cleanup: Cleanup::default(),
            min_in_sync: majority_of(replicas),
            has_minimum: false,
            replicas,
            labels: BTreeMap::new(),
        }
    }

    pub(crate) fn defaults(&self) -> TopicConfig {
        TopicConfig { has_minimum: self.has_minimum, ..TopicConfig::new(self.replicas) }
    }

    pub(crate) fn ack_quorum(&self) -> u8 {
        self.min_in_sync.max(majority_of(self.replicas))
    }

    /// Both members of a pair acknowledge until one fails, as in Kafka.
    pub(crate) fn min_replicas(&self) -> Option<u8> {
        Some(self.min_in_sync).filter(|min| *min < self.ack_quorum())
    }

    pub(crate) fn of(stream: &StreamHealth, route: &StreamRoute) -> TopicConfig {
        let entry = &stream.entry;

        let mut config = TopicConfig {
            policy: entry.policy,
            cleanup: Cleanup::default(),
            segment_bytes: entry.segment_bytes,
            retention_bytes: entry.retention_bytes,
            retention_ms: entry.retention_ms,
            min_in_sync: stream.min_replicas.unwrap_or(entry.ack_quorum),
            has_minimum: stream.min_replicas.is_some(),
            replicas: entry.replicas,
            labels: own_labels(route),
        };
        config.restore(&COMPACTION_CONFIGS);
        if let Some(compaction) = stream.compaction {
            let deletes = entry.retention_bytes > 0
                || entry.retention_ms > 0
                || config
                    .asked(POLICY)
                    .is_some_and(|it| it.contains("compact") && it.contains("delete"));
            config.cleanup = Cleanup { compacts: true, deletes, config: compaction };
            if !deletes {
                config.restore(&["retention.bytes", "retention.ms"]);
            }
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

    /// A retention limit as the stream gets it.
    fn in_force(&self, limit: u64) -> u64 {
        if self.cleanup.deletes { limit } else { 0 }
    }

    /// Sets a config, or restores its default for `None`. A number that is out of range becomes the
    /// nearest one in range.
    pub(crate) fn set(&mut self, name: &str, value: Option<&str>) -> Result<(), Failure> {
        let invalid = |rule: &str| ErrorCode::INVALID_CONFIG.because(format!("{name}: {rule}"));
        let value = value.map(str::trim);
        let number = |least: i64| {
            let parse = |text: &str| text.parse().ok().filter(|number: &i64| *number >= least);
            let refuse = || invalid(&format!("expected a whole number of at least {least}"));
            value.map(|text| parse(text).ok_or_else(refuse)).transpose()
        };
        // Kafka has -1 for no limit, so its 0 becomes the smallest limit.
        let limit = || {
            Ok::<_, Failure>(
                number(-1)?.and_then(|it| u64::try_from(it).ok()).map_or(0, |it| it.max(1)),
            )
        };
        let one_of = |allowed: &[&str], rule: &str| match value {
            Some(value) if !allowed.contains(&value) => Err(invalid(rule)),
            _ => Ok(()),
        };
        match name {
            "retention.ms" => self.retention_ms = limit()?,
            "retention.bytes" => self.retention_bytes = limit()?,
            "segment.bytes" => {
                let clamp = |it: i64| it.unsigned_abs().clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX);
                self.segment_bytes = number(1)?.map_or(0, clamp);
            }
            "min.insync.replicas" => {
                let replicas = self.replicas;
                let majority = majority_of(self.replicas);
                let asked = number(1)?.map_or(majority, |it| it.try_into().unwrap_or(u8::MAX));
                if asked > replicas {
                    return Err(invalid(&format!("it exceeds the replication factor, {replicas}")));
                }
                // A smaller quorum needs more replicas for an election, so it tolerates no more
                // failures. Only a pair gains: either member can go on alone.
                self.min_in_sync = if replicas == 2 { asked } else { asked.max(majority) };
            }
            "palisade.majority.policy" => {
                let policy = POLICIES.iter().find(|it| it.0 == value.unwrap_or("serve-settled"));
                let rule = "expected fail-closed, serve-settled or self-elect";
                self.policy = policy.ok_or_else(|| invalid(rule))?.1;
            }
            _ if name == POLICY || COMPACTION_CONFIGS.contains(&name) => {
                self.cleanup.set(name, value).map_err(invalid)?
            }
            "unclean.leader.election.enable" => {
                one_of(&["false"], "only an operator can accept a loss of records")?;
            }
            "max.message.bytes" | AHEAD_CONFIG => drop(number(0)?),
            "message.timestamp.type" => {
                one_of(&["CreateTime", "LogAppendTime"], "expected CreateTime or LogAppendTime")?;
            }
            "compression.type" => {
                let codecs = ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"];
                one_of(&codecs, "expected producer, uncompressed or a codec")?;
            }
            _ if WITHOUT_EFFECT.contains(&name) => {
                if value.is_some_and(|value| !has_type_of(name, value)) {
                    return Err(invalid("the value has the wrong type"));
                }
            }
            _ => {
                let known = ONLY_DEFAULT.iter().find(|it| it.0 == name);
                let (_, default) = known.ok_or_else(|| invalid("this is not supported"))?;
                one_of(&[default], &format!("only the default, {default:?}, is supported"))?;
            }
        }
        let key = format!("{LABEL_PREFIX}{name}");
        match value {
            Some(value) if value.len() > VALUE_BYTES_MAX => return Err(invalid("it is too long")),
            Some(value) => self.labels.insert(key, value.to_owned()),
            None => self.labels.remove(&key),
        };
        Ok(())
    }

    /// Returns the value that a client has asked for, if the config was set.
    pub(crate) fn asked(&self, name: &str) -> Option<&String> {
        self.labels.get(&format!("{LABEL_PREFIX}{name}"))
    }

    /// Fails if a config has another value than the client has asked for.
    pub(crate) fn check_in_force(&self, name: &str) -> Result<(), Failure> {
        let Some(asked) = self.asked(name).filter(|_| BOUNDED.contains(&name)) else {
            return Ok(());
        };
        let nearest = &self.values()[name];
        if asked.parse::<i64>() == nearest.parse() {
            return Ok(());
        }
        let rule = format!("{name}: {asked} is out of range; the nearest value is {nearest}");
        Err(ErrorCode::INVALID_CONFIG.because(rule))
    }

    /// Returns the names of all supported configs.
    pub(crate) fn names(&self) -> BTreeSet<&str> {
        let others = ONLY_DEFAULT.iter().map(|it| it.0).chain(WITHOUT_EFFECT).chain([AHEAD_CONFIG]);
        self.values().into_keys().chain(others).chain(COMPACTION_CONFIGS).collect()
    }

    /// Returns the request that creates a topic with these configs.
    pub(crate) fn creation(&self, topic: &str, partitions: u32) -> ConfigureRequest {
        let mut request = ConfigureRequest::new(AdminChange::CreateStream(CreateStreamRequest {
            name: topic.to_owned(),
            partitions,
            replicas: self.replicas,
            ack_quorum: Some(self.ack_quorum()),
            policy: self.policy,
            segment_bytes: self.segment_bytes,
            retention_bytes: self.in_force(self.retention_bytes),
            retention_ms: self.in_force(self.retention_ms),
            ..Default::default()
        }));
        request.min_replicas = self.min_replicas();
        request.compaction = self.cleanup.change(|_| true);
        request.labels =
            self.labels.iter().map(|(key, it)| (key.clone(), Some(it.clone()))).collect();
        request
    }

    /// Returns the request that stores exactly the configs in `names`. It does not depend on their
    /// previous values, which another client may be changing.
    pub(crate) fn alteration(&self, topic: &str, names: &BTreeSet<&str>) -> ConfigureRequest {
        let switches = self.cleanup.compacts && names.contains(POLICY);
        let limit = |name, limit| (switches || names.contains(name)).then(|| self.in_force(limit));
        let mut request = ConfigureRequest::new(AdminChange::AlterStream {
            name: topic.to_owned(),
            expected_version: None,
            policy: names.contains("palisade.majority.policy").then_some(self.policy),
            segment_bytes: names.contains("segment.bytes").then_some(self.segment_bytes),
            retention_bytes: limit("retention.bytes", self.retention_bytes),
            retention_ms: limit("retention.ms", self.retention_ms),
        });
        request.compaction = self.cleanup.change(|name| names.contains(name));
        if names.contains("min.insync.replicas") {
            request.ack_quorum = Some(self.ack_quorum());
            request.min_replicas = self.min_replicas().or(self.has_minimum.then_some(0));
        }
        let label = |name: &&str| (format!("{LABEL_PREFIX}{name}"), self.asked(name).cloned());
        request.labels = names.iter().map(label).collect();
        request
    }

    /// Returns the value of each config that has an effect or was set.
    pub(crate) fn values(&self) -> BTreeMap<&str, String> {
        let limit = |limit: u64| if limit == 0 { "-1".to_owned() } else { limit.to_string() };
        let segment_bytes = match self.segment_bytes {
            0 => PartitionSettings::default().segment_bytes,
            bytes => bytes,
        };
        let policy = POLICIES.iter().filter(|it| it.1 == self.policy).map(|it| it.0).collect();
        let mut values = BTreeMap::from([
            ("compression.type", "producer".to_owned()),
            ("message.timestamp.type", "CreateTime".to_owned()),
            ("unclean.leader.election.enable", "false".to_owned()),
        ]);
        values.extend(self.labels.iter().map(|(key, it)| (&key[LABEL_PREFIX.len()..], it.clone())));
        values.extend([
            ("max.message.bytes", batch_bytes_max(self.labels.get(BATCH_BYTES_LABEL)).to_string()),
            ("min.insync.replicas", self.min_in_sync.to_string()),
            ("palisade.majority.policy", policy),
            ("retention.bytes", limit(self.retention_bytes)),
            ("retention.ms", limit(self.retention_ms)),
            ("segment.bytes", segment_bytes.to_string()),
        ]);
        let cleanup = COMPACTION_CONFIGS.into_iter().chain([POLICY]);
        values.extend(cleanup.map(|name| (name, self.cleanup.value(name, self.asked(name)))));
        values
    }
}

/// Checks the value of a config without effect.
fn has_type_of(name: &str, value: &str) -> bool {
    match name {
        "message.downconversion.enable" | "preallocate" => {
            value.to_lowercase().parse::<bool>().is_ok()
        }
        "message.format.version" => true,
        _ => value.parse::<f64>().is_ok(),
    }
}

/// Returns the labels of a stream that hold its Kafka configs.
fn own_labels(stream: &StreamRoute) -> BTreeMap<String, String> {
    stream.labels.clone().into_iter().filter(|(key, _)| key.starts_with(LABEL_PREFIX)).collect()
}

fn majority_of(replicas: u8) -> u8 {
    replicas / 2 + 1
}

fn batch_bytes_max(label: Option<&String>) -> usize {
    label.and_then(|bytes| bytes.parse().ok()).unwrap_or(usize::MAX).min(MESSAGE_BYTES_MAX)
}

/// The configs that Produce applies.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProduceRules {
    pub(crate) batch_bytes_max: usize,
    pub(crate) sets_append_time: bool,
    pub(crate) needs_keys: bool,
    /// How far a record's timestamp may be ahead of the cluster's time.
    pub(crate) ahead_ms_max: Option<i64>,
}

impl ProduceRules {
    pub(crate) fn of(topic: Option<&StreamRoute>) -> ProduceRules {
        let label = |key| topic?.labels.get(key);
        ProduceRules {
            batch_bytes_max: batch_bytes_max(label(BATCH_BYTES_LABEL)),
            needs_keys: topic.is_some_and(|it| CompactionConfig::of_labels(&it.labels).is_some()),
            sets_append_time: label(TIMESTAMP_LABEL).is_some_and(|it| it == "LogAppendTime"),
            ahead_ms_max: label(AHEAD_LABEL).and_then(|it| it.parse().ok()),
        }
    }
}
