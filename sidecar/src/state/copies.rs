//! Copies that take no part in their partition, as their nodes tell: they neither acknowledge nor are elected.
//!
//! Nothing is decided by them that could cost a record: promises decide who has what.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::id::{NodeId, PartitionId};
use super::node::{Duty, Node};
use super::outcome::Done;
use super::stream::Partition;
use super::view::View;

/// How many copies and partitions a list for people names.
const LISTED_MAX: usize = 16;

/// Why a copy takes no part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CopyFault {
    /// It was set aside when its node started.
    SetAside,
    /// Its files are gone.
    Missing,
    /// Its device failed.
    Stopped,
    /// It was asked to give up what is committed, and has halted.
    Halted,
    /// A batch of its owner is longer than its node's memory.
    TooLittleMemory,
    /// Its disk is full: it can be read, and takes no appends until there is room.
    DiskFull,
}

impl CopyFault {
    /// Whether the copy may promise all the same, so that it counts for an election.
    #[must_use]
    pub fn may_promise(self) -> bool {
        matches!(self, CopyFault::TooLittleMemory | CopyFault::DiskFull)
    }
}

impl fmt::Display for CopyFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CopyFault::SetAside => "was set aside when its node started",
            CopyFault::Missing => "is missing: its files are gone",
            CopyFault::Stopped => "has stopped: its device failed",
            CopyFault::Halted => "has halted: it was asked to give up committed records",
            CopyFault::TooLittleMemory => "follows no longer: its node has too little memory",
            CopyFault::DiskFull => "takes no appends: its disk is full",
        })
    }
}

/// What has changed of the copies of one run of a node since it was last noted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiesTold {
    /// The node.
    pub node: NodeId,
    /// The run that tells.
    pub incarnation: u64,
    /// Copies that have failed.
    pub failed: Vec<(PartitionId, CopyFault)>,
    /// Copies that had, and are well or gone.
    pub well: Vec<PartitionId>,
}

/// A copy that takes no part in its partition, by names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCopy {
    /// `STREAM/NUMBER`.
    pub partition: String,
    /// Whose copy it is.
    pub node: String,
    /// Why.
    pub fault: CopyFault,
}

impl fmt::Display for FailedCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: the copy of {} {}", self.partition, self.node, self.fault)
    }
}

/// The copies that take no part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCopies {
    /// How many.
    pub count: u64,
    /// The first of them.
    pub first: Vec<FailedCopy>,
}

/// A partition that a drained node goes on owning, or whose copy an emptied one keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// `STREAM/NUMBER`.
    pub partition: String,
    /// Why no other copy takes over.
    #[serde(flatten)]
    pub reason: KeptBecause,
}

/// Why no other copy takes over from a drained node, or why its copy stays.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reason", rename_all = "snake_case")]
pub enum KeptBecause {
    /// There is no other.
    OnlyCopy,
    /// One takes no part.
    CopyFailed {
        /// Whose copy it is.
        copy: String,
        /// What is wrong with it.
        fault: CopyFault,
    },
    /// The node of one is away, or has not opened its copies yet.
    NodeAway {
        /// That node.
        copy: String,
    },
    /// The node of one is drained, too.
    NodeDrained {
        /// That node.
        copy: String,
    },
    /// Every other node that serves has a copy already: of a node that is emptied this one can go nowhere.
    NoOtherNode,
}

impl fmt::Display for Kept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.partition)?;
        match &self.reason {
            KeptBecause::OnlyCopy => f.write_str("there is no other copy"),
            KeptBecause::CopyFailed { copy, fault } => write!(f, "the copy of {copy} {fault}"),
            KeptBecause::NodeAway { copy } => write!(f, "{copy}, which has a copy, is away"),
            KeptBecause::NodeDrained { copy } => {
                write!(f, "{copy}, which has a copy, is drained, too")
            }
            KeptBecause::NoOtherNode => f.write_str("no other node can take its copy"),
        }
    }
}

impl View {
    /// Whether a node takes part with its copy of a partition: its run has opened its copies, and this one has not failed.
    #[must_use]
    pub fn serves(&self, node: NodeId, partition: PartitionId) -> bool {
        self.node(node).is_some_and(|node| !node.gone && node.opened == node.incarnation)
            && self.copy_fault(node, partition).is_none()
    }

    /// Why a copy does not count: its node's present run has said so, or has another directory
    /// than the set names.
    #[must_use]
    pub fn copy_fault(&self, node: NodeId, partition: PartitionId) -> Option<CopyFault> {
        if self.is_replaced(node, partition) {
            return Some(CopyFault::Missing);
        }
        let fault = *self.failed_copies.get(&(node, partition))?;
        self.node(node).is_some_and(|node| node.opened == node.incarnation).then_some(fault)
    }

    /// What a drained node keeps because no other copy can take over, or no other node can take its copy, as far as it fits.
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
            let stuck = self.partitions().filter(|(_, _, it)| self.is_stuck(it, node.id));
            let stuck = stuck.map(|(id, _, _)| Kept {
                partition: self.partition_name(id),
                reason: KeptBecause::NoOtherNode,
            });
            kept.extend(stuck.take(LISTED_MAX - kept.len()));
        }
        kept
    }

    /// Whether a copy has to leave its node and there is none to go to.
    fn is_stuck(&self, partition: &Partition, node: NodeId) -> bool {
        let can_take = |other: &Node| {
            !other.gone && other.duty == Duty::Serving && !partition.has_replica(other.id)
        };
        partition.has_replica(node) && partition.joining.is_none() && !self.nodes().any(can_take)
    }

    fn kept_because(&self, owner: &Node, id: PartitionId) -> Option<KeptBecause> {
        let partition = self.partition(id)?;
        let set = partition.descriptor.replica_set.iter().filter(|(node, _)| *node != owner.id);
        let others: Vec<&Node> = set.filter_map(|(node, _)| self.node(*node)).collect();
        if others.is_empty() {
            // Of a node that is emptied it goes to another.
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

    /// The copies that take no part, for people.
    #[must_use]
    pub fn name_failed_copies(&self) -> FailedCopies {
        let failed = || self.failed_copies().filter(|(node, id, _)| self.is_missed(*node, *id));
        let named = failed().take(LISTED_MAX).map(|(node, id, fault)| FailedCopy {
            partition: self.partition_name(id),
            node: self.node_name(node),
            fault,
        });
        FailedCopies { first: named.collect(), count: failed().count() as u64 }
    }

    /// Whether a set counts on a copy that has failed in the present run of its node.
    fn is_missed(&self, node: NodeId, id: PartitionId) -> bool {
        self.copy_fault(node, id).is_some()
            && self.partition(id).is_some_and(|partition| partition.has_replica(node))
    }

    fn partition_name(&self, id: PartitionId) -> String {
        let stream = self.stream(id.stream).map_or_else(String::new, |stream| stream.name.clone());
        format!("{stream}/{}", id.index)
    }

    /// All copies that take no part, by node.
    pub fn failed_copies(&self) -> impl Iterator<Item = (NodeId, PartitionId, CopyFault)> + '_ {
        self.failed_copies.iter().map(|((node, partition), fault)| (*node, *partition, *fault))
    }

    pub(super) fn note_copies(&mut self, told: &[CopiesTold]) -> Done {
        for CopiesTold { node, incarnation, failed, well } in told {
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
