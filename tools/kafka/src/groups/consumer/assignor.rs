//! Computes which member should hold each partition. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Partitions, TopicPartition};

/// Equal subscriptions are balanced in one pass. Different ones may need a chain of moves.
const PASSES_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Assignor {
    /// Evens out the members' numbers of partitions with as few moves as possible.
    Uniform,
    /// Splits each topic into ranges, so that a member gets the same indexes of equal topics.
    Range,
}

/// A member's topics, each with its number of partitions.
pub(super) type Topics = BTreeMap<u128, u32>;

impl Assignor {
    pub(crate) fn named(name: &str) -> Option<Assignor> {
        [Assignor::Uniform, Assignor::Range].into_iter().find(|it| it.name() == name)
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    /// Takes each member's topics and previous target, and returns the new targets in that order.
    pub(super) fn assign(self, members: &[(Topics, &Partitions)]) -> Vec<Partitions> {
        // The members learn that a topic has grown one after another.
        let mut topics = Topics::new();
        for (topic, count) in members.iter().flat_map(|(topics, _)| topics) {
            let known = topics.entry(*topic).or_default();
            *known = (*count).max(*known);
        }
        match self {
            Assignor::Uniform => uniform(members, &topics),
            Assignor::Range => range(members, &topics),
        }
    }
}

fn partitions(topic: u128, count: u32) -> impl Iterator<Item = TopicPartition> {
    (0..count).map(move |index| TopicPartition { index, topic })
}

fn range(members: &[(Topics, &Partitions)], topics: &Topics) -> Vec<Partitions> {
    let mut targets = vec![Partitions::new(); members.len()];
    for (&topic, &count) in topics {
        let readers: Vec<_> =
            (0..members.len()).filter(|at| members[*at].0.contains_key(&topic)).collect();
        let share = count as usize / readers.len();
        let extra = count as usize % readers.len();
        let mut left = partitions(topic, count);
        for (rank, member) in readers.into_iter().enumerate() {
            targets[member].extend(left.by_ref().take(share + usize::from(rank < extra)));
        }
    }
    targets
}

fn uniform(members: &[(Topics, &Partitions)], topics: &Topics) -> Vec<Partitions> {
    let mut loads = Loads::new(members.iter().map(|(topics, _)| topics));
    let mut free: Partitions =
        topics.iter().flat_map(|(id, count)| partitions(*id, *count)).collect();
    for (member, (topics, previous)) in members.iter().enumerate() {
        let kept = previous.iter().filter(|it| topics.contains_key(&it.topic) && free.remove(it));
        loads.change(member, |target| target.extend(kept));
    }
    // Dealing out one topic after another spreads each of them over the members.
    let mut free = Vec::from_iter(free);
    free.sort_by_key(|partition| partition.topic);
    for partition in free {
        loads.change(loads.lightest(partition.topic).1, |target| target.insert(partition));
    }
    for _ in 0..PASSES_MAX {
        if !loads.level() {
            break;
        }
    }
    loads.targets
}

/// The targets under construction, indexed for finding a topic's least loaded subscriber. The
/// members that have the same topics form a class.
#[derive(Default)]
struct Loads {
    targets: Vec<Partitions>,
    class_of_member: Vec<usize>,
    classes_of_topic: BTreeMap<u128, Vec<usize>>,
    /// The members of each class, as their load and their index.
    classes: Vec<BTreeSet<(usize, usize)>>,
}

impl Loads {
    fn new<'a>(members: impl Iterator<Item = &'a Topics>) -> Loads {
        let mut loads = Loads::default();
        let mut known = BTreeMap::new();
        for (member, topics) in members.enumerate() {
            let class = *known.entry(topics).or_insert(loads.classes.len());
            if class == loads.classes.len() {
                loads.classes.push(BTreeSet::new());
                for topic in topics.keys() {
                    loads.classes_of_topic.entry(*topic).or_default().push(class);
                }
            }
            loads.classes[class].insert((0, member));
            loads.class_of_member.push(class);
            loads.targets.push(Partitions::new());
        }
        loads
    }

    fn lightest(&self, topic: u128) -> (usize, usize) {
        let classes = self.classes_of_topic[&topic].iter();
        *classes.filter_map(|it| self.classes[*it].first()).min().expect("a topic has a subscriber")
    }

    fn change<T>(&mut self, member: usize, edit: impl FnOnce(&mut Partitions) -> T) {
        let class = &mut self.classes[self.class_of_member[member]];
        let target = &mut self.targets[member];
        class.remove(&(target.len(), member));
        edit(target);
        class.insert((target.len(), member));
    }

    /// Offers each partition once to a lighter member, always from the heaviest one. Returns
    /// whether any has moved.
    fn level(&mut self) -> bool {
        let mut unoffered = self.targets.clone();
        let mut has_moved = false;
        let mut donors: BTreeSet<_> = self.classes.iter().flatten().copied().collect();
        while let Some((_, donor)) = donors.pop_last() {
            let Some(partition) = unoffered[donor].pop_last() else { continue };
            let (load, receiver) = self.lightest(partition.topic);
            if load + 1 < self.targets[donor].len() {
                self.change(donor, |target| target.remove(&partition));
                self.change(receiver, |target| target.insert(partition));
                has_moved = true;
            }
            donors.insert((self.targets[donor].len(), donor));
        }
        has_moved
    }
}
