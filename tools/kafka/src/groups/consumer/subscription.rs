//! The topics that a member has asked for, and those that were found for it. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Partitions, TopicPartition, by_topic};
use crate::groups::consumer_protocol::NamedPartitions;

/// Returns the subscription to these topics, with those that exist.
pub(crate) type FindTopics<'a> = &'a dyn Fn(BTreeSet<String>) -> Subscription;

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
    /// Returns those of the named partitions whose topics were found.
    pub(super) fn partitions_of(&self, named: &[NamedPartitions]) -> Partitions {
        let found = named.iter().filter_map(|it| Some((self.topics.get(&it.topic)?.0, it)));
        let all = found.flat_map(|(topic, named)| {
            let indexes = named.partitions.iter();
            indexes.map(move |index| TopicPartition { index: index.cast_unsigned(), topic })
        });
        all.collect()
    }

    pub(super) fn name_partitions<'a>(
        &self,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
    ) -> Vec<NamedPartitions> {
        let mut indexes = by_topic(partitions);
        let named = self.topics.iter().filter_map(|(name, (id, _))| {
            Some(NamedPartitions { topic: name.clone(), partitions: indexes.remove(id)? })
        });
        named.collect()
    }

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
