//! Makes an owner catch up its learners and report the following replicas to the metadata role
//! (PROTOCOL rule 21).

use std::time::Duration;

use palisade_engine::Engine;
use palisade_sidecar_metadata::state;
use palisade_sidecar_metadata::state::GrantView;

use super::grants;
use super::node::Agent;

/// How often an owner checks its learners' progress.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

impl Agent {
    /// Periodically updates the learners of every replicated partition granted to this node.
    pub(super) async fn manage_learners(self, engine: Engine) {
        loop {
            self.runtime.sleep(POLL_INTERVAL).await;
            let granted = self.granted.borrow().clone();
            for grant in granted.iter().filter(|grant| grant.descriptor.replica_set.len() > 1) {
                self.update_learners(&engine, grant).await;
            }
        }
    }

    /// Sets the learners even if there are none, because the change may have been withdrawn.
    async fn update_learners(&self, engine: &Engine, grant: &GrantView) {
        let (id, epoch) = grants::id_and_epoch(grant);
        let replicas = engine.gate().set_learners(id, epoch, grants::learners(grant)).await;
        let (Ok(replicas), Some(_)) = (replicas, &grant.joining) else { return };
        let following = replicas.iter().filter(|replica| replica.is_following);
        let following = following.map(|replica| state::NodeId(replica.member.node.get())).collect();
        self.cluster.network_delay().await;
        if !self.node.is_partitioned.get() {
            self.cluster.metadata().follow(grant, following);
        }
    }
}
