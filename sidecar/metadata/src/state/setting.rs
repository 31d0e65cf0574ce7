//! The cluster settings behind `palisade config`. Unknown keys are rejected.

use std::time::Duration;

use super::REPLICAS_MAX;
use super::defaults::{StreamDefaults, parse_policy};
use super::name::{check_node_name, parse_duration, shorten};
use super::refusal::Refusal;

/// The shortest canary interval.
const CANARY_MIN: Duration = Duration::from_millis(50);
/// The longest canary interval.
const CANARY_MAX: Duration = Duration::from_secs(60);

/// The setting for how often the leader proposes a no-op. It defaults to the `canary` timing.
pub const CANARY_INTERVAL: &str = "canary.interval";

/// The setting for whether new nodes wait for admission.
pub const ADMISSION: &str = "admission";
/// The value of [`ADMISSION`] that makes new nodes wait.
pub const MANUAL: &str = "manual";

/// The setting for when partitions return to their preferred owners.
pub(super) const OWNERS_RETURN: &str = "owners.return";
/// The value of a delay that never ends.
pub(super) const NEVER: &str = "never";
/// The default of [`OWNERS_RETURN`].
pub(super) const RETURN_AFTER: Duration = Duration::from_secs(60);
/// The setting for when the replicas of a gone node are rebuilt on other nodes.
pub(super) const REPLICAS_REPLACE: &str = "replicas.replace";
/// The default of [`REPLICAS_REPLACE`].
pub(super) const REPLACE_AFTER: Duration = Duration::from_mins(15);
/// The value of a retention limit that deletes nothing.
const UNLIMITED: &str = "unlimited";
/// The minimum of both delays.
const DELAY_MIN: Duration = Duration::from_secs(1);

/// One cluster setting.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The name.
    pub key: &'static str,
    /// A description of the setting and its default.
    pub help: &'static str,
    /// The default value. It is also empty if the default is configured elsewhere.
    pub default: &'static str,
    /// A human-readable description of the valid values.
    pub rule: &'static str,
    is_allowed: fn(&str) -> bool,
}

/// All cluster settings.
pub const SETTINGS: &[Setting] = &[
    Setting {
        key: ADMISSION,
        help: "whether new nodes serve at once or wait for `palisade node admit`; starts as \
               `manual` if other machines can reach the voters",
        default: "open",
        rule: "open or manual",
        is_allowed: |value| matches!(value, "open" | MANUAL),
    },
    Setting {
        key: CANARY_INTERVAL,
        help: "how often the leader proposes a no-op to check that changes commit; defaults to \
               the `canary` timing",
        default: "",
        rule: "a time from 50ms to 60s",
        is_allowed: |value| {
            parse_duration(value).is_some_and(|time| (CANARY_MIN..=CANARY_MAX).contains(&time))
        },
    },
    Setting {
        key: StreamDefaults::POLICY,
        help: "the policy of a new stream that names none; `self-elect` is `serve-settled` until \
               the stream has three replicas",
        default: "self-elect",
        rule: "fail-closed, serve-settled or self-elect",
        is_allowed: |value| parse_policy(value).is_some(),
    },
    Setting {
        key: StreamDefaults::REPLICAS,
        help: "a new stream that names no count has a replica on each host, up to this many",
        default: "3",
        rule: "a whole number from 1 to 16",
        is_allowed: |value| value.parse().is_ok_and(|count| (1..=REPLICAS_MAX).contains(&count)),
    },
    Setting {
        key: StreamDefaults::RETENTION_BYTES,
        help: "how much each partition of a new log keeps, unless the log names a size or is \
               compacted",
        default: UNLIMITED,
        rule: "a size from 1 byte, or unlimited",
        is_allowed: |value| value == UNLIMITED || value.parse::<u64>().is_ok_and(|bytes| bytes > 0),
    },
    Setting {
        key: StreamDefaults::RETENTION_TIME,
        help: "how long a new log keeps its records, unless it names a time or is compacted",
        default: UNLIMITED,
        rule: "a time from 1s, or unlimited",
        is_allowed: |value| {
            value == UNLIMITED || parse_duration(value).is_some_and(|time| time >= DELAY_MIN)
        },
    },
    Setting {
        key: "node.replicas",
        help: "the most replicas that new streams may leave on one node; no limit by default",
        default: "no limit",
        rule: "a whole number from 1",
        is_allowed: |value| value.parse::<u64>().is_ok_and(|most| most > 0),
    },
    Setting {
        key: OWNERS_RETURN,
        help: "how long a preferred owner must be up before its partitions return to it; 60s by \
               default",
        default: "60s",
        rule: "a time from 1s, or never",
        is_allowed: is_delay,
    },
    Setting {
        key: REPLICAS_REPLACE,
        help: "how long a node must be gone before its replicas are rebuilt on other nodes; 15m \
               by default",
        default: "15m",
        rule: "a time from 1s, or never",
        is_allowed: is_delay,
    },
    Setting {
        key: "voters.maintenance",
        help: "the voters that are about to stop for a while; `palisade voter maintenance` sets \
               it if the others keep a majority",
        default: "",
        rule: "a comma-separated list of voter names, or nothing",
        is_allowed: |value| {
            value.is_empty() || value.split(',').all(|name| check_node_name(name).is_ok())
        },
    },
];

impl Setting {
    /// Returns whether `key` is a setting for new streams, which needs metadata layout 11.
    #[must_use]
    pub fn is_stream_default(key: &str) -> bool {
        key.starts_with("default.") && find(key).is_some()
    }
}

/// Checks one setting.
pub(crate) fn check_setting(key: &str, value: &str) -> Result<(), Refusal> {
    match find(key) {
        Some(setting) if (setting.is_allowed)(value) => Ok(()),
        _ => Err(Refusal::BadConfig { key: shorten(key), value: shorten(value) }),
    }
}

/// Describes the valid values of `key`, or the valid keys if `key` is unknown.
pub(super) fn rule_of(key: &str) -> String {
    match find(key) {
        Some(setting) => format!("it takes {}", setting.rule),
        None => {
            let known: Vec<_> = SETTINGS.iter().map(|setting| setting.key).collect();
            format!("the settings are {}", known.join(", "))
        }
    }
}

fn find(key: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.key == key)
}

fn is_delay(value: &str) -> bool {
    value == NEVER || parse_duration(value).is_some_and(|time| time >= DELAY_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documented_default_is_the_real_default() {
        let default = find(OWNERS_RETURN).unwrap().default;

        assert_eq!(parse_duration(default), Some(RETURN_AFTER));
    }

    #[test]
    fn only_known_settings_within_their_range_are_accepted() {
        assert!(check_setting("canary.interval", "250ms").is_ok());
        for (key, value) in
            [("canary.interval", "0ms"), ("canary.interval", "soon"), ("no.such", "1")]
        {
            let refused = check_setting(key, value).unwrap_err();
            assert!(refused.to_string().contains(key), "{refused}");
        }
    }
}
