//! OffsetDelete: deletes a group's offsets in topics to which no member subscribes.

use palisade_sidecar::security::Action;

use super::offset_commit::TopicResult;
use crate::api::{Call, Handler};
use crate::groups::positions::Committer;
use crate::groups::{Group, GroupName};
use crate::lists::each;
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    OffsetDelete = 47, versions 0..=0;
    OffsetDeleteRequest => OffsetDeleteResponse
}

messages! {
    OffsetDeleteRequest {
        group_id: String;
        topics: Vec<OffsetDeleteTopic>;
    }
    OffsetDeleteTopic {
        name: String;
        partitions: Vec<OffsetDeletePartition>;
    }
    OffsetDeletePartition {
        partition_index: i32;
    }
    OffsetDeleteResponse {
        error_code: ErrorCode;
        throttle_time_ms: i32;
        topics: Vec<TopicResult>;
    }
}

impl Handler for OffsetDeleteRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        self.topics.iter().try_for_each(|it| call.require(Action::Consume(&it.name)))?;
        call.require(Action::JoinGroup)
    }

    fn refuse(&self, failure: &Failure) -> OffsetDeleteResponse {
        if failure.code != ErrorCode::TOPIC_AUTHORIZATION_FAILED {
            return OffsetDeleteResponse { error_code: failure.code, ..Default::default() };
        }
        let topics = each(&self.topics, |asked| {
            TopicResult::new(
                &asked.name,
                each(&asked.partitions, |it| (it.partition_index, failure.code)),
            )
        });
        OffsetDeleteResponse { topics, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<OffsetDeleteResponse, Failure> {
        let groups = call.groups;
        let name = GroupName::of(&self.group_id)?;
        let inspect = |group: &mut Group, _| {
            Ok((group.exists(), group.subscribed_topics().ok_or(ErrorCode::NON_EMPTY_GROUP)?))
        };
        let ((exists, subscribed), order) = call.use_group_in_order(&name, inspect).await?;
        if !exists && !groups.has_offsets(&self.group_id).await? {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND.into());
        }
        let mut topics = Vec::new();
        for asked in &self.topics {
            let change = if subscribed.contains(&asked.name) {
                Err(ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC)
            } else {
                Ok(None)
            };
            let changes = each(&asked.partitions, |it| (it.partition_index, change.clone()));
            let results = groups
                .positions
                .change(&name, &asked.name, changes, order, Committer::Operator)
                .await;
            topics.push(TopicResult::new(&asked.name, results));
        }
        Ok(OffsetDeleteResponse { topics, ..Default::default() })
    }
}
