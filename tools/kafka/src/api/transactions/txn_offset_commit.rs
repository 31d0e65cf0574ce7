//! TxnOffsetCommit: like OffsetCommit, but the offsets wait for the end of a transaction.
//!
//! The member is checked again once they are stored. A successor that joins after that check finds
//! them pending, and waits for them. If it joined earlier, the check fails, and the client aborts.

use palisade_engine::groups::CommitOrder;
use palisade_engine::transactions::coordinator::Joining;
use palisade_sidecar::security::Action;
use palisade_sidecar::types::Claim;

use crate::api::groups::offset_commit::{
    CommitPartition, CommitTopic, PartitionResult, change, partitions_of,
};
use crate::api::{Call, Handler};
use crate::cluster::topic_by_id;
use crate::groups::positions::{Committer, TOPICS_AT_ONCE};
use crate::groups::{Caller, Group, GroupName};
use crate::lists::{each, in_parallel};
use crate::transactions::session_of;
use crate::wire::{ErrorCode, Failure, api, messages};

/// From this version on, a client sends no AddOffsetsToTxn (KIP-890).
const BEGINS_SINCE: i16 = 5;
/// Source: KIP-1319.
const TOPIC_IDS_SINCE: i16 = 6;

api! {
    TxnOffsetCommit = 28, versions 0..=6, flexible since 3;
    TxnOffsetCommitRequest => TxnOffsetCommitResponse
}

messages! {
    TxnOffsetCommitRequest {
        transactional_id: String;
        group_id: String;
        producer_id: i64;
        producer_epoch: i16;
        generation_id: i32, in 3.., or -1;
        member_id: String, in 3..;
        group_instance_id: Option<String>, in 3..;
        topics: Vec<PendingTopic>;
    }
    PendingTopic {
        name: String, in ..=5;
        topic_id: u128, in 6..;
        partitions: Vec<PendingPartition>;
    }
    PendingPartition {
        partition_index: i32;
        committed_offset: i64;
        committed_leader_epoch: i32, in 2.., or -1;
        committed_metadata: Option<String>;
    }
    TxnOffsetCommitResponse {
        throttle_time_ms: i32;
        topics: Vec<PendingResult>;
    }
    PendingResult {
        name: String, in ..=5;
        topic_id: u128, in 6..;
        partitions: Vec<PartitionResult>;
    }
}

impl Handler for TxnOffsetCommitRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::Transact)?;
        let mut names = self.topics.iter().filter_map(|topic| topic.find_name(call));
        names.try_for_each(|name| call.require(Action::Consume(&name)))?;
        call.require(Action::JoinGroup)
    }

    fn refuse(&self, failure: &Failure) -> TxnOffsetCommitResponse {
        let topics = each(&self.topics, |topic| topic.refused(failure.code));
        TxnOffsetCommitResponse { topics, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<TxnOffsetCommitResponse, Failure> {
        let name = &GroupName::of(&self.group_id)?;
        let found = self.topics.iter().filter_map(|topic| topic.find(call));
        let asked = Vec::from_iter(found);
        let session = session_of(self.producer_id, self.producer_epoch)?;
        let begins = call.header.version >= BEGINS_SINCE;
        let joining = if begins { Joining::Begin } else { Joining::Extend };
        let user = call.peer.permissions.transactional_user();
        let claim = &Claim::new(self.transactional_id.clone(), user, session, joining);

        let order = self.check(call, name, &asked, false).await?;
        // A producer that names no member commits like an operator.
        let member = Some(&self.member_id).filter(|id| !id.is_empty());
        let member = member.and_then(|id| call.groups.sessions.find(&self.group_id, id));
        let committer = Committer::Transaction(claim, member.as_deref());
        let storing = in_parallel(&self.topics, TOPICS_AT_ONCE, |topic| async move {
            // The topic may have been replaced, or have appeared, since the checks.
            let Some(asked) = topic.find(call) else {
                return topic.refused(ErrorCode::UNKNOWN_TOPIC_ID);
            };
            if let Err(code) = call.require(Action::Consume(&asked.name)) {
                return topic.refused(code);
            }
            let changes = each(&asked.partitions, change);
            let results =
                call.groups.positions.change(name, &asked.name, changes, order, committer);
            topic.result(results.await)
        });
        let topics = storing.await;
        self.check(call, name, &asked, true).await?;

        let mut results = topics.iter().flat_map(|topic| &topic.partitions);
        if results.any(|result| result.error_code == ErrorCode::ILLEGAL_GENERATION) {
            // The member must join again, and fetch its offsets.
            let id = self.member_id.clone();
            call.groups.call(&self.group_id, move |group, _| Ok(group.fence(&id))).await?;
        }
        Ok(TxnOffsetCommitResponse { topics, ..Default::default() })
    }
}

impl PendingTopic {
    /// Returns `None` for the id of a topic that does not exist.
    fn find_name(&self, call: &Call<'_>) -> Option<String> {
        if call.header.version < TOPIC_IDS_SINCE {
            return Some(self.name.clone());
        }
        topic_by_id(&call.cluster.table(), self.topic_id).map(|topic| topic.name.clone())
    }

    fn find(&self, call: &Call<'_>) -> Option<CommitTopic> {
        let partitions = each(&self.partitions, |partition| CommitPartition {
            partition_index: partition.partition_index,
            committed_offset: partition.committed_offset,
            committed_leader_epoch: partition.committed_leader_epoch,
            committed_metadata: partition.committed_metadata.clone(),
        });
        Some(CommitTopic { name: self.find_name(call)?, partitions })
    }

    fn refused(&self, code: ErrorCode) -> PendingResult {
        self.result(each(&self.partitions, |partition| (partition.partition_index, code)))
    }

    fn result(&self, results: Vec<(i32, ErrorCode)>) -> PendingResult {
        let result =
            |(partition_index, error_code)| PartitionResult { partition_index, error_code };
        let partitions = each(results, result);
        PendingResult { name: self.name.clone(), topic_id: self.topic_id, partitions }
    }
}

impl TxnOffsetCommitRequest {
    /// `must_confirm` also proves that this broker is still the group's coordinator.
    async fn check(
        &self,
        call: &Call<'_>,
        name: &GroupName,
        asked: &[CommitTopic],
        must_confirm: bool,
    ) -> Result<CommitOrder, ErrorCode> {
        let (topics, partitions) = partitions_of(call, asked);
        let member_id = self.member_id.clone();
        let instance_id = self.group_instance_id.clone();
        let generation = self.generation_id;
        let check = move |group: &mut Group, now| {
            if must_confirm {
                group.require_confirmation();
            }
            let caller =
                Caller { member_id: &member_id, instance_id: instance_id.as_deref(), generation };
            group.accept_transactional_commit(caller, topics, &partitions, now)
        };
        Ok(call.use_group_in_order(name, check).await?.1)
    }
}
