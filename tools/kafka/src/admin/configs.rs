//! Reads and changes the configs of a topic, and the cluster's retention for new topics.

use palisade_sidecar::RoutingTable;
use palisade_sidecar::admin::{AdminChange, ConfigureRequest};
use palisade_sidecar::types::StreamDefaults;

use super::definitions::invalid;
use super::topic_config::TopicConfig;
use super::{VISIBLE_WAIT, configure, propose, stream_entry, unknown_topic};
use crate::cluster::{Cluster, has_leaders, topic};
use crate::wire::{ErrorCode, Failure};

/// The types of resources.
pub(crate) const TOPIC: i8 = 2;
pub(crate) const BROKER: i8 = 4;

/// The configs of all brokers that stand for a setting of the cluster.
pub(crate) const RETENTION_BYTES: &str = "log.retention.bytes";
pub(crate) const RETENTION_MS: &str = "log.retention.ms";

/// Sets each config of all brokers, or deletes it for `None`. All are checked before any is set.
pub(crate) async fn alter_defaults(
    cluster: &Cluster,
    configs: &[(&str, Option<&str>)],
    dry_run: bool,
) -> Result<(), Failure> {
    let changes: Vec<_> =
        configs.iter().map(|(name, value)| setting_of(name, *value)).collect::<Result<_, _>>()?;
    for change in changes {
        propose(cluster, change, dry_run).await?;
    }
    Ok(())
}

fn setting_of(name: &str, value: Option<&str>) -> Result<AdminChange, Failure> {
    let (key, least, unit) = match name {
        RETENTION_BYTES => (StreamDefaults::RETENTION_BYTES, 1, ""),
        RETENTION_MS => (StreamDefaults::RETENTION_TIME, 1000, "ms"),
        _ => {
            let rule = format!(
                "only {RETENTION_MS} and {RETENTION_BYTES} can be set for all brokers; \
                 `palisade config get` lists the cluster's other settings"
            );
            return Err(invalid(name, rule));
        }
    };
    let value = match value.map_or(Ok(-1), |text| text.trim().parse::<i64>()) {
        Ok(-1) => "unlimited".to_owned(),
        Ok(limit) if limit >= least => format!("{limit}{unit}"),
        _ => return Err(invalid(name, format!("expected -1, or a whole number from {least}"))),
    };
    Ok(AdminChange::SetConfig { key: key.to_owned(), value, expected_version: None })
}

pub(crate) async fn load(cluster: &Cluster, name: &str) -> Result<TopicConfig, Failure> {
    let table = cluster.table();
    let route = topic(&table, name).ok_or_else(|| unknown_topic(name))?;
    Ok(TopicConfig::of(&stream_entry(cluster, name).await?, route))
}

pub(crate) async fn alter(
    cluster: &Cluster,
    (resource_type, name): (i8, &str),
    edit: impl FnOnce(&str, &mut TopicConfig) -> Result<ConfigureRequest, Failure>,
    dry_run: bool,
) -> Result<(), Failure> {
    if resource_type != TOPIC {
        return Err(ErrorCode::INVALID_REQUEST.because(
            "only a topic's configs can be changed, and incrementally the defaults of all brokers",
        ));
    }
    let before = load(cluster, name).await?;
    let mut config = before.clone();
    let mut request = edit(name, &mut config)?;
    if before.cleanup.compacts && !config.cleanup.compacts {
        let rule = "expected compact or compact,delete, because compaction cannot be turned off";
        return Err(invalid("cleanup.policy", rule));
    }
    if config.cleanup != before.cleanup {
        config.check()?;
    }
    request.dry_run = dry_run;
    configure(cluster, &request).await?;
    if dry_run {
        return Ok(());
    }
    let starts_term =
        (config.policy(), config.ack_quorum()) != (before.policy(), before.ack_quorum());
    let is_visible = |table: &RoutingTable| {
        table.stream(name).is_none_or(|stream| {
            request.labels.iter().all(|(key, value)| stream.labels.get(key) == value.as_ref())
                && (!starts_term || has_leaders(table, stream))
        })
    };
    cluster.table_where(VISIBLE_WAIT, is_visible).await;
    Ok(())
}
