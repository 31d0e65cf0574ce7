//! Adopts streams, and refuses changes that would lose records.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use palisade_engine::Epoch;
use palisade_engine::id::NodeId;
use uuid::Uuid;

use super::recovery::TERMS_SKIPPED;
use super::streams::{check_replica_count, check_shape};
use crate::state::replication::majority_of;
use crate::state::safeguards::Adoption;
use crate::state::{
    AUTOMATIC_POLICY_LABEL, CreateStream, Done, GROUPS_SUFFIX, Inventory, Labelled, Partition,
    PartitionId, Policy, REPLICAS_TARGET_LABEL, RESTORING_LABEL, Reason, Refusal, Stream,
    StreamKind, StreamRole, StreamSettings, TRANSACTION_PARTITIONS, TRANSACTIONS_STREAM, View,
};

/// Closes a stream, and matches the checksums of no backup.
const MARK_OF_UNKNOWN_BACKUP: &str = "00000000 00000000";

impl View {
    /// Returns when the last complete backup began, in milliseconds since 1970.
    #[must_use]
    #[doc(hidden)]
    pub fn last_backup_ms(&self) -> Option<u64> {
        self.safeguards?.last_backup_ms
    }

    pub(super) fn record_backup(&mut self, began_ms: u64) -> Done {
        self.safeguards.get_or_insert_default().last_backup_ms = Some(began_ms);
        Done::Nothing
    }

    /// Records a node's streams. A known stream that one of them may have replaced is closed, as
    /// during a restore, so that it neither looks empty nor takes records.
    pub(super) fn take_inventory(
        &mut self,
        node: NodeId,
        incarnation: u64,
        part: &Inventory,
    ) -> Done {
        let Some(storage) = self.storage_of(node, incarnation) else { return Done::Nothing };
        for uuid in self.unclaimed.superseded_by(self, node, part) {
            let stream = Labelled::Stream(uuid);
            let mut labels = self.labels(stream).cloned().unwrap_or_default();
            labels.insert(RESTORING_LABEL.to_owned(), MARK_OF_UNKNOWN_BACKUP.to_owned());
            self.labels.get_or_insert_default().set(stream, labels);
        }
        self.unclaimed.take(node, storage, part);
        Done::Nothing
    }

