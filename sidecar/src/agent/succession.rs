//! Takes over partitions of `self-elect` streams when neither a metadata majority nor their owner is there.
//!
//! Decides only whose turn it is, by the order that was admitted: whether a successor can be owner is for the engine to
//! find out, by promises (`PROTOCOL.md` 22 to 24).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use palisade_engine::engine::Engine;
use palisade_engine::id::{Epoch, NodeId, PartitionId};
use palisade_engine::io::clock::ClockReading;

use super::node_state::NodeState;
use crate::client::{ClientError, DataClient, DataClientConfig, DataError, StreamOwners};
use crate::role::Timings;
use crate::stop_flag::raised;

/// Partitions taken over at a time.
const TAKEN_AT_A_TIME: usize = 256;
/// Questions to owners under way at a time.
const ASKED_AT_A_TIME: usize = 16;

/// A copy on this node that another node is to serve, and may be this node's to take over.
#[derive(Clone, Copy, Debug)]
struct Followed {
    id: PartitionId,
    /// Changes whenever somebody stands for owner.
    promised: Epoch,
    /// How long this node waits for others.
    pause: Duration,
}

/// Since when partitions have been served by nobody. Pure.
#[derive(Debug, Default)]
struct Vacancies(BTreeMap<PartitionId, (Epoch, ClockReading)>);

/// Watches majority and owners until the node stops.
pub(super) async fn run(state: Arc<NodeState>) {
    let mut stopping = state.stopping.subscribe();
    tokio::select! {
        () = watch(&state) => {}
        () = raised(&mut stopping) => {}
    }
}

async fn watch(state: &NodeState) {
    let mut lost_since = None;
    let mut vacancies = Vacancies::default();
    loop {
        let Timings { lease, renew, .. } = state.timings();
        tokio::time::sleep(renew).await;
        if state.quorum().is_held() {
            lost_since = None;
            vacancies = Vacancies::default();
            continue;
        }
        let now = state.clock.now();
        let lost_for = now.elapsed_for_waiter(*lost_since.get_or_insert(now));
        // One voter's word is not enough: it may be the one that is cut off.
        let is_confirmed = state.metadata_age().is_some_and(|age| age <= lease);
        let (Some(engine), Some(place)) = (state.engine(), state.identity().membership) else {
            continue;
        };
        if lost_for > lease && !is_confirmed {
            let vacant = find_vacant(state, engine, place.node).await;
            take_over(state, engine, vacancies.look(&vacant, state.clock.now())).await;
        }
    }
}

impl Vacancies {
    /// Takes in what nobody serves now, and returns what has been so for longer than this node's pause. Whoever stands
    /// for owner meanwhile, this node included, is given the whole pause to become it.
    fn look(&mut self, vacant: &[Followed], now: ClockReading) -> Vec<PartitionId> {
        let before = std::mem::take(&mut self.0);
        let mut due = Vec::new();
        for copy in vacant {
            let known = before.get(&copy.id).filter(|(promised, _)| *promised == copy.promised);
            let mut since = known.map_or(now, |(_, since)| *since);
            if now.elapsed_for_waiter(since) > copy.pause {
                due.push(copy.id);
                since = now;
            }
            self.0.insert(copy.id, (copy.promised, since));
        }
        due
    }
}

/// How long a successor waits for an owner that is gone: each one longer than those before it, so that they do not stand
/// at once, and longer with each ballot, because a term has few. `None` for whoever is no successor.
fn pause_of(order: &[NodeId], promised: Epoch, me: NodeId, step: Duration) -> Option<Duration> {
    let gone = promised.node().filter(|node| *node != me);
    let rank = order.iter().filter(|node| Some(**node) != gone).position(|node| *node == me)?;
    let steps = u32::try_from(rank).unwrap_or(u32::MAX).saturating_add(1);
    Some(step * steps * (1 + u32::from(promised.ballot())))
}

/// The copies here that this node may take over and whose owner does not serve them.
async fn find_vacant(state: &NodeState, engine: &Engine, me: u32) -> Vec<Followed> {
    let Some(myself) = NodeId::new(me) else { return Vec::new() };
    let step = state.timings().lease / 2;
    let mut followed: BTreeMap<(u32, String), Vec<Followed>> = BTreeMap::new();
    for copy in engine.partitions() {
        let is_able = copy.owned.is_none() && copy.stopped.is_none() && !copy.is_closed;
        let pause = pause_of(&copy.successors, copy.promised, myself, step);
        if let Some(pause) = pause.filter(|_| is_able) {
            let owner = copy.promised.node().map_or(me, |node| node.get());
            let copies = followed.entry((owner, copy.name.stream.to_string())).or_default();
            copies.push(Followed { id: copy.id, promised: copy.promised, pause });
        }
    }
    // Connections are made anew for each look: who still says hello is alive.
    let config = DataClientConfig {
        name: state.config.name.clone(),
        connect_wait: step,
        ..DataClientConfig::new(Vec::new())
    };
    let client = DataClient::new(config);
    let asking = followed.into_iter().map(|((owner, stream), mut copies)| {
        let known = state.peers.borrow().get(&owner).filter(|_| owner != me).cloned();
        let client = client.clone();
        async move {
            if let Some(peer) = known {
                let served = served_by(owner, client.ask_owners_of(&peer.address, &stream).await);
                copies.retain(|copy| {
                    served.as_ref().is_some_and(|served| !served.contains(&copy.id.index.0))
                });
            }
            copies
        }
    });
    stream::iter(asking).buffer_unordered(ASKED_AT_A_TIME).concat().await
}

