//! The only member of a Kafka consumer group. It keeps joining, and committing rising offsets.

use std::cell::Cell;
use std::net::IpAddr;
use std::time::Duration;

use palisade_kafka::protocol::{
    CommitPartition, CommitTopic, FindCoordinatorRequest, GroupProtocol, JoinGroupRequest,
    OffsetCommitRequest, OffsetFetchRequest, OffsetFetchTopic, SyncGroupRequest,
};
use palisade_testkit::{Check, Cluster, Error, Member};
use palisade_workload::group_workload::PositionHistory;
use palisade_workload::pace::Pace;
use tokio::time::timeout;

use super::TOPIC;
use super::connection::{Connection, check};

const GROUP: &str = "readers";
const SESSION: Duration = Duration::from_secs(6);
const COMMITS_PER_JOIN: i64 = 4;

/// Runs until it is dropped, and counts its `commits`.
pub(crate) async fn consume_in_group(cluster: &Cluster, pace: &Pace, commits: &Cell<usize>) {
    let mut history = PositionHistory::default();
    loop {
        let session = async {
            let mut member = GroupMember::join().await?;
            let position = member.position().await?;
            if let Some(violation) = history.check(position.try_into()?) {
                cluster.fail(Check::Safety, format!("{TOPIC}/0: {violation}"));
            }
            for offset in position + 1..=position + COMMITS_PER_JOIN {
                pace.wait().await;
                history.commit(offset.try_into()?, member.commit(offset)).await?;
                commits.set(commits.get() + 1);
            }
            Ok::<(), Error>(())
        };
        // Errors are expected during a fault. A group that stays stuck makes no commits.
        if !matches!(timeout(SESSION, session).await, Ok(Ok(()))) {
            pace.wait().await;
        }
    }
}

struct GroupMember {
    connection: Connection,
    coordinator: IpAddr,
    id: String,
    generation: i32,
}

impl GroupMember {
    /// A static member replaces its predecessor at once.
    async fn join() -> Result<GroupMember, Error> {
        let mut connection = Connection::default();
        let find = FindCoordinatorRequest { key: GROUP.into(), key_type: 0 };
        let found =
            connection.call(Member::Node(fastrand::u8(1..=3)).address().ip(), &find).await?;
        check(found.error_code)?;
        let coordinator = found.host.parse()?;
        let join = JoinGroupRequest {
            group_id: GROUP.into(),
            session_timeout_ms: SESSION.as_millis().try_into()?,
            group_instance_id: Some(GROUP.into()),
            protocol_type: "consumer".into(),
            protocols: vec![GroupProtocol { name: "range".into(), ..Default::default() }],
            ..Default::default()
        };
        let joined = connection.call(coordinator, &join).await?;
        check(joined.error_code)?;
        let (id, generation) = (joined.member_id, joined.generation_id);
        let sync = SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id: generation,
            member_id: id.clone(),
            group_instance_id: Some(GROUP.into()),
            assignments: Vec::new(),
        };
        check(connection.call(coordinator, &sync).await?.error_code)?;
        Ok(GroupMember { connection, coordinator, id, generation })
    }

    async fn position(&mut self) -> Result<i64, Error> {
        let topics =
            Some(vec![OffsetFetchTopic { name: TOPIC.into(), partition_indexes: vec![0] }]);
        let request = OffsetFetchRequest { group_id: GROUP.into(), topics, require_stable: true };
        let response = self.connection.call(self.coordinator, &request).await?;
        check(response.error_code)?;
        check(response.topics[0].partitions[0].error_code)?;
        Ok(response.topics[0].partitions[0].committed_offset.max(0))
    }

    async fn commit(&mut self, committed_offset: i64) -> Result<(), Error> {
        let partitions = vec![CommitPartition { committed_offset, ..Default::default() }];
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            generation_id_or_member_epoch: self.generation,
            member_id: self.id.clone(),
            group_instance_id: Some(GROUP.into()),
            topics: vec![CommitTopic { name: TOPIC.into(), partitions }],
            ..Default::default()
        };
        let response = self.connection.call(self.coordinator, &request).await?;
        check(response.topics[0].partitions[0].error_code)
    }
}
