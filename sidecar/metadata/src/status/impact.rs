//! Describes which operations continue and which are stopped right now. This applies the table in
//! `docs/OPERATIONS.md` ("When the majority is lost") to one cluster, and does no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::id::NodeId;
use serde::{Deserialize, Serialize};

use crate::state::{Partition, PartitionId, Policy, Stream, View};

/// The number of streams per policy that are listed by name. The rest are only counted.
const NAMES_MAX: usize = 3;

/// Acknowledgements and positions are appends, so they continue and stop with them.
const CONSUMERS_TOO: &str = "the same holds for queue deliveries and group commits";

/// A summary of the streams with one policy, enough to say how a lost majority affects them. It is
/// small so that nodes can cache it for when no voter answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyShape {
    /// The policy.
    pub policy: Policy,
    /// The number of streams with this policy.
    pub streams: u64,
    /// The names of the first few streams.
    pub names: Vec<String>,
    /// The number of partitions with a live owner and enough live replicas to acknowledge appends.
    pub partitions: u64,
    /// The number of partitions with a live owner but too few live replicas.
    #[serde(default)]
    pub without_quorum: u64,
    /// The number of partitions without a live owner.
    pub without_owner: u64,
    /// How many of `partitions` could fail over if their owner failed now. It is not serialized:
    /// only voters need it, because without voters no owner is replaced.
    #[serde(skip)]
    pub replaceable: u64,
}

impl PolicyShape {
    /// Summarizes each policy in use, strictest first. When no leader has kept the metadata
    /// current, `heard` gives the live nodes and their incarnations.
    #[must_use]
    #[doc(hidden)]
    pub fn all(view: &View, heard: Option<&BTreeMap<NodeId, u64>>) -> Vec<PolicyShape> {
        PolicyShape::count(view, heard, |id, _, node| view.serves(node, id), |_| false)
    }

    /// Counts the partitions of each policy. `serves` says whether a replica is in service, and
    /// `has_restarted` whether a node has lost its ownerships in a restart.
    #[doc(hidden)]
    pub fn count(
        view: &View,
        heard: Option<&BTreeMap<NodeId, u64>>,
        serves: impl Fn(PartitionId, &Partition, NodeId) -> bool,
        has_restarted: impl Fn(NodeId) -> bool,
    ) -> Vec<PolicyShape> {
        PolicyShape::count_by_state(view, heard, serves, has_restarted).0
    }

    /// Like [`count`](Self::count). Also returns the same counts with one entry for each policy and
    /// state, which names only the streams that have partitions in that state.
    #[doc(hidden)]
    pub fn count_by_state(
        view: &View,
        heard: Option<&BTreeMap<NodeId, u64>>,
        serves: impl Fn(PartitionId, &Partition, NodeId) -> bool,
        has_restarted: impl Fn(NodeId) -> bool,
    ) -> (Vec<PolicyShape>, Vec<PolicyShape>) {
        let mut by_policy = Vec::new();
        let mut by_state = Vec::new();
        for policy in [Policy::FailClosed, Policy::ServeSettled, Policy::SelfElect] {
            let empty = || PolicyShape::empty(policy);
            let mut all = empty();
            let mut states = [empty(), empty(), empty()];
            let may_have_policy = |stream: &&Stream| {
                stream.policy == policy
                    || (stream.policy, policy) == (Policy::SelfElect, Policy::ServeSettled)
            };
            for stream in view.streams().filter(may_have_policy) {
                let own = PolicyShape::of(view, (stream, policy), heard, &serves, &has_restarted);
                let PolicyShape { partitions, replaceable, without_quorum, without_owner, .. } =
                    own;
                all.add(&stream.name, &own);
                states[0].add(&stream.name, &PolicyShape { partitions, replaceable, ..empty() });
                states[1].add(&stream.name, &PolicyShape { without_quorum, ..empty() });
                states[2].add(&stream.name, &PolicyShape { without_owner, ..empty() });
            }
            by_policy.extend(Some(all).filter(|shape| shape.streams > 0));
            by_state.extend(states.into_iter().filter(|shape| shape.streams > 0));
        }
        (by_policy, by_state)
    }

    fn empty(policy: Policy) -> PolicyShape {
        PolicyShape {
            policy,
            streams: 0,
            names: Vec::new(),
            partitions: 0,
            without_quorum: 0,
            without_owner: 0,
            replaceable: 0,
        }
    }

    fn total(&self) -> u64 {
        self.partitions + self.without_quorum + self.without_owner
    }

    fn add(&mut self, stream: &str, counts: &PolicyShape) {
        if counts.total() == 0 {
            return;
        }
        self.streams += 1;
        if self.names.len() < NAMES_MAX {
            self.names.push(stream.to_owned());
        }
        self.partitions += counts.partitions;
        self.without_quorum += counts.without_quorum;
        self.without_owner += counts.without_owner;
        self.replaceable += counts.replaceable;
    }

