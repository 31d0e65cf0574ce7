//! Answers Metadata: the brokers, and the leader of each partition.

use std::collections::BTreeSet;
use std::time::Duration;

use palisade_sidecar::{PartitionRoute, RoutingTable, StreamRoute};

use super::{Cluster, has_leaders, is_topic, topic};
use crate::protocol::{ErrorCode, MetadataPartition, MetadataResponse, MetadataTopic};

/// How long a response waits for an election. Some clients would ask again in a tight loop.
const ELECTION_WAIT: Duration = Duration::from_millis(250);

/// Describes the named topics, or all of them. `why_missing` has the error for an unknown name.
pub(crate) async fn describe(
    cluster: &Cluster,
    names: Option<Vec<String>>,
    why_missing: impl Fn(&str) -> ErrorCode,
) -> MetadataResponse {
    let is_settled = |table: &RoutingTable| {
        names
            .iter()
            .flatten()
            .filter_map(|name| topic(table, name))
            .all(|it| has_leaders(table, it))
    };
    let table = cluster.table_where(ELECTION_WAIT, is_settled).await;
    let all = || table.streams().filter(|it| is_topic(it)).map(|it| it.name.clone()).collect();
    let names = names.unwrap_or_else(all);
    let streams: Vec<_> = names.iter().filter_map(|name| topic(&table, name)).collect();
    cluster.find_successors(&table, &streams).await;

    let brokers: Vec<_> = table.nodes().filter_map(|node| cluster.broker(node)).collect();
    let live: BTreeSet<_> = brokers.iter().map(|broker| broker.node_id).collect();
    let describe = |name: String| match topic(&table, &name) {
        Some(stream) => MetadataTopic {
            name,
            partitions: partitions(cluster, &table, stream, &live),
            ..Default::default()
        },
        None => MetadataTopic { error_code: why_missing(&name), name, ..Default::default() },
    };
    MetadataResponse {
        topics: names.into_iter().map(describe).collect(),
        brokers,
        cluster_id: cluster.cluster_id.clone(),
        // Every broker forwards changes, and this one is certainly up.
        controller_id: cluster.id.cast_signed(),
        ..Default::default()
    }
}

fn partitions(
    cluster: &Cluster,
    table: &RoutingTable,
    stream: &StreamRoute,
    live: &BTreeSet<i32>,
) -> Vec<MetadataPartition> {
    let describe = |(index, route): (u32, &PartitionRoute)| {
        let leader = cluster.leader(stream, index).map(u32::cast_signed);
        let leader = leader.filter(|id| live.contains(id)).ok_or(ErrorCode::LEADER_NOT_AVAILABLE);
        let replica_nodes: Vec<_> = route.replicas.iter().map(|id| id.cast_signed()).collect();
        let (mut isr_nodes, offline_replicas): (Vec<i32>, _) =
            replica_nodes.iter().partition(|id| live.contains(id));
        isr_nodes
            .retain(|id| leader == Ok(*id) || table.is_in_sync(stream, index, id.cast_unsigned()));
        MetadataPartition {
            error_code: ErrorCode::of(&leader),
            partition_index: index.cast_signed(),
            leader_id: leader.unwrap_or(-1),
            replica_nodes,
            isr_nodes,
            offline_replicas,
            ..Default::default()
        }
    };
    (0..).zip(&stream.partitions).map(describe).collect()
}
