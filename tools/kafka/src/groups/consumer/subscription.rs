//! The topics that a member has asked for, and those that were found for it. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Subscription {
    pub(crate) names: BTreeSet<String>,
    /// A regular expression, or empty.
    pub(crate) pattern: String,
    /// The id and the partition count of each such topic that the member may read.
    pub(crate) topics: BTreeMap<String, (u128, u32)>,
    /// The lineage and the index of the routing table in which they were found.
    pub(crate) found_at: (u64, u64),
}

impl Subscription {
    /// Returns whether anything has changed. A new coordinator may have an older routing table than
    /// its predecessor, which must not take a topic or a partition away.
    pub(super) fn update(&mut self, mut new: Subscription) -> bool {
        if new.found_at < self.found_at {
            let is_matched = |name| new.pattern == self.pattern && !self.names.contains(name);
            let kept = self.topics.iter().filter(|it| new.names.contains(it.0) || is_matched(it.0));
            new.topics.extend(kept.map(|(name, topic)| (name.clone(), *topic)));
            new.found_at = self.found_at;
        }
        let is_changed =
            (&new.names, &new.pattern, &new.topics) != (&self.names, &self.pattern, &self.topics);
        if is_changed {
            *self = new;
        }
        is_changed
    }
}
