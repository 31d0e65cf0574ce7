//! Lists the node's streams for recovered voters, which must create nothing in their place.

use std::collections::BTreeMap;

use palisade_engine::Engine;
use palisade_sidecar_metadata::state::{HeldStream, Inventory};
use uuid::Uuid;

pub(crate) fn parts(engine: &Engine) -> Vec<Inventory> {
    let mut streams = BTreeMap::new();
    for partition in engine.partitions() {
        let uuid = Uuid::from_u128(partition.id.stream.0);
        let new = || HeldStream { uuid, name: partition.name.stream.to_string(), index_last: 0 };
        let stream = streams.entry(uuid).or_insert_with(new);
        stream.index_last = stream.index_last.max(partition.id.index.0);
    }
    Inventory::parts(&Vec::from_iter(streams.into_values()))
}
