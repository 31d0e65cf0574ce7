//! Metadata: the brokers, and the leader of each partition. It creates topics on their first use.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use palisade_sidecar::security::Action;
use palisade_sidecar::{PartitionRoute, RoutingTable, StreamRoute};

use crate::admin::topics::check_name;
use crate::api::{Call, Handler};
use crate::cluster::topic_key::TopicKey;
use crate::cluster::{Cluster, Endpoint, Leader, has_leaders};
use crate::groups::Groups;
use crate::lists::{distinct, each};
use crate::wire::{ErrorCode, Failure, api, messages};

/// How long a response waits for an election. Some clients would ask again in a tight loop.
const ELECTION_WAIT: Duration = Duration::from_millis(250);
/// A connection waits only for its first new topics. Its requests run one at a time, so a client
/// that sends one for each topic would otherwise create them one at a time.
const AWAITED_TOPICS_MAX: usize = 16;
const LOOKUP_BY_ID_SINCE: i16 = 12;

api! {
    Metadata = 3, versions 0..=13, flexible since 9;
    MetadataRequest => MetadataResponse
}

messages! {
    MetadataRequest {
        topics: Option<Vec<MetadataRequestTopic>>;
        allow_auto_topic_creation: bool, in 4.., or true;
        include_cluster_authorized_operations: bool, in 8..=10;
        include_topic_authorized_operations: bool, in 8..;
    }
    MetadataRequestTopic {
        topic_id: u128, in 10..;
        name: Option<String>;
    }
    MetadataResponse {
        throttle_time_ms: i32, in 3..;
        brokers: Vec<Endpoint>;
        cluster_id: Option<String>, in 2..;
        controller_id: i32, in 1..;
        topics: Vec<MetadataTopic>;
        cluster_authorized_operations: i32, in 8..=10, or i32::MIN;
        error_code: ErrorCode, in 13..;
    }
    MetadataTopic {
        error_code: ErrorCode;
        name: Option<String>;
        topic_id: u128, in 10..;
        is_internal: bool, in 1..;
        partitions: Vec<MetadataPartition>;
        topic_authorized_operations: i32, in 8.., or i32::MIN;
    }
    MetadataPartition {
        error_code: ErrorCode;
        partition_index: i32;
        leader_id: i32;
        leader_epoch: i32, in 7.., or -1;
        replica_nodes: Vec<i32>;
        isr_nodes: Vec<i32>;
        offline_replicas: Vec<i32>, in 5..;
    }
}

impl Handler for MetadataRequest {
    fn authorize(&self, _: &Call<'_>) -> Result<(), ErrorCode> {
        // The answer hides each forbidden topic.
        Ok(())
    }

