//! The compaction settings of a stream. They are stored as reserved labels (metadata layout 8), so
//! they change atomically with the stream, and every routing table has them.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::compaction::Compaction;
use serde::{Deserialize, Serialize};

/// The label of a compacted stream. Each setting has one with this prefix and a dot.
const LABEL: &str = "palisade.compact";
const FIELDS: [&str; 4] = ["dirty_percent", "lag_min_ms", "lag_max_ms", "tombstone_delay_ms"];

/// The fields of the engine's [`Compaction`]. `None` stands for its default, or in a change for the
/// current value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct CompactionConfig {
    /// [`Compaction::dirty_percent`], from 0 to 100.
    pub dirty_percent: Option<u64>,
    /// [`Compaction::lag_min`].
    pub lag_min_ms: Option<u64>,
    /// [`Compaction::lag_max`], or 0 for no limit.
    pub lag_max_ms: Option<u64>,
    /// [`Compaction::tombstone_delay`].
    pub tombstone_delay_ms: Option<u64>,
}

impl CompactionConfig {
    /// Reads the settings from a stream's labels. Returns `None` unless it is compacted.
    #[must_use]
    pub fn of_labels(labels: &BTreeMap<String, String>) -> Option<CompactionConfig> {
        labels.get(LABEL)?;
        let [dirty_percent, lag_min_ms, lag_max_ms, tombstone_delay_ms] =
            FIELDS.map(|field| labels.get(&format!("{LABEL}.{field}"))?.parse().ok());
        Some(CompactionConfig { dirty_percent, lag_min_ms, lag_max_ms, tombstone_delay_ms })
    }

    /// Returns the settings with the defaults filled in.
    #[must_use]
    pub fn resolved(&self) -> Compaction {
        let mut settings = Compaction::default();
        settings.dirty_percent = self
            .dirty_percent
            .map_or(settings.dirty_percent, |it| it.try_into().unwrap_or(u8::MAX));
        settings.lag_min = self.lag_min_ms.map_or(settings.lag_min, Duration::from_millis);
        settings.lag_max = self.lag_max_ms.filter(|ms| *ms > 0).map(Duration::from_millis);
        settings.tombstone_delay =
            self.tombstone_delay_ms.map_or(settings.tombstone_delay, Duration::from_millis);
        settings
    }

    /// The labels that turn compaction on, and store the given settings.
    #[doc(hidden)]
    pub fn to_labels(self) -> impl Iterator<Item = (String, Option<String>)> {
        let values =
            [self.dirty_percent, self.lag_min_ms, self.lag_max_ms, self.tombstone_delay_ms];
        let given = FIELDS.into_iter().zip(values).filter_map(|(field, value)| {
            Some((format!("{LABEL}.{field}"), Some(value?.to_string())))
        });
        given.chain([(LABEL.to_owned(), Some(String::new()))])
    }

    /// Returns whether a label holds a setting of compaction.
    #[must_use]
    pub fn is_label(key: &str) -> bool {
        key == LABEL
    }

    /// Returns the rule that the settings break, if any.
    pub(super) fn broken_rule(&self) -> Option<&'static str> {
        let Compaction { dirty_percent, lag_min, lag_max, .. } = self.resolved();
        if dirty_percent > 100 {
            return Some("the dirty share of compaction is from 0 to 100 percent");
        }
        lag_max
            .filter(|it| *it < lag_min)
            .map(|_| "the maximum compaction lag is below the minimum")
    }
}
