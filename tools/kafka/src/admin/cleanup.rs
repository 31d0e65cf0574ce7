//! Translates `cleanup.policy` and the configs of compaction. No I/O.
//!
//! A stream has one maximum lag, after which a record goes through a pass even in the active
//! segment. Both `max.compaction.lag.ms` and `segment.ms` set it, and the shorter one counts.

use palisade_sidecar::types::CompactionConfig;

use super::definitions::{invalid, items};
use crate::wire::Failure;

pub(super) const POLICY: &str = "cleanup.policy";
const RATIO: &str = "min.cleanable.dirty.ratio";
const LAG_MIN: &str = "min.compaction.lag.ms";
const LAG_MAX: &str = "max.compaction.lag.ms";
const TOMBSTONE_DELAY: &str = "delete.retention.ms";
const SEGMENT_AGE: &str = "segment.ms";
pub(super) const COMPACTION_CONFIGS: [&str; 5] =
    [RATIO, LAG_MIN, LAG_MAX, TOMBSTONE_DELAY, SEGMENT_AGE];
const NO_LIMIT: u64 = i64::MAX.unsigned_abs();
/// Seven days, as in Kafka.
const SEGMENT_MS_DEFAULT: u64 = 604_800_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cleanup {
    pub(super) compacts: bool,
    /// Whether the retention limits apply.
    pub(super) deletes: bool,
    /// Its maximum lag is that of `max.compaction.lag.ms` alone.
    config: CompactionConfig,
    segment_ms: Option<u64>,
}

impl Default for Cleanup {
    fn default() -> Cleanup {
        let config = CompactionConfig::default();
        Cleanup { compacts: false, deletes: true, config, segment_ms: None }
    }
}

impl Cleanup {
    /// Sets one of its configs to a valid value, or restores the default.
    pub(super) fn set(&mut self, name: &str, value: Option<&str>) {
        let millis = value.and_then(|text| text.parse().ok());
        match name {
            RATIO => self.config.dirty_percent = value.and_then(percent_of),
            LAG_MIN => self.config.lag_min_ms = millis,
            LAG_MAX => self.config.lag_max_ms = millis.filter(|it| *it < NO_LIMIT),
            TOMBSTONE_DELAY => self.config.tombstone_delay_ms = millis,
            SEGMENT_AGE => self.segment_ms = millis,
            _ => {
                let has = |policy| items(value.unwrap_or("delete")).any(|item| item == policy);
                self.compacts = has("compact");
                self.deletes = has("delete");
            }
        }
    }

    /// Takes over the settings of a compacted stream. They differ from the configs if
    /// `palisade stream` or an earlier release has chosen them.
    pub(super) fn adopt(&mut self, stream: CompactionConfig) {
        let asked_lag_ms = self.config.lag_max_ms;
        let lag_ms = stream.lag_max_ms.filter(|it| *it > 0);
        self.compacts = true;
        self.config = stream;
        self.config.lag_max_ms = asked_lag_ms;
        if self.stream_lag_ms() != lag_ms {
            self.config.lag_max_ms = lag_ms;
            // An earlier release has stored `segment.ms` without applying it. Setting it again
            // does.
            let is_waiting = self.segment_ms.is_some() && lag_ms == asked_lag_ms;
            if !is_waiting && lag_ms.is_none_or(|it| it > self.number(SEGMENT_AGE)) {
                self.segment_ms = Some(NO_LIMIT);
            }
        }
    }

    fn stream_lag_ms(&self) -> Option<u64> {
        let shorter = self.number(LAG_MAX).min(self.number(SEGMENT_AGE));
        Some(shorter.max(self.number(LAG_MIN))).filter(|it| *it < NO_LIMIT)
    }

    pub(super) fn check(&self) -> Result<(), Failure> {
        let least = self.number(LAG_MIN);
        if self.number(LAG_MAX) < least {
            return Err(invalid(LAG_MAX, format!("expected at least {LAG_MIN}, which is {least}")));
        }
        Ok(())
    }

