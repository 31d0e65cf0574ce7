//! Has an owner bring up the copies that are to become members, and tells the metadata who follows (`PROTOCOL.md` 21).

use std::time::Duration;

use palisade_engine::engine::Engine;
use palisade_sidecar::state::{self, GrantView};

use super::grants;
use super::node::Agent;

/// How often an owner looks how far they have come.
const LOOK: Duration = Duration::from_millis(300);

impl Agent {
    /// Looks after what this node is granted for as long as the run lasts.
    pub(super) async fn bring_up(self, engine: Engine) {
        loop {
            self.runtime.sleep(LOOK).await;
            let granted = self.granted.borrow().clone();
            for grant in granted.iter().filter(|grant| grant.descriptor.replica_set.len() > 1) {
                self.name_learners(&engine, grant).await;
            }
        }
    }

    /// Also where there are none: the change may have been taken back.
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
