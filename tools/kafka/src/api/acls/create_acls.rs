//! CreateAcls: refused, with the command that changes rights.

use super::refuse_change;
use crate::api::{Call, Handler};
use crate::lists::each;
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    CreateAcls = 30, versions 1..=3, flexible since 2;
    CreateAclsRequest => CreateAclsResponse
}

messages! {
    CreateAclsRequest {
        creations: Vec<AclCreation>;
    }
    AclCreation {
        resource_type: i8;
        resource_name: String;
        resource_pattern_type: i8;
        principal: String;
        host: String;
        operation: i8;
        permission_type: i8;
    }
    CreateAclsResponse {
        throttle_time_ms: i32;
        results: Vec<AclCreationResult>;
    }
    AclCreationResult {
        error_code: ErrorCode;
        error_message: Option<String>;
    }
}

impl Handler for CreateAclsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        let principals = self.creations.iter().map(|it| &it.principal);
        call.require_admin(principals, ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
    }

    fn refuse(&self, failure: &Failure) -> CreateAclsResponse {
        let refused =
            |_| AclCreationResult { error_code: failure.code, error_message: failure.text() };
        CreateAclsResponse { results: each(&self.creations, refused), ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<CreateAclsResponse, Failure> {
        refuse_change(call)
    }
}
