//! ElectLeaders: moves the leadership of partitions to their first replicas. It never accepts a
//! loss of records.

use palisade_sidecar::StreamRoute;
use palisade_sidecar::admin::AdminChange;

use crate::admin::{CHANGES_AT_ONCE, VISIBLE_WAIT, propose};
use crate::api::{Call, Handler};
use crate::cluster::{Cluster, is_topic, partition_of, topic};
use crate::lists::{each, in_parallel};
use crate::wire::{ErrorCode, Failure, api, messages};

/// The types of elections.
const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

api! {
    ElectLeaders = 43, versions 0..=2, flexible since 2;
    ElectLeadersRequest => ElectLeadersResponse
}

messages! {
    ElectLeadersRequest {
        election_type: i8, in 1..;
        topic_partitions: Option<Vec<ElectionTopic>>;
        timeout_ms: i32;
    }
    ElectionTopic {
        topic: String;
        partitions: Vec<i32>;
    }
    ElectLeadersResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode, in 1..;
        replica_election_results: Vec<TopicElections>;
    }
    TopicElections {
        topic: String;
        partition_result: Vec<Election>;
    }
    Election {
        partition_id: i32;
        error_code: ErrorCode;
        error_message: Option<String>;
    }
}

impl Handler for ElectLeadersRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_admin(
            self.topic_partitions.iter().flatten().map(|it| &it.topic),
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        )
    }

    fn refuse(&self, failure: &Failure) -> ElectLeadersResponse {
        let replica_election_results =
            each(self.topic_partitions.iter().flatten(), |it| TopicElections {
                topic: it.topic.clone(),
                partition_result: each(&it.partitions, |index| {
                    result(*index, &Err(failure.clone()))
                }),
            });
        ElectLeadersResponse {
            error_code: failure.code,
            replica_election_results,
            ..Default::default()
        }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<ElectLeadersResponse, Failure> {
        if ![PREFERRED, UNCLEAN].contains(&self.election_type) {
            return Err(ErrorCode::INVALID_REQUEST.because("the type of election is unknown"));
        }
        let whole = |stream: &StreamRoute| ElectionTopic {
            topic: stream.name.clone(),
            partitions: (0..).take(stream.partitions.len()).collect(),
        };
        let all = || each(call.cluster.table().streams().filter(|it| is_topic(it)), whole);
        let mut replica_election_results = Vec::new();
        for ElectionTopic { topic, partitions } in
            &self.topic_partitions.clone().unwrap_or_else(all)
        {
            let electing = in_parallel(partitions, CHANGES_AT_ONCE, |&index| async move {
                result(index, &elect(call.cluster, topic, index, self.election_type).await)
            });
            let mut partition_result = electing.await;
            if self.topic_partitions.is_none() {
                partition_result.retain(|it| it.error_code != ErrorCode::ELECTION_NOT_NEEDED);
            }
            replica_election_results
                .push(TopicElections { topic: topic.clone(), partition_result });
        }
        Ok(ElectLeadersResponse { replica_election_results, ..Default::default() })
    }
}

fn result(partition_id: i32, elected: &Result<(), Failure>) -> Election {
    let (error_code, error_message) = Failure::fields_of(elected);
    Election { partition_id, error_code, error_message }
}

async fn elect(cluster: &Cluster, name: &str, index: i32, kind: i8) -> Result<(), Failure> {
    let table = cluster.table();
    let (stream, index) = partition_of(topic(&table, name), index)?;
    let live = |id: u32| table.node(id).filter(|node| cluster.is_live(node));
    let leader = cluster.leader(stream, index).and_then(|it| live(it.leader_id.cast_unsigned()));
    let first = stream.partitions[index as usize].replicas.first().copied();
    if leader.is_some_and(|node| kind == UNCLEAN || Some(node.id) == first) {
        return Err(ErrorCode::ELECTION_NOT_NEEDED.into());
    }
    if kind == UNCLEAN {
        let advice = "only `palisade partition recover` accepts a loss of records";
        return Err(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE.because(advice));
    }
    let preferred = first.filter(|id| table.is_in_sync(stream, index, *id)).and_then(live);
    let to = preferred.ok_or(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE)?.name.clone();
    let partition = format!("{name}/{index}");
    propose(cluster, AdminChange::MovePartition { partition, to, expected_epoch: None }, false)
        .await?;
    cluster
        .table_where(VISIBLE_WAIT, |it| it.owner(name, index).map(|node| node.id) == first)
        .await;
    Ok(())
}
