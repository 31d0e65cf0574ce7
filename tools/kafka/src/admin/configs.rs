//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. A broker's configs are read-only.

use std::collections::HashSet;

use palisade_sidecar::RoutingTable;
use palisade_sidecar::admin::ConfigureRequest;

use super::topic_config::{MESSAGE_BYTES_MAX, TopicConfig};
use super::{VISIBLE_WAIT, configure, stream_entry, unknown_topic};
use crate::cluster::{Cluster, has_leaders, topic};
use crate::protocol::{
    AlterConfigsRequest, AlterConfigsResponse, AlteredResource, ConfigChange, ConfigResource,
    ConfigValue, DescribeConfigsRequest, DescribeConfigsResponse, DescribedConfig,
    DescribedResource, ErrorCode, Failure, IncrementalAlterConfigsRequest,
};

/// The types of resources.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// The sources of values.
const FROM_TOPIC: i8 = 1;
const FROM_BROKER: i8 = 4;
const FROM_DEFAULT: i8 = 5;

/// The operations on a value. The others edit lists, and no supported config is one.
const SET: i8 = 0;
const DELETE: i8 = 1;

pub(crate) async fn describe_all(
    cluster: &Cluster,
    mut request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let (mut results, mut seen) = (Vec::new(), HashSet::new());
    request.resources.retain(|it| seen.insert((it.resource_type, it.resource_name.clone())));
    for ConfigResource { resource_type, resource_name, configuration_keys } in request.resources {
        let described = match resource_type {
            TOPIC => load(cluster, &resource_name).await.map(|config| describe_topic(&config)),
            BROKER => describe_broker(cluster, &resource_name).await,
            _ => Err(ErrorCode::INVALID_REQUEST.because("only topics and brokers have configs")),
        };
        let (error_code, error_message) = Failure::fields_of(&described);
        let (mut configs, keys) =
            (described.unwrap_or_default(), configuration_keys.unwrap_or_default());
        configs.retain(|config| keys.is_empty() || keys.contains(&config.name));
        results.push(DescribedResource {
            error_code,
            error_message,
            resource_type,
            resource_name,
            configs,
        });
    }
    DescribeConfigsResponse { results, ..Default::default() }
}

fn describe_topic(config: &TopicConfig) -> Vec<DescribedConfig> {
    let defaults = config.defaults();
    let defaults = defaults.values();
    let describe = |(name, value): (&str, String)| {
        let is_default = defaults.get(name) == Some(&value) && config.asked(name).is_none();
        let config_source = if is_default { FROM_DEFAULT } else { FROM_TOPIC };
        let (name, value) = (name.to_owned(), Some(value));
        DescribedConfig { name, value, is_default, config_source, ..Default::default() }
    };
    config.values().into_iter().map(describe).collect()
}

async fn describe_broker(cluster: &Cluster, id: &str) -> Result<Vec<DescribedConfig>, Failure> {
    // The empty name stands for the defaults that were set for all brokers.
    if id.is_empty() {
        return Ok(Vec::new());
    }
    if id != cluster.id.to_string() {
        return Err(ErrorCode::INVALID_REQUEST.because(format!("this is broker {}", cluster.id)));
    }
    let config = &cluster.config;
    let values = [
        ("advertised.listeners", format!("PLAINTEXT://{}", cluster.address())),
        ("auto.create.topics.enable", config.creates_topics.to_string()),
        ("broker.id", id.to_owned()),
        ("default.replication.factor", cluster.default_replicas().await.to_string()),
        ("delete.topic.enable", true.to_string()),
        (
            "group.initial.rebalance.delay.ms",
            config.initial_rebalance_delay.as_millis().to_string(),
        ),
        ("message.max.bytes", MESSAGE_BYTES_MAX.to_string()),
        ("num.partitions", config.partitions.to_string()),
    ];
    let describe = |(name, value): (&str, String)| DescribedConfig {
        name: name.to_owned(),
        value: Some(value),
        read_only: true,
        config_source: FROM_BROKER,
        ..Default::default()
    };
    Ok(values.map(describe).into())
}

