//! The checks of `palisade doctor` on how many replicas the partitions have, and where. No I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{Duty, View};
use palisade_sidecar_metadata::status::Finding;
use palisade_sidecar_metadata::wire::routes::OutOfSync;

use super::tolerance::Calculator;
use crate::controller::{Conditions, mass_outage};

/// With fewer racks, one of them always holds a quorum.
const RACKS_MIN: usize = 3;

/// A code, a description of the partitions, and advice.
type Weakness = (&'static str, &'static str, &'static str);

const MISSING: Weakness = (
    "replicas_missing",
    "have fewer replicas than their stream declares",
    "they are added by themselves, on live nodes of other hosts that have disk space; a failed \
     member is first awaited for `replicas.replace`",
);
const ON_ONE_DISK: Weakness = (
    "replicas_missing",
    "acknowledge on one disk, because their other replicas have not been added yet",
    MISSING.2,
);
const FRAGILE: Weakness = (
    "no_failure_tolerated",
    "need all of their replicas, and stop if any fails",
    "`palisade stream set` raises --replicas, lowers --ack-quorum or allows --min-replicas",
);
const ON_ONE_HOST: Weakness = (
    "host_holds_quorum",
    "stop if one host fails",
    "their replicas move by themselves once another host has a node with disk space",
);
const IN_ONE_RACK: Weakness = (
    "rack_holds_quorum",
    "stop if one rack fails",
    "`palisade rebalance` spreads their replicas over the racks; an even number of replicas may \
     need a further rack",
);

pub(super) fn examine(view: &View) -> Vec<Finding> {
    let racks: BTreeSet<_> = view.lasting_nodes().map(|node| &node.rack).collect();
    // Replicas that are out of sync have their own findings.
    let mut calculator = Calculator::new(view, OutOfSync::default());
    let mut found = BTreeMap::new();
    for (id, stream, partition) in view.partitions() {
        let members = partition.descriptor.replica_set.len();
        let ack_quorum = partition.descriptor.ack_quorum;
        let wanted = view.replication(id, stream).filter(|wanted| members < wanted.replicas.into());
        let weakness = match calculator.of_partition(id, stream, partition) {
            _ if ack_quorum == 1 && wanted.is_some_and(|wanted| wanted.min_replicas > 1) => {
                ON_ONE_DISK
            }
            _ if wanted.is_some() => MISSING,
            // The weakness of a previous set ends by itself.
            _ if partition.previous_sets().next().is_some() => continue,
            [0, ..] if members > 1 && members == usize::from(ack_quorum) => FRAGILE,
            [0, ..] => continue,
            [_, 0, _] => ON_ONE_HOST,
            [.., 0] if racks.len() >= RACKS_MIN => IN_ONE_RACK,
            _ => continue,
        };
        found.entry(weakness).or_insert((0, &stream.name, id.index)).0 += 1;
    }
    let found = found.into_iter().map(|((code, which, advice), (count, stream, index))| {
        let what = format!("partitions that {which}: {count}; the first is {stream}/{index}");
        Finding::new(code, what, advice)
    });
    found.collect()
}

/// Finds a replica of a gone node for which no other node has room, and returns the emptiest of
/// those nodes.
fn find_too_full(view: &View, conditions: &Conditions) -> Option<NodeId> {
    let capacity = &conditions.capacity;
    let serving = view.lasting_nodes().filter(|node| !node.gone && node.duty == Duty::Serving);
    let mut by_room: Vec<_> = serving.map(|node| node.id).collect();
    by_room.sort_by_key(|node| Reverse(capacity.room_bytes(*node)));
    let is_gone = |node| view.node(node).is_some_and(|it| it.gone);
    view.partitions().find_map(|(id, _, partition)| {
        let has_lost_one = partition.descriptor.replica_set.iter().any(|it| is_gone(it.0));
        if !has_lost_one || partition.joining.is_some() {
            return None;
        }
        let emptiest = *by_room.iter().find(|node| !partition.has_replica(**node))?;
        (capacity.replica_bytes(id, partition) > capacity.room_bytes(emptiest)).then_some(emptiest)
    })
}

/// Says why the replicas of gone nodes will not be rebuilt.
pub(super) fn check_rebuild(view: &View, conditions: &Conditions) -> Option<Finding> {
    view.replicas_replace_after()?;
    view.lasting_nodes().find(|node| node.gone && view.replica_count(node.id) > 0)?;
    let (why, advice) = match mass_outage(view) {
        Some((gone, all)) => (
            format!("while {gone} of {all} hosts have one"),
            "start the nodes again, or give one up with `palisade node drain NODE --replicas`",
        ),
        None => {
            let short = conditions.short_of_space.first().copied();
            let node = view.node_name(short.or_else(|| find_too_full(view, conditions))?);
            (format!("on {node}, which lacks disk space"), "free space, or add a node")
        }
    };
    let what = format!("the replicas of gone nodes are not rebuilt {why}");
    Some(Finding::new("rebuild_paused", what, advice))
}
