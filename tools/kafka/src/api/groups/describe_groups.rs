//! DescribeGroups: the state and the members of classic groups.

use bytes::Bytes;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::groups::Group;
use crate::lists::{distinct, each};
use crate::wire::{ErrorCode, Failure, api, messages};

/// Before this version, a missing group is described as dead.
const NOT_FOUND_SINCE: i16 = 6;

api! {
    DescribeGroups = 15, versions 0..=6, flexible since 5;
    DescribeGroupsRequest => DescribeGroupsResponse
}

messages! {
    DescribeGroupsRequest {
        groups: Vec<String>;
        include_authorized_operations: bool, in 3..;
    }
    DescribeGroupsResponse {
        throttle_time_ms: i32, in 1..;
        groups: Vec<DescribedGroup>;
    }
    DescribedGroup {
        error_code: ErrorCode;
        error_message: Option<String>, in 6..;
        group_id: String;
        group_state: String;
        protocol_type: String;
        protocol_data: String;
        members: Vec<DescribedMember>;
        authorized_operations: i32, in 3.., or i32::MIN;
    }
    DescribedMember {
        member_id: String;
        group_instance_id: Option<String>, in 4..;
        client_id: String;
        client_host: String;
        member_metadata: Bytes;
        member_assignment: Bytes;
    }
}

impl Handler for DescribeGroupsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_or_view(Action::JoinGroup)
    }

    fn refuse(&self, failure: &Failure) -> DescribeGroupsResponse {
        DescribeGroupsResponse {
            groups: each(&self.groups, |id| failed(id, failure)),
            ..Default::default()
        }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DescribeGroupsResponse, Failure> {
        let mut groups = Vec::new();
        for id in distinct(&self.groups) {
            groups.push(describe(call, id).await.unwrap_or_else(|failure| failed(id, &failure)));
        }
        Ok(DescribeGroupsResponse { groups, ..Default::default() })
    }
}

fn failed(id: &str, failure: &Failure) -> DescribedGroup {
    DescribedGroup {
        group_id: id.to_owned(),
        error_code: failure.code,
        error_message: failure.text(),
        ..Default::default()
    }
}

async fn describe(call: &Call<'_>, id: &str) -> Result<DescribedGroup, Failure> {
    let inspect =
        |group: &Group| Ok((group.exists(), group.consumer().is_some(), group.describe_classic()));
    let (exists, is_consumer, mut described) = call.view_group(id, inspect).await?;
    let is_classic = exists && !is_consumer;
    if !exists && call.groups.has_offsets(id).await? {
        "Empty".clone_into(&mut described.group_state);
    } else if !is_classic && call.header.version >= NOT_FOUND_SINCE {
        described.error_code = ErrorCode::GROUP_ID_NOT_FOUND;
        let kind = if exists { "classic group" } else { "group" };
        described.error_message = Some(format!("there is no {kind} {id:?}"));
    }
    Ok(DescribedGroup { group_id: id.to_owned(), ..described })
}
