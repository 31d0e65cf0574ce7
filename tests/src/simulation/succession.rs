//! Has a node elect itself when it hears nothing of the metadata and takes the owner for gone.
//!
//! Hastier than the agent that ships, in no order, and sometimes wrong about the owner: safety must depend on none of that
//! (`PROTOCOL.md` 23).

use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::engine::{Engine, PartitionStatus};

use super::history::NodeRun;
use super::node::Agent;

/// After so long without a renewal the majority is taken for lost.
const LOST_AFTER: Duration = Duration::from_secs(1);

/// What passes between two looks, in milliseconds.
const BETWEEN_LOOKS_MS: Range<u64> = 50..700;

/// An owner that serves is taken for gone at one look of so many.
const MISTAKEN_ONE_OF: u32 = 12;

impl Agent {
    /// Looks for partitions to take over for as long as the run lasts.
    pub(super) async fn succeed(self, run: NodeRun, engine: Engine) {
        loop {
            let pause = Duration::from_millis(self.cluster.random().u64(BETWEEN_LOOKS_MS));
            self.runtime.sleep(pause).await;
            if self.cluster.now() < self.renewed.get() + LOST_AFTER {
                continue;
            }
            let mut vacant = engine.partitions();
            vacant.retain(|copy| self.is_vacant(run, copy));
            join_all(vacant.iter().map(|copy| self.stand(run, &engine, copy))).await;
        }
    }

    fn is_vacant(&self, run: NodeRun, copy: &PartitionStatus) -> bool {
        let is_successor = copy.successors.iter().any(|node| node.get() == run.node);
        if !is_successor || copy.owned.is_some() || copy.stopped.is_some() {
            return false;
        }
        let awake = self.cluster.nodes.iter().filter(|node| !node.is_paused.get());
        let mut owned =
            awake.filter_map(|node| node.running()?.engine.partition(&copy.id)?.epoch());
        !owned.any(|epoch| epoch >= copy.promised)
            || self.cluster.random().u32(..MISTAKEN_ONE_OF) == 0
    }

    async fn stand(&self, run: NodeRun, engine: &Engine, copy: &PartitionStatus) {
        let log = self.cluster.log_of(&copy.id).expect("whatever has successors was admitted");
        self.cluster.happened(match engine.gate().self_elect(copy.id).await {
            Ok(taken) => format!("{run} elects itself for {log} in {}", taken.epoch),
            Err(error) => format!("{run} stands for {log} in vain: {error}"),
        });
    }
}