/// The partitions of a stream that a node serves, by its own answer; `None` if it is there and does not say.
fn served_by(node: u32, answer: Result<StreamOwners, ClientError>) -> Option<BTreeSet<u32>> {
    match answer {
        Ok(told) => {
            let own = told.owners.iter().filter(|owner| owner.node == node);
            Some(own.map(|owner| owner.index).collect())
        }
        Err(
            ClientError::Unreachable { .. }
            | ClientError::UnknownStream { .. }
            | ClientError::Data(DataError::Unavailable { .. }),
        ) => Some(BTreeSet::new()),
        Err(_) => None,
    }
}

async fn take_over(state: &NodeState, engine: &Engine, due: Vec<PartitionId>) {
    let gate = engine.gate();
    // Each that finds too few others takes seconds; once the majority is back, elections are its business.
    let due = due.into_iter().take_while(|_| !state.quorum().is_held());
    let taking = due.map(|id| {
        let gate = gate.clone();
        async move { (id, gate.self_elect(id).await) }
    });
    let mut taking = stream::iter(taking).buffer_unordered(TAKEN_AT_A_TIME);
    while let Some((id, outcome)) = taking.next().await {
        let partition = engine.partition(&id).map_or(id.to_string(), |it| it.name().to_string());
        match outcome {
            Ok(taken) => tracing::warn!(%partition, epoch = %taken.epoch, "elected itself"),
            Err(error) => tracing::warn!(%partition, %error, "could not take over"),
        }
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine::id::{PartitionIndex, StreamId};

    use super::*;
    use crate::wire::session::{MetadataPoint, PartitionOwner};

    const STEP: Duration = Duration::from_secs(1);

    fn node(id: u32) -> NodeId {
        NodeId::new(id).unwrap()
    }

    fn at(milliseconds: u64) -> ClockReading {
        let now = Duration::from_millis(milliseconds);
        ClockReading { boottime: now, monotonic_raw: now }
    }

    #[test]
    fn successors_wait_by_their_rank_and_strangers_for_ever() {
        let order = [2, 1, 3].map(node);
        let pauses = |promised| [1, 2, 3, 4].map(|me| pause_of(&order, promised, node(me), STEP));

        // An owner that has started again owns nothing and waits like the others.
        let gone = pauses(Epoch::named(7, node(2)));
        assert_eq!(gone, [Some(STEP), Some(STEP), Some(STEP * 2), None]);
        let nobody = pauses(Epoch::promise_of(7));
        assert_eq!(nobody, [Some(STEP * 2), Some(STEP), Some(STEP * 3), None]);
        let second = pause_of(&order, Epoch::self_elected(7, 1, node(1)), node(3), STEP);
        assert_eq!(second, Some(STEP * 4));
    }

    #[test]
    fn a_turn_comes_after_the_pause_and_whoever_stands_gets_a_new_one() {
        let id = PartitionId { stream: StreamId(1), index: PartitionIndex(0) };
        let copy = |promised| [Followed { id, promised, pause: STEP }];
        let (owned, taken) = (Epoch::named(7, node(2)), Epoch::self_elected(7, 1, node(1)));
        let mut vacancies = Vacancies::default();

        assert!(vacancies.look(&copy(owned), at(0)).is_empty());
        assert!(vacancies.look(&copy(owned), at(1000)).is_empty());
        assert_eq!(vacancies.look(&copy(owned), at(1001)), [id]);
        assert!(vacancies.look(&copy(owned), at(1500)).is_empty(), "tried a moment ago");
        assert!(vacancies.look(&copy(taken), at(2500)).is_empty(), "somebody stands");
        assert!(vacancies.look(&[], at(3000)).is_empty());
        assert!(vacancies.look(&copy(taken), at(3600)).is_empty(), "it was served meanwhile");
        assert_eq!(vacancies.look(&copy(taken), at(4601)), [id]);
    }

    #[test]
    fn an_owner_serves_what_it_says_and_in_doubt_everything() {
        let owner = |index, node| PartitionOwner { index, epoch: 1, node, address: String::new() };
        let owners = vec![owner(0, 1), owner(1, 2)];
        let told = StreamOwners { stream: 1, at: MetadataPoint::default(), partitions: 2, owners };
        let nothing = DataError::Unavailable { reason: String::new() };

        assert_eq!(served_by(2, Ok(told)), Some(BTreeSet::from([1])));
        assert_eq!(served_by(2, Err(nothing.into())), Some(BTreeSet::new()));
        assert_eq!(served_by(2, Err(DataError::Busy { retry_after_ms: 1 }.into())), None);
    }
}
