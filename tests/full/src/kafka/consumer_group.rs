//! Two members of a group of KIP-848. They pass the topic's first partition back and forth, and its
//! holder commits rising offsets.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use palisade_kafka::messages::{AssignedTopic, ConsumerGroupHeartbeatRequest, ErrorCode};
use palisade_testkit::{Check, Cluster, Error};
use palisade_workload::group_workload::PositionHistory;
use palisade_workload::pace::Pace;
use tokio::time::timeout;

use super::TOPIC;
use super::connection::check;
use super::coordinator::{Coordinator, GROUP};

const HEARTBEAT_VERSION: i16 = 1;
const TURN_TIMEOUT: Duration = Duration::from_secs(6);
const REBALANCE_TIMEOUT_MS: i32 = 6_000;

/// Runs until it is dropped, and counts its `commits`.
pub(crate) async fn take_turns_in_group(cluster: &Cluster, pace: &Pace, commits: &Cell<usize>) {
    let mut history = PositionHistory::default();
    let mut holders = BTreeMap::new();
    let mut members = ["a", "b"].map(|id| GroupMember { id, epoch: 0, owned: Vec::new() });
    for at in [0, 1].into_iter().cycle() {
        let member = &mut members[at];
        let turn = async {
            let mut coordinator = Coordinator::find(GROUP).await?;
            member.heartbeat(&mut coordinator, fastrand::u8(..5) > 0).await?;
            if !member.owned.iter().any(|topic| topic.partitions.contains(&0)) {
                return Ok(());
            }
            if *holders.entry(member.epoch).or_insert(at) != at {
                cluster.fail(
                    Check::Safety,
                    format!("{TOPIC}/0 has two holders in epoch {}", member.epoch),
                );
            }
            let position = coordinator.position(TOPIC).await?;
            if let Some(violation) = history.check(position.try_into()?) {
                cluster.fail(Check::Safety, format!("{TOPIC}/0: {violation}"));
            }
            let commit = coordinator.commit(member.id, member.epoch, position + 1);
            history.commit((position + 1).try_into()?, commit).await?;
            commits.set(commits.get() + 1);
            Ok::<(), Error>(())
        };
        // Errors are expected during a fault. A group that stays stuck makes no commits.
        drop(timeout(TURN_TIMEOUT, turn).await);
        pace.wait().await;
    }
}

struct GroupMember {
    id: &'static str,
    epoch: i32,
    owned: Vec<AssignedTopic>,
}

impl GroupMember {
    async fn heartbeat(&mut self, to: &mut Coordinator, subscribes: bool) -> Result<(), Error> {
        let request = ConsumerGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: self.id.into(),
            member_epoch: self.epoch,
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            subscribed_topic_names: Some(Vec::from_iter(subscribes.then(|| TOPIC.to_owned()))),
            topic_partitions: Some(self.owned.clone()),
            ..Default::default()
        };
        let response = to.connection.call_at(to.address, HEARTBEAT_VERSION, &request).await?;
        let code = response.error_code;
        if [ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::FENCED_MEMBER_EPOCH].contains(&code) {
            (self.epoch, self.owned) = (0, Vec::new());
        }
        check(code)?;
        self.epoch = response.member_epoch;
        let assignment = response.assignment.0.expect("a heartbeat with all settings gets one");
        self.owned = assignment.topic_partitions;
        Ok(())
    }
}
