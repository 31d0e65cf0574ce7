//! Recovers from a partition's replicas the terms that lost voters may have committed
//! (`PROTOCOL.md` 27).
//!
//! After a recovery the metadata may lack the newest terms. A term matters only if it sealed a
//! known replica set. In that case `len - ack_quorum + 1` members of the set hold the term's
//! descriptor, so any `ack_quorum` answers include one of them.

use std::collections::{BTreeMap, BTreeSet};

use palisade_engine::id::{NodeId, StorageId};
use palisade_sidecar_metadata::state::{Adopted, Partition, PartitionId, ReplicaSet};

use super::clock_reading::Reading;
use super::retry_table::RetryTable;

/// The number of replica sets that a term can seal, which is the limit of the engine's descriptors.
const SEAL_SETS_MAX: usize = 64;

/// A replica's report of the terms that it has promised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedTerms {
    /// The storage that sent the report.
    pub storage: StorageId,
    /// The highest term that it has promised, or 0 if none.
    pub promised: u32,
    /// The descriptor of that term.
    pub newest: Option<ReportedTerm>,
}

/// A term as a replica stored it with its promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedTerm {
    /// The term's number.
    pub term: u32,
    /// The term's replica set.
    pub replica_set: ReplicaSet,
    /// The replica sets that the term had to seal.
    pub seal_sets: Vec<ReplicaSet>,
    /// The number of unclean elections before the term.
    pub loss_generation: u32,
}

/// The replicas' answers about one partition.
#[derive(Clone, Debug)]
pub(crate) struct Inquiry {
    pub(crate) since: Reading,
    pub(crate) asked: RetryTable,
    reports: BTreeMap<NodeId, ReportedTerms>,
}

impl Inquiry {
    pub(crate) fn new(now: Reading) -> Inquiry {
        Inquiry { since: now, asked: RetryTable::default(), reports: BTreeMap::new() }
    }

    pub(crate) fn record(&mut self, node: NodeId, report: ReportedTerms) {
        self.reports.insert(node, report);
    }

    /// Returns the members of all known replica sets that have not answered yet.
    pub(crate) fn silent(&self, partition: &Partition) -> BTreeSet<NodeId> {
        let sets = self.sets(partition);
        let members = sets.iter().flat_map(|(set, _)| set).map(|(node, _)| *node);
        members.filter(|node| !self.reports.contains_key(node)).collect()
    }

    /// Returns the basis of the next term, once `ack_quorum` members of every set have answered.
    pub(crate) fn decide(&self, id: PartitionId, partition: &Partition) -> Option<Adopted> {
        let seal_sets = self.sets(partition);
        let is_heard = |(set, ack_quorum): &ReplicaSet| {
            let report = |(node, storage): &&(NodeId, StorageId)| {
                self.reports.get(node).is_some_and(|report| report.storage == *storage)
            };
            set.iter().filter(report).count() >= usize::from(*ack_quorum)
        };
        if seal_sets.len() > SEAL_SETS_MAX || !seal_sets.iter().all(is_heard) {
            return None;
        }
        let known = &partition.descriptor;
        let newest = self.newer(partition).max_by_key(|report| report.term);
        let own = || (known.replica_set.clone(), known.ack_quorum);
        Some(Adopted {
            partition: id,
            expected_epoch: partition.epoch,
            replica_set: newest.map_or_else(own, |newest| newest.replica_set.clone()),
            loss_generation: newest
                .map_or(0, |newest| newest.loss_generation)
                .max(known.loss_generation),
            seal_sets,
            promised: self.reports.values().map(|report| report.promised).max().unwrap_or(0),
        })
    }

    /// Returns the reported terms that the metadata lacks. Of its own term it knows more than the
    /// replicas: which of the earlier sets have been retired since.
    fn newer(&self, partition: &Partition) -> impl Iterator<Item = &ReportedTerm> {
        let known = partition.must_ask.unwrap_or(0);
        let report = self.reports.values().filter_map(|report| report.newest.as_ref());
        report.filter(move |report| report.term > known)
    }

    /// Returns every replica set that could have committed records: the known ones and those of the
    /// reported terms.
    fn sets(&self, partition: &Partition) -> Vec<ReplicaSet> {
        let mut sets = partition.descriptor.seal_sets.clone();
        for report in self.newer(partition) {
            for set in report.seal_sets.iter().chain([&report.replica_set]) {
                if !sets.contains(set) {
                    sets.push(set.clone());
                }
            }
        }
        sets
    }
}
