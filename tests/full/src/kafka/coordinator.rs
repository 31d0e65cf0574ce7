//! A connection to the coordinator of the Kafka group, and the group's offset.

use std::net::IpAddr;

use palisade_kafka::protocol::{
    Api, CommitPartition, CommitTopic, FindCoordinatorRequest, OffsetCommitRequest,
    OffsetCommitResponse, OffsetFetchRequest, OffsetFetchTopic, Request,
};
use palisade_testkit::{Error, Member};

use super::TOPIC;
use super::connection::{Connection, check};

pub(super) const GROUP: &str = "readers";
/// Both group protocols can commit in this version.
const COMMIT: (i16, i16) = (Api::OffsetCommit as i16, 9);

pub(super) struct Coordinator {
    pub(super) connection: Connection,
    pub(super) address: IpAddr,
}

impl Coordinator {
    pub(super) async fn find() -> Result<Coordinator, Error> {
        let mut connection = Connection::default();
        let find = FindCoordinatorRequest { key: GROUP.into(), key_type: 0 };
        let found =
            connection.call(Member::Node(fastrand::u8(1..=3)).address().ip(), &find).await?;
        check(found.error_code)?;
        Ok(Coordinator { connection, address: found.host.parse()? })
    }

    pub(super) async fn call<R: Request>(&mut self, request: &R) -> Result<R::Response, Error> {
        self.connection.call(self.address, request).await
    }

    pub(super) async fn position(&mut self) -> Result<i64, Error> {
        let topics =
            Some(vec![OffsetFetchTopic { name: TOPIC.into(), partition_indexes: vec![0] }]);
        let request = OffsetFetchRequest { group_id: GROUP.into(), topics, require_stable: true };
        let response = self.call(&request).await?;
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
            group_id: GROUP.into(),
            generation_id_or_member_epoch: generation,
            member_id: id.to_owned(),
            group_instance_id: Some(GROUP.into()),
            topics: vec![CommitTopic { name: TOPIC.into(), partitions }],
            ..Default::default()
        };
        let response = self.connection.call_flexible(self.address, COMMIT, |it| it.write(&request));
        let response: OffsetCommitResponse = response.await?.read()?;
        check(response.topics[0].partitions[0].error_code)
    }
}
