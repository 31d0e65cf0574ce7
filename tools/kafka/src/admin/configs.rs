//! Reads and changes the configs of a topic. A broker's configs are read-only.

use palisade_sidecar::RoutingTable;
use palisade_sidecar::admin::ConfigureRequest;

use super::definitions::invalid;
use super::topic_config::TopicConfig;
use super::{VISIBLE_WAIT, configure, stream_entry, unknown_topic};
use crate::cluster::{Cluster, has_leaders, topic};
use crate::wire::{ErrorCode, Failure};

/// The types of resources.
pub(crate) const TOPIC: i8 = 2;
pub(crate) const BROKER: i8 = 4;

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
        return Err(ErrorCode::INVALID_REQUEST.because("only a topic's configs can be changed"));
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
