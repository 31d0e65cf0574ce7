//! The only member of a classic Kafka group. It keeps joining, and committing rising offsets.

use std::cell::Cell;
use std::time::Duration;

use palisade_kafka::messages::{GroupProtocol, JoinGroupRequest, SyncGroupRequest};
use palisade_testkit::{Check, Cluster, Error};
use palisade_workload::group_workload::PositionHistory;
use palisade_workload::pace::Pace;
use tokio::time::timeout;

use super::TOPIC;
use super::connection::check;
use super::coordinator::{Coordinator, GROUP};

const SESSION: Duration = Duration::from_secs(6);
const COMMITS_PER_JOIN: i64 = 4;

/// Runs until it is dropped, and counts its `commits`.
pub(crate) async fn consume_in_group(cluster: &Cluster, pace: &Pace, commits: &Cell<usize>) {
    let mut history = PositionHistory::default();
    loop {
        let session = async {
            let mut member = GroupMember::join(GROUP).await?;
            let position = member.coordinator.position(TOPIC).await?;
            if let Some(violation) = history.check(position.try_into()?) {
                cluster.fail(Check::Safety, format!("{TOPIC}/0: {violation}"));
            }
            for offset in position + 1..=position + COMMITS_PER_JOIN {
                pace.wait().await;
                let commit = member.coordinator.commit(&member.id, member.generation, offset);
                history.commit(offset.try_into()?, commit).await?;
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

pub(super) struct GroupMember {
    pub(super) coordinator: Coordinator,
    pub(super) id: String,
    pub(super) generation: i32,
}

impl GroupMember {
    /// A static member replaces its predecessor at once.
    pub(super) async fn join(group: &'static str) -> Result<GroupMember, Error> {
        let mut coordinator = Coordinator::find(group).await?;
        let join = JoinGroupRequest {
            group_id: group.into(),
            session_timeout_ms: SESSION.as_millis().try_into()?,
            group_instance_id: Some(group.into()),
            protocol_type: "consumer".into(),
            protocols: vec![GroupProtocol { name: "range".into(), ..Default::default() }],
            ..Default::default()
        };
        let joined = coordinator.call(&join).await?;
        check(joined.error_code)?;
        let id = joined.member_id;
        let generation = joined.generation_id;
        let sync = SyncGroupRequest {
            group_id: group.into(),
            generation_id: generation,
            member_id: id.clone(),
            group_instance_id: Some(group.into()),
            ..Default::default()
        };
        check(coordinator.call(&sync).await?.error_code)?;
        Ok(GroupMember { coordinator, id, generation })
    }
}