async fn load(cluster: &Cluster, name: &str) -> Result<TopicConfig, Failure> {
    let table = cluster.table();
    let route = topic(&table, name).ok_or_else(|| unknown_topic(name))?;
    Ok(TopicConfig::of(&stream_entry(cluster, name).await?, route))
}

/// Replaces all configs: those that the request omits return to their defaults.
pub(crate) async fn replace_all(
    cluster: &Cluster,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let mut responses = Vec::new();
    for asked in request.resources {
        let edit = |topic: &str, config: &mut TopicConfig| {
            let before = std::mem::replace(config, config.defaults());
            for ConfigValue { name, value } in &asked.configs {
                config.set(name, value.as_deref())?;
                // Clients must repeat the configs that they keep, as they gave them at creation.
                if config.asked(name) != before.asked(name) {
                    config.check_in_force(name)?;
                }
            }
            let (mut names, quorum) = (config.names(), "min.insync.replicas");
            // An omission must not weaken the ack quorum that `palisade stream create` has chosen.
            if before.asked(quorum).is_none() && config.asked(quorum).is_none() {
                names.remove(&quorum);
            }
            Ok(config.alteration(topic, &names))
        };
        let resource = (asked.resource_type, asked.resource_name);
        responses.push(alter(cluster, resource, edit, request.validate_only).await);
    }
    AlterConfigsResponse { responses, ..Default::default() }
}

pub(crate) async fn change_all(
    cluster: &Cluster,
    request: IncrementalAlterConfigsRequest,
) -> AlterConfigsResponse {
    let mut responses = Vec::new();
    for asked in request.resources {
        let edit = |topic: &str, config: &mut TopicConfig| {
            for ConfigChange { name, config_operation, value } in &asked.configs {
                match *config_operation {
                    SET => config.set(name, value.as_deref()),
                    DELETE => config.set(name, None),
                    _ => Err(ErrorCode::INVALID_CONFIG.because(format!("{name} is not a list"))),
                }?;
                config.check_in_force(name)?;
            }
            Ok(config.alteration(topic, &asked.configs.iter().map(|it| &*it.name).collect()))
        };
        let resource = (asked.resource_type, asked.resource_name);
        responses.push(alter(cluster, resource, edit, request.validate_only).await);
    }
    AlterConfigsResponse { responses, ..Default::default() }
}

async fn alter(
    cluster: &Cluster,
    (resource_type, resource_name): (i8, String),
    edit: impl FnOnce(&str, &mut TopicConfig) -> Result<ConfigureRequest, Failure>,
    dry_run: bool,
) -> AlteredResource {
    let altered = match resource_type {
        TOPIC => alter_topic(cluster, &resource_name, edit, dry_run).await,
        _ => Err(ErrorCode::INVALID_REQUEST.because("only a topic's configs can be changed")),
    };
    let (error_code, error_message) = Failure::fields_of(&altered);
    AlteredResource { error_code, error_message, resource_type, resource_name }
}

async fn alter_topic(
    cluster: &Cluster,
    name: &str,
    edit: impl FnOnce(&str, &mut TopicConfig) -> Result<ConfigureRequest, Failure>,
    dry_run: bool,
) -> Result<(), Failure> {
    let before = load(cluster, name).await?;
    let mut config = before.clone();
    let mut request = edit(name, &mut config)?;
    request.dry_run = dry_run;
    configure(cluster, name, &request).await?;
    if dry_run {
        return Ok(());
    }
    let starts_term = (config.policy, config.ack_quorum()) != (before.policy, before.ack_quorum());
    let is_visible = |table: &RoutingTable| {
        table.stream(name).is_none_or(|stream| {
            request.labels.iter().all(|(key, value)| stream.labels.get(key) == value.as_ref())
                && (!starts_term || has_leaders(table, stream))
        })
    };
    cluster.table_where(VISIBLE_WAIT, is_visible).await;
    Ok(())
}
