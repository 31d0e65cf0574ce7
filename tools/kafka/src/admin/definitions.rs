//! The topic configs that exist, with their types, allowed values and defaults. No I/O.
//!
//! Source: `LogConfig` of Kafka 4.4. `docs/KAFKA.md` says what each config does here.

use std::ops::RangeInclusive;

use crate::wire::{ErrorCode, Failure};

const INT_MAX: i64 = i32::MAX as i64;
const NO_LIMIT: &str = "9223372036854775807";
const VALUE_BYTES_MAX: usize = 64;

enum Values {
    Flag,
    Int(RangeInclusive<i64>),
    /// A level of compression, or -1 for the default.
    Level(RangeInclusive<i64>),
    /// A number from this one up.
    Long(i64),
    Ratio,
    Text,
    OneOf(&'static [&'static str]),
    ListOf(&'static [&'static str]),
    /// Only `false`, for this reason.
    Off(&'static str),
    /// Only the empty list, for this reason.
    Empty(&'static str),
}

use Values::{Empty, Flag, Int, Level, ListOf, Long, Off, OneOf, Ratio, Text};

pub(crate) struct Definition {
    pub(crate) name: &'static str,
    values: Values,
    /// `None` if it depends on the topic, or if Kafka 4 has dropped the config.
    pub(crate) default: Option<&'static str>,
}

const fn config(name: &'static str, values: Values, default: &'static str) -> Definition {
    Definition { name, values, default: Some(default) }
}

const fn without_default(name: &'static str, values: Values) -> Definition {
    Definition { name, values, default: None }
}

const CODECS: &[&str] = &["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"];
const MAJORITY_POLICIES: &[&str] = &["fail-closed", "serve-settled", "self-elect"];
const NO_THROTTLES: &str = "replication has no throttles";

pub(crate) const DEFINITIONS: &[Definition] = &[
    config("cleanup.policy", ListOf(&["compact", "delete"]), "delete"),
    config("compression.gzip.level", Level(1..=9), "-1"),
    config("compression.lz4.level", Int(1..=17), "9"),
    config("compression.type", OneOf(CODECS), "producer"),
    config("compression.zstd.level", Int(-131_072..=22), "3"),
    without_default("delete.retention.ms", Long(0)),
    config("errors.deadletterqueue.group.enable", Flag, "false"),
    config("file.delete.delay.ms", Long(0), "60000"),
    config("flush.messages", Long(1), NO_LIMIT),
    config("flush.ms", Long(0), NO_LIMIT),
    config("follower.replication.throttled.replicas", Empty(NO_THROTTLES), ""),
    config("index.interval.bytes", Int(0..=INT_MAX), "4096"),
    config("leader.replication.throttled.replicas", Empty(NO_THROTTLES), ""),
    config("local.retention.bytes", Long(-2), "-2"),
    config("local.retention.ms", Long(-2), "-2"),
    without_default("max.compaction.lag.ms", Long(1)),
    config("max.decompressed.message.bytes", Int(1..=INT_MAX - 8), "2147483639"),
    without_default("max.message.bytes", Int(0..=INT_MAX)),
    without_default("message.downconversion.enable", Flag),
    without_default("message.format.version", Text),
    config("message.timestamp.after.max.ms", Long(0), NO_LIMIT),
    config("message.timestamp.before.max.ms", Long(0), NO_LIMIT),
    without_default("message.timestamp.difference.max.ms", Long(0)),
    config("message.timestamp.type", OneOf(&["CreateTime", "LogAppendTime"]), "CreateTime"),
    without_default("min.cleanable.dirty.ratio", Ratio),
    without_default("min.compaction.lag.ms", Long(0)),
    without_default("min.insync.replicas", Int(1..=INT_MAX)),
    without_default("palisade.majority.policy", OneOf(MAJORITY_POLICIES)),
    config("preallocate", Flag, "false"),
    config("remote.copy.lag.bytes", Long(-1), "-1"),
    config("remote.copy.lag.ms", Long(-1), "0"),
    config("remote.log.copy.disable", Flag, "false"),
    config("remote.log.delete.on.disable", Flag, "false"),
    config("remote.storage.enable", Off("there is no tiered storage"), "false"),
    without_default("retention.bytes", Long(i64::MIN)),
    without_default("retention.ms", Long(-1)),
    // Kafka has an int here, but Palisade's largest segment exceeds that.
    without_default("segment.bytes", Int(1..=i64::MAX)),
    config("segment.index.bytes", Int(4..=INT_MAX), "10485760"),
    config("segment.jitter.ms", Long(0), "0"),
    without_default("segment.ms", Long(1)),
    config(
        "unclean.leader.election.enable",
        Off("only an operator can accept a loss of records"),
        "false",
    ),
];

pub(crate) fn invalid(name: &str, rule: impl std::fmt::Display) -> Failure {
    ErrorCode::INVALID_CONFIG.because(format!("{name:.100}: {rule}"))
}

/// Returns the items of a list, without the empty ones.
pub(crate) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

impl Definition {
    pub(crate) fn of(name: &str) -> Option<&'static Definition> {
        DEFINITIONS.iter().find(|definition| definition.name == name)
    }

    pub(crate) fn is_list(&self) -> bool {
        matches!(self.values, ListOf(_) | Empty(_))
    }

    /// Returns the number of its type in DescribeConfigs.
    pub(crate) fn type_code(&self) -> i8 {
        match self.values {
            Flag | Off(_) => 1,
            Text | OneOf(_) => 2,
            Int(_) | Level(_) => 3,
            Long(_) => 5,
            Ratio => 6,
            ListOf(_) | Empty(_) => 7,
        }
    }

    /// The error names the config and the values that are allowed.
    pub(crate) fn check(&self, value: &str) -> Result<(), Failure> {
        let is_flag = |flag: &str| value.eq_ignore_ascii_case(flag);
        let is_allowed = match &self.values {
            Flag => is_flag("true") || is_flag("false"),
            Int(range) => value.parse().is_ok_and(|it| range.contains(&it)),
            Level(range) => value.parse().is_ok_and(|it| it == -1 || range.contains(&it)),
            Long(least) => value.parse().is_ok_and(|it: i64| it >= *least),
            Ratio => value.parse().is_ok_and(|it| (0.0..=1.0).contains(&it)),
            Text => true,
            OneOf(allowed) => allowed.contains(&value),
            ListOf(allowed) => items(value).all(|item| allowed.contains(&item)),
            Off(_) => is_flag("false"),
            Empty(_) => value.is_empty(),
        };
        if is_allowed && value.len() <= VALUE_BYTES_MAX {
            return Ok(());
        }
        Err(invalid(self.name, format!("expected {}, not {value:.100}", self.values.describe())))
    }
}

impl Values {
    fn describe(&self) -> String {
        match self {
            Flag => "true or false".to_owned(),
            Int(range) => format!("a whole number from {} to {}", range.start(), range.end()),
            Level(range) => format!("-1 or a level from {} to {}", range.start(), range.end()),
            Long(i64::MIN) => "a whole number".to_owned(),
            Long(least) => format!("a whole number of at least {least}"),
            Ratio => "a number from 0 to 1".to_owned(),
            Text => format!("at most {VALUE_BYTES_MAX} bytes"),
            OneOf(allowed) => format!("one of {}", allowed.join(", ")),
            ListOf(allowed) => format!("a list of {}", allowed.join(" and ")),
            Off(reason) => format!("false (because {reason})"),
            Empty(reason) => format!("an empty list (because {reason})"),
        }
    }
}
