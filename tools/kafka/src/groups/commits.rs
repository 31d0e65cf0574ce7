//! OffsetCommit, OffsetFetch and OffsetDelete, on top of the coordinator and the positions.

use std::collections::BTreeSet;

use futures_util::stream::{self, StreamExt};
use palisade_engine::groups::{CommitOrder, METADATA_BYTES_MAX};
use palisade_sidecar::client::StoredOffset;

use super::coordinator::Coordinators;
use super::group::{Caller, Group};
use super::name::GroupName;
use super::positions::{Offsets, Positions, TOPICS_AT_ONCE};
use crate::cluster::{Cluster, partition_of, topic};
use crate::consumer_session::ConsumerSession;
use crate::protocol::{
    CommitPartition, CommittedOffset, CommittedTopic, Decoder, ErrorCode, OffsetCommitRequest,
    OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchRequest,
    OffsetFetchResponse, OffsetFetchTopic, PartitionResult, TopicResult,
};

/// A partition, with its new offset, `None` to delete its offset, or the reason for no change.
type Change = (i32, Result<Option<StoredOffset>, ErrorCode>);

#[derive(Clone, Copy)]
pub(crate) struct Commits<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) coordinators: &'a Coordinators,
    pub(super) positions: &'a Positions,
}

impl Commits<'_> {
    pub(crate) async fn commit(
        self,
        mut request: OffsetCommitRequest,
        session: &ConsumerSession,
    ) -> OffsetCommitResponse {
        // A commit without a generation may be an operator's reset, which always applies.
        let member = (request.generation_id_or_member_epoch >= 0).then_some(session);
        let asked = std::mem::take(&mut request.topics);
        let checking = async {
            let name = GroupName::of(&request.group_id)?;
            let check = move |group: &mut Group, now| {
                let (member_id, instance_id) =
                    (&request.member_id, request.group_instance_id.as_deref());
                let generation = request.generation_id_or_member_epoch;
                group.check_commit(Caller { member_id, instance_id, generation }, now)
            };
            self.coordinators.call_in_order(&name, check).await.map(|((), order)| (name, order))
        };
        let group = checking.await;
        let change = |it: CommitPartition| {
            let metadata = it.committed_metadata.unwrap_or_default().into_bytes();
            let offset = match metadata.len() > METADATA_BYTES_MAX {
                true => Err(ErrorCode::OFFSET_METADATA_TOO_LARGE),
                false => Ok(it
                    .committed_offset
                    .try_into()
                    .ok()
                    .map(|it| StoredOffset::new(it, metadata))),
            };
            (it.partition_index, offset)
        };
        let mut changes = Vec::new();
        for topic in asked {
            changes.push(self.change(
                &group,
                topic.name,
                topic.partitions.into_iter().map(change).collect(),
                member,
            ));
        }
        let topics = stream::iter(changes).buffered(TOPICS_AT_ONCE).collect().await;
        OffsetCommitResponse { topics, ..Default::default() }
    }

    async fn change(
        self,
        group: &Result<(GroupName, CommitOrder), ErrorCode>,
        name: String,
        changes: Vec<Change>,
        member: Option<&ConsumerSession>,
    ) -> TopicResult {
        let (table, mut valid, mut results) = (self.cluster.table(), Vec::new(), Vec::new());
        let stream = topic(&table, &name);
        for (index, change) in changes {
            let checked = group.as_ref().map_err(|code| *code).and(partition_of(stream, index));
            let checked = checked.and_then(|(_, index)| change.map(|it| valid.push((index, it))));
            results.push((index, checked));
        }
        let stored = match (group, stream) {
            (Ok((group, order)), Some(stream)) if !valid.is_empty() => {
                self.positions.store(group, stream, valid, *order, member).await
            }
            _ => Ok(()),
        };
        let result = |(partition_index, checked): (i32, Result<(), ErrorCode>)| PartitionResult {
            partition_index,
            error_code: ErrorCode::of(&checked.and(stored)),
        };
        TopicResult { name, partitions: results.into_iter().map(result).collect() }
    }

    pub(crate) async fn fetch(
        self,
        request: OffsetFetchRequest,
        session: &ConsumerSession,
    ) -> OffsetFetchResponse {
        let names = |topics: &Vec<OffsetFetchTopic>| {
            topics.iter().map(|it| it.name.clone()).collect::<BTreeSet<_>>().into_iter().collect()
        };
        let loading = async {
            let name = GroupName::of(&request.group_id)?;
            self.coordinators.call(&name, |_, _| Ok(())).await?;
            let topics = request.topics.as_ref().map_or_else(|| self.positions.all_topics(), names);
            self.positions.load_for(Some(session), &name, topics).await
        };
        let loaded = loading.await;
        let (error_code, mut loaded) = (ErrorCode::of(&loaded), loaded.unwrap_or_default());
        let all = |(name, offsets): (&String, &Offsets)| OffsetFetchTopic {
            name: name.clone(),
            partition_indexes: offsets.keys().map(|index| index.cast_signed()).collect(),
        };
        let asked = request.topics.unwrap_or_else(|| loaded.iter().map(all).collect());
        let answer = |OffsetFetchTopic { name, partition_indexes }| {
            let mut offsets = loaded.get_mut(&name);
            let answer = |partition_index: i32| {
                // Only the first mention of a partition gets its metadata, which may be large.
                let found =
                    offsets.as_mut().and_then(|it| it.get_mut(&partition_index.cast_unsigned()));
                let (committed_offset, metadata) = found.map_or((-1, Vec::new()), |it| {
                    (it.offset.cast_signed(), std::mem::take(&mut it.metadata))
                });
                let metadata = String::from_utf8_lossy(&metadata).into_owned();
                CommittedOffset {
                    partition_index,
                    committed_offset,
                    metadata,
                    error_code,
                    ..Default::default()
                }
            };
            CommittedTopic { partitions: partition_indexes.into_iter().map(answer).collect(), name }
        };
        OffsetFetchResponse {
            topics: asked.into_iter().map(answer).collect(),
            error_code,
            ..Default::default()
        }
    }

    pub(crate) async fn delete(self, request: OffsetDeleteRequest) -> OffsetDeleteResponse {
        let checking = async {
            let name = GroupName::of(&request.group_id)?;
            let inspect = |group: &mut Group, _| Ok((group.exists(), subscribed_topics(group)?));
            let ((exists, subscribed), order) =
                self.coordinators.call_in_order(&name, inspect).await?;
            if !exists && self.positions.load(&name, self.positions.all_topics()).await?.is_empty()
            {
                return Err(ErrorCode::GROUP_ID_NOT_FOUND);
            }
            Ok((Ok((name, order)), subscribed))
        };
        let (group, subscribed) = match checking.await {
            Ok(checked) => checked,
            Err(error_code) => return OffsetDeleteResponse { error_code, ..Default::default() },
        };
        let mut topics = Vec::new();
        for asked in request.topics {
            let is_in_use = subscribed.contains(&asked.name);
            let change =
                if is_in_use { Err(ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC) } else { Ok(None) };
            let changes =
                asked.partitions.iter().map(|it| (it.partition_index, change.clone())).collect();
            topics.push(self.change(&group, asked.name, changes, None).await);
        }
        OffsetDeleteResponse { topics, ..Default::default() }
    }
}

/// A consumer's subscription starts with a version and its topics. The members of any other kind of
/// group might use any offset.
fn subscribed_topics(group: &Group) -> Result<BTreeSet<String>, ErrorCode> {
    let mut topics = BTreeSet::new();
    for subscription in group.subscriptions() {
        let mut decoder = Decoder::new(subscription.clone(), 0);
        let listed = decoder.read::<i16>().and_then(|_version| decoder.read::<Vec<String>>());
        let listed = listed.ok().filter(|_| group.protocol_type() == "consumer");
        topics.extend(listed.ok_or(ErrorCode::NON_EMPTY_GROUP)?);
    }
    Ok(topics)
}