    /// Each partition starts on all nodes that have it, and has no owner until they have reported
    /// their terms, as after a recovery. A known stream gets the partitions of a lost growth.
    pub(super) fn adopt_stream(&mut self, adoption: &Adoption) -> Result<Done, Refusal> {
        let Adoption { uuid, name, replicas, is_restoring } = adoption;
        let mut sets: BTreeMap<u32, BTreeSet<NodeId>> = BTreeMap::new();
        for (node, indexes) in replicas {
            self.node(*node).ok_or_else(|| Refusal::NodeNotFound { name: node.to_string() })?;
            indexes.iter().for_each(|index| _ = sets.entry(*index).or_default().insert(*node));
        }
        let known = self.stream(*uuid).map_or(0, |stream| stream.partitions.len());
        let is_coordinators =
            name == TRANSACTIONS_STREAM && StreamRole::of(uuid.as_u128()) == StreamRole::Groups;
        let mut end = sets.keys().last().map_or(0, |last| last.saturating_add(1));
        // A gap is a partition that only a lost node had.
        let fills_gaps = self.unclaimed.is_complete_for(self, name, *uuid);
        if fills_gaps && is_coordinators && !sets.is_empty() {
            end = end.max(TRANSACTION_PARTITIONS);
        }
        let indexes = u32::try_from(known).expect("a stream's partitions are bounded")..end;
        let has_gaps = sets.len() < indexes.len();
        if !sets.keys().all(|index| indexes.contains(index)) || (has_gaps && !fills_gaps) {
            return Err(bad_change(
                "the reported partitions leave a gap, or the metadata has them",
            ));
        }
        let replicas = sets.values().map(count).max().unwrap_or(1);
        check_replica_count(replicas)?;
        let mut create = CreateStream {
            name: name.clone(),
            kind: StreamKind::Log,
            partitions: indexes.start.max(end),
            replicas,
            ack_quorum: majority_of(replicas),
            policy: Policy::ServeSettled,
            settings: StreamSettings::default(),
        };
        check_shape(&create)?;
        let partitions = self.adopted_partitions(indexes, &sets, &create)?;
        if known > 0 {
            self.add_partitions(*uuid, partitions);
        } else {
            self.check_adoption(*uuid, &create)?;
            if StreamRole::of(uuid.as_u128()) == StreamRole::Queue {
                // The queue reads its real settings from its log.
                create.kind = StreamKind::Queue;
                self.queues.get_or_insert_default().insert(*uuid, Arc::default());
            }
            let mut labels = self.give_defaults(*uuid, &mut create);
            self.insert_stream_as(*uuid, &create, partitions);
            if *is_restoring {
                labels.insert(RESTORING_LABEL.to_owned(), MARK_OF_UNKNOWN_BACKUP.to_owned());
            }
            if !labels.is_empty() {
                self.labels.get_or_insert_default().set(Labelled::Stream(*uuid), labels);
                self.fit_stream(*uuid);
            }
            if is_coordinators && self.has_defaults() {
                self.let_coordinators_follow_hosts(*uuid, replicas);
                self.fit_stream(*uuid);
            }
        }
        self.unclaimed.claim(name, *uuid, create.partitions);
        for &index in sets.keys() {
            let id = PartitionId { stream: *uuid, index };
            let mut next = self.next_term(id).expect("the partition is in its first term");
            next.descriptor.term += TERMS_SKIPPED;
            self.begin_term(id, next, Reason::MetadataRecovered, None);
        }
        Ok(Done::StreamCreated { stream: *uuid })
    }

    /// Returns the first term of each partition. A partition that no node has is placed as new.
    fn adopted_partitions(
        &self,
        indexes: Range<u32>,
        sets: &BTreeMap<u32, BTreeSet<NodeId>>,
        create: &CreateStream,
    ) -> Result<Vec<Arc<Partition>>, Refusal> {
        let mut empty = match u32::try_from(indexes.len() - sets.len()).expect("it was a u32") {
            0 => Vec::new(),
            partitions => self.first_terms(&CreateStream { partitions, ..create.clone() })?,
        };
        let partition = |index: u32| {
            let Some(set) = sets.get(&index) else { return empty.pop().expect("each gap has one") };
            let all = CreateStream { ack_quorum: count(set), ..create.clone() };
            let mut partition = self.first_term(&Vec::from_iter(set.iter().copied()), &all);
            partition.epoch = Epoch::promise_of(1);
            partition.must_ask = Some(0);
            Arc::new(partition)
        };
        Ok(indexes.map(partition).collect())
    }

    /// Lets an adopted stream follow the hosts as a new one does, and returns the labels for that.
    /// It gets no default retention, which could delete its records.
    fn give_defaults(&self, uuid: Uuid, create: &mut CreateStream) -> BTreeMap<String, String> {
        let mut labels = BTreeMap::new();
        if !self.has_defaults() {
            return labels;
        }
        if StreamRole::of(uuid.as_u128()) == StreamRole::Groups {
            let grouped = create.name.strip_suffix(GROUPS_SUFFIX);
            if let Some(stream) = grouped.and_then(|name| self.stream_by_name(name)) {
                create.replicas = stream.replicas;
                create.ack_quorum = stream.ack_quorum;
                create.policy = stream.policy;
            }
            return labels;
        }
        let defaults = self.stream_defaults();
        labels.insert(REPLICAS_TARGET_LABEL.to_owned(), defaults.replicas_target.to_string());
        if defaults.policy == Policy::SelfElect {
            labels.insert(AUTOMATIC_POLICY_LABEL.to_owned(), String::new());
        } else {
            create.policy = defaults.policy;
        }
        labels
    }