    /// Returns the change that stores the configs which `is_changed` names.
    pub(super) fn change(&self, is_changed: impl Fn(&str) -> bool) -> Option<CompactionConfig> {
        let is_changed = |name| is_changed(name) || is_changed(POLICY);
        let number = |name| is_changed(name).then(|| self.number(name));
        let mut change = CompactionConfig::default();
        change.dirty_percent = number(RATIO);
        change.lag_min_ms = number(LAG_MIN);
        change.tombstone_delay_ms = number(TOMBSTONE_DELAY);
        if [LAG_MIN, LAG_MAX, SEGMENT_AGE].into_iter().any(is_changed) {
            change.lag_max_ms = Some(self.stream_lag_ms().unwrap_or(0));
        }
        self.compacts.then_some(change)
    }

    /// Returns the value of one of its configs. `asked` is kept if it means the same.
    pub(super) fn value(&self, name: &str, asked: Option<&String>) -> String {
        let mut as_asked = *self;
        as_asked.set(name, asked.map(String::as_str));
        match (name, asked) {
            (_, Some(asked)) if as_asked == *self => asked.clone(),
            (POLICY, _) if !self.compacts => "delete".to_owned(),
            (POLICY, _) => if self.deletes { "compact,delete" } else { "compact" }.to_owned(),
            (RATIO, _) => (f64::from(self.config.resolved().dirty_percent) / 100.0).to_string(),
            _ => self.number(name).to_string(),
        }
    }

    fn number(&self, name: &str) -> u64 {
        let settings = self.config.resolved();
        let duration = match name {
            RATIO => return settings.dirty_percent.into(),
            SEGMENT_AGE => return self.segment_ms.unwrap_or(SEGMENT_MS_DEFAULT),
            LAG_MAX => return self.config.lag_max_ms.unwrap_or(NO_LIMIT),
            LAG_MIN => settings.lag_min,
            _ => settings.tombstone_delay,
        };
        u64::try_from(duration.as_millis()).unwrap_or(NO_LIMIT)
    }
}

fn percent_of(ratio: &str) -> Option<u64> {
    let ratio: f64 = ratio.parse().ok()?;
    (0..=100u8).find(|percent| f64::from(*percent) + 0.5 > ratio * 100.0).map(u64::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compacted(configs: &[(&str, &str)]) -> Cleanup {
        let mut cleanup = Cleanup::default();
        cleanup.set(POLICY, Some("compact"));
        configs.iter().for_each(|(name, value)| cleanup.set(name, Some(value)));
        cleanup
    }

    #[test]
    fn stream_gets_the_shorter_age_and_both_configs_keep_their_values() {
        let cases: [(&[_], u64); 4] = [
            (&[], SEGMENT_MS_DEFAULT),
            (&[(SEGMENT_AGE, "5"), (LAG_MAX, "9")], 5),
            (&[(SEGMENT_AGE, "9"), (LAG_MAX, "5")], 5),
            (&[(SEGMENT_AGE, "5"), (LAG_MIN, "7")], 7),
        ];
        for (configs, lag_ms) in cases {
            let asked = compacted(configs);
            let stream = asked.change(|_| true).unwrap();
            let mut loaded = asked;

            loaded.adopt(stream);

            assert_eq!(stream.lag_max_ms, Some(lag_ms));
            for name in COMPACTION_CONFIGS {
                assert_eq!(loaded.value(name, None), asked.value(name, None), "{configs:?}");
            }
        }
    }

    #[test]
    fn longer_lag_of_the_stream_overrides_the_segment_age() {
        let mut cleanup = compacted(&[(SEGMENT_AGE, "5")]);
        let mut stream = CompactionConfig::default();
        stream.lag_max_ms = Some(9);

        cleanup.adopt(stream);

        assert_eq!(cleanup.value(LAG_MAX, None), "9");
        assert_eq!(cleanup.value(SEGMENT_AGE, Some(&"5".to_owned())), NO_LIMIT.to_string());
    }

    #[test]
    fn stream_without_a_maximum_lag_keeps_none() {
        let mut cleanup = compacted(&[]);

        cleanup.adopt(CompactionConfig::default());

        assert_eq!(cleanup.value(SEGMENT_AGE, None), NO_LIMIT.to_string());
        assert_eq!(cleanup.change(|name| name == POLICY).unwrap().lag_max_ms, Some(0));
    }
}
