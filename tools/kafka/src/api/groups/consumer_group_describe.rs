//! ConsumerGroupDescribe: the state and the members of groups of KIP-848.

use std::collections::BTreeMap;

use palisade_sidecar::RoutingTable;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::groups::Group;
use crate::groups::consumer::{Member, by_topic};
use crate::lists::{distinct, each};
use crate::wire::{ErrorCode, Failure, api, messages};

const CLASSIC_MEMBER: i8 = 0;
const CONSUMER_MEMBER: i8 = 1;

api! {
    ConsumerGroupDescribe = 69, versions 0..=1, flexible since 0;
    ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse
}

messages! {
    ConsumerGroupDescribeRequest {
        group_ids: Vec<String>;
        include_authorized_operations: bool;
    }
    ConsumerGroupDescribeResponse {
        throttle_time_ms: i32;
        groups: Vec<ConsumerGroup>;
    }
    ConsumerGroup {
        error_code: ErrorCode;
        error_message: Option<String>;
        group_id: String;
        group_state: String;
        group_epoch: i32;
        assignment_epoch: i32;
        assignor_name: String;
        members: Vec<ConsumerGroupMember>;
        authorized_operations: i32, or i32::MIN;
    }
    ConsumerGroupMember {
        member_id: String;
        instance_id: Option<String>;
        rack_id: Option<String>;
        member_epoch: i32;
        client_id: String;
        client_host: String;
        subscribed_topic_names: Vec<String>;
        subscribed_topic_regex: Option<String>;
        assignment: DescribedAssignment;
        target_assignment: DescribedAssignment;
        member_type: i8, in 1..;
    }
    DescribedAssignment {
        topic_partitions: Vec<DescribedAssignedTopic>;
    }
    DescribedAssignedTopic {
        topic_id: u128;
        topic_name: String;
        partitions: Vec<i32>;
    }
}

impl Handler for ConsumerGroupDescribeRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_or_view(Action::JoinGroup)
    }

    fn refuse(&self, failure: &Failure) -> ConsumerGroupDescribeResponse {
        ConsumerGroupDescribeResponse {
            groups: each(&self.group_ids, |id| failed(id, failure)),
            ..Default::default()
        }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<ConsumerGroupDescribeResponse, Failure> {
        let mut groups = Vec::new();
        for id in distinct(&self.group_ids) {
            groups.push(describe(call, id).await.unwrap_or_else(|failure| failed(id, &failure)));
        }
        Ok(ConsumerGroupDescribeResponse { groups, ..Default::default() })
    }
}

fn failed(id: &str, failure: &Failure) -> ConsumerGroup {
    ConsumerGroup {
        group_id: id.to_owned(),
        error_code: failure.code,
        error_message: failure.text(),
        ..Default::default()
    }
}

async fn describe(call: &Call<'_>, id: &str) -> Result<ConsumerGroup, Failure> {
    let group_id = id.to_owned();
    let table = call.cluster.table();
    let inspect = move |group: &Group| {
        // After this error, clients ask for a classic group.
        let consumers = group.consumer().ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
        Ok(ConsumerGroup {
            group_id,
            group_state: consumers.state_name().to_owned(),
            group_epoch: consumers.epoch(),
            assignment_epoch: consumers.target_epoch(),
            assignor_name: consumers.assignor().name().to_owned(),
            members: each(consumers.members(), |(id, member)| describe_member(&table, id, member)),
            ..Default::default()
        })
    };
    Ok(call.view_group(id, inspect).await?)
}

fn describe_member(table: &RoutingTable, id: &str, member: &Member) -> ConsumerGroupMember {
    let named = |(topic_id, partitions)| {
        Some(DescribedAssignedTopic {
            topic_id,
            topic_name: table.stream_by_id(topic_id)?.name.clone(),
            partitions,
        })
    };
    let assignment = |topics: BTreeMap<_, _>| DescribedAssignment {
        topic_partitions: topics.into_iter().filter_map(named).collect(),
    };
    let stored = member.stored.clone();
    ConsumerGroupMember {
        member_id: id.to_owned(),
        instance_id: stored.instance_id,
        rack_id: stored.rack_id,
        member_epoch: stored.epoch,
        client_id: stored.client_id,
        client_host: stored.client_host,
        subscribed_topic_names: Vec::from_iter(stored.subscription.names),
        subscribed_topic_regex: Some(stored.subscription.pattern),
        assignment: assignment(by_topic(member.held())),
        target_assignment: assignment(by_topic(&member.target)),
        member_type: if member.is_classic() { CLASSIC_MEMBER } else { CONSUMER_MEMBER },
    }
}