    fn check_adoption(&self, uuid: Uuid, create: &CreateStream) -> Result<(), Refusal> {
        let known = self.stream_by_name(&create.name);
        if known.is_some_and(|known| self.unclaimed.holder_of_namesake(self, known).is_some()) {
            return Err(Refusal::BadChange {
                rule: format!(
                    "the metadata has another stream {}; if that one was deleted before the \
                     recovery, delete it again, and then adopt this one",
                    create.name
                ),
            });
        }
        self.check_insert(create)?;
        let grouped =
            create.name.strip_suffix(GROUPS_SUFFIX).and_then(|it| self.stream_by_name(it));
        let stands_alone = self.versions.is_some() && create.name == TRANSACTIONS_STREAM;
        if StreamRole::of(uuid.as_u128()) == StreamRole::Groups
            && grouped.is_none()
            && !stands_alone
        {
            return Err(bad_change("consumer groups can be adopted only after their stream"));
        }
        self.tombstone(uuid).map_or(Ok(()), |_| Err(bad_change("this stream has been deleted")))
    }

    /// Refuses to change the shape of a stream that a restore is still filling.
    pub(super) fn check_not_restoring(&self, stream: &Stream) -> Result<(), Refusal> {
        if self.has_safeguards() && self.closed_for_restore().any(|it| it == stream.uuid) {
            return Err(bad_change("the stream is being restored from a backup"));
        }
        Ok(())
    }

    /// Refuses to compact a stream that gets a queue's dead letters.
    pub(super) fn check_has_no_letters(&self, stream: &Stream) -> Result<(), Refusal> {
        let queues = self.queues.iter().filter(|_| self.has_safeguards()).flat_map(|it| it.iter());
        let mut senders = queues.filter(|(_, it)| it.dead_letter.as_ref() == Some(&stream.name));
        match senders.next().and_then(|(queue, _)| self.stream(*queue)) {
            Some(queue) => {
                Err(Refusal::BadCompaction { rule: letters_rule(&stream.name, &queue.name) })
            }
            None => Ok(()),
        }
    }

    /// Refuses a compacted stream for a queue's dead letters.
    pub(super) fn check_takes_letters(&self, stream: &Stream, queue: &str) -> Result<(), Refusal> {
        if self.has_safeguards() && self.compaction(stream.uuid).is_some() {
            return Err(Refusal::BadQueue { rule: letters_rule(&stream.name, queue) });
        }
        Ok(())
    }

    /// Refuses a raised minimum that would not be in force, because a partition has fallen below it
    /// and its reconciler has given up the missing replicas.
    pub(super) fn check_reaches(&self, stream: Uuid, minimum: u8) -> Result<(), Refusal> {
        let stream = self.existing(stream, None)?;
        let fewest = stream.partitions.iter().map(|it| it.descriptor.ack_quorum).min();
        match fewest.filter(|fewest| self.has_safeguards() && *fewest < minimum) {
            Some(fewest) => Err(Refusal::BadChange {
                rule: format!(
                    "a partition of {} continues with a quorum of {fewest}, so a minimum of \
                     {minimum} would not be in force; bring its replicas back first",
                    stream.name
                ),
            }),
            None => Ok(()),
        }
    }
}

fn count(set: &BTreeSet<NodeId>) -> u8 {
    u8::try_from(set.len()).unwrap_or(u8::MAX)
}

fn bad_change(rule: &str) -> Refusal {
    Refusal::BadChange { rule: rule.to_owned() }
}

fn letters_rule(letters: &str, queue: &str) -> String {
    format!(
        "{letters} cannot be both compacted and the dead-letter stream of {queue}, because \
         compaction would delete dead jobs that share a key"
    )
}
