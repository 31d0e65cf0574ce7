//! SyncGroup: the second phase of a classic rebalance. It waits for the leader's assignment.

use bytes::Bytes;
use palisade_sidecar::security::Action;

use crate::api::{Call, Handler};
use crate::groups::member_sessions::SeenIn;
use crate::groups::{Caller, Group};
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    SyncGroup = 14, versions 0..=5, flexible since 4;
    SyncGroupRequest => SyncGroupResponse
}

messages! {
    SyncGroupRequest {
        group_id: String;
        generation_id: i32;
        member_id: String;
        group_instance_id: Option<String>, in 3..;
        protocol_type: Option<String>, in 5..;
        protocol_name: Option<String>, in 5..;
        assignments: Vec<MemberAssignment>;
    }
    MemberAssignment {
        member_id: String;
        assignment: Bytes;
    }
    SyncGroupResponse {
        throttle_time_ms: i32, in 1..;
        error_code: ErrorCode;
        protocol_type: Option<String>, in 5..;
        protocol_name: Option<String>, in 5..;
        assignment: Bytes;
    }
}

impl SyncGroupRequest {
    pub(crate) fn caller(&self) -> Caller<'_> {
        let instance_id = self.group_instance_id.as_deref();
        Caller { member_id: &self.member_id, instance_id, generation: self.generation_id }
    }
}

impl Handler for SyncGroupRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::JoinGroup)
    }

    fn refuse(&self, failure: &Failure) -> SyncGroupResponse {
        SyncGroupResponse { error_code: failure.code, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<SyncGroupResponse, Failure> {
        let request = self.clone();
        let sync = |group: &mut Group, now| group.sync_classic(request, now);
        let waiting = call.use_group(&self.group_id, sync).await?;
        let session = &call.peer.session;
        call.groups.sessions.note(&self.group_id, &self.member_id, session, SeenIn::SyncGroup);
        // A coordinator that loses its partition drops the requests that wait for it.
        Ok(waiting.await.or(Err(ErrorCode::NOT_COORDINATOR))?)
    }
}
