//! Makes an owner catch up its learners and report the following replicas to the metadata role
//! (`PROTOCOL.md` 21).

use std::time::Duration;

use palisade_engine::engine::Engine;
use palisade_sidecar::state::{self, GrantView};

use super::grants;
use super::node::Agent;

/// How often an owner checks its learners' progress.
const LOOK: Duration = Duration::from_millis(300);

impl Agent {
    /// Periodically updates the learners of every replicated partition granted to this node.
    pub(super) async fn bring_up(self, engine: Engine) {
        loop {
            self.runtime.sleep(LOOK).await;
            let granted = self.granted.borrow().clone();
            for grant in granted.iter().filter(|grant| grant.descriptor.replica_set.len() > 1) {
                self.name_learners(&engine, grant).await;
            }
        }
    }

    /// Sets the learners even if there are none, because the change may have been withdrawn.
    async fn name_learners(&self, engine: &Engine, grant: &GrantView) {
        let (id, epoch) = grants::id_and_epoch(grant);
        let copies = engine.gate().set_learners(id, epoch, grants::newcomers(grant)).await;
        let (Ok(copies), Some(_)) = (copies, &grant.joining) else { return };
        let following = copies.iter().filter(|copy| copy.is_following);
        let following = following.map(|copy| state::NodeId(copy.member.node.get())).collect();
        self.cluster.travel().await;
        if !self.node.is_cut.get() {
            self.cluster.metadata().follow(grant, following);
        }
    }
}
