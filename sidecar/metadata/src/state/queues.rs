//! Queues, and the streams that store consumer groups (metadata layout 5).
//!
//! A stream's role is part of its uuid. A node therefore knows the role of every partition that it
//! has, even after a restart without voters.

use std::time::Duration;

use palisade_engine::id::StreamName;
use palisade_engine::queue::QueueSettings;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::refusal::Refusal;
use crate::millis::millis;

/// The consumer groups of the stream `NAME` are stored in the stream `NAME` with this suffix.
pub const GROUPS_SUFFIX: &str = ".__groups";

/// The stream in which Kafka brokers store the members of their groups. It has the role of a log,
/// but accepts no records from clients and no retention limit.
pub const KAFKA_GROUPS_STREAM: &str = "__kafka_groups";

/// Owners append all dead letters to this partition of the dead-letter stream.
pub const LETTERS_PARTITION: u32 = 0;

/// The position of a uuid's version, which holds the role.
const ROLE_SHIFT: u32 = 76;

/// What the partitions of a stream hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum StreamRole {
    Log = 8,
    Queue = 0xe,
    Groups = 0xf,
}

#[expect(missing_docs, reason = "internal to the sidecar")]
impl StreamRole {
    pub fn of(uuid: u128) -> StreamRole {
        match (uuid >> ROLE_SHIFT) & 0xf {
            0xe => StreamRole::Queue,
            0xf => StreamRole::Groups,
            _ => StreamRole::Log,
        }
    }

    pub(super) fn mark(self, uuid: Uuid) -> Uuid {
        Uuid::from_u128(uuid.as_u128() & !(0xf << ROLE_SHIFT) | (self as u128) << ROLE_SHIFT)
    }
}

/// The settings of a queue, which are fixed when it is created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct QueueConfig {
    /// How long a delivered record stays locked. Default: 30 s.
    pub visibility_ms: u64,
    /// After this many deliveries without an acknowledgement, a record is dead. Default: 5.
    pub max_deliveries: u32,
    /// The pause before the second delivery, which doubles for each later one. Default: 1 s.
    pub retry_backoff_ms: u64,
    /// The stream that receives dead records. Without one, they stay in the queue.
    pub dead_letter: Option<String>,
}

impl Default for QueueConfig {
    fn default() -> QueueConfig {
        QueueConfig::of(&QueueSettings::default())
    }
}

impl QueueConfig {
    #[doc(hidden)]
    pub fn of(settings: &QueueSettings) -> QueueConfig {
        QueueConfig {
            visibility_ms: millis(settings.visibility),
            max_deliveries: settings.deliveries_max,
            retry_backoff_ms: millis(settings.retry_backoff),
            dead_letter: settings.dead_letter.as_ref().map(StreamName::to_string),
        }
    }

    /// Validates the settings, and converts them for the engine.
    #[doc(hidden)]
    pub fn settings(&self) -> Result<QueueSettings, Refusal> {
        let mut settings = QueueSettings::default();
        settings.visibility = Duration::from_millis(self.visibility_ms);
        settings.deliveries_max = self.max_deliveries;
        settings.retry_backoff = Duration::from_millis(self.retry_backoff_ms);
        let name = self.dead_letter.as_deref().map(StreamName::new).transpose();
        let rule = |error: &dyn std::error::Error| Refusal::BadQueue { rule: error.to_string() };
        settings.dead_letter = name.map_err(|error| rule(&error))?;
        settings.check().map_err(|error| rule(&error))?;
        Ok(settings)
    }
}
