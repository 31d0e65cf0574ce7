//! Compares two states of the metadata, for an operator who is about to restore one of them.

use std::collections::{BTreeMap, BTreeSet};

use palisade_sidecar_metadata::state::View;
use serde::{Deserialize, Serialize};

/// One item that differs between two states of the metadata.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Difference {
    /// The item, such as `stream orders`, `node n1` or `setting canary.interval`.
    pub what: String,
    /// The item's description in the first state, or `None` if it is absent there.
    pub first: Option<String>,
    /// The item's description in the second state, or `None` if it is absent there.
    pub second: Option<String>,
}

/// Lists the differences in lineage, streams, nodes and settings between two states.
#[must_use]
pub fn differences(first: &View, second: &View) -> Vec<Difference> {
    let first = described(first);
    let second = described(second);
    let keys: BTreeSet<_> = first.keys().chain(second.keys()).collect();
    let compared = keys.into_iter().filter_map(|key| {
        let first = first.get(key).cloned();
        let second = second.get(key).cloned();
        (first != second).then(|| Difference { what: key.clone(), first, second })
    });
    compared.collect()
}

/// Describes every user-visible item of a view, by name.
fn described(view: &View) -> BTreeMap<String, String> {
    let mut described = BTreeMap::new();
    described.insert("lineage".to_owned(), view.lineage.to_string());
    for stream in view.streams() {
        let text = format!(
            "{} partitions, {} replicas, ack-quorum {}, {:?}, {:?}, {}",
            stream.partitions.len(),
            stream.replicas,
            stream.ack_quorum,
            stream.policy,
            stream.settings,
            stream.uuid
        );
        described.insert(format!("stream {}", stream.name), text);
    }
    for node in view.nodes() {
        let text = format!("{} at {}, rack {:?}", node.id, node.data_address, node.rack);
        described.insert(format!("node {}", node.name), text);
    }
    for (key, entry) in view.config() {
        described.insert(format!("setting {key}"), entry.value.clone());
    }
    described
}
