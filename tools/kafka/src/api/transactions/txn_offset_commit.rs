//! TxnOffsetCommit: like OffsetCommit, but the offsets wait for the end of a transaction.
//!
//! The member is checked again once they are stored. A successor that joins after that check finds
//! them pending, and waits for them. If it joined earlier, the check fails, and the client aborts.

use palisade_engine::groups::CommitOrder;
use palisade_engine::transactions::coordinator::Joining;
use palisade_sidecar::security::Action;
use palisade_sidecar::types::Claim;

use crate::api::groups::offset_commit::{
    CommitPartition, CommitTopic, TopicResult, change, partitions_of,
};
use crate::api::{Call, Handler};
use crate::groups::positions::{Committer, TOPICS_AT_ONCE};
use crate::groups::{Caller, Group, GroupName};
use crate::lists::{each, in_parallel};
use crate::transactions::session_of;
use crate::wire::{ErrorCode, Failure, api, messages};

/// From this version on, a client sends no AddOffsetsToTxn (KIP-890).
const BEGINS_SINCE: i16 = 5;

api! {
    TxnOffsetCommit = 28, versions 0..=5, flexible since 3;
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
        name: String;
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
        topics: Vec<TopicResult>;
    }
}

impl Handler for TxnOffsetCommitRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::Transact)?;
        self.topics.iter().try_for_each(|it| call.require(Action::Consume(&it.name)))?;
        call.require(Action::JoinGroup)
    }

    fn refuse(&self, failure: &Failure) -> TxnOffsetCommitResponse {
        let topics = each(self.commit_topics(), |it| TopicResult::refused(&it, failure.code));
        TxnOffsetCommitResponse { topics, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<TxnOffsetCommitResponse, Failure> {
        let name = &GroupName::of(&self.group_id)?;
        let asked = self.commit_topics();
        let session = session_of(self.producer_id, self.producer_epoch)?;
        let begins = call.header.version >= BEGINS_SINCE;
        let joining = if begins { Joining::Begin } else { Joining::Extend };
        let user = call.peer.permissions.transactional_user();
        let claim = &Claim::new(self.transactional_id.clone(), user, session, joining);

        let order = self.check(call, name, &asked, false).await?;
        let storing = in_parallel(&asked, TOPICS_AT_ONCE, |asked| async move {
            let changes = each(&asked.partitions, change);
            let committer = Committer::Transaction(claim);
            let results =
                call.groups.positions.change(name, &asked.name, changes, order, committer);
            TopicResult::new(&asked.name, results.await)
        });
        let topics = storing.await;
        self.check(call, name, &asked, true).await?;
        Ok(TxnOffsetCommitResponse { topics, ..Default::default() })
    }
}

impl TxnOffsetCommitRequest {
    fn commit_topics(&self) -> Vec<CommitTopic> {
        each(self.topics.iter().cloned(), |PendingTopic { name, partitions }| CommitTopic {
            name,
            partitions: each(partitions, |it| CommitPartition {
                partition_index: it.partition_index,
                committed_offset: it.committed_offset,
                committed_leader_epoch: it.committed_leader_epoch,
                committed_metadata: it.committed_metadata,
            }),
        })
    }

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
