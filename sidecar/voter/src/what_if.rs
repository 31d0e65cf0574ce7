//! What-if analysis for `palisade explain` and `palisade can-stop`: the effect of losing some
//! voters and nodes. These are pure functions of one voter's metadata and quorum status.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{Node, Partition, PartitionId, Policy, Refusal, View, name};
use palisade_sidecar_metadata::status::{
    Fate, MajorityView, Outlook, QuorumStatus, ReplicaState, StreamOutlook, VoterStatus,
    describe_impact, partitions_of,
};

use crate::member::{ClusterHealth, VoterState, VoterStates};

/// The maximum age of metadata from which conclusions are drawn.
const AGE_MS_MAX: u64 = 5000;
/// The retry delay while a node's report is missing. Reports arrive about this often.
const REPORT_RETRY_AFTER_MS: u64 = 500;

/// Predicts what would continue and what would stop if these voters and nodes were lost now. It
/// uses only the metadata; `GET /v1/explain` also uses the nodes' reports on lag and disks.
///
/// # Errors
///
/// [`Refusal`]: a name is neither a voter nor a node.
pub fn explain(view: &View, quorum: &QuorumStatus, lost: &[String]) -> Result<Outlook, Refusal> {
    explain_by(view, quorum, lost, |id, _, node| view.serves(node, id))
}

/// Like [`explain`], but does not rely on replicas that are stalled or persistently behind.
///
/// # Errors
///
/// As for [`explain`].
pub fn explain_now(
    health: &ClusterHealth,
    quorum: &QuorumStatus,
    lost: &[String],
) -> Result<Outlook, Refusal> {
    explain_by(health.view(), quorum, lost, |id, it, node| health.is_sound(id, it, node))
}

fn explain_by(
    view: &View,
    quorum: &QuorumStatus,
    lost: &[String],
    is_sound: impl Fn(PartitionId, &Partition, NodeId) -> bool,
) -> Result<Outlook, Refusal> {
    for name in lost {
        let is_voter = quorum.voters.iter().any(|voter| voter.name == *name);
        if !is_voter && nodes_named(view, name).next().is_none() {
            return Err(Refusal::NodeNotFound { name: name::shorten(name) });
        }
    }
    let is_lost = |voter| lost.iter().any(|name| is_voter_named(view, voter, name));
    let voters = quorum.voters.iter().filter(|voter| !voter.learner);
    let live = voters.filter(|voter| voter.live && !is_lost(*voter)).count();
    let needed = quorum.majority.needed;
    let majority_held = live >= needed;
    let nodes_lost: BTreeSet<NodeId> =
        lost.iter().flat_map(|name| nodes_named(view, name)).map(|node| node.id).collect();
    let mut fates: BTreeMap<uuid::Uuid, BTreeMap<Fate, u32>> = BTreeMap::new();
    for (id, stream, partition) in view.partitions() {
        let serves = |node| is_sound(id, partition, node) && !nodes_lost.contains(&node);
        let needed = view.replicas_needed(id, stream, partition);
        let fate = fate(partition, needed, stream.policy, serves, majority_held);
        *fates.entry(id.stream).or_default().entry(fate).or_default() += 1;
    }
    let streams = view.streams().map(|stream| StreamOutlook {
        stream: stream.name.clone(),
        policy: stream.policy,
        partitions: fates.remove(&stream.uuid).unwrap_or_default(),
    });
    let mut streams: Vec<_> = streams.collect();
    streams.sort_by(|a, b| a.stream.cmp(&b.stream));
    let seen = MajorityView {
        held: majority_held,
        live,
        needed,
        age: Duration::from_millis(quorum.age_ms),
        lease: Duration::ZERO,
    };
    let (mut continues, mut stops) = describe_impact(&seen, &[]);
    describe_effects(&streams, &mut continues, &mut stops);
    let lost = lost.to_vec();
    let age_ms = quorum.age_ms;
    Ok(Outlook { lost, majority_held, live, needed, continues, stops, streams, age_ms })
}

