//! The checks of `palisade doctor` on how many replicas the partitions have, and where. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use palisade_sidecar_metadata::state::View;
use palisade_sidecar_metadata::status::Finding;
use palisade_sidecar_metadata::wire::routes::OutOfSync;

use super::tolerance::Calculator;
use crate::controller::mass_outage;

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
        let weakness = match calculator.of_partition(id, stream, partition) {
            _ if view.replication(id, stream).is_some_and(|it| members < it.replicas.into()) => {
                MISSING
            }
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

/// Says why the replicas of gone nodes will not be rebuilt. `short_of_space` names a live node.
pub(super) fn check_rebuild(view: &View, short_of_space: Option<&str>) -> Option<Finding> {
    view.replicas_replace_after()?;
    view.lasting_nodes().find(|node| node.gone && view.replica_count(node.id) > 0)?;
    let (why, advice) = match mass_outage(view) {
        Some((gone, all)) => (
            format!("while {gone} of {all} hosts have one"),
            "start the nodes again, or give one up with `palisade node drain NODE --replicas`",
        ),
        None => {
            (format!("on {}, which lacks disk space", short_of_space?), "free space, or add a node")
        }
    };
    let what = format!("the replicas of gone nodes are not rebuilt {why}");
    Some(Finding::new("rebuild_paused", what, advice))
}
