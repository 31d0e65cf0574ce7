//! Makes a node self-elect when it cannot reach the metadata role and believes that the owner is
//! gone.
//!
//! It acts sooner than the production agent, ignores the order of successors, and is sometimes
//! wrong about the owner. Safety must not depend on any of these (PROTOCOL rule 23).

use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::Engine;
use palisade_engine::status::PartitionStatus;

use super::history::NodeRun;
use super::node::Agent;

/// After this long without a renewal, the node assumes that the majority is lost.
const LOST_AFTER: Duration = Duration::from_secs(1);

/// The time between two checks, in milliseconds.
const CHECK_INTERVAL_MS: Range<u64> = 50..700;

/// One in this many checks mistakes a serving owner for gone.
const MISTAKEN_ONE_OF: u32 = 12;

impl Agent {
    /// Periodically looks for ownerless partitions and self-elects for them.
    pub(super) async fn run_self_elections(self, run: NodeRun, engine: Engine) {
        loop {
            let pause = Duration::from_millis(self.cluster.random().u64(CHECK_INTERVAL_MS));
            self.runtime.sleep(pause).await;
            if self.cluster.now() < self.renewed.get() + LOST_AFTER {
                continue;
            }
            let mut vacant = engine.partitions();
            vacant.retain(|replica| self.is_vacant(run, replica));
            join_all(vacant.iter().map(|replica| self.self_elect(run, &engine, replica))).await;
        }
    }

    fn is_vacant(&self, run: NodeRun, replica: &PartitionStatus) -> bool {
        let is_successor = replica.successors.iter().any(|node| node.get() == run.node);
        if !is_successor || replica.owned.is_some() || replica.stopped.is_some() {
            return false;
        }
        let awake = self.cluster.nodes.iter().filter(|node| !node.is_paused.get());
        let mut owned =
            awake.filter_map(|node| node.running()?.engine.partition(&replica.id)?.epoch());
        !owned.any(|epoch| epoch >= replica.promised)
            || self.cluster.random().u32(..MISTAKEN_ONE_OF) == 0
    }

    async fn self_elect(&self, run: NodeRun, engine: &Engine, replica: &PartitionStatus) {
        let log = self
            .cluster
            .log_of(&replica.id)
            .expect("a partition with successors exists in the metadata");
        self.cluster.note_text(match engine.gate().self_elect(replica.id).await {
            Ok(taken) => format!("{run} elects itself for {log} in {}", taken.epoch),
            Err(error) => format!("{run} fails to self-elect for {log}: {error}"),
        });
    }
}
