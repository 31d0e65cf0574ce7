//! JoinGroup: the first phase of a classic rebalance. It waits for the other members.

use std::collections::BTreeSet;

use bytes::Bytes;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::groups::consumer_protocol::subscribed_topics;
use crate::groups::{Group, GroupTopics};
use crate::wire::{ErrorCode, Failure, api, messages};

/// From this version on, a new member first only gets its id.
const MEMBER_ID_FIRST_SINCE: i16 = 4;
const SKIP_ASSIGNMENT_SINCE: i16 = 9;

api! {
    JoinGroup = 11, versions 0..=9, flexible since 6;
    JoinGroupRequest => JoinGroupResponse
}

messages! {
    JoinGroupRequest {
        group_id: String;
        session_timeout_ms: i32;
        rebalance_timeout_ms: i32, in 1.., or -1;
        member_id: String;
        group_instance_id: Option<String>, in 5..;
        protocol_type: String;
        protocols: Vec<GroupProtocol>;
        reason: Option<String>, in 8..;
    }
    GroupProtocol {
        name: String;
        metadata: Bytes;
    }
    JoinGroupResponse {
        throttle_time_ms: i32, in 2..;
        error_code: ErrorCode;
        generation_id: i32, or -1;
        protocol_type: Option<String>, in 7..;
        protocol_name: String;
        leader: String;
        skip_assignment: bool, in 9..;
        member_id: String;
        members: Vec<JoinedMember>;
    }
    JoinedMember {
        member_id: String;
        group_instance_id: Option<String>, in 5..;
        metadata: Bytes;
    }
}

impl Handler for JoinGroupRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::JoinGroup)?;
        self.protocols.iter().try_for_each(|protocol| {
            let subscribed = subscribed_topics(&self.protocol_type, &protocol.metadata);
            let subscribed = subscribed.map(|names| names.into_iter().map(str::to_owned).collect());
            let topics = GroupTopics { subscribed, committed: BTreeSet::new() };
            call.require_group(&self.group_id, &topics)
        })
    }

    fn refuse(&self, failure: &Failure) -> JoinGroupResponse {
        JoinGroupResponse {
            error_code: failure.code,
            member_id: self.member_id.clone(),
            ..Default::default()
        }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<JoinGroupResponse, Failure> {
        if self.group_id.is_empty() {
            return Err(ErrorCode::INVALID_GROUP_ID.into());
        }
        let request = self.clone();
        let mut client = call.client();
        client.takes_member_id = call.header.version >= MEMBER_ID_FIRST_SINCE;
        client.can_skip_assignment = call.header.version >= SKIP_ASSIGNMENT_SINCE;
        let find = call.topic_finder();
        let join = move |group: &mut Group, now| group.join_classic(request, client, &find, now);
        let waiting = call.use_group(&self.group_id, join).await?;
        // A coordinator that loses its partition drops the requests that wait for it.
        Ok(waiting.await.or(Err(ErrorCode::NOT_COORDINATOR))?)
    }
}
