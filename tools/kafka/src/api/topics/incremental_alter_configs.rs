//! IncrementalAlterConfigs: changes only the configs that it names.

use super::alter_configs::{AlterConfigsResponse, altered};
use crate::admin::configs::{BROKER, alter};
use crate::admin::topic_config::TopicConfig;
use crate::api::{Call, Handler};
use crate::lists::{Repeats, each};
use crate::wire::{ErrorCode, Failure, api, messages};

/// The operations on a value.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

api! {
    IncrementalAlterConfigs = 44, versions 0..=1, flexible since 1;
    IncrementalAlterConfigsRequest => AlterConfigsResponse
}

messages! {
    IncrementalAlterConfigsRequest {
        resources: Vec<ChangedConfigs>;
        validate_only: bool;
    }
    ChangedConfigs {
        resource_type: i8;
        resource_name: String;
        configs: Vec<ConfigChange>;
    }
    ConfigChange {
        name: String;
        config_operation: i8;
        value: Option<String>;
    }
}

impl Handler for IncrementalAlterConfigsRequest {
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
            // The reassignment tool always deletes its throttles, although a broker has none.
            if asked.resource_type == BROKER
                && asked.configs.iter().all(|it| it.config_operation == DELETE)
            {
                responses.push(altered(resource, &Ok(())));
                continue;
            }
            let edit = |topic: &str, config: &mut TopicConfig| {
                let repeats = Repeats::among(asked.configs.iter().map(|it| &it.name));
                for change in &asked.configs {
                    repeats.check(&change.name)?;
                    apply(change, config)?;
                }
                Ok(config.alteration(topic, &asked.configs.iter().map(|it| &*it.name).collect()))
            };
            let result = alter(call.cluster, resource, edit, self.validate_only).await;
            responses.push(altered(resource, &result));
        }
        Ok(AlterConfigsResponse { responses, ..Default::default() })
    }
}

fn apply(change: &ConfigChange, config: &mut TopicConfig) -> Result<(), Failure> {
    let name = change.name.as_str();
    let value = change.value.as_deref();
    match change.config_operation {
        SET => config.set(name, value),
        DELETE => config.set(name, None),
        operation @ (APPEND | SUBTRACT) if name == "cleanup.policy" => {
            let current = config.values()[name].clone();
            let given = value.unwrap_or_default();
            let mut items: Vec<_> = current
                .split(',')
                .map(str::trim)
                .filter(|item| given.split(',').all(|it| it.trim() != *item))
                .collect();
            items.extend((operation == APPEND).then_some(given));
            config.set(name, Some(&items.join(",")))
        }
        _ => Err(ErrorCode::INVALID_CONFIG.because(format!("{name} can only be set or deleted"))),
    }?;
    config.check_in_force(name)
}
