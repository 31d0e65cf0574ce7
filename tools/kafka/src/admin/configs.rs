//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. A broker's configs are read-only.

use std::collections::{BTreeMap, HashSet};

use palisade_sidecar::RoutingTable;
use palisade_sidecar::admin::AdminChange;

use super::topic_config::{MESSAGE_BYTES_MAX, TopicConfig, own_labels};
use super::{DEADLINE, VISIBLE_WAIT, propose, unavailable, unknown_topic};
use crate::cluster::{Cluster, topic};
use crate::protocol::{
    AlterConfigsRequest, AlterConfigsResponse, AlteredResource, ConfigChange, ConfigResource,
    DescribeConfigsRequest, DescribeConfigsResponse, DescribedConfig, DescribedResource, ErrorCode,
    Failure, IncrementalAlterConfigsRequest,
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
            BROKER => describe_broker(cluster, &resource_name),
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
    let defaults = TopicConfig::default();
    let defaults = defaults.values();
    let describe = |(name, value): (&str, String)| {
        let is_default = defaults.get(name) == Some(&value) && !config.was_set(name);
        let config_source = if is_default { FROM_DEFAULT } else { FROM_TOPIC };
        let (name, value) = (name.to_owned(), Some(value));
        DescribedConfig { name, value, is_default, config_source, ..Default::default() }
    };
    config.values().into_iter().map(describe).collect()
}

fn describe_broker(cluster: &Cluster, id: &str) -> Result<Vec<DescribedConfig>, Failure> {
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
        ("default.replication.factor", cluster.default_replicas().to_string()),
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
    let entry = cluster.admin.stream(name, DEADLINE).await.map_err(unavailable)?;
    Ok(TopicConfig::of(&entry.ok_or_else(|| unknown_topic(name))?, route))
}

/// Replaces all configs: those that the request omits return to their defaults.
pub(crate) async fn replace_all(
    cluster: &Cluster,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let mut responses = Vec::new();
    for asked in request.resources {
        let edit = |config: &mut TopicConfig| {
            *config = TopicConfig::default();
            asked.configs.iter().try_for_each(|it| config.set(&it.name, it.value.as_deref()))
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
        let edit = |config: &mut TopicConfig| {
            asked.configs.iter().try_for_each(|ConfigChange { name, config_operation, value }| {
                match *config_operation {
                    SET => config.set(name, value.as_deref()),
                    DELETE => config.set(name, None),
                    _ => Err(ErrorCode::INVALID_CONFIG.because(format!("{name} is not a list"))),
                }
            })
        };
        let resource = (asked.resource_type, asked.resource_name);
        responses.push(alter(cluster, resource, edit, request.validate_only).await);
    }
    AlterConfigsResponse { responses, ..Default::default() }
}

async fn alter(
    cluster: &Cluster,
    (resource_type, resource_name): (i8, String),
    edit: impl FnOnce(&mut TopicConfig) -> Result<(), Failure>,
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
    edit: impl FnOnce(&mut TopicConfig) -> Result<(), Failure>,
    dry_run: bool,
) -> Result<(), Failure> {
    let before = load(cluster, name).await?;
    let mut config = before.clone();
    edit(&mut config)?;
    if config.ack_quorum_min > before.ack_quorum_min {
        let rule = "min.insync.replicas can be raised only when the topic is created";
        return Err(ErrorCode::INVALID_CONFIG.because(rule));
    }
    let changed =
        |value: fn(&TopicConfig) -> u64| Some(value(&config)).filter(|it| *it != value(&before));
    let change = AdminChange::AlterStream {
        name: name.to_owned(),
        expected_version: None,
        policy: Some(config.policy).filter(|policy| *policy != before.policy),
        segment_bytes: changed(|it| it.segment_bytes),
        retention_bytes: changed(|it| it.retention_bytes),
        retention_ms: changed(|it| it.retention_ms),
    };
    propose(cluster, change, dry_run).await?;
    if dry_run { Ok(()) } else { store_labels(cluster, name, &config).await }
}

pub(super) async fn store_labels(
    cluster: &Cluster,
    name: &str,
    config: &TopicConfig,
) -> Result<(), Failure> {
    let labels_in = |table: &RoutingTable| table.stream(name).map(own_labels).unwrap_or_default();
    let before: BTreeMap<_, _> = labels_in(&cluster.table());
    if before == config.labels {
        return Ok(());
    }
    let change = |key| (String::as_str(key), config.labels.get(key).map(String::as_str));
    let changes: Vec<_> = before.keys().chain(config.labels.keys()).map(change).collect();
    cluster.node.set_stream_labels(name, &changes, DEADLINE).await.map_err(unavailable)?;
    cluster.table_where(VISIBLE_WAIT, |table| labels_in(table) == config.labels).await;
    Ok(())
}
