//! DeleteAcls: refused, with the command that changes rights.

use super::describe_acls::DescribeAclsRequest;
use super::refuse_change;
use crate::api::{Call, Handler};
use crate::lists::each;
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    DeleteAcls = 31, versions 1..=3, flexible since 2;
    DeleteAclsRequest => DeleteAclsResponse
}

messages! {
    DeleteAclsRequest {
        filters: Vec<DescribeAclsRequest>;
    }
    DeleteAclsResponse {
        throttle_time_ms: i32;
        filter_results: Vec<FilterResult>;
    }
    FilterResult {
        error_code: ErrorCode;
        error_message: Option<String>;
        matching_acls: Vec<MatchingAcl>;
    }
    MatchingAcl {
        error_code: ErrorCode;
        error_message: Option<String>;
        resource_type: i8;
        resource_name: String;
        pattern_type: i8;
        principal: String;
        host: String;
        operation: i8;
        permission_type: i8;
    }
}

impl Handler for DeleteAclsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        let principals = self.filters.iter().filter_map(|it| it.principal_filter.as_ref());
        call.require_admin(principals, ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
    }

    fn refuse(&self, failure: &Failure) -> DeleteAclsResponse {
        let refused = |_| FilterResult {
            error_code: failure.code,
            error_message: failure.text(),
            matching_acls: Vec::new(),
        };
        DeleteAclsResponse { filter_results: each(&self.filters, refused), ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DeleteAclsResponse, Failure> {
        refuse_change(call)
    }
}
