//! What the lost voters may have decided about a partition, as its replicas remember it (`PROTOCOL.md` 27). Pure.
//!
//! After a recovery the metadata may lack the newest terms. A term mattered only if it sealed a set that is known here, so
//! `len - ack_quorum + 1` of its members hold the term's descriptor, and any `ack_quorum` answers meet one of them.

use std::collections::{BTreeMap, BTreeSet};

use super::clock_reading::Reading;
use super::retry_table::Questions;
use crate::state::{Adopted, NodeId, Partition, PartitionId, ReplicaSet, StorageId};

/// The most sets a term can seal; the engine's descriptors hold no more.
const SEAL_SETS_MAX: usize = 64;

/// What a replica said of the terms it has promised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    /// The storage that speaks.
    pub storage: StorageId,
    /// The highest term it has promised; 0 if none.
    pub promised: u32,
    /// That term.
    pub newest: Option<ToldTerm>,
}

/// A term as a replica stored it with its promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToldTerm {
    /// Its number.
    pub term: u32,
    /// Its set.
    pub replica_set: ReplicaSet,
    /// The sets it had to seal.
    pub seal_sets: Vec<ReplicaSet>,
    /// How often records had been given up.
    pub loss_generation: u32,
}

/// The answers about one partition.
#[derive(Clone, Debug)]
pub(crate) struct Inquiry {
    pub(crate) since: Reading,
    pub(crate) asked: Questions,
    told: BTreeMap<NodeId, Told>,
}

impl Inquiry {
    pub(crate) fn new(now: Reading) -> Inquiry {
        Inquiry { since: now, asked: Questions::default(), told: BTreeMap::new() }
    }

    pub(crate) fn tell(&mut self, node: NodeId, told: Told) {
        self.told.insert(node, told);
    }

    /// The nodes that have not answered yet, of every set that is known by now.
    pub(crate) fn silent(&self, partition: &Partition) -> BTreeSet<NodeId> {
        let sets = self.sets(partition);
        let members = sets.iter().flat_map(|(set, _)| set).map(|(node, _)| *node);
        members.filter(|node| !self.told.contains_key(node)).collect()
    }

    /// What the next term is to begin with, once enough members of every set have answered.
    pub(crate) fn decide(&self, id: PartitionId, partition: &Partition) -> Option<Adopted> {
        let seal_sets = self.sets(partition);
        let is_heard = |(set, ack_quorum): &ReplicaSet| {
            let told = |(node, storage): &&(NodeId, StorageId)| {
                self.told.get(node).is_some_and(|told| told.storage == *storage)
            };
            set.iter().filter(told).count() >= usize::from(*ack_quorum)
        };
        if seal_sets.len() > SEAL_SETS_MAX || !seal_sets.iter().all(is_heard) {
            return None;
        }
        let known = &partition.descriptor;
        let newest = self.newer(partition).max_by_key(|told| told.term);
        let own = || (known.replica_set.clone(), known.ack_quorum);
        Some(Adopted {
            partition: id,
            expected_epoch: partition.epoch,
            replica_set: newest.map_or_else(own, |newest| newest.replica_set.clone()),
            loss_generation: newest
                .map_or(0, |newest| newest.loss_generation)
                .max(known.loss_generation),
            seal_sets,
            promised: self.told.values().map(|told| told.promised).max().unwrap_or(0),
        })
    }

    /// Terms that are as new as the one the metadata knew, or newer.
    fn newer(&self, partition: &Partition) -> impl Iterator<Item = &ToldTerm> {
        let known = partition.must_ask.unwrap_or(0);
        let told = self.told.values().filter_map(|told| told.newest.as_ref());
        told.filter(move |told| told.term >= known)
    }

    /// Every set that could have committed: those that were known, and those of each such term.
    fn sets(&self, partition: &Partition) -> Vec<ReplicaSet> {
        let mut sets = partition.descriptor.seal_sets.clone();
        for told in self.newer(partition) {
            for set in told.seal_sets.iter().chain([&told.replica_set]) {
                if !sets.contains(set) {
                    sets.push(set.clone());
                }
            }
        }
        sets
    }
}
