//! AlterConfigs: replaces all configs of topics. The configs that it omits return to their
//! defaults.

use std::collections::BTreeSet;

use crate::admin::configs::alter;
use crate::admin::definitions::DEFINITIONS;
use crate::admin::topic_config::{MAJORITY_POLICY, MIN_IN_SYNC, TopicConfig};
use crate::api::{Call, Handler};
use crate::lists::each;
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    AlterConfigs = 33, versions 0..=2, flexible since 2;
    AlterConfigsRequest => AlterConfigsResponse
}

messages! {
    AlterConfigsRequest {
        resources: Vec<ReplacedConfigs>;
        validate_only: bool;
    }
    ReplacedConfigs {
        resource_type: i8;
        resource_name: String;
        configs: Vec<ConfigValue>;
    }
    ConfigValue {
        name: String;
        value: Option<String>;
    }
    AlterConfigsResponse {
        throttle_time_ms: i32;
        responses: Vec<AlteredResource>;
    }
    AlteredResource {
        error_code: ErrorCode;
        error_message: Option<String>;
        resource_type: i8;
        resource_name: String;
    }
}

impl Handler for AlterConfigsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_admin(
            self.resources.iter().map(|it| &it.resource_name),
            ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        )
    }

    fn refuse(&self, failure: &Failure) -> AlterConfigsResponse {
        let refusal = Err(failure.clone());
        let responses =
            each(&self.resources, |it| altered((it.resource_type, &it.resource_name), &refusal));
        AlterConfigsResponse { responses, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<AlterConfigsResponse, Failure> {
        let mut responses = Vec::new();
        for asked in &self.resources {
            let resource = (asked.resource_type, asked.resource_name.as_str());
            let edit = |topic: &str, config: &mut TopicConfig| {
                let before = std::mem::replace(config, config.defaults());
                let mut names: BTreeSet<_> = DEFINITIONS.iter().map(|it| it.name).collect();
                for ConfigValue { name, value } in &asked.configs {
                    if !config.change(name, value.as_deref(), &before)? {
                        names.remove(name.as_str());
                    }
                }
                // An omission must not change the ack quorum or the policy that `palisade stream`
                // or the cluster's settings have chosen.
                for name in [MIN_IN_SYNC, MAJORITY_POLICY] {
                    if before.asked(name).is_none() && config.asked(name).is_none() {
                        names.remove(name);
                    }
                }
                Ok(config.alteration(topic, &names))
            };
            let result = alter(call.cluster, resource, edit, self.validate_only).await;
            responses.push(altered(resource, &result));
        }
        Ok(AlterConfigsResponse { responses, ..Default::default() })
    }
}

pub(super) fn altered(
    (resource_type, name): (i8, &str),
    result: &Result<(), Failure>,
) -> AlteredResource {
    let (error_code, error_message) = Failure::fields_of(result);
    AlteredResource { error_code, error_message, resource_type, resource_name: name.to_owned() }
}