    /// Counts the partitions of a stream on which this policy is in force.
    fn of(
        view: &View,
        (stream, policy): (&Stream, Policy),
        heard: Option<&BTreeMap<NodeId, u64>>,
        serves: impl Fn(PartitionId, &Partition, NodeId) -> bool,
        has_restarted: impl Fn(NodeId) -> bool,
    ) -> PolicyShape {
        let is_online = |node| heard.is_none_or(|heard| heard.contains_key(&node));
        let mut shape = PolicyShape::empty(policy);
        for (index, partition) in (0u32..).zip(&stream.partitions) {
            // A partition elects no successor until it has grown to enough replicas.
            let in_force = match (stream.policy, partition.descriptor.policy) {
                (Policy::SelfElect, Policy::ServeSettled) => Policy::ServeSettled,
                (declared, _) => declared,
            };
            if in_force != policy {
                continue;
            }
            let id = PartitionId { stream: stream.uuid, index };
            let is_live = |node| is_online(node) && serves(id, partition, node);
            // A restarted owner still has its replica, but no longer owns the partition.
            let is_same = |node| {
                !has_restarted(node)
                    && heard.is_none_or(|it| it.get(&node) == Some(&partition.incarnation))
            };
            let is_owned = partition.owner().is_some_and(|node| is_live(node) && is_same(node));
            let set = partition.descriptor.replica_set.iter();
            let live = set.filter(|(node, _)| is_live(*node)).count();
            let has_quorum = live >= usize::from(partition.descriptor.ack_quorum);
            shape.partitions += u64::from(is_owned && has_quorum);
            shape.without_quorum += u64::from(is_owned && !has_quorum);
            shape.without_owner += u64::from(!is_owned);
            // A self-election cannot fall back to fewer replicas.
            let needed = match policy {
                Policy::SelfElect => partition.replicas_to_elect(),
                _ => view.replicas_needed(id, stream, partition),
            };
            let can_seal =
                partition.can_seal_previous_sets(|it| partition.owner() != Some(it) && is_live(it));
            shape.replaceable += u64::from(is_owned && live > needed && can_seal);
        }
        shape
    }

    /// Formats a count, such as `6 partitions of orders, payments (serve-settled)`.
    fn named(&self, partitions: u64) -> String {
        let policy = match self.policy {
            Policy::FailClosed => "fail-closed",
            Policy::ServeSettled => "serve-settled",
            Policy::SelfElect => "self-elect",
        };
        if self.streams > 1 && partitions < self.total() {
            // The counts do not say which of the streams these partitions belong to.
            format!("{partitions} of {} partitions ({policy})", self.total())
        } else {
            format!("{} ({policy})", partitions_of(partitions, &self.names, self.streams))
        }
    }
}

/// Formats a count, such as `6 partitions of orders, payments, refunds and 2 more`. `names` are the
/// first of `streams` streams.
pub fn partitions_of(partitions: u64, names: &[String], streams: u64) -> String {
    let word = if partitions == 1 { "partition" } else { "partitions" };
    let names = &names[..names.len().min(NAMES_MAX)];
    let more = match streams - names.len() as u64 {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!("{partitions} {word} of {}{more}", names.join(", "))
}

/// One observer's view of the majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub struct MajorityView {
    pub held: bool,
    pub live: usize,
    pub needed: usize,
    /// The time since a leader with a majority was last seen. No lease was granted after that.
    pub age: Duration,
    /// The duration of a lease.
    pub lease: Duration,
}

/// Returns the `continues` and `stops` lists of the status, as text for operators.
pub fn describe_impact(
    seen: &MajorityView,
    policies: &[PolicyShape],
) -> (Vec<String>, Vec<String>) {
    let mut continues = Vec::new();
    let mut stops = Vec::new();
    if seen.held {
        continues.push("changes of streams, nodes, partitions and settings are admitted".into());
        let owned: u64 = policies.iter().map(|shape| shape.partitions).sum();
        match policies.iter().map(|shape| shape.replaceable).sum::<u64>() {
            0 => {}
            all if all == owned => continues.push("owners that fail are replaced".into()),
            some => continues.push(format!(
                "owners that fail are replaced for {some} of {owned} partitions; the others \
                 have too few live replicas"
            )),
        }
    } else {
        let why = if seen.live < seen.needed {
            format!("{} of {} voters needed are live", seen.live, seen.needed)
        } else {
            "enough voters are live, but no change is admitted".into()
        };
        stops.push(format!(
            "create, alter, grow and delete streams; admit, drain and retire nodes; move \
             partitions; start the first consumer group of a stream ({why})"
        ));
    }
    for shape in policies {
        if shape.partitions > 0 {
            serving(seen, shape, &mut continues, &mut stops);
        }
        if shape.without_quorum > 0 {
            let partitions = shape.named(shape.without_quorum);
            stops.push(format!("appends to {partitions}: too few live replicas to acknowledge"));
        }
        if shape.without_owner > 0 {
            let until = match shape.policy {
                _ if seen.held => "until one is elected or back",
                Policy::SelfElect => {
                    "unless a successor has elected itself, which only its own node reports"
                }
                Policy::FailClosed | Policy::ServeSettled => {
                    "and none can be elected without the majority"
                }
            };
            let partitions = shape.named(shape.without_owner);
            stops.push(format!("appends to {partitions}: no live owner, {until}"));
        }
    }
    if !seen.held {
        continues.push("lists and status, answered by every process with their age".into());
    }
    (continues, stops)
}

