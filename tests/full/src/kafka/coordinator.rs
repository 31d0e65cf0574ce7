//! A connection to the coordinator of a Kafka group, and the group's offset.

use std::net::IpAddr;

use palisade_kafka::messages::{
    CommitPartition, CommitTopic, OffsetCommitRequest, OffsetFetchRequest, OffsetFetchTopic,
    Request,
};
use palisade_testkit::Error;

use super::TOPIC;
use super::connection::{Connection, check};

/// The native workload needs another group, because it cannot join one that has Kafka members.
pub(super) const GROUP: &str = "kafka-readers";
/// Both group protocols can commit in this version.
const COMMIT_VERSION: i16 = 9;
/// This version can wait for the offsets of open transactions.
const FETCH_VERSION: i16 = 7;

pub(super) struct Coordinator {
    pub(super) connection: Connection,
    pub(super) address: IpAddr,
    group: &'static str,
}

impl Coordinator {
    pub(super) async fn find(group: &'static str) -> Result<Coordinator, Error> {
        let mut connection = Connection::default();
        let address = connection.find_coordinator(group, 0).await?;
        Ok(Coordinator { connection, address, group })
    }

    pub(super) async fn call<R: Request>(&mut self, request: &R) -> Result<R::Response, Error> {
        self.connection.call(self.address, request).await
    }

    pub(super) async fn position(&mut self, topic: &str) -> Result<i64, Error> {
        let topics =
            Some(vec![OffsetFetchTopic { name: topic.into(), partition_indexes: vec![0] }]);
        let request = OffsetFetchRequest {
            group_id: self.group.into(),
            topics,
            require_stable: true,
            ..Default::default()
        };
        let response = self.connection.call_at(self.address, FETCH_VERSION, &request).await?;
        check(response.error_code)?;
        check(response.topics[0].partitions[0].error_code)?;
        Ok(response.topics[0].partitions[0].committed_offset.max(0))
    }

    pub(super) async fn commit(
        &mut self,
        id: &str,
        generation: i32,
        committed_offset: i64,
    ) -> Result<(), Error> {
        let partitions = vec![CommitPartition { committed_offset, ..Default::default() }];
        let request = OffsetCommitRequest {
            group_id: self.group.into(),
            generation_id_or_member_epoch: generation,
            member_id: id.to_owned(),
            group_instance_id: Some(self.group.into()),
            topics: vec![CommitTopic { name: TOPIC.into(), partitions }],
            ..Default::default()
        };
        let response = self.connection.call_at(self.address, COMMIT_VERSION, &request).await?;
        check(response.topics[0].partitions[0].error_code)
    }
}
