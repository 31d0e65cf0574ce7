//! Offline replicas, as reported by their nodes. An offline replica neither acknowledges appends
//! nor becomes owner.
//!
//! These reports never affect safety: only promises decide which replica has which records.

use std::fmt;
use std::sync::Arc;

use palisade_engine::id::NodeId;
use serde::{Deserialize, Serialize};

use super::id::PartitionId;
use super::node::{Duty, Node};
use super::outcome::Done;
use super::replication::Replication;
use super::stream::Partition;
use super::view::View;

/// The maximum length of a human-readable list of replicas or partitions.
const LISTED_MAX: usize = 16;

/// The reason why a replica is offline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReplicaFault {
    /// The replica could not be opened when its node started.
    SetAside,
    /// The replica's files are gone.
    Missing,
    /// The replica's device failed.
    Stopped,
    /// The replica halted because it was asked to truncate committed records.
    Halted,
    /// A batch from the owner does not fit in the node's memory.
    TooLittleMemory,
    /// The disk is full. The replica serves reads, but rejects appends until space is freed.
    DiskFull,
}

impl ReplicaFault {
    /// Returns whether the replica can still make promises, and so counts in an election.
    #[must_use]
    pub fn may_promise(self) -> bool {
        matches!(self, ReplicaFault::TooLittleMemory | ReplicaFault::DiskFull)
    }
}

impl fmt::Display for ReplicaFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ReplicaFault::SetAside => "could not be opened when its node started",
            ReplicaFault::Missing => "is missing: its files are gone",
            ReplicaFault::Stopped => "has stopped: its device failed",
            ReplicaFault::Halted => "has halted: it was asked to truncate committed records",
            ReplicaFault::TooLittleMemory => {
                "has stopped replicating: its node has too little memory"
            }
            ReplicaFault::DiskFull => "rejects appends: its disk is full",
        })
    }
}

/// The changes in replica health that one incarnation of a node has seen since its last report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiesTold {
    /// The node.
    pub node: NodeId,
    /// The reporting incarnation.
    pub incarnation: u64,
    /// Replicas that have failed.
    pub failed: Vec<(PartitionId, ReplicaFault)>,
    /// Previously failed replicas that have recovered or been removed.
    pub well: Vec<PartitionId>,
}

/// An offline replica, identified by names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCopy {
    /// `STREAM/NUMBER`.
    pub partition: String,
    /// The node that holds the replica.
    pub node: String,
    /// The cause.
    pub fault: ReplicaFault,
}

impl fmt::Display for FailedCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: the replica on {} {}", self.partition, self.node, self.fault)
    }
}

/// A summary of the offline replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCopies {
    /// The total number.
    pub count: u64,
    /// The first few offline replicas.
    pub first: Vec<FailedCopy>,
}

/// A partition that blocks a drain: the drained node still owns it, or an emptying node still holds
/// its replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// `STREAM/NUMBER`.
    pub partition: String,
    /// The reason why no other replica takes over.
    #[serde(flatten)]
    pub reason: KeptBecause,
}

/// The reason why a partition or replica cannot leave a drained node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reason", rename_all = "snake_case")]
pub enum KeptBecause {
    /// The partition has no other replica.
    OnlyCopy,
    /// Another replica is offline.
    CopyFailed {
        /// The node that holds the replica.
        copy: String,
        /// The replica's fault.
        fault: ReplicaFault,
    },
    /// Another replica's node is down, or has not opened its replicas yet.
    NodeAway {
        /// The name of that node.
        copy: String,
    },
    /// Another replica's node is also drained.
    NodeDrained {
        /// The name of that node.
        copy: String,
    },
    /// The node is being emptied, but every other serving node already has a replica.
    NoOtherNode,
}

impl fmt::Display for Kept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.partition)?;
        match &self.reason {
            KeptBecause::OnlyCopy => f.write_str("there is no other replica"),
            KeptBecause::CopyFailed { copy, fault } => write!(f, "the replica on {copy} {fault}"),
            KeptBecause::NodeAway { copy } => write!(f, "{copy}, which has a replica, is down"),
            KeptBecause::NodeDrained { copy } => {
                write!(f, "{copy}, which has a replica, is also drained")
            }
            KeptBecause::NoOtherNode => f.write_str("no other node can take its replica"),
        }
    }
}

impl View {
    /// Returns whether the node's replica of a partition is online: the node's current incarnation
    /// has opened its replicas, and this one has not failed.
    #[must_use]
    pub fn serves(&self, node: NodeId, partition: PartitionId) -> bool {
        self.node(node).is_some_and(|node| !node.gone && node.opened == node.incarnation)
            && self.copy_fault(node, partition).is_none()
    }

    /// Returns why a replica is offline: the node's current incarnation reported a fault, or the
    /// node's storage id differs from the one in the replica set.
    #[must_use]
    pub fn copy_fault(&self, node: NodeId, partition: PartitionId) -> Option<ReplicaFault> {
        if self.is_replaced(node, partition) {
            return Some(ReplicaFault::Missing);
        }
        let fault = *self.failed_copies.get(&(node, partition))?;
        self.node(node).is_some_and(|node| node.opened == node.incarnation).then_some(fault)
    }

