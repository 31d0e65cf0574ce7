//! The names of topics, and the brokers that clients choose for their partitions.

use std::collections::BTreeSet;

use palisade_engine::id::StreamName;
use palisade_sidecar::RoutingTable;
use palisade_sidecar::admin::AdminChange;
use palisade_sidecar::types::{GROUPS_SUFFIX, TRANSACTIONS_STREAM};

use super::{VISIBLE_WAIT, propose};
use crate::cluster::{COORDINATOR_STREAM, Cluster, has_leaders};
use crate::wire::{ErrorCode, Failure};

/// Kafka's own topics. A monitor would take an empty one for a cluster without consumers.
const INTERNAL_NAMES: [&str; 4] =
    ["__cluster_metadata", "__consumer_offsets", "__share_group_state", "__transaction_state"];
/// The name of the stream with a topic's committed offsets must fit too.
const NAME_BYTES_MAX: usize = StreamName::BYTES_MAX - GROUPS_SUFFIX.len();

pub(crate) fn check_name(name: &str) -> Result<(), Failure> {
    if INTERNAL_NAMES.contains(&name) {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION
            .because("this broker has none of Kafka's internal topics"));
    }
    let is_reserved =
        [COORDINATOR_STREAM, TRANSACTIONS_STREAM].contains(&name) || name.ends_with(GROUPS_SUFFIX);
    if name.len() <= NAME_BYTES_MAX && StreamName::new(name).is_ok() && !is_reserved {
        return Ok(());
    }
    Err(ErrorCode::INVALID_TOPIC_EXCEPTION.because(format!(
        "a topic's name has 1 to {NAME_BYTES_MAX} of the characters a-z A-Z 0-9 . _ - and no \
         leading dot; {COORDINATOR_STREAM}, {TRANSACTIONS_STREAM} and *{GROUPS_SUFFIX} are reserved"
    )))
}

/// Checks the brokers that a client has chosen for each partition, and returns their names.
pub(crate) fn placement<'a>(
    table: &RoutingTable,
    assignments: impl Iterator<Item = &'a Vec<i32>>,
) -> Result<Vec<Vec<String>>, Failure> {
    let name = |id: &i32| {
        let node = table.node(id.cast_unsigned());
        node.map(|node| node.name.clone()).ok_or_else(|| bad_assignment("a broker is unknown"))
    };
    let placement: Vec<Vec<_>> =
        assignments.map(|ids| ids.iter().map(name).collect()).collect::<Result<_, _>>()?;
    let is_even = |names: &Vec<String>| {
        names.len() == placement[0].len() && BTreeSet::from_iter(names).len() == names.len()
    };
    if !placement.iter().all(|names| !names.is_empty() && is_even(names)) {
        return Err(bad_assignment("each partition needs the same number of distinct brokers"));
    }
    Ok(placement)
}

/// The voters place new partitions themselves. This moves them, from the partition `first` on.
pub(crate) async fn place(
    cluster: &Cluster,
    topic: &str,
    first: usize,
    placement: Vec<Vec<String>>,
) -> Result<(), Failure> {
    for (index, replicas) in (first..).zip(placement) {
        let partition = format!("{topic}/{index}");
        let change = AdminChange::ChangeReplicas { partition, replicas, expected_epoch: None };
        propose(cluster, change, false).await?;
    }
    Ok(())
}

pub(crate) fn bad_assignment(rule: &str) -> Failure {
    ErrorCode::INVALID_REPLICA_ASSIGNMENT.because(rule)
}

pub(crate) async fn wait_for_leaders(cluster: &Cluster, name: &str, partitions: u32) {
    let is_served = |table: &RoutingTable| {
        let stream = table.stream(name).filter(|it| it.partitions.len() >= partitions as usize);
        stream.is_some_and(|stream| has_leaders(table, stream))
    };
    cluster.table_where(VISIBLE_WAIT, is_served).await;
}
