//! Lists the replicas that lag behind the partitions which this engine owns.

use palisade_engine_format::id::PartitionId;
use palisade_engine_protocol::ReplicaLag;

use super::Engine;

impl Engine {
    /// Lists the out-of-sync replicas of the partitions that this node owns.
    ///
    /// A replica is in sync while it is connected and has synced everything that its owner had two
    /// seconds ago. Each shard samples this twice a second, and this call does not wait for a
    /// shard.
    #[must_use]
    pub fn lagging_replicas(&self) -> Vec<(PartitionId, ReplicaLag)> {
        self.shared.catalog(|catalog| {
            let owned = catalog.records().filter(|record| record.status.owned().is_some());
            let lagging = owned
                .flat_map(|record| record.status.lagging().into_iter().map(|lag| (record.id, lag)));
            lagging.collect()
        })
    }
}
