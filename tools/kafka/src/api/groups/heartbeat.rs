//! Heartbeat: keeps the member of a classic group alive, and tells it of a rebalance.

use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::groups::member_sessions::SeenIn;
use crate::groups::{Caller, Group};
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    Heartbeat = 12, versions 0..=4, flexible since 4;
    HeartbeatRequest => HeartbeatResponse
}

messages! {
    HeartbeatRequest {
        group_id: String;
        generation_id: i32;
        member_id: String;
        group_instance_id: Option<String>, in 3..;
    }
    HeartbeatResponse {
        throttle_time_ms: i32, in 1..;
        error_code: ErrorCode;
    }
}

impl Handler for HeartbeatRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::JoinGroup)
    }

    fn refuse(&self, failure: &Failure) -> HeartbeatResponse {
        HeartbeatResponse { error_code: failure.code, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<HeartbeatResponse, Failure> {
        let HeartbeatRequest { group_id, generation_id: generation, member_id, group_instance_id } =
            self.clone();
        let find = call.topic_finder();
        let heartbeat = move |group: &mut Group, now| {
            let member_id = &member_id;
            let instance_id = group_instance_id.as_deref();
            group.classic_heartbeat(Caller { member_id, instance_id, generation }, &find, now)
        };
        call.use_group(&group_id, heartbeat).await?;
        call.groups.sessions.note(
            &group_id,
            &self.member_id,
            &call.peer.session,
            SeenIn::Heartbeat,
        );
        Ok(HeartbeatResponse::default())
    }
}
