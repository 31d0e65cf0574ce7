//! DescribeConfigs: the configs of topics, and of this broker.

use std::collections::HashSet;

use palisade_sidecar::security::Action;

use crate::admin::CHANGES_AT_ONCE;
use crate::admin::configs::{BROKER, RETENTION_BYTES, RETENTION_MS, TOPIC, load};
use crate::admin::definitions::Definition;
use crate::admin::topic_config::{MESSAGE_BYTES_MAX, TopicConfig};
use crate::api::{Call, Handler};
use crate::cluster::Cluster;
use crate::cluster::topic_defaults::TopicDefaults;
use crate::lists::{each, in_parallel};
use crate::wire::{ErrorCode, Failure, api, messages};

/// The sources of values.
const FROM_TOPIC: i8 = 1;
const FROM_ALL_BROKERS: i8 = 3;
const FROM_BROKER: i8 = 4;
const FROM_DEFAULT: i8 = 5;

api! {
    DescribeConfigs = 32, versions 0..=4, flexible since 4;
    DescribeConfigsRequest => DescribeConfigsResponse
}

messages! {
    DescribeConfigsRequest {
        resources: Vec<ConfigResource>;
        include_synonyms: bool, in 1..;
        include_documentation: bool, in 3..;
    }
    ConfigResource {
        resource_type: i8;
        resource_name: String;
        configuration_keys: Option<Vec<String>>;
    }
    DescribeConfigsResponse {
        throttle_time_ms: i32;
        results: Vec<DescribedResource>;
    }
    DescribedResource {
        error_code: ErrorCode;
        error_message: Option<String>;
        resource_type: i8;
        resource_name: String;
        configs: Vec<DescribedConfig>;
    }
    DescribedConfig {
        name: String;
        value: Option<String>;
        read_only: bool;
        is_default: bool, in ..=0;
        config_source: i8, in 1..;
        is_sensitive: bool;
        synonyms: Vec<ConfigSynonym>, in 1..;
        config_type: i8, in 3..;
        documentation: Option<String>, in 3..;
    }
    ConfigSynonym {
        name: String;
        value: Option<String>;
        source: i8;
    }
}

impl Handler for DescribeConfigsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        self.resources.iter().try_for_each(|it| match it.resource_type {
            TOPIC => call.require(Action::Describe(&it.resource_name)),
            _ => call.require(Action::ViewStatus),
        })
    }

    fn refuse(&self, failure: &Failure) -> DescribeConfigsResponse {
        let results = each(&self.resources, |it| self.result(it, Err(failure.clone())));
        DescribeConfigsResponse { results, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DescribeConfigsResponse, Failure> {
        let mut resources = Vec::from_iter(&self.resources);
        let mut seen = HashSet::new();
        resources.retain(|it| seen.insert((it.resource_type, &it.resource_name)));
        let describing = in_parallel(&resources, CHANGES_AT_ONCE, |asked| async move {
            let cluster = call.cluster;
            let name = &asked.resource_name;
            let described = match asked.resource_type {
                TOPIC => load(cluster, name).await.map(|config| describe_topic(&config)),
                BROKER => describe_broker(cluster, name).await,
                _ => {
                    Err(ErrorCode::INVALID_REQUEST.because("only topics and brokers have configs"))
                }
            };
            self.result(asked, described)
        });
        Ok(DescribeConfigsResponse { results: describing.await, ..Default::default() })
    }
}

impl DescribeConfigsRequest {
    fn result(
        &self,
        asked: &ConfigResource,
        described: Result<Vec<DescribedConfig>, Failure>,
    ) -> DescribedResource {
        let ConfigResource { resource_type, resource_name, configuration_keys } = asked.clone();
        let (error_code, error_message) = Failure::fields_of(&described);
        let mut configs = described.unwrap_or_default();
        let keys = configuration_keys.unwrap_or_default();
        configs.retain(|config| keys.is_empty() || keys.contains(&config.name));
        for config in configs.iter_mut().filter(|_| self.include_synonyms) {
            let name = config.name.clone();
            let value = config.value.clone();
            config.synonyms.push(ConfigSynonym { name, value, source: config.config_source });
        }
        DescribedResource { error_code, error_message, resource_type, resource_name, configs }
    }
}

pub(super) fn describe_topic(config: &TopicConfig) -> Vec<DescribedConfig> {
    let defaults = config.defaults();
    let defaults = defaults.values();
    let describe = |(name, value): (&str, String)| {
        let is_default = defaults.get(name) == Some(&value) && config.asked(name).is_none();
        let config_source = if is_default { FROM_DEFAULT } else { FROM_TOPIC };
        DescribedConfig {
            name: name.to_owned(),
            value: Some(value),
            is_default,
            config_source,
            config_type: Definition::of(name).map_or(0, Definition::type_code),
            ..Default::default()
        }
    };
    config.values().into_iter().map(describe).collect()
}

async fn describe_broker(cluster: &Cluster, id: &str) -> Result<Vec<DescribedConfig>, Failure> {
    let defaults = TopicDefaults::ask(cluster).await;
    let limits = [
        (RETENTION_BYTES, defaults.settings.retention_bytes),
        (RETENTION_MS, defaults.settings.retention_ms),
    ];
    let for_all_brokers =
        limits.into_iter().filter(|(_, limit)| *limit > 0).map(|(name, limit)| DescribedConfig {
            name: name.to_owned(),
            value: Some(limit.to_string()),
            config_source: FROM_ALL_BROKERS,
            ..Default::default()
        });
    // The empty name stands for the defaults that were set for all brokers.
    if id.is_empty() {
        return Ok(for_all_brokers.collect());
    }
    if id != cluster.id.to_string() {
        return Err(ErrorCode::INVALID_REQUEST.because(format!("this is broker {}", cluster.id)));
    }
    let config = &cluster.config;
    let scheme = if cluster.access.security().tls().is_some() { "SASL_SSL" } else { "PLAINTEXT" };
    let listeners = each(&cluster.listeners, |it| match it.config.name.as_str() {
        "" => format!("{scheme}://{}", it.advertised()),
        name => format!("{}://{}", name.to_uppercase(), it.advertised()),
    });
    let retention_minutes =
        config.offsets_retention.map(|it| it.as_secs().div_ceil(60).to_string());
    let values = [
        ("advertised.listeners", listeners.join(",")),
        ("auto.create.topics.enable", config.creates_topics.to_string()),
        ("broker.id", id.to_owned()),
        ("default.replication.factor", defaults.replicas.to_string()),
        ("delete.topic.enable", true.to_string()),
        ("group.consumer.session.timeout.ms", config.session_timeout.as_millis().to_string()),
        (
            "group.initial.rebalance.delay.ms",
            config.initial_rebalance_delay.as_millis().to_string(),
        ),
        ("message.max.bytes", MESSAGE_BYTES_MAX.to_string()),
        ("num.partitions", config.partitions.to_string()),
        ("offsets.retention.minutes", retention_minutes.unwrap_or_else(|| "-1".to_owned())),
    ];
    let describe = |(name, value): (&str, String)| DescribedConfig {
        name: name.to_owned(),
        value: Some(value),
        read_only: true,
        config_source: FROM_BROKER,
        ..Default::default()
    };
    Ok(values.map(describe).into_iter().chain(for_all_brokers).collect())
}
