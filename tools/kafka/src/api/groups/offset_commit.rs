//! OffsetCommit: the coordinator checks the member, and each topic then stores the group's offsets.

use std::sync::atomic::Ordering::Relaxed;

use palisade_engine::Epoch;
use palisade_engine::groups::{CommitOrder, METADATA_BYTES_MAX};
use palisade_sidecar::client::StoredOffset;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::cluster::{leader_epoch, topic};
use crate::groups::consumer::TopicPartition;
use crate::groups::positions::{Change, Committer, TOPICS_AT_ONCE};
use crate::groups::{Caller, Group, GroupName};
use crate::lists::{each, in_parallel};
use crate::wire::{ErrorCode, Failure, api, messages};

const MEMBER_EPOCH_SINCE: i16 = 9;

api! {
    OffsetCommit = 8, versions 2..=9, flexible since 8;
    OffsetCommitRequest => OffsetCommitResponse
}

messages! {
    OffsetCommitRequest {
        group_id: String;
        generation_id_or_member_epoch: i32, or -1;
        member_id: String;
        group_instance_id: Option<String>, in 7..;
        retention_time_ms: i64, in ..=4, or -1;
        topics: Vec<CommitTopic>;
    }
    CommitTopic {
        name: String;
        partitions: Vec<CommitPartition>;
    }
    CommitPartition {
        partition_index: i32;
        committed_offset: i64;
        committed_leader_epoch: i32, in 6.., or -1;
        committed_metadata: Option<String>;
    }
    OffsetCommitResponse {
        throttle_time_ms: i32, in 3..;
        topics: Vec<TopicResult>;
    }
    TopicResult {
        name: String;
        partitions: Vec<PartitionResult>;
    }
    PartitionResult {
        partition_index: i32;
        error_code: ErrorCode;
    }
}

impl Handler for OffsetCommitRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        self.topics.iter().try_for_each(|it| call.require(Action::Consume(&it.name)))?;
        call.require(Action::JoinGroup)
    }

    fn refuse(&self, failure: &Failure) -> OffsetCommitResponse {
        let topics = each(&self.topics, |asked| TopicResult::refused(asked, failure.code));
        OffsetCommitResponse { topics, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<OffsetCommitResponse, Failure> {
        let name = &GroupName::of(&self.group_id)?;
        let order = self.check(call, name).await?;
        // A commit without a generation may be an operator's reset, which always applies.
        let is_member = self.generation_id_or_member_epoch >= 0;
        let committer =
            if is_member { Committer::Member(&call.peer.session) } else { Committer::Operator };
        call.peer.session.has_committed.fetch_or(is_member, Relaxed);
        let storing = in_parallel(&self.topics, TOPICS_AT_ONCE, |asked| async move {
            let changes = each(&asked.partitions, change);
            let results =
                call.groups.positions.change(name, &asked.name, changes, order, committer);
            TopicResult::new(&asked.name, results.await)
        });
        let mut topics = storing.await;

        let results = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        let outdated: Vec<_> =
            results.filter(|it| it.error_code == ErrorCode::ILLEGAL_GENERATION).collect();
        if !outdated.is_empty() {
            let id = self.member_id.clone();
            let code =
                call.groups.call(&self.group_id, move |group, _| Ok(group.fence(&id))).await?;
            outdated.into_iter().for_each(|result| result.error_code = code);
        }
        Ok(OffsetCommitResponse { topics, ..Default::default() })
    }
}

impl OffsetCommitRequest {
    async fn check(&self, call: &Call<'_>, name: &GroupName) -> Result<CommitOrder, ErrorCode> {
        let (topics, partitions) = partitions_of(call, &self.topics);
        let member_id = self.member_id.clone();
        let instance_id = self.group_instance_id.clone();
        let generation = self.generation_id_or_member_epoch;
        let version = call.header.version;
        let check = move |group: &mut Group, now| {
            let member = group.consumer().and_then(|it| it.members().get(&member_id));
            if member.is_some_and(|it| !it.is_classic()) && version < MEMBER_EPOCH_SINCE {
                return Err(ErrorCode::UNSUPPORTED_VERSION);
            }
            let caller =
                Caller { member_id: &member_id, instance_id: instance_id.as_deref(), generation };
            group.accept_commit(caller, topics, &partitions, now)
        };
        Ok(call.use_group_in_order(name, check).await?.1)
    }
}

/// Returns those of the topics that exist, and their partitions.
pub(crate) fn partitions_of(
    call: &Call<'_>,
    asked: &[CommitTopic],
) -> (Vec<String>, Vec<TopicPartition>) {
    let table = call.cluster.table();
    let mut topics = Vec::new();
    let mut partitions = Vec::new();
    for asked in asked {
        if let Some(stream) = topic(&table, &asked.name) {
            topics.push(asked.name.clone());
            let indexes = asked.partitions.iter().map(|it| it.partition_index.cast_unsigned());
            partitions.extend(indexes.map(|index| TopicPartition { index, topic: stream.id }));
        }
    }
    (topics, partitions)
}

/// A negative offset deletes the stored one.
pub(crate) fn change(asked: &CommitPartition) -> Change {
    let metadata = asked.committed_metadata.clone().unwrap_or_default().into_bytes();
    let offset = if metadata.len() > METADATA_BYTES_MAX {
        Err(ErrorCode::OFFSET_METADATA_TOO_LARGE)
    } else {
        Ok(asked.committed_offset.try_into().ok().map(|offset| {
            let mut stored = StoredOffset::new(offset, metadata);
            stored.epoch =
                leader_epoch::last_epoch(asked.committed_leader_epoch).map(Epoch::packed);
            stored
        }))
    };
    (asked.partition_index, offset)
}

impl TopicResult {
    pub(crate) fn refused(asked: &CommitTopic, code: ErrorCode) -> TopicResult {
        TopicResult::new(&asked.name, each(&asked.partitions, |it| (it.partition_index, code)))
    }

    pub(crate) fn new(name: &str, results: Vec<(i32, ErrorCode)>) -> TopicResult {
        let result =
            |(partition_index, error_code)| PartitionResult { partition_index, error_code };
        TopicResult { name: name.to_owned(), partitions: each(results, result) }
    }
}
