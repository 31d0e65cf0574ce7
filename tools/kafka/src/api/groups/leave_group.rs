//! LeaveGroup: removes members, at their own request or at an operator's.

use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::groups::Group;
use crate::wire::{ErrorCode, Failure, api, messages};

/// From this version on, a request lists several members.
const LIST_SINCE: i16 = 3;

api! {
    LeaveGroup = 13, versions 0..=5, flexible since 4;
    LeaveGroupRequest => LeaveGroupResponse
}

messages! {
    LeaveGroupRequest {
        group_id: String;
        member_id: String, in ..=2;
        members: Vec<MemberIdentity>, in 3..;
    }
    MemberIdentity {
        member_id: String;
        group_instance_id: Option<String>;
        reason: Option<String>, in 5..;
    }
    LeaveGroupResponse {
        throttle_time_ms: i32, in 1..;
        error_code: ErrorCode;
        members: Vec<LeftMember>, in 3..;
    }
    LeftMember {
        member_id: String;
        group_instance_id: Option<String>;
        error_code: ErrorCode;
    }
}

impl Handler for LeaveGroupRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::JoinGroup)
    }

    fn refuse(&self, failure: &Failure) -> LeaveGroupResponse {
        LeaveGroupResponse { error_code: failure.code, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<LeaveGroupResponse, Failure> {
        let version = call.header.version;
        let LeaveGroupRequest { group_id, member_id, members } = self.clone();
        let leave = move |group: &mut Group, now| {
            if version < LIST_SINCE {
                return group.leave(&member_id, None, now).map(|()| Vec::new());
            }
            let leave = |MemberIdentity { member_id, group_instance_id, .. }| {
                let error_code =
                    ErrorCode::of(&group.leave(&member_id, group_instance_id.as_deref(), now));
                LeftMember { member_id, group_instance_id, error_code }
            };
            Ok(members.into_iter().map(leave).collect())
        };
        let members = call.use_group(&group_id, leave).await?;
        Ok(LeaveGroupResponse { members, ..Default::default() })
    }
}