/// Adds one line for each effect to `continues` or `stops`.
fn describe_effects(
    streams: &[StreamOutlook],
    continues: &mut Vec<String>,
    stops: &mut Vec<String>,
) {
    let mut by_fate: BTreeMap<Fate, (u64, Vec<String>)> = BTreeMap::new();
    for stream in streams {
        for (fate, partitions) in &stream.partitions {
            let (sum, names) = by_fate.entry(*fate).or_default();
            *sum += u64::from(*partitions);
            names.push(stream.stream.clone());
        }
    }
    for (fate, (partitions, names)) in by_fate {
        let (list, how) = match fate {
            Fate::GoesOn => (&mut *continues, ""),
            Fate::Moves => (&mut *continues, ", where another replica becomes the owner"),
            Fate::ElectsItself => (&mut *continues, ", where a replica elects itself"),
            Fate::UntilLeaseEnds => (&mut *stops, ", as soon as their leases end"),
            Fate::Waits => (&mut *stops, ": no new owner can be elected without the majority"),
            Fate::Stops => (&mut *stops, ": too few of their replicas are left"),
        };
        let partitions = partitions_of(partitions, &names, names.len() as u64);
        list.push(format!("appends to {partitions}{how}"));
    }
}

/// Returns the effect on one partition (`docs/OPERATIONS.md`, "When the majority is lost").
/// `serves` says whether a node's replica is available.
fn fate(
    partition: &Partition,
    needed: usize,
    policy: Policy,
    serves: impl Fn(NodeId) -> bool,
    majority_held: bool,
) -> Fate {
    let set = &partition.descriptor.replica_set;
    let live = set.iter().filter(|(node, _)| serves(*node)).count();
    let acknowledge = usize::from(partition.descriptor.ack_quorum);
    let can_elect = live >= needed && partition.can_seal_previous_sets(&serves);
    if partition.owner().is_some_and(&serves) {
        return match (live >= acknowledge, majority_held, policy) {
            (false, true, _) if can_elect => Fate::GoesOn,
            (false, _, _) => Fate::Stops,
            (true, false, Policy::FailClosed) => Fate::UntilLeaseEnds,
            (true, _, _) => Fate::GoesOn,
        };
    }
    match (can_elect, majority_held, policy) {
        (false, _, _) => Fate::Stops,
        (true, true, _) => Fate::Moves,
        (true, false, Policy::SelfElect) if live >= partition.replicas_to_elect() => {
            Fate::ElectsItself
        }
        (true, false, _) => Fate::Waits,
    }
}

/// Why a voter or node cannot stop now.
#[derive(Debug)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub struct Objection {
    pub refusal: Refusal,
    /// Descriptions of the named partition's replicas that are not in sync.
    faulty: Vec<String>,
}

impl From<Refusal> for Objection {
    fn from(refusal: Refusal) -> Objection {
        Objection { refusal, faulty: Vec::new() }
    }
}

impl fmt::Display for Objection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.faulty.as_slice() {
            [] => self.refusal.fmt(f),
            faulty => write!(f, "{}; not counted on: {}", self.refusal, faulty.join(", ")),
        }
    }
}

impl Objection {
    /// Returns the retry delay, which is zero unless only a node's report is missing.
    pub fn retry_after_ms(&self) -> u64 {
        let lacks_report =
            matches!(self.refusal, Refusal::CannotKnow { .. }) && !self.faulty.is_empty();
        if lacks_report { REPORT_RETRY_AFTER_MS } else { 0 }
    }
}

/// Checks whether a voter or node can be stopped temporarily without making anything unavailable.
/// It uses only the metadata. `AdminClient::can_stop` also uses the nodes' reports on lag and
/// disks, so call that before you stop a node.
///
/// # Errors
///
/// [`Refusal`]: something would become unavailable, or this voter cannot tell.
pub fn can_stop(view: &View, quorum: &QuorumStatus, name: &str) -> Result<(), Refusal> {
    may_stop_voter(view, quorum, name)?;
    let stopped = first_stopped(view, name, |id, _, node| view.serves(node, id));
    stopped.map_or(Ok(()), |stopped| Err(stopped.refusal(name)))
}

/// Like [`can_stop`], but relies only on replicas that are known to be in sync.
///
/// # Errors
///
/// [`Objection`]: something would become unavailable, or this voter cannot tell.
pub fn can_stop_now(
    health: &ClusterHealth,
    quorum: &QuorumStatus,
    name: &str,
) -> Result<(), Objection> {
    may_stop_voter(health.view(), quorum, name)?;
    may_stop_node(health, name)
}

