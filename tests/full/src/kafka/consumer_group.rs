//! Two members of a group of KIP-848. They pass the topic's first partition back and forth, and its
//! holder commits rising offsets.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use palisade_kafka::protocol::{DecodeError, Decoder, Encoder, ErrorCode, Wire};
use palisade_testkit::{Check, Cluster, Error};
use palisade_workload::group_workload::PositionHistory;
use palisade_workload::pace::Pace;
use tokio::time::timeout;

use super::TOPIC;
use super::connection::check;
use super::coordinator::{Coordinator, GROUP};

const HEARTBEAT: (i16, i16) = (68, 1);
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
            if !member.owned.iter().any(|Owned(_, partitions)| partitions.contains(&0)) {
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
    owned: Vec<Owned>,
}

impl GroupMember {
    async fn heartbeat(&mut self, to: &mut Coordinator, subscribes: bool) -> Result<(), Error> {
        let write = |request: &mut Encoder| {
            let [instance, rack, pattern, assignor] = [&None::<String>; 4];
            request.write(&GROUP.to_owned());
            request.write(&self.id.to_owned());
            request.write(&self.epoch);
            request.write(instance);
            request.write(rack);
            request.write(&REBALANCE_TIMEOUT_MS);
            request.write(&Vec::from_iter(subscribes.then(|| TOPIC.to_owned())));
            request.write(pattern);
            request.write(assignor);
            request.write(&self.owned);
            request.end_struct();
        };
        let mut response = to.connection.call_flexible(to.address, HEARTBEAT, write).await?;
        let _throttle: i32 = response.read()?;
        let code: ErrorCode = response.read()?;
        if [ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::FENCED_MEMBER_EPOCH].contains(&code) {
            (self.epoch, self.owned) = (0, Vec::new());
        }
        check(code)?;
        let _message: String = response.read()?;
        let _id: String = response.read()?;
        self.epoch = response.read()?;
        let _interval: i32 = response.read()?;
        let presence: i8 = response.read()?;
        assert_eq!(presence, 1, "a heartbeat with all settings gets the assignment");
        self.owned = response.read()?;
        Ok(())
    }
}

/// A topic's id, and some of its partitions.
struct Owned(u128, Vec<i32>);

impl Wire for Owned {
    fn encode(&self, encoder: &mut Encoder) {
        encoder.write(&self.0);
        encoder.write(&self.1);
        encoder.end_struct();
    }

    fn decode(decoder: &mut Decoder) -> Result<Owned, DecodeError> {
        let owned = Owned(decoder.read()?, decoder.read()?);
        decoder.end_struct().map(|()| owned)
    }
}