    fn refuse(&self, failure: &Failure) -> MetadataResponse {
        let topics = each(self.topics.iter().flatten(), |it| MetadataTopic {
            error_code: failure.code,
            name: Some(it.name.clone().unwrap_or_default()),
            topic_id: it.topic_id,
            ..Default::default()
        });
        MetadataResponse { topics, error_code: failure.code, ..Default::default() }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<MetadataResponse, Failure> {
        let cluster = call.cluster;
        let keys = self.keys(call.header.version)?;
        let named = keys.as_deref().unwrap_or_default();
        let pending = provision(call, named, self.allow_auto_topic_creation).await;
        let is_settled = |table: &RoutingTable| {
            named.iter().flat_map(|key| find(call, table, key)).all(|it| has_leaders(table, it))
        };
        let table = cluster.table_where(ELECTION_WAIT, is_settled).await;
        let keys = keys.unwrap_or_else(|| {
            table
                .streams()
                .map(|it| TopicKey::Id(it.id))
                .filter(|key| find(call, &table, key).is_ok())
                .collect()
        });
        let streams: Vec<_> = keys.iter().flat_map(|key| find(call, &table, key)).collect();
        cluster.find_successors(&table, &streams).await;

        let mut brokers: Vec<_> =
            table.nodes().filter_map(|node| cluster.broker(node, &call.peer.listener)).collect();
        let live: BTreeSet<_> = brokers.iter().map(|broker| broker.node_id).collect();
        // Clients ask the broker that they used last, so they would never learn of a successor.
        if brokers.len() > 1 && cluster.is_isolated() {
            brokers.retain(|broker| broker.node_id != cluster.id.cast_signed());
        }
        let topics = each(&keys, |key| match find(call, &table, key) {
            Ok(stream) => MetadataTopic {
                name: Some(stream.name.clone()),
                topic_id: stream.id,
                partitions: partitions(cluster, &table, stream, &live),
                ..Default::default()
            },
            Err(code) => {
                let (name, topic_id) = key.fields();
                let is_pending = name.as_ref().is_some_and(|name| pending.contains(name));
                let error_code = if is_pending { ErrorCode::LEADER_NOT_AVAILABLE } else { code };
                MetadataTopic { error_code, name, topic_id, ..Default::default() }
            }
        });
        Ok(MetadataResponse {
            topics,
            brokers,
            cluster_id: cluster.cluster_id.clone(),
            controller_id: cluster.controller(&table, &call.peer.listener),
            ..Default::default()
        })
    }
}

impl MetadataRequest {
    /// Returns `None` for all topics.
    fn keys(&self, version: i16) -> Result<Option<Vec<TopicKey>>, ErrorCode> {
        let key = |asked: &MetadataRequestTopic| match (asked.topic_id, &asked.name) {
            (0, Some(name)) => Ok(TopicKey::Name(name.as_str().into())),
            (id, _) if version >= LOOKUP_BY_ID_SINCE => Ok(TopicKey::Id(id)),
            _ => Err(ErrorCode::INVALID_REQUEST),
        };
        // Version 0 has no null array, and asks for all topics with an empty one.
        let Some(asked) = self.topics.as_ref().filter(|it| version > 0 || !it.is_empty()) else {
            return Ok(None);
        };
        Ok(Some(distinct(asked.iter().map(key).collect::<Result<Vec<_>, _>>()?)))
    }
}

fn find<'a>(
    call: &Call<'_>,
    table: &'a RoutingTable,
    key: &TopicKey,
) -> Result<&'a StreamRoute, ErrorCode> {
    match (key, key.find_allowed(table, |name| call.may(Action::Describe(name)))) {
        (TopicKey::Name(name), Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))
            if table.stream(name).is_some() || check_name(name).is_err() =>
        {
            Err(ErrorCode::INVALID_TOPIC_EXCEPTION)
        }
        (_, found) => found,
    }
}

/// Creates the missing topics, and prepares those that `palisade stream create` has made for
/// groups. Returns the topics that are still being created.
async fn provision(call: &Call<'_>, keys: &[TopicKey], wants_creation: bool) -> BTreeSet<String> {
    let table = call.cluster.table();
    let provisioner = call.provisioner;
    let mut missing = Vec::new();
    let creates =
        wants_creation && call.cluster.config.creates_topics && call.may(Action::Administer);
    for key in keys {
        match (key, find(call, &table, key)) {
            (_, Ok(it)) if !Groups::is_prepared_for(&table, &it.name) => {
                provisioner.prepare(&it.name)
            }
            (TopicKey::Name(name), Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)) if creates => {
                missing.push(&**name)
            }
            _ => {}
        }
    }
    for name in &missing {
        if provisioner.create(name) {
            call.audit([name], true);
        }
    }
    if call.peer.session.first_uses.fetch_add(missing.len(), Relaxed) < AWAITED_TOPICS_MAX {
        provisioner.wait_for(&missing).await;
    }
    missing.into_iter().filter(|name| provisioner.is_pending(name)).map(str::to_owned).collect()
}

fn partitions(
    cluster: &Cluster,
    table: &RoutingTable,
    stream: &StreamRoute,
    live: &BTreeSet<i32>,
) -> Vec<MetadataPartition> {
    let describe = |(index, route): (u32, &PartitionRoute)| {
        let leader = cluster.leader(stream, index).filter(|it| live.contains(&it.leader_id));
        let error_code = ErrorCode::of(&leader.as_ref().ok_or(ErrorCode::LEADER_NOT_AVAILABLE));
        let Leader { leader_id, leader_epoch } = leader.unwrap_or_default();
        let replica_nodes: Vec<_> = route.replicas.iter().map(|id| id.cast_signed()).collect();
        let (mut isr_nodes, offline_replicas): (Vec<i32>, _) =
            replica_nodes.iter().partition(|id| live.contains(id));
        isr_nodes
            .retain(|id| *id == leader_id || table.is_in_sync(stream, index, id.cast_unsigned()));
        MetadataPartition {
            error_code,
            partition_index: index.cast_signed(),
            leader_id,
            leader_epoch,
            replica_nodes,
            isr_nodes,
            offline_replicas,
        }
    };
    (0..).zip(&stream.partitions).map(describe).collect()
}
