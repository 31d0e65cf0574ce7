//! The queues and consumer groups in the status, as their owners have last measured them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::wire::consumers::QueueCounts;

/// The fullest queues and the groups with the most lag, at most 100 of each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Consumers {
    /// The queues. A voter also lists those that no owner has reported.
    pub queues: Vec<QueueSummary>,
    /// The consumer groups whose positions have a live owner.
    pub groups: Vec<GroupSummary>,
}

/// One queue in the status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct QueueSummary {
    /// The queue's name.
    pub name: String,
    /// The number of partitions that the counts cover. It is 0 if no owner has reported any.
    pub partitions_counted: u32,
    /// The records in each state.
    #[serde(flatten)]
    pub counts: QueueCounts,
}

impl QueueSummary {
    #[doc(hidden)]
    pub fn new(name: String, partitions_counted: u32, counts: QueueCounts) -> QueueSummary {
        QueueSummary { name, partitions_counted, counts }
    }
}

/// One consumer group in the status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupSummary {
    /// The stream's name.
    pub stream: String,
    /// The group's name.
    pub group: String,
    /// The records after the group's positions, in the partitions that it has joined and in those
    /// that were added after its creation.
    pub lag: u64,
}

impl GroupSummary {
    #[doc(hidden)]
    pub fn new(stream: String, group: String, lag: u64) -> GroupSummary {
        GroupSummary { stream, group, lag }
    }
}

impl Consumers {
    /// The most queues, and the most groups, that one report or status lists.
    pub const LISTED_MAX: usize = 100;

    /// Combines the lists of several partitions or nodes, in any order.
    #[doc(hidden)]
    pub fn merge<'a>(parts: impl IntoIterator<Item = &'a Consumers>) -> Consumers {
        let mut queues = BTreeMap::<&str, QueueSummary>::new();
        let mut groups = Vec::new();
        for part in parts {
            for queue in &part.queues {
                let add = |sum: &mut QueueSummary| {
                    sum.partitions_counted =
                        sum.partitions_counted.saturating_add(queue.partitions_counted);
                    sum.counts.add(queue.counts);
                };
                queues.entry(&queue.name).and_modify(add).or_insert_with(|| queue.clone());
            }
            groups.extend(part.groups.iter().cloned());
        }
        Consumers { queues: queues.into_values().collect(), groups }
    }

    /// Adds those of the named queues that are missing, so that an outage does not hide them.
    #[doc(hidden)]
    pub fn with_uncounted<'a>(mut self, names: impl Iterator<Item = &'a str>) -> Consumers {
        let counted: BTreeSet<_> = self.queues.iter().map(|queue| queue.name.clone()).collect();
        let uncounted = |name: &str| QueueSummary {
            name: name.to_owned(),
            partitions_counted: 0,
            counts: QueueCounts::default(),
        };
        self.queues.extend(names.filter(|name| !counted.contains(*name)).map(uncounted));
        self
    }

    /// Keeps the entries that need the most attention, and puts them first.
    #[doc(hidden)]
    pub fn worst(mut self) -> Consumers {
        self.queues.sort_by_key(|QueueSummary { partitions_counted, counts, .. }| {
            (*partitions_counted > 0, Reverse(counts.ready.saturating_add(counts.dead)))
        });
        self.queues.truncate(Consumers::LISTED_MAX);
        self.groups.sort_by_key(|group| Reverse(group.lag));
        self.groups.truncate(Consumers::LISTED_MAX);
        self
    }

    #[doc(hidden)]
    pub fn new(queues: Vec<QueueSummary>, groups: Vec<GroupSummary>) -> Consumers {
        Consumers { queues, groups }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_without_an_owner_is_listed_first() {
        let counts = QueueCounts { ready: 9, ..QueueCounts::default() };
        let queues = vec![QueueSummary { name: "busy".into(), partitions_counted: 1, counts }];

        let all =
            Consumers { queues, groups: Vec::new() }.with_uncounted(["busy", "down"].into_iter());

        let listed = all.worst().queues.into_iter().map(|it| (it.name, it.partitions_counted));
        assert_eq!(listed.collect::<Vec<_>>(), [("down".into(), 0), ("busy".into(), 1)]);
    }
}
