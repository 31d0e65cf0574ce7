//! DeleteGroups: deletes groups without members, and their offsets.

use crate::api::{Call, Handler};
use crate::groups::{GroupName, Groups};
use crate::lists::{distinct, each};
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    DeleteGroups = 42, versions 0..=2, flexible since 2;
    DeleteGroupsRequest => DeleteGroupsResponse
}

messages! {
    DeleteGroupsRequest {
        groups_names: Vec<String>;
    }
    DeleteGroupsResponse {
        throttle_time_ms: i32;
        results: Vec<DeletedGroup>;
    }
    DeletedGroup {
        group_id: String;
        error_code: ErrorCode;
    }
}

impl Handler for DeleteGroupsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_admin(&self.groups_names, ErrorCode::GROUP_AUTHORIZATION_FAILED)
    }

    fn refuse(&self, failure: &Failure) -> DeleteGroupsResponse {
        let refused = |id: &String| DeletedGroup { group_id: id.clone(), error_code: failure.code };
        DeleteGroupsResponse { results: each(&self.groups_names, refused), ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DeleteGroupsResponse, Failure> {
        let mut results = Vec::new();
        for id in distinct(&self.groups_names) {
            let error_code = ErrorCode::of(&delete(call.groups, id).await);
            results.push(DeletedGroup { group_id: id.clone(), error_code });
        }
        Ok(DeleteGroupsResponse { results, ..Default::default() })
    }
}

async fn delete(groups: &Groups, id: &str) -> Result<(), ErrorCode> {
    let existed = groups.call(id, |group, _| group.delete()).await?;
    let had_offsets = groups.positions.delete(&GroupName::of(id)?).await?;
    (existed || had_offsets).then_some(()).ok_or(ErrorCode::GROUP_ID_NOT_FOUND)
}
