//! Sums up the self-elected epochs of this node for a report. No I/O.

use std::collections::BTreeMap;

use palisade_engine::id::{Epoch, PartitionId};
use palisade_sidecar_metadata::wire::session::health::{
    LISTED_SUCCESSIONS_MAX, SUCCEEDED_PARTITIONS_MAX, Succession,
};
use uuid::Uuid;

pub(super) fn list(served: &[(PartitionId, Epoch)]) -> Vec<Succession> {
    let mut groups: BTreeMap<_, Vec<u32>> = BTreeMap::new();
    for (id, epoch) in served.iter().take(SUCCEEDED_PARTITIONS_MAX) {
        groups.entry((id.stream.0, epoch.packed())).or_default().push(id.index.0);
    }
    let succession =
        |((stream, epoch), indexes)| Succession { stream: Uuid::from_u128(stream), epoch, indexes };
    groups.into_iter().take(LISTED_SUCCESSIONS_MAX).map(succession).collect()
}
