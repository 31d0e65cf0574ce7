//! Translates `cleanup.policy` and the configs of compaction. No I/O.

use palisade_sidecar::types::CompactionConfig;

pub(super) const POLICY: &str = "cleanup.policy";
const RATIO: &str = "min.cleanable.dirty.ratio";
const LAG_MIN: &str = "min.compaction.lag.ms";
const LAG_MAX: &str = "max.compaction.lag.ms";
const TOMBSTONE_DELAY: &str = "delete.retention.ms";
pub(super) const COMPACTION_CONFIGS: [&str; 4] = [RATIO, LAG_MIN, LAG_MAX, TOMBSTONE_DELAY];
const NO_LIMIT: u64 = i64::MAX.unsigned_abs();

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cleanup {
    pub(super) compacts: bool,
    /// Whether the retention limits apply.
    pub(super) deletes: bool,
    pub(super) config: CompactionConfig,
}

impl Default for Cleanup {
    fn default() -> Cleanup {
        Cleanup { compacts: false, deletes: true, config: CompactionConfig::default() }
    }
}

impl Cleanup {
    /// Sets one of its configs, or restores the default. The error is the rule that `value` breaks.
    pub(super) fn set(&mut self, name: &str, value: Option<&str>) -> Result<(), &'static str> {
        let millis = |least: u64| {
            let parse = |text: &str| text.parse().ok().filter(|it| (least..=NO_LIMIT).contains(it));
            value.map(|text| parse(text).ok_or("expected a number of milliseconds")).transpose()
        };
        match name {
            RATIO => self.config.dirty_percent = value.map(percent_of).transpose()?,
            LAG_MIN => self.config.lag_min_ms = millis(0)?,
            LAG_MAX => self.config.lag_max_ms = millis(1)?.filter(|it| *it < NO_LIMIT),
            TOMBSTONE_DELAY => self.config.tombstone_delay_ms = millis(0)?,
            _ => {
                let items: Vec<_> = value.unwrap_or("delete").split(',').map(str::trim).collect();
                if !items.iter().all(|item| ["compact", "delete"].contains(item)) {
                    return Err("expected compact, delete or both");
                }
                (self.compacts, self.deletes) =
                    (items.contains(&"compact"), items.contains(&"delete"));
            }
        }
        Ok(())
    }

    /// Returns the change that stores the configs which `is_changed` names.
    pub(super) fn change(&self, is_changed: impl Fn(&str) -> bool) -> Option<CompactionConfig> {
        let mut change = CompactionConfig::default();
        let numbers = COMPACTION_CONFIGS
            .map(|name| (is_changed(name) || is_changed(POLICY)).then(|| self.number(name)));
        [change.dirty_percent, change.lag_min_ms, change.lag_max_ms, change.tombstone_delay_ms] =
            numbers;
        self.compacts.then_some(change)
    }

    /// Returns the value of one of its configs. `asked` is kept if it means the same.
    pub(super) fn value(&self, name: &str, asked: Option<&String>) -> String {
        let mut as_asked = *self;
        match (name, self.number(name)) {
            _ if let Some(asked) = asked
                && as_asked.set(name, Some(asked)).is_ok()
                && as_asked == *self =>
            {
                asked.clone()
            }
            (POLICY, _) if !self.compacts => "delete".to_owned(),
            (POLICY, _) => if self.deletes { "compact,delete" } else { "compact" }.to_owned(),
            (RATIO, _) => (f64::from(self.config.resolved().dirty_percent) / 100.0).to_string(),
            (LAG_MAX, 0) => NO_LIMIT.to_string(),
            (_, number) => number.to_string(),
        }
    }

    fn number(&self, name: &str) -> u64 {
        let settings = self.config.resolved();
        let duration = match name {
            RATIO => return settings.dirty_percent.into(),
            LAG_MIN => settings.lag_min,
            LAG_MAX => settings.lag_max.unwrap_or_default(),
            _ => settings.tombstone_delay,
        };
        u64::try_from(duration.as_millis()).unwrap_or(NO_LIMIT)
    }
}

fn percent_of(ratio: &str) -> Result<u64, &'static str> {
    let ratio = ratio.parse::<f64>().ok().filter(|it| (0.0..=1.0).contains(it));
    let percent =
        ratio.and_then(|it| (0..=100u8).find(|percent| f64::from(*percent) + 0.5 > it * 100.0));
    percent.map(u64::from).ok_or("expected a number from 0 to 1")
}
