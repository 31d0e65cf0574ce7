//! DescribeQuorum: the voters. They have names and no ids, so they are numbered from 1 in the order
//! of their names, and each name stands for that voter's listener.

use palisade_sidecar::security::Action;
use palisade_sidecar::types::Majority;

use crate::admin::{DEADLINE, unavailable};
use crate::api::{Call, Handler};
use crate::cluster::split_address;
use crate::wire::{ErrorCode, Failure, api, messages};

const METADATA_TOPIC: &str = "__cluster_metadata";

api! {
    DescribeQuorum = 55, versions 0..=2, flexible since 0;
    DescribeQuorumRequest => DescribeQuorumResponse
}

messages! {
    DescribeQuorumRequest {
        topics: Vec<WantedQuorum>;
    }
    WantedQuorum {
        topic_name: String;
        partitions: Vec<WantedPartition>;
    }
    WantedPartition {
        partition_index: i32;
    }
    DescribeQuorumResponse {
        error_code: ErrorCode;
        error_message: Option<String>, in 2..;
        topics: Vec<QuorumTopic>;
        nodes: Vec<Voter>, in 2..;
    }
    QuorumTopic {
        topic_name: String;
        partitions: Vec<Quorum>;
    }
    Quorum {
        partition_index: i32;
        error_code: ErrorCode;
        error_message: Option<String>, in 2..;
        leader_id: i32, or -1;
        leader_epoch: i32, or -1;
        high_watermark: i64;
        current_voters: Vec<Progress>;
        observers: Vec<Progress>;
    }
    Progress {
        replica_id: i32;
        replica_directory_id: u128, in 2..;
        log_end_offset: i64;
        last_fetch_timestamp: i64, in 1.., or -1;
        last_caught_up_timestamp: i64, in 1.., or -1;
    }
    Voter {
        node_id: i32;
        listeners: Vec<VoterListener>;
    }
    VoterListener {
        name: String;
        host: String;
        port: u16;
    }
}

impl Handler for DescribeQuorumRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require(Action::ViewStatus)
    }

    fn refuse(&self, failure: &Failure) -> DescribeQuorumResponse {
        DescribeQuorumResponse {
            error_code: failure.code,
            error_message: failure.text(),
            ..Default::default()
        }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DescribeQuorumResponse, Failure> {
        let topic_name = METADATA_TOPIC.to_owned();
        let partitions = vec![WantedPartition::default()];
        if self.topics != [WantedQuorum { topic_name: topic_name.clone(), partitions }] {
            return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.into());
        }
        let mut status = call.cluster.admin.status(DEADLINE).await.map_err(unavailable)?;
        if !status.majority.held {
            return Err(majority_lost(&status.majority));
        }
        status.voters.sort_by(|a, b| a.name.cmp(&b.name));
        let applied = status.voters.iter().map(|it| it.applied_index).max().unwrap_or(0);
        let seen_at_ms =
            (call.cluster.engine.clock().wall().0 / 1000).saturating_sub(status.age_ms);
        let mut quorum = Quorum { high_watermark: applied.cast_signed(), ..Default::default() };
        let mut nodes = Vec::new();
        for (voter, id) in status.voters.into_iter().zip(1..) {
            let heard_at = voter
                .last_contact_ms
                .map_or(-1, |ago| seen_at_ms.saturating_sub(ago).cast_signed());
            let list =
                if voter.learner { &mut quorum.observers } else { &mut quorum.current_voters };
            list.push(Progress {
                replica_id: id,
                replica_directory_id: 0,
                log_end_offset: voter.applied_index.cast_signed(),
                last_fetch_timestamp: heard_at,
                last_caught_up_timestamp: if voter.applied_index == applied {
                    heard_at
                } else {
                    -1
                },
            });
            if voter.leads {
                quorum.leader_id = id;
            }
            let listener = split_address(&voter.address).map(|(host, port)| VoterListener {
                name: voter.name.to_uppercase(),
                host,
                port,
            });
            nodes.push(Voter { node_id: id, listeners: Vec::from_iter(listener) });
        }
        let topics = vec![QuorumTopic { topic_name, partitions: vec![quorum] }];
        Ok(DescribeQuorumResponse { topics, nodes, ..Default::default() })
    }
}

fn majority_lost(Majority { live, needed, missing, .. }: &Majority) -> Failure {
    let missing = missing.join(", ");
    // A client would retry most other codes until its timeout, and then drop this message.
    ErrorCode::POLICY_VIOLATION.because(format!(
        "the metadata majority is lost (voters: {live} live, {needed} needed; missing: {missing})"
    ))
}