    /// Lists the first partitions that cannot leave a drained node, because no other replica can
    /// take over or no other node can receive the replica.
    #[must_use]
    pub fn kept_by(&self, node: &Node) -> Vec<Kept> {
        if !matches!(node.duty, Duty::Drained | Duty::Emptying) || node.gone {
            return Vec::new();
        }
        let kept = self.owned(node.id).filter_map(|id| {
            let reason = self.kept_because(node, id)?;
            Some(Kept { partition: self.partition_name(id), reason })
        });
        let mut kept: Vec<Kept> = kept.take(LISTED_MAX).collect();
        if node.duty == Duty::Emptying {
            let stuck = self.partitions().filter(|(id, stream, it)| {
                let has_surplus = |wanted: Replication| it.target().len() > wanted.replicas.into();
                self.is_stuck(it, node.id)
                    && !self.replication(*id, stream).is_some_and(has_surplus)
            });
            let stuck = stuck.map(|(id, _, _)| Kept {
                partition: self.partition_name(id),
                reason: KeptBecause::NoOtherNode,
            });
            kept.extend(stuck.take(LISTED_MAX - kept.len()));
        }
        kept
    }

    /// Returns whether the replica must leave `node` but no other node can receive it.
    fn is_stuck(&self, partition: &Partition, node: NodeId) -> bool {
        let can_take = |other: &Node| {
            let staying = partition.descriptor.replica_set.iter().filter(|it| it.0 != node);
            !other.gone
                && other.duty == Duty::Serving
                && !partition.has_replica(other.id)
                && self.location(other.id).crowding(staying.map(|it| self.location(it.0))).is_some()
        };
        partition.has_replica(node) && partition.joining.is_none() && !self.nodes().any(can_take)
    }

    fn kept_because(&self, owner: &Node, id: PartitionId) -> Option<KeptBecause> {
        let partition = self.partition(id)?;
        let set = partition.descriptor.replica_set.iter().filter(|(node, _)| *node != owner.id);
        let others: Vec<&Node> = set.filter_map(|(node, _)| self.node(*node)).collect();
        if others.is_empty() {
            // An emptying node moves its sole replica to another node instead.
            return (owner.duty == Duty::Drained).then_some(KeptBecause::OnlyCopy);
        }
        let is_live = |node: NodeId| node != owner.id && self.serves(node, id);
        let takes_over = |node: &&Node| node.duty == Duty::Serving && is_live(node.id);
        if others.iter().any(takes_over) && partition.can_go_on(is_live, false) {
            return None;
        }
        let failed = others.iter().find_map(|node| Some((node, self.copy_fault(node.id, id)?)));
        if let Some((node, fault)) = failed {
            return Some(KeptBecause::CopyFailed { copy: node.name.clone(), fault });
        }
        let away = others.iter().find(|node| !is_live(node.id));
        Some(match away {
            Some(node) => KeptBecause::NodeAway { copy: node.name.clone() },
            None => KeptBecause::NodeDrained { copy: others[0].name.clone() },
        })
    }

    /// Summarises the offline replicas by name.
    #[must_use]
    pub fn name_failed_copies(&self) -> FailedCopies {
        let failed =
            || self.failed_copies().filter(|(node, id, _)| self.is_failed_member(*node, *id));
        let named = failed().take(LISTED_MAX).map(|(node, id, fault)| FailedCopy {
            partition: self.partition_name(id),
            node: self.node_name(node),
            fault,
        });
        FailedCopies { first: named.collect(), count: failed().count() as u64 }
    }

    /// Returns whether a member or a learner has failed in its node's current incarnation.
    fn is_failed_member(&self, node: NodeId, id: PartitionId) -> bool {
        self.copy_fault(node, id).is_some()
            && self.partition(id).is_some_and(|partition| {
                partition.has_replica(node) || partition.target().iter().any(|it| it.0 == node)
            })
    }

    pub(super) fn partition_name(&self, id: PartitionId) -> String {
        let stream = self.stream(id.stream).map_or_else(String::new, |stream| stream.name.clone());
        format!("{stream}/{}", id.index)
    }

    /// Returns all offline replicas, ordered by node.
    pub fn failed_copies(&self) -> impl Iterator<Item = (NodeId, PartitionId, ReplicaFault)> + '_ {
        self.failed_copies.iter().map(|((node, partition), fault)| (*node, *partition, *fault))
    }

    pub(super) fn record_replica_health(&mut self, reports: &[CopiesTold]) -> Done {
        for CopiesTold { node, incarnation, failed, well } in reports {
            let Some(found) = self.nodes.get_mut(node).filter(|it| it.incarnation == *incarnation)
            else {
                continue;
            };
            if found.opened != *incarnation {
                Arc::make_mut(found).opened = *incarnation;
            }
            for partition in well {
                self.failed_copies.remove(&(*node, *partition));
            }
            for (partition, fault) in failed {
                self.failed_copies.insert((*node, *partition), *fault);
            }
        }
        Done::Nothing
    }
}
