//! AlterPartitionReassignments: starts or cancels the move of replicas.

use palisade_sidecar::admin::{AdminChange, PartitionEntry};

use crate::admin::topics::placement;
use crate::admin::{CHANGES_AT_ONCE, DEADLINE, propose, unavailable, unknown_topic};
use crate::api::{Call, Handler};
use crate::cluster::{Cluster, partition_of, topic};
use crate::lists::in_parallel;
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    AlterPartitionReassignments = 45, versions 0..=1, flexible since 0;
    AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse
}

messages! {
    AlterPartitionReassignmentsRequest {
        timeout_ms: i32;
        allow_replication_factor_change: bool, in 1.., or true;
        topics: Vec<TopicMoves>;
    }
    TopicMoves {
        name: String;
        partitions: Vec<Move>;
    }
    Move {
        partition_index: i32;
        replicas: Option<Vec<i32>>;
    }
    AlterPartitionReassignmentsResponse {
        throttle_time_ms: i32;
        allow_replication_factor_change: bool, in 1.., or true;
        error_code: ErrorCode;
        error_message: Option<String>;
        responses: Vec<MovedTopic>;
    }
    MovedTopic {
        name: String;
        partitions: Vec<MovedPartition>;
    }
    MovedPartition {
        partition_index: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
    }
}

impl Handler for AlterPartitionReassignmentsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_admin(
            self.topics.iter().map(|it| &it.name),
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        )
    }

    fn refuse(&self, failure: &Failure) -> AlterPartitionReassignmentsResponse {
        AlterPartitionReassignmentsResponse {
            error_code: failure.code,
            error_message: failure.text(),
            ..Default::default()
        }
    }

    async fn answer(
        &self,
        call: &Call<'_>,
    ) -> Result<AlterPartitionReassignmentsResponse, Failure> {
        let may_resize = self.allow_replication_factor_change;
        let mut responses = Vec::new();
        for TopicMoves { name, partitions } in &self.topics {
            let moving = in_parallel(partitions, CHANGES_AT_ONCE, |asked| async move {
                let moved = reassign(call.cluster, name, asked, may_resize).await;
                let (error_code, error_message) = Failure::fields_of(&moved);
                MovedPartition { partition_index: asked.partition_index, error_code, error_message }
            });
            responses.push(MovedTopic { name: name.clone(), partitions: moving.await });
        }
        Ok(AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: may_resize,
            responses,
            ..Default::default()
        })
    }
}

async fn reassign(
    cluster: &Cluster,
    name: &str,
    asked: &Move,
    may_resize: bool,
) -> Result<(), Failure> {
    let table = cluster.table();
    let (_, index) = partition_of(topic(&table, name), asked.partition_index)?;
    let entry = cluster.admin.partition(name, index, DEADLINE).await.map_err(unavailable)?;
    let PartitionEntry { name: partition, replicas: current, joining, .. } =
        entry.ok_or_else(|| unknown_topic(name))?;
    let replicas = match &asked.replicas {
        Some(ids) => placement(&table, [ids].into_iter())?.concat(),
        None if joining.is_empty() => return Err(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS.into()),
        // Naming the current replicas cancels a move.
        None => current.clone(),
    };
    if !may_resize && replicas.len() != current.len() {
        let rule = "the request does not allow another number of replicas";
        return Err(ErrorCode::INVALID_REPLICATION_FACTOR.because(rule));
    }
    if joining == replicas || (joining.is_empty() && current == replicas) {
        return Ok(());
    }
    propose(
        cluster,
        AdminChange::ChangeReplicas { partition, replicas, expected_epoch: None },
        false,
    )
    .await
}
