//! When and where Kafka's clients have last used a group. It decides when offsets expire, and
//! whose group it is while it has no members. No I/O.
//!
//! Only a commit through the Kafka port starts this record. The offsets of Palisade's own groups,
//! and those that an earlier release has stored, have none and never expire.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

const PRECISION_MAX: Duration = Duration::from_secs(600);

/// How long offsets are kept.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retention(pub(super) Duration);

impl Retention {
    /// The time of a group's last use is stored at most this often.
    pub(super) fn precision(self) -> Duration {
        (self.0 / 8).min(PRECISION_MAX)
    }
}

/// Its fields are a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Usage {
    /// The group was not used after this time since 1970. After a use without a retention it is
    /// `Duration::MAX`, because no checksums were taken in time for a later retention.
    unused_since: Duration,
    /// The topics in which it has committed.
    pub(super) topics: BTreeSet<String>,
    /// A checksum of its offsets in each of them, taken soon after its last use. If they change
    /// later, a program without Kafka's protocol has taken over the group.
    pub(super) checksums: Option<BTreeMap<String, u32>>,
    /// The protocol type of the group's last members, or empty. It is stored separately.
    #[serde(skip)]
    pub(super) protocol_type: String,
}

impl Usage {
    /// Notes a use at the time `wall`. Returns whether the record has changed.
    pub(super) fn renew(
        &mut self,
        topics: Vec<String>,
        retention: Option<Retention>,
        wall: Duration,
    ) -> bool {
        let known = self.topics.len();
        self.topics.extend(topics);
        let is_changed = self.checksums.take().is_some()
            || wall > self.unused_since
            || retention.is_none() != (self.unused_since == Duration::MAX)
            || self.topics.len() > known;
        if is_changed {
            self.unused_since = retention.map_or(Duration::MAX, |kept| wall + kept.precision());
        }
        is_changed
    }

    /// Returns whether it is time to take the checksums or, after that, to delete the offsets.
    pub(super) fn is_due(&self, retention: Retention, wall: Duration) -> bool {
        let wait = if self.checksums.is_some() { retention.0 } else { retention.precision() };
        wall.saturating_sub(self.unused_since) >= wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_stored_rarely_keeps_its_bytes_and_never_expires_early() {
        let at = Duration::from_secs;
        let mut usage = Usage::default();
        let retention = Retention(at(80));

        assert_eq!(
            [1, 11].map(|now| usage.renew(vec!["t".into()], Some(retention), at(now))),
            [true, false]
        );
        assert_eq!([20, 21].map(|now| usage.is_due(retention, at(now))), [false, true]);
        usage.checksums = Some([("t".into(), 7)].into());

        assert_eq!([90, 91].map(|now| usage.is_due(retention, at(now))), [false, true]);
        assert_eq!(postcard::to_stdvec(&usage).unwrap(), b"\x0b\0\x01\x01t\x01\x01\x01t\x07");
        assert!(
            usage.renew(Vec::new(), Some(retention), at(90)) && !usage.is_due(retention, at(91))
        );
    }

    #[test]
    fn use_without_a_retention_expires_only_after_a_use_with_one() {
        let at = Duration::from_secs;
        let mut usage = Usage::default();
        let retention = Retention(at(80));

        let changes = [1, 2].map(|now| usage.renew(vec!["t".into()], None, at(now)));

        assert_eq!(changes, [true, false]);
        assert!(!usage.is_due(retention, at(1000)));
        assert!(usage.renew(Vec::new(), Some(retention), at(1000)));
        assert!(usage.is_due(retention, at(1020)));
    }
}
