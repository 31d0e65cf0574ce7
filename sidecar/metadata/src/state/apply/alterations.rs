//! Changes to an existing stream: its policy, its settings and its partition count.

use std::sync::Arc;

use super::queues::check_retention;
use super::{PARTITIONS_MAX, check_version};
use crate::state::command::{AlterStream, CreateStream, GrowStream, STREAM_PARTITIONS_MAX};
use crate::state::id::PartitionId;
use crate::state::outcome::Done;
use crate::state::queues::StreamRole;
use crate::state::refusal::Refusal;
use crate::state::stream::{Partition, Reason, Stream, StreamSettings};
use crate::state::view::View;

impl View {
    /// Owners receive new settings with their grants. The policy is part of what replicas promise
    /// (`PROTOCOL.md` 2), so changing it starts a new term.
    pub(super) fn alter_stream(&mut self, alter: &AlterStream) -> Result<Done, Refusal> {
        let stream = self.existing(alter.stream, alter.expected_version)?;
        let settings = StreamSettings {
            segment_bytes: alter.segment_bytes.unwrap_or(stream.settings.segment_bytes),
            retention_bytes: alter.retention_bytes.unwrap_or(stream.settings.retention_bytes),
            retention_ms: alter.retention_ms.unwrap_or(stream.settings.retention_ms),
        };
        check_retention(stream.role(), settings)?;
        let replicas = stream.replicas;
        let ack_quorum = stream.ack_quorum;
        let policy = alter.policy.unwrap_or(stream.policy);
        if !policy.is_possible_with(replicas, ack_quorum) {
            return Err(Refusal::SelfElectNotAllowed { replicas, ack_quorum });
        }
        let is_other_policy = policy != stream.policy;
        let is_last_term = |partition: &Arc<Partition>| partition.descriptor.term == u32::MAX;
        if is_other_policy && stream.partitions.iter().any(is_last_term) {
            return Err(Refusal::TermsExhausted);
        }
        if is_other_policy {
            stream
                .partitions
                .iter()
                .try_for_each(|partition| self.check_can_elect(partition, None))?;
        }
        if self.has_safeguards() {
            let are_decided = [alter.retention_bytes, alter.retention_ms].map(|it| it.is_some());
            self.end_pause_of_retention(alter.stream, are_decided);
        }
        let index = self.index;
        let altered = Arc::make_mut(self.streams.get_mut(&alter.stream).expect("looked up above"));
        altered.policy = policy;
        altered.settings = settings;
        altered.version = index;
        for (index, partition) in (0u32..).zip(&stream.partitions) {
            if is_other_policy {
                self.start_next_term(
                    PartitionId { stream: stream.uuid, index },
                    Reason::Requested,
                )?;
            } else if let Some(owner) = partition.owner() {
                self.touch_grants(owner);
            }
        }
        Ok(Done::Nothing)
    }

    /// Appends partitions to a stream. A stream never shrinks.
    pub(super) fn grow_stream(&mut self, grow: &GrowStream) -> Result<Done, Refusal> {
        let stream = self.existing(grow.stream, grow.expected_version)?;
        if stream.stores_transactions() {
            let rule = "the transactions have a fixed number of partitions".into();
            return Err(Refusal::BadChange { rule });
        }
        if stream.role() == StreamRole::Groups {
            return Err(Refusal::BadQueue {
                rule: "the consumer groups of a stream have one partition".into(),
            });
        }
        self.check_not_restoring(&stream)?;
        let found = u32::try_from(stream.partitions.len()).expect("bounded when it was created");
        let partitions = grow.partitions;
        if partitions > STREAM_PARTITIONS_MAX {
            let partitions_max = STREAM_PARTITIONS_MAX;
            return Err(Refusal::BadPartitionCount { partitions, partitions_max });
        }
        if partitions <= found {
            return Err(Refusal::OnlyGrows { partitions, found });
        }
        let more = partitions - found;
        if self.derived.partition_count + u64::from(more) > PARTITIONS_MAX {
            let limit = "partitions".into();
            return Err(Refusal::LimitReached { limit, value: PARTITIONS_MAX });
        }
        self.unclaimed.check_free(self, &stream.name)?;
        let added = self.first_terms(&CreateStream {
            name: stream.name.clone(),
            kind: stream.kind,
            partitions: more,
            replicas: stream.replicas,
            ack_quorum: stream.ack_quorum,
            policy: stream.policy,
            settings: stream.settings,
        })?;
        self.add_partitions(grow.stream, added);
        Ok(Done::Nothing)
    }

    pub(super) fn add_partitions(&mut self, stream: uuid::Uuid, added: Vec<Arc<Partition>>) {
        let grown = Arc::make_mut(self.streams.get_mut(&stream).expect("the caller looked it up"));
        let found = grown.partitions.len();
        grown.partitions.extend(added.iter().cloned());
        grown.version = self.index;
        self.derived.partition_count += added.len() as u64;
        for (index, partition) in (0..).skip(found).zip(&added) {
            self.derived.add(PartitionId { stream, index }, partition);
            partition.owner().into_iter().for_each(|owner| self.touch_grants(owner));
        }
    }

    pub(super) fn existing(
        &self,
        uuid: uuid::Uuid,
        expected: Option<u64>,
    ) -> Result<Arc<Stream>, Refusal> {
        let stream = self.streams.get(&uuid).cloned();
        let stream = stream.ok_or_else(|| Refusal::StreamNotFound { name: uuid.to_string() })?;
        check_version(expected, stream.version)?;
        Ok(stream)
    }
}