/// Checks that the name is known and the metadata current, and that a voter of that name may stop.
fn may_stop_voter(view: &View, quorum: &QuorumStatus, name: &str) -> Result<(), Refusal> {
    let mut voters =
        quorum.voters.iter().filter(|it| !it.learner && is_voter_named(view, it, name)).peekable();
    if nodes_named(view, name).next().is_none() && voters.peek().is_none() {
        return Err(Refusal::NodeNotFound { name: name::shorten(name) });
    }
    if !quorum.majority.held {
        let what = "what would continue: this voter sees no majority".to_owned();
        return Err(Refusal::CannotKnow { what });
    }
    if quorum.age_ms > AGE_MS_MAX {
        let what =
            format!("what would continue: this voter's metadata is {} ms old", quorum.age_ms);
        return Err(Refusal::CannotKnow { what });
    }
    let mut states = voter_states(quorum);
    for voter in voters {
        states.may_stop(&voter.name)?;
        states.0.iter_mut().filter(|it| it.name == voter.name).for_each(|it| it.live = Some(false));
    }
    Ok(())
}

fn voter_states(quorum: &QuorumStatus) -> VoterStates {
    let voters = quorum.voters.iter().filter(|voter| !voter.learner);
    let voter = |voter: &VoterStatus| VoterState {
        name: voter.name.clone(),
        live: (voter.live || voter.last_contact_ms.is_some()).then_some(voter.live),
        applied_index: voter.applied_index,
        in_maintenance: voter.in_maintenance,
    };
    VoterStates(voters.map(voter).collect())
}

/// Returns the node with this name, or else the nodes of the host with this name.
fn nodes_named<'v>(view: &'v View, name: &'v str) -> impl Iterator<Item = &'v Node> {
    let is_host = view.node_by_name(name).is_none() && !name.is_empty();
    view.nodes().filter(move |it| it.name == name || (is_host && view.host(it.id) == Some(name)))
}

/// A voter is on a host if it has the name of the host or of one of its nodes, or if the host is
/// its failure domain.
fn is_voter_named(view: &View, voter: &VoterStatus, name: &str) -> bool {
    let is_beside = |node: &Node| {
        node.name == voter.name || (node.name != name && voter.failure_domain == name)
    };
    voter.name == name || nodes_named(view, name).any(is_beside)
}

/// A node may stop if each of its partitions can continue or fail over with in-sync replicas.
pub(crate) fn may_stop_node(health: &ClusterHealth, name: &str) -> Result<(), Objection> {
    let stopped_with = |states: &[ReplicaState]| {
        first_stopped(health.view(), name, |id, it, node| {
            states.contains(&health.state(id, it, node))
        })
    };
    let Some(unsure) = stopped_with(&[ReplicaState::InSync]) else { return Ok(()) };
    let (refusal, stopped) = match stopped_with(&[ReplicaState::InSync, ReplicaState::Unknown]) {
        Some(stopped) => (stopped.refusal(name), stopped),
        None => {
            let what = format!(
                "whether {} would continue without {name:?}: a node has sent no current \
                 report on it",
                unsure.name
            );
            (Refusal::CannotKnow { what }, unsure)
        }
    };
    let replicas = health.replicas(stopped.id, stopped.partition).into_iter();
    let faulty = replicas.filter(|it| it.node != name && it.state != ReplicaState::InSync);
    Err(Objection { refusal, faulty: faulty.map(|replica| replica.to_string()).collect() })
}

/// The first partition that would stop with a node, and how many would.
struct Stopped<'v> {
    id: PartitionId,
    name: String,
    partition: &'v Partition,
    count: u64,
}

impl Stopped<'_> {
    fn refusal(&self, node: &str) -> Refusal {
        let first = self.name.clone();
        Refusal::StopsPartitions { name: node.to_owned(), partitions: self.count, first }
    }
}

/// Finds the partitions that would stop with the node `name`, assuming that the majority is held
/// and that only `counted_on` replicas are available. Ignores partitions that the metadata already
/// shows as stopped.
fn first_stopped<'v>(
    view: &'v View,
    name: &str,
    counted_on: impl Fn(PartitionId, &Partition, NodeId) -> bool,
) -> Option<Stopped<'v>> {
    let stopping: BTreeSet<_> = nodes_named(view, name).map(|node| node.id).collect();
    let mut stopped = view.partitions().filter(|(id, stream, partition)| {
        let serves = |node| view.serves(node, *id);
        let will_serve = |node| !stopping.contains(&node) && counted_on(*id, partition, node);
        let needed = view.replicas_needed(*id, stream, partition);
        stopping.iter().any(|node| partition.has_replica(*node) && serves(*node))
            && fate(partition, needed, stream.policy, serves, true) != Fate::Stops
            && fate(partition, needed, stream.policy, will_serve, true) == Fate::Stops
    });
    let (id, stream, partition) = stopped.next()?;
    let name = format!("{}/{}", stream.name, id.index);
    Some(Stopped { id, name, partition, count: 1 + stopped.count() as u64 })
}

