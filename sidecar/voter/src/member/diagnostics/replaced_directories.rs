//! Findings about nodes that came back with a restored or an empty data directory. No I/O.

use std::collections::BTreeMap;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{Partition, ReplicaSet, View};
use palisade_sidecar_metadata::status::Finding;

/// The number of partitions that a finding lists by name.
const NAMED_MAX: usize = 5;

/// Reports each node whose new directory has not yet joined all its replica sets.
pub(crate) fn check(view: &View) -> Vec<Finding> {
    let mut affected: BTreeMap<(bool, NodeId), Vec<String>> = BTreeMap::new();
    for (id, stream, partition) in view.partitions() {
        let members = partition.descriptor.replica_set.iter();
        for (node, _) in members.filter(|member| !view.is_present(**member)) {
            let names = affected.entry((can_be_sealed(view, partition), *node)).or_default();
            names.push(format!("{}/{}", stream.name, id.index));
        }
    }
    let finding = |((can_rejoin, node), names): ((bool, NodeId), Vec<String>)| {
        if can_rejoin {
            rejoining(&view.node_name(node), &names)
        } else {
            needs_recovery(&view.node_name(node), &names)
        }
    };
    affected.into_iter().map(finding).collect()
}

/// Returns whether the remaining directories can still elect an owner once their nodes are all up.
fn can_be_sealed(view: &View, partition: &Partition) -> bool {
    partition.open_sets().iter().all(|(set, ack_quorum): &ReplicaSet| {
        let present = set.iter().filter(|member| view.is_present(**member)).count();
        present + usize::from(*ack_quorum) > set.len()
    })
}

fn rejoining(node: &str, partitions: &[String]) -> Finding {
    Finding {
        code: "directory_replaced".to_owned(),
        what: format!(
            "{node} has a restored or empty data directory; its replicas of {} count for no \
             acknowledgement and no election until they have caught up",
            listed(partitions)
        ),
        advice: "keep the other replicas running, and start those that are down; the node catches \
                 up by itself"
            .to_owned(),
    }
}

fn needs_recovery(node: &str, partitions: &[String]) -> Finding {
    Finding {
        code: "recovery_needed".to_owned(),
        what: format!(
            "{node} has a restored or empty data directory, and too few intact replicas of {} are \
             left to elect an owner; acknowledged records may be lost",
            listed(partitions)
        ),
        advice: format!(
            "start {node} on its original directory if that still exists; otherwise accept the \
             loss with `palisade partition recover`, from the replica that has the most records"
        ),
    }
}

fn listed(partitions: &[String]) -> String {
    let named = partitions[..partitions.len().min(NAMED_MAX)].join(", ");
    match partitions.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
