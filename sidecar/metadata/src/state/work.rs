//! Background work that continues after its change has committed, and its progress. There is no
//! task list: the current leader derives the remaining work from the metadata.

use palisade_engine::id::NodeId;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::command::Command;
use super::copies::Kept;
use super::id::PartitionId;
use super::node::Duty;
use super::outcome::Operation;
use super::view::View;

/// The background work that a change starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Work {
    /// A node hands over its partitions, or all its replicas.
    Leave {
        /// The node.
        node: NodeId,
        /// The duty that the node was given.
        duty: Duty,
        /// The number of partitions or replicas to move at the start.
        all: u32,
    },
    /// A partition changes its owner.
    HandOver {
        /// The partition.
        partition: PartitionId,
        /// The intended owner.
        to: NodeId,
    },
    /// A partition changes its replica set.
    Replace {
        /// The partition.
        partition: PartitionId,
        /// The target replica set.
        replicas: Vec<NodeId>,
    },
}

/// The progress of an operation's background work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The state of the work.
    pub stage: Stage,
    /// The number of partitions or replicas still to move.
    pub left: u32,
    /// The total number to move.
    pub all: u32,
}

/// The state of an operation's background work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// The work is in progress and needs no further action.
    UnderWay,
    /// The work is complete.
    Finished,
    /// A later change has superseded the work.
    Replaced,
}

impl View {
    /// Returns the background work of a command that has just been applied.
    pub(super) fn work_of(&self, command: &Command) -> Option<Work> {
        match command {
            Command::SetDuty { node, duty: duty @ (Duty::Drained | Duty::Emptying), .. } => {
                let all = self.left_to_move(*node, *duty);
                Some(Work::Leave { node: *node, duty: *duty, all })
            }
            Command::HandOver { partition, to, .. } => {
                Some(Work::HandOver { partition: *partition, to: *to })
            }
            Command::ChangeReplicas { partition, replicas, .. } => {
                Some(Work::Replace { partition: *partition, replicas: replicas.clone() })
            }
            _ => None,
        }
    }

    /// Returns the progress of an operation, or `None` if it started no background work.
    #[must_use]
    pub fn progress(&self, operation: &Operation) -> Option<Progress> {
        Some(match operation.work.as_ref()? {
            Work::Leave { node, duty, all } => {
                let now = self.node(*node)?.duty;
                let left = self.left_to_move(*node, *duty);
                // Emptying or retiring a node includes draining it.
                let is_in_force = now == *duty || matches!(now, Duty::Emptying | Duty::Retired);
                let stage = match left {
                    _ if !is_in_force => Stage::Replaced,
                    0 => Stage::Finished,
                    _ => Stage::UnderWay,
                };
                Progress { stage, left, all: left.max(*all) }
            }
            Work::HandOver { partition, to } => of_one(self.handed_over(*partition, *to)),
            Work::Replace { partition, replicas } => of_one(self.replaced(*partition, replicas)),
        })
    }

    /// Returns the streams whose replicas the nodes have to delete because of the log entry at
    /// `index`. It reads every tombstone.
    #[must_use]
    pub fn deleted_at(&self, index: u64) -> Vec<Uuid> {
        let deleted = self.deleted.iter().filter(|(_, deleted_at)| **deleted_at == index);
        deleted.map(|(stream, _)| *stream).collect()
    }

    /// Returns the partitions that block a drain operation; see [`kept_by`](Self::kept_by).
    #[must_use]
    pub fn kept_in(&self, operation: &Operation) -> Vec<Kept> {
        let progress = self.progress(operation);
        let is_in_force = progress.is_some_and(|progress| progress.stage != Stage::Replaced);
        match &operation.work {
            Some(Work::Leave { node, .. }) if is_in_force => {
                self.node(*node).map_or_else(Vec::new, |node| self.kept_by(node))
            }
            _ => Vec::new(),
        }
    }

    /// Counts the replicas of an emptying node. For a drained node, counts the partitions that it
    /// owns and that have another replica.
    fn left_to_move(&self, node: NodeId, duty: Duty) -> u32 {
        if duty == Duty::Emptying {
            return self.replica_count(node);
        }
        let owned = self.owned(node).filter_map(|id| self.partition(id));
        let left = owned.filter(|partition| partition.descriptor.replica_set.len() > 1).count();
        u32::try_from(left).unwrap_or(u32::MAX)
    }

    fn handed_over(&self, id: PartitionId, to: NodeId) -> Stage {
        match self.partition(id) {
            Some(partition) if partition.owner() == Some(to) => Stage::Finished,
            // Another replica may win first. The target is the preferred owner, so it takes over
            // later.
            Some(partition) if partition.preferred_owner() == Some(to) => Stage::UnderWay,
            _ => Stage::Replaced,
        }
    }

    fn replaced(&self, id: PartitionId, replicas: &[NodeId]) -> Stage {
        let Some(partition) = self.partition(id) else { return Stage::Replaced };
        let is_named = |set: &[(NodeId, _)]| set.iter().map(|(node, _)| node).eq(replicas);
        match &partition.joining {
            Some((joining, _)) if is_named(joining) => Stage::UnderWay,
            None if !is_named(&partition.descriptor.replica_set) => Stage::Replaced,
            None if partition.open_sets().len() > 1 => Stage::UnderWay,
            None => Stage::Finished,
            Some(_) => Stage::Replaced,
        }
    }
}

fn of_one(stage: Stage) -> Progress {
    Progress { stage, left: u32::from(stage == Stage::UnderWay), all: 1 }
}