#[cfg(test)]
mod tests {
    use palisade_engine::Epoch;
    use palisade_engine::id::StorageId;
    use palisade_sidecar_metadata::state::Descriptor;

    use super::*;

    fn partition(nodes: &[u32], ack_quorum: u8, owner: u32) -> Partition {
        let replica_set = nodes.iter().map(|id| (NodeId::of(*id), StorageId(0)));
        Partition {
            descriptor: Descriptor {
                term: 1,
                replica_set: replica_set.collect(),
                ack_quorum,
                seal_sets: vec![],
                policy: Policy::ServeSettled,
                loss_generation: 0,
                successors: vec![],
            },
            epoch: Epoch::named(1, NodeId::of(owner)),
            incarnation: 1,
            version: 1,
            history: std::collections::VecDeque::new(),
            is_settled: true,
            start: None,
            deposed: None,
            wanted: None,
            must_ask: None,
            preferred: None,
            joining: None,
        }
    }

    #[test]
    fn stream_that_loses_its_only_node_is_listed_as_stopping() {
        let stream = |name: &str, fate| StreamOutlook {
            stream: name.to_owned(),
            policy: Policy::ServeSettled,
            partitions: BTreeMap::from([(fate, 2)]),
        };
        let mut continues = Vec::new();
        let mut stops = Vec::new();

        let streams = [stream("orders", Fate::Stops), stream("payments", Fate::Moves)];
        describe_effects(&streams, &mut continues, &mut stops);

        assert_eq!(
            stops,
            ["appends to 2 partitions of orders: too few of their replicas are left"]
        );
        assert!(continues.len() == 1 && continues[0].contains("payments"), "{continues:?}");
    }

    #[test]
    fn effects_match_the_table_of_policies() {
        use Fate::{ElectsItself, GoesOn, Moves, Stops, UntilLeaseEnds, Waits};
        let three = partition(&[1, 2, 3], 2, 1);
        let single = partition(&[1], 1, 1);
        // Each row: the partition, the lost nodes, and for each policy the effect with and without
        // the majority.
        let table = [
            (&three, vec![], [(GoesOn, UntilLeaseEnds), (GoesOn, GoesOn), (GoesOn, GoesOn)]),
            (&three, vec![2], [(GoesOn, UntilLeaseEnds), (GoesOn, GoesOn), (GoesOn, GoesOn)]),
            (&three, vec![1], [(Moves, Waits), (Moves, Waits), (Moves, ElectsItself)]),
            (&three, vec![2, 3], [(Stops, Stops); 3]),
            (&three, vec![1, 2], [(Stops, Stops); 3]),
            (&single, vec![1], [(Stops, Stops); 3]),
        ];
        let policies = [Policy::FailClosed, Policy::ServeSettled, Policy::SelfElect];
        for (partition, gone, expected) in table {
            let gone: BTreeSet<_> = gone.into_iter().map(NodeId::of).collect();
            let serves = |node| !gone.contains(&node);
            for (policy, (held, lost)) in policies.into_iter().zip(expected) {
                assert_eq!(fate(partition, 2, policy, serves, true), held, "{policy:?} {gone:?}");
                assert_eq!(fate(partition, 2, policy, serves, false), lost, "{policy:?} {gone:?}");
            }
        }
    }

    #[test]
    fn sole_replica_is_needed_until_its_larger_set_has_settled() {
        let mut grown = partition(&[1, 2, 3], 2, 1);
        grown.descriptor.seal_sets = partition(&[1], 1, 1).open_sets();

        let fates = [false, true].map(|is_settled| {
            grown.is_settled = is_settled;
            fate(&grown, 2, Policy::ServeSettled, |node| node != NodeId::of(1), true)
        });

        assert_eq!(fates, [Fate::Stops, Fate::Moves]);
    }
}
