//! What a stream gets if its creator names no replicas, policy or retention (metadata layout 11).
//!
//! The cluster's settings are read once, when a stream is created. Two labels then record which
//! values were left open, and `apply/fitting.rs` adjusts those values as hosts join and leave.
//! Because they are labels, a backup saves them, and a voter of release 0.4.0 stores them too.

use super::name::parse_duration;
use super::placement::count_hosts;
use super::{GROUPS_SUFFIX, Labelled, Policy, Stream, StreamRole, View};
use crate::millis::millis;

/// The label of a stream that has a replica on each host, up to the number in the label's value.
pub const REPLICAS_TARGET_LABEL: &str = "palisade.replicas_target";
/// The label of a stream whose policy is [`Policy::default_for`] its replicas. It has no value.
pub const AUTOMATIC_POLICY_LABEL: &str = "palisade.automatic_policy";

/// The cluster's settings for new streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamDefaults {
    /// A stream gets a replica on each host, up to this many.
    pub replicas_target: u8,
    /// The policy. A stream with too few replicas for `self-elect` gets `serve-settled`.
    pub policy: Policy,
    /// The bytes that each partition of a log retains, or 0 for no limit.
    pub retention_bytes: u64,
    /// How long a log retains its records, or 0 for no limit.
    pub retention_ms: u64,
}

impl Default for StreamDefaults {
    fn default() -> StreamDefaults {
        StreamDefaults {
            replicas_target: 3,
            policy: Policy::SelfElect,
            retention_bytes: 0,
            retention_ms: 0,
        }
    }
}

impl StreamDefaults {
    /// The key of the setting for [`replicas_target`](Self::replicas_target).
    pub const REPLICAS: &str = "default.replicas";
    /// The key of the setting for [`policy`](Self::policy).
    pub const POLICY: &str = "default.policy";
    /// The key of the setting for [`retention_bytes`](Self::retention_bytes).
    pub const RETENTION_BYTES: &str = "default.retention.bytes";
    /// The key of the setting for [`retention_ms`](Self::retention_ms).
    pub const RETENTION_TIME: &str = "default.retention.time";

    /// Reads the defaults from the keys and values of the cluster's settings.
    pub fn of<'a>(settings: impl IntoIterator<Item = (&'a str, &'a str)>) -> StreamDefaults {
        let mut defaults = StreamDefaults::default();
        // The voters have checked each value. Only `unlimited` fails to parse.
        for (key, value) in settings {
            match key {
                Self::REPLICAS => {
                    defaults.replicas_target = value.parse().unwrap_or(defaults.replicas_target);
                }
                Self::POLICY => defaults.policy = parse_policy(value).unwrap_or(defaults.policy),
                Self::RETENTION_BYTES => defaults.retention_bytes = value.parse().unwrap_or(0),
                Self::RETENTION_TIME => {
                    defaults.retention_ms = parse_duration(value).map_or(0, millis);
                }
                _ => {}
            }
        }
        defaults
    }
}

pub(super) fn parse_policy(name: &str) -> Option<Policy> {
    match name {
        "fail-closed" => Some(Policy::FailClosed),
        "serve-settled" => Some(Policy::ServeSettled),
        "self-elect" => Some(Policy::SelfElect),
        _ => None,
    }
}

impl View {
    /// Returns the cluster's settings for new streams.
    #[must_use]
    pub fn stream_defaults(&self) -> StreamDefaults {
        StreamDefaults::of(self.config().map(|(key, entry)| (key, entry.value.as_str())))
    }

    /// Counts the hosts that hold replicas in the long run, even if they are down now, up to
    /// `enough`.
    #[must_use]
    pub fn lasting_hosts(&self, enough: u8) -> u8 {
        count_hosts(self.lasting_nodes().map(|node| self.location(node.id)), enough)
    }

    /// Returns the number of replicas to which a stream grows, unless its count is fixed.
    pub(super) fn replicas_target(&self, stream: &Stream) -> Option<u8> {
        self.labels(Labelled::Stream(stream.uuid))?.get(REPLICAS_TARGET_LABEL)?.parse().ok()
    }

    /// Returns whether a stream's policy follows its replicas. Consumer groups follow their stream.
    pub(super) fn has_automatic_policy(&self, stream: &Stream) -> bool {
        let grouped = stream
            .name
            .strip_suffix(GROUPS_SUFFIX)
            .filter(|_| stream.role() == StreamRole::Groups)
            .and_then(|name| self.stream_by_name(name));
        let labels = self.labels(Labelled::Stream(grouped.unwrap_or(stream).uuid));
        // A voter of release 0.4.0 leaves the label when an operator names a policy.
        self.has_defaults()
            && stream.policy != Policy::FailClosed
            && labels.is_some_and(|labels| labels.contains_key(AUTOMATIC_POLICY_LABEL))
    }
}