/// Describes the partitions of one policy that have an owner.
fn serving(
    seen: &MajorityView,
    shape: &PolicyShape,
    continues: &mut Vec<String>,
    stops: &mut Vec<String>,
) {
    let partitions = shape.named(shape.partitions);
    if seen.held {
        continues.push(format!("appends and reads: {partitions}"));
        return;
    }
    let caveat =
        if seen.live == 0 { ", unless nodes have failed since the last voter did" } else { "" };
    match shape.policy {
        Policy::FailClosed => match seen.lease.checked_sub(seen.age) {
            Some(left) if !left.is_zero() => {
                let left = left.as_secs_f64();
                continues.push(format!(
                    "appends and reads: {partitions}, for {left:.1} s more at most: then their \
                     leases have ended; {CONSUMERS_TOO}"
                ));
            }
            _ => stops.push(format!(
                "appends and reads: {partitions}: their leases have ended; {CONSUMERS_TOO}"
            )),
        },
        Policy::ServeSettled => {
            continues.push(format!(
                "appends and committed reads: {partitions}{caveat}; {CONSUMERS_TOO}"
            ));
            stops.push(format!("replacing an owner that fails now: {partitions}"));
        }
        Policy::SelfElect => continues.push(format!(
            "appends and committed reads: {partitions}{caveat}; a successor takes over where an \
             owner fails; {CONSUMERS_TOO}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shape(policy: Policy, partitions: u64, without_owner: u64) -> PolicyShape {
        let names = vec!["a".to_owned(), "b".to_owned(), "c".to_owned()];
        let replaceable = partitions;
        PolicyShape {
            policy,
            streams: 5,
            names,
            partitions,
            without_quorum: 0,
            without_owner,
            replaceable,
        }
    }

    fn lost(age_ms: u64) -> MajorityView {
        let age = Duration::from_millis(age_ms);
        let lease = Duration::from_secs(4);
        MajorityView { held: false, live: 1, needed: 2, age, lease }
    }

    #[test]
    fn nothing_stops_with_a_majority_and_an_owner_for_every_partition() {
        let held = MajorityView { held: true, live: 3, ..lost(0) };

        let (continues, stops) = describe_impact(&held, &[shape(Policy::ServeSettled, 6, 0)]);

        assert!(continues.iter().any(|line| line.contains("6 partitions of a, b, c and 2 more")));
        assert_eq!(stops, Vec::<String>::new());
    }

    #[test]
    fn failover_is_claimed_only_for_replaceable_owners() {
        let held = MajorityView { held: true, live: 3, ..lost(0) };
        let told = |replaceable| {
            let shape = PolicyShape { replaceable, ..shape(Policy::ServeSettled, 6, 0) };
            describe_impact(&held, &[shape]).0.join("\n")
        };

        assert!(told(6).contains("owners that fail are replaced\n"), "{}", told(6));
        assert!(told(2).contains("replaced for 2 of 6 partitions"), "{}", told(2));
        assert!(!told(0).contains("replaced"), "{}", told(0));
    }

    #[test]
    fn partitions_without_an_owner_are_stopped_even_while_the_majority_is_held() {
        let held = MajorityView { held: true, live: 3, ..lost(0) };

        let (_, stops) = describe_impact(&held, &[shape(Policy::ServeSettled, 0, 1)]);

        assert_eq!(stops.len(), 1);
        assert!(stops[0].contains("1 partition of"), "{stops:?}");
    }

    #[test]
    fn fail_closed_streams_move_to_the_other_list_when_their_leases_end() {
        let shapes = [shape(Policy::FailClosed, 2, 0)];
        let is_fail_closed = |line: &String| line.contains("fail-closed");

        let (continues, stops) = describe_impact(&lost(1500), &shapes);
        assert!(continues.iter().any(|line| is_fail_closed(line) && line.contains("2.5 s")));
        assert!(!stops.iter().any(is_fail_closed));

        let (continues, stops) = describe_impact(&lost(4000), &shapes);
        assert!(!continues.iter().any(is_fail_closed));
        assert!(stops.iter().any(is_fail_closed));
    }

    #[test]
    fn a_lost_majority_names_policies_that_are_in_use_only() {
        let (continues, stops) = describe_impact(&lost(0), &[shape(Policy::SelfElect, 2, 0)]);

        let all = [continues, stops].concat().join("\n");
        assert!(all.contains("successor") && all.contains("1 of 2 voters needed"), "{all}");
        assert!(!all.contains("serve-settled") && !all.contains("fail-closed"), "{all}");
    }
}
