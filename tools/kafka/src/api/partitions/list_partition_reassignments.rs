//! ListPartitionReassignments: the moves of replicas that are under way, including those that the
//! voters have started.

use std::collections::{BTreeMap, BTreeSet};

use palisade_sidecar::RoutingTable;
use palisade_sidecar::admin::PartitionEntry;
use palisade_sidecar::security::Action;

use crate::admin::{DEADLINE, unavailable};
use crate::api::{Call, Handler};
use crate::cluster::{topic, topic_by_id};
use crate::lists::each;
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    ListPartitionReassignments = 46, versions 0..=0, flexible since 0;
    ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse
}

messages! {
    ListPartitionReassignmentsRequest {
        timeout_ms: i32;
        topics: Option<Vec<WantedTopic>>;
    }
    WantedTopic {
        name: String;
        partition_indexes: Vec<i32>;
    }
    ListPartitionReassignmentsResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
        topics: Vec<MovingTopic>;
    }
    MovingTopic {
        name: String;
        partitions: Vec<MovingPartition>;
    }
    MovingPartition {
        partition_index: i32;
        replicas: Vec<i32>;
        adding_replicas: Vec<i32>;
        removing_replicas: Vec<i32>;
    }
}

impl Handler for ListPartitionReassignmentsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::ViewStatus)
    }

    fn refuse(&self, failure: &Failure) -> ListPartitionReassignmentsResponse {
        ListPartitionReassignmentsResponse {
            error_code: failure.code,
            error_message: failure.text(),
            ..Default::default()
        }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<ListPartitionReassignmentsResponse, Failure> {
        let table = call.cluster.table();
        let mut wanted = BTreeSet::new();
        for asked in self.topics.iter().flatten() {
            wanted
                .extend(asked.partition_indexes.iter().map(|it| (&asked.name, it.cast_unsigned())));
        }
        let only = match self.topics.as_deref() {
            Some([one]) => topic(&table, &one.name).map(|it| it.name.as_str()),
            _ => None,
        };
        let mut topics = BTreeMap::<_, Vec<_>>::new();
        for entry in call.cluster.admin.partitions(only, DEADLINE).await.map_err(unavailable)? {
            if !entry.joining.is_empty()
                && let Some(topic) = topic_by_id(&table, entry.stream.as_u128())
                && (self.topics.is_none() || wanted.contains(&(&topic.name, entry.index)))
            {
                topics.entry(topic.name.clone()).or_default().push(describe(&table, &entry));
            }
        }
        let topics = each(topics, |(name, partitions)| MovingTopic { name, partitions });
        Ok(ListPartitionReassignmentsResponse { topics, ..Default::default() })
    }
}

fn describe(table: &RoutingTable, entry: &PartitionEntry) -> MovingPartition {
    let id = |name: &String| Some(table.nodes().find(|it| it.name == *name)?.id.cast_signed());
    let ids = |names: &[String], without: &[String]| -> Vec<i32> {
        names.iter().filter(|name| !without.contains(name)).filter_map(id).collect()
    };
    let removing_replicas = ids(&entry.replicas, &entry.joining);
    MovingPartition {
        partition_index: entry.index.cast_signed(),
        replicas: [ids(&entry.joining, &[]), removing_replicas.clone()].concat(),
        adding_replicas: ids(&entry.joining, &entry.replicas),
        removing_replicas,
    }
}
