//! IncrementalAlterConfigs: changes only the configs that it names.

use std::collections::BTreeSet;

use super::alter_configs::{AlterConfigsResponse, altered};
use crate::admin::configs::{BROKER, RETENTION_BYTES, RETENTION_MS, alter, alter_defaults};
use crate::admin::definitions::{Definition, invalid, items};
use crate::admin::topic_config::TopicConfig;
use crate::api::{Call, Handler};
use crate::lists::{Repeats, distinct, each};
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
            let is_needless = |change: &ConfigChange| {
                change.config_operation == DELETE
                    && ![RETENTION_BYTES, RETENTION_MS].contains(&change.name.as_str())
            };
            if asked.resource_type == BROKER && asked.configs.iter().all(is_needless) {
                responses.push(altered(resource, &Ok(())));
                continue;
            }
            if resource == (BROKER, "") {
                let changes = asked.configs.iter().filter(|change| !is_needless(change));
                let configs: Result<Vec<_>, _> = changes.map(new_default).collect();
                let result = match configs {
                    Ok(configs) => alter_defaults(call.cluster, &configs, self.validate_only).await,
                    Err(failure) => Err(failure),
                };
                responses.push(altered(resource, &result));
                continue;
            }
            let edit = |topic: &str, config: &mut TopicConfig| {
                let repeats = Repeats::among(asked.configs.iter().map(|it| &it.name));
                let before = config.clone();
                let mut names = BTreeSet::new();
                for change in &asked.configs {
                    repeats.check(&change.name)?;
                    let value = new_value(change, &before)?;
                    if config.change(&change.name, value.as_deref(), &before)? {
                        names.insert(change.name.as_str());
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

/// Returns the name and the new value of a config of all brokers.
fn new_default(change: &ConfigChange) -> Result<(&str, Option<&str>), Failure> {
    match change.config_operation {
        SET => Ok((&change.name, change.value.as_deref())),
        DELETE => Ok((&change.name, None)),
        _ => Err(invalid(&change.name, "it can only be set or deleted")),
    }
}

/// Returns `None` for the default.
fn new_value(change: &ConfigChange, config: &TopicConfig) -> Result<Option<String>, Failure> {
    let name = change.name.as_str();
    match change.config_operation {
        SET => Ok(change.value.clone()),
        DELETE => Ok(None),
        operation @ (APPEND | SUBTRACT)
            if Definition::of(name).is_some_and(Definition::is_list) =>
        {
            let current = &config.values()[name];
            let given = Vec::from_iter(items(change.value.as_deref().unwrap_or_default()));
            let mut list: Vec<_> = items(current).collect();
            match operation {
                APPEND => list = distinct(list.into_iter().chain(given)),
                _ => list.retain(|item| !given.contains(item)),
            }
            Ok(Some(list.join(",")))
        }
        _ => Err(invalid(name, "it can only be set or deleted")),
    }
}
