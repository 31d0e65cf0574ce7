//! DescribeAcls: the rights of Palisade's users, as the ACLs that would allow the same in Kafka.

use std::collections::{BTreeMap, BTreeSet};

use palisade_sidecar::security::{Action, Rights};

use super::require_security;
use crate::admin::{DEADLINE, unavailable};
use crate::api::{Call, Handler};
use crate::lists::each;
use crate::wire::{ErrorCode, Failure, api, messages};

/// In a filter, this stands for any resource type, pattern type, operation or permission type.
const ANY: i8 = 1;

/// The types of resources.
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;

/// The types of patterns. A filter with the first finds all patterns that cover its name.
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;

/// The operations.
const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;
const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;

const ALLOW: i8 = 3;
const EVERY: &str = "*";

api! {
    DescribeAcls = 29, versions 1..=3, flexible since 2;
    DescribeAclsRequest => DescribeAclsResponse
}

messages! {
    DescribeAclsRequest {
        resource_type_filter: i8;
        resource_name_filter: Option<String>;
        pattern_type_filter: i8;
        principal_filter: Option<String>;
        host_filter: Option<String>;
        operation: i8;
        permission_type: i8;
    }
    DescribeAclsResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
        resources: Vec<AclResource>;
    }
    AclResource {
        resource_type: i8;
        resource_name: String;
        pattern_type: i8;
        acls: Vec<DescribedAcl>;
    }
    DescribedAcl {
        principal: String;
        host: String;
        operation: i8;
        permission_type: i8;
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Pattern<'a> {
    resource_type: i8,
    name: &'a str,
    pattern_type: i8,
}

impl Handler for DescribeAclsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::Administer)
    }

    fn refuse(&self, failure: &Failure) -> DescribeAclsResponse {
        let error_message = failure.text();
        DescribeAclsResponse { error_code: failure.code, error_message, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DescribeAclsResponse, Failure> {
        require_security(call)?;
        let users = call.cluster.admin.users(DEADLINE).await.map_err(unavailable)?;
        let mut found = BTreeMap::<_, Vec<_>>::new();
        for user in &users {
            for (pattern, operation) in grants(&user.rights) {
                let principal = format!("User:{}", user.name);
                let host = EVERY.to_owned();
                let acl = DescribedAcl { principal, host, operation, permission_type: ALLOW };
                if self.finds_pattern(pattern) && self.finds_acl(&acl) {
                    found.entry(pattern).or_default().push(acl);
                }
            }
        }
        let resources = each(found, |(pattern, acls)| AclResource {
            resource_type: pattern.resource_type,
            resource_name: pattern.name.to_owned(),
            pattern_type: pattern.pattern_type,
            acls,
        });
        Ok(DescribeAclsResponse { resources, ..Default::default() })
    }
}

impl DescribeAclsRequest {
    fn finds_pattern(&self, pattern: Pattern<'_>) -> bool {
        let has_name = |name: &str| match (self.pattern_type_filter, pattern.pattern_type) {
            (MATCH, PREFIXED) => name.starts_with(pattern.name),
            (MATCH, _) => [name, EVERY].contains(&pattern.name),
            _ => name == pattern.name,
        };
        [ANY, pattern.resource_type].contains(&self.resource_type_filter)
            && [ANY, MATCH, pattern.pattern_type].contains(&self.pattern_type_filter)
            && self.resource_name_filter.as_deref().is_none_or(has_name)
    }

    fn finds_acl(&self, acl: &DescribedAcl) -> bool {
        self.principal_filter.as_ref().is_none_or(|it| *it == acl.principal)
            && self.host_filter.as_ref().is_none_or(|it| *it == acl.host)
            && [ANY, acl.operation].contains(&self.operation)
            && [ANY, acl.permission_type].contains(&self.permission_type)
    }
}

/// Returns each pattern with each operation that the rights allow on it.
fn grants(rights: &Rights) -> BTreeSet<(Pattern<'_>, i8)> {
    let mut grants = BTreeSet::new();
    let mut allow = |resource_type, name, operations: &[i8]| {
        let (name, pattern_type) = match str::strip_suffix(name, '*') {
            None | Some("") => (name, LITERAL),
            Some(prefix) => (prefix, PREFIXED),
        };
        let pattern = Pattern { resource_type, name, pattern_type };
        grants.extend(operations.iter().map(|operation| (pattern, *operation)));
    };
    for (resource_type, name) in [(CLUSTER, "kafka-cluster"), (TOPIC, EVERY), (GROUP, EVERY)] {
        if rights.admin {
            allow(resource_type, name, &[ALL]);
        }
        if rights.status {
            allow(resource_type, name, &[DESCRIBE, DESCRIBE_CONFIGS]);
        }
    }
    for name in &rights.produce {
        allow(TOPIC, name, &[WRITE, DESCRIBE_CONFIGS]);
    }
    for name in &rights.consume {
        allow(TOPIC, name, &[READ, DESCRIBE_CONFIGS]);
        allow(GROUP, EVERY, &[READ]);
    }
    grants
}
