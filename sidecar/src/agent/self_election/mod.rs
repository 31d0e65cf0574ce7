//! Takes over partitions of `self-elect` streams when neither a metadata majority nor their owner is there.
//!
//! Decides only whose turn it is, by the order that was admitted: whether a successor can be owner is for the engine to
//! find out, by promises (`PROTOCOL.md` 22 to 24). No wait in this file is needed for safety.

mod probes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use palisade_engine::engine::Engine;
use palisade_engine::id::{Epoch, NodeId, PartitionId};
use palisade_engine::io::clock::ClockReading;

use self::probes::{Absence, Followed, Probes};
use super::context::NodeContext;
use super::peers::PeerTable;
use super::session::quorum_view::QuorumView;
use super::session::state::SessionState;
use crate::role::Timings;
use crate::stop_flag::raised;

/// Partitions taken over at a time.
const TAKEN_AT_A_TIME: usize = 256;
/// Partitions taken over between two checks that no other node has stood for the remaining ones.
const TAKEN_PER_CHECK: usize = 1024;

/// The components that self-election uses.
#[derive(Clone, Debug)]
pub(crate) struct SelfElection {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) session: Arc<SessionState>,
    pub(crate) quorum: Arc<QuorumView>,
    pub(crate) peers: Arc<PeerTable>,
}

/// A partition that nobody serves.
#[derive(Clone, Copy, Debug)]
struct Vacant {
    id: PartitionId,
    /// Changes whenever somebody stands for owner.
    promised: Epoch,
    /// How many successors come before this node.
    rank: u32,
    /// How long this node waits before it stands.
    pause: Duration,
}

/// Since when partitions have been served by nobody. Pure.
#[derive(Debug, Default)]
struct Vacancies(BTreeMap<PartitionId, (Vacant, ClockReading)>);

/// Watches majority and owners until the node stops.
pub(crate) async fn run(election: SelfElection) {
    let mut stopping = election.context.lifecycle().watch_stop();
    tokio::select! {
        () = watch(&election) => {}
        () = raised(&mut stopping) => {}
    }
}

async fn watch(election: &SelfElection) {
    let mut lost_since = None;
    let mut probes = Probes::default();
    let mut vacancies = Vacancies::default();
    loop {
        let timings = election.context.timings();
        tokio::time::sleep(timings.renew / 2).await;
        let now = election.context.now();
        let (is_held, lacks_voters) = (election.quorum.is_held(), election.quorum.lacks_voters());
        lost_since = (!is_held).then(|| lost_since.unwrap_or(now));
        let is_lost = lost_since.is_some_and(|since| {
            let lost_for = now.elapsed_for_waiter(since);
            is_majority_lost(lacks_voters, lost_for, election.session.metadata_age(now), &timings)
        });
        let me = election
            .context
            .directory()
            .identity()
            .membership
            .and_then(|place| NodeId::new(place.node));
        // A clone of this node could stand with the same ballot, and so hold the same epoch.
        let may_stand = is_lost && election.context.directory().history().is_confirmed();
        let (true, Some(engine), Some(me)) = (may_stand, election.context.engine(), me) else {
            (probes, vacancies) = Default::default();
            continue;
        };
        let followed = find_followed(engine, me);
        probes.advance(&election.context, &election.peers, &followed, me);
        let vacant = followed.iter().filter_map(|copy| {
            let Followed { id, promised, rank, .. } = *copy;
            let pause = pause_of(rank, promised, probes.absence(copy, me)?, timings.lease);
            Some(Vacant { id, promised, rank, pause })
        });
        let due = vacancies.look(&vacant.collect::<Vec<_>>(), &followed, now);
        take_over(&election.quorum, engine, due).await;
    }
}

/// Tells whether a majority that has not been held for `lost_for` counts as lost. Voters get a
/// lease's time if enough of them are live to elect a leader, or if this node has only just started
/// and they may be starting too. A recent lease renewal outweighs the word of a voter, which may be
/// the one that is cut off.
fn is_majority_lost(
    lacks_voters: bool,
    lost_for: Duration,
    renewal_age: Option<Duration>,
    timings: &Timings,
) -> bool {
    match renewal_age {
        Some(age) if lacks_voters => age > timings.renew * 3 / 2,
        Some(age) => lost_for.min(age) > timings.lease,
        None => lost_for > timings.lease,
    }
}

impl Vacancies {
    /// Takes in what nobody serves now, and returns what has been so for longer than this node's pause. Whoever stands
    /// for owner meanwhile, this node included, is given the whole pause to become it.
    fn look(&mut self, vacant: &[Vacant], followed: &[Followed], now: ClockReading) -> Vec<Vacant> {
        let before = std::mem::take(&mut self.0);
        // A successor needs seconds for thousands of partitions. The later ones wait for as long as
        // it makes progress.
        let is_earlier_at_work = followed.iter().any(|copy| {
            let known = before.get(&copy.id);
            known.is_some_and(|(known, _)| known.rank > 0 && known.promised != copy.promised)
        });
        let mut due = Vec::new();
        for copy in vacant {
            let gives_way = is_earlier_at_work && copy.rank > 0;
            let known = before.get(&copy.id).filter(|(known, _)| known.promised == copy.promised);
            let mut since = known.filter(|_| !gives_way).map_or(now, |(_, since)| *since);
            if now.elapsed_for_waiter(since) > copy.pause {
                due.push(*copy);
                since = now;
            }
            self.0.insert(copy.id, (*copy, since));
        }
        due
    }
}

/// How many successors come before `me`; `None` if it is no successor. The node of the promised
/// epoch comes last: it has restarted or stood in vain, and the others rank themselves without it.
fn rank_of(order: &[NodeId], promised: Epoch, me: NodeId) -> Option<u32> {
    let (last, others): (Vec<NodeId>, Vec<NodeId>) =
        order.iter().partition(|node| Some(**node) == promised.node());
    let rank = others.iter().chain(&last).position(|node| *node == me)?;
    u32::try_from(rank).ok()
}

/// How long a successor waits before it stands: each one longer than those before it, so that they
/// do not stand at once, and longer at high ballots, because a term has few.
fn pause_of(rank: u32, promised: Epoch, absence: Absence, lease: Duration) -> Duration {
    let ballot = u32::from(promised.ballot());
    match absence {
        // It has stood for owner and may still be fetching records.
        Absence::NotServing if ballot > 0 => lease / 2 * (ballot + 1) + lease / 4 * rank,
        Absence::NotServing | Absence::Unreachable => {
            (lease / 20 + lease / 4 * rank) * ballot.saturating_sub(2).max(1)
        }
    }
}

/// The copies here that this node may take over.
fn find_followed(engine: &Engine, me: NodeId) -> Vec<Followed> {
    let copies = engine.partitions().into_iter();
    let able = copies.filter(|it| it.owned.is_none() && it.stopped.is_none() && !it.is_closed);
    able.filter_map(|copy| {
        let rank = rank_of(&copy.successors, copy.promised, me)?;
        Some(Followed { id: copy.id, stream: copy.name.stream, promised: copy.promised, rank })
    })
    .collect()
}

async fn take_over(quorum: &QuorumView, engine: &Engine, due: Vec<Vacant>) {
    let gate = engine.gate();
    for part in due.chunks(TAKEN_PER_CHECK) {
        // To stand now for a partition that another successor has taken meanwhile would depose that
        // successor.
        let promises: BTreeSet<_> =
            engine.partitions().iter().map(|copy| (copy.id, copy.promised)).collect();
        let untaken = part.iter().filter(|copy| promises.contains(&(copy.id, copy.promised)));
        let untaken: Vec<_> = untaken.map(|copy| copy.id).collect();
        // Each that finds too few others takes seconds; once the majority is back, elections are
        // its business.
        let taking = untaken.into_iter().take_while(|_| !quorum.is_held()).map(|id| {
            let gate = gate.clone();
            async move { (id, gate.self_elect(id).await) }
        });
        let mut taking = stream::iter(taking).buffer_unordered(TAKEN_AT_A_TIME);
        while let Some((id, outcome)) = taking.next().await {
            let name = engine.partition(&id).map(|it| it.name().to_string());
            let partition = name.unwrap_or_else(|| id.to_string());
            match outcome {
                Ok(taken) => tracing::warn!(%partition, epoch = %taken.epoch, "elected itself"),
                Err(error) => tracing::warn!(%partition, %error, "could not take over"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine::id::{PartitionIndex, StreamId, StreamName};

    use super::*;

    const LEASE: Duration = Duration::from_secs(4);

    fn node(id: u32) -> NodeId {
        NodeId::new(id).unwrap()
    }

    fn at(milliseconds: u64) -> ClockReading {
        let now = Duration::from_millis(milliseconds);
        ClockReading { boottime: now, monotonic_raw: now }
    }

    fn vacant(index: u32, promised: Epoch, rank: u32) -> Vacant {
        let id = PartitionId { stream: StreamId(1), index: PartitionIndex(index) };
        Vacant { id, promised, rank, pause: Duration::from_secs(1) }
    }

    /// The indexes that are due, where the node follows nothing but `copies`.
    fn due(vacancies: &mut Vacancies, copies: &[Vacant], milliseconds: u64) -> Vec<u32> {
        let followed = copies.iter().map(|&Vacant { id, promised, rank, .. }| Followed {
            id,
            stream: StreamName::new("orders").unwrap(),
            promised,
            rank,
        });
        let due = vacancies.look(copies, &followed.collect::<Vec<_>>(), at(milliseconds));
        due.iter().map(|copy| copy.id.index.0).collect()
    }

    #[test]
    fn no_two_successors_share_a_rank_and_strangers_have_none() {
        let order = [2, 1, 3].map(node);
        let ranks = |promised| [1, 2, 3, 4].map(|me| rank_of(&order, promised, node(me)));

        assert_eq!(ranks(Epoch::named(7, node(2))), [Some(0), Some(2), Some(1), None]);
        assert_eq!(ranks(Epoch::promise_of(7)), [Some(1), Some(0), Some(2), None]);
    }

    #[test]
    fn the_first_successor_stands_soon_and_a_live_candidate_gets_time() {
        let pause = |rank, ballot, absence| {
            pause_of(rank, Epoch::self_elected(7, ballot, node(1)), absence, LEASE).as_millis()
        };

        assert_eq!([0, 1].map(|rank| pause(rank, 1, Absence::Unreachable)), [200, 1200]);
        assert_eq!([0, 1].map(|rank| pause(rank, 1, Absence::NotServing)), [4000, 5000]);
        assert_eq!(pause(0, 102, Absence::Unreachable), 20_000, "ballots are not used up");
    }

    #[test]
    fn missing_voters_count_at_once_and_an_election_among_enough_gets_a_lease() {
        let is_lost = |lacks_voters, lost_ms, age_ms| {
            let [lost_for, age] = [lost_ms, age_ms].map(Duration::from_millis);
            is_majority_lost(lacks_voters, lost_for, Some(age), &Timings::default())
        };

        assert!(is_lost(true, 0, 800));
        assert!(!is_lost(true, 9000, 400), "a leader renews the lease");
        assert!(!is_lost(false, 2100, 2600));
        assert!(is_lost(false, 4100, 4600));
        assert!(!is_majority_lost(true, LEASE, None, &Timings::default()), "all are starting");
    }

    #[test]
    fn a_turn_comes_after_the_pause_and_whoever_stands_gets_a_new_one() {
        let owned = [vacant(0, Epoch::named(7, node(2)), 0)];
        let taken = [vacant(0, Epoch::self_elected(7, 1, node(1)), 0)];
        let vacancies = &mut Vacancies::default();

        assert!(due(vacancies, &owned, 0).is_empty());
        assert!(due(vacancies, &owned, 1000).is_empty());
        assert_eq!(due(vacancies, &owned, 1001), [0]);
        assert!(due(vacancies, &owned, 1500).is_empty(), "tried a moment ago");
        assert!(due(vacancies, &taken, 2500).is_empty(), "somebody stands");
        assert!(due(vacancies, &[], 3000).is_empty());
        assert!(due(vacancies, &taken, 3600).is_empty(), "it was served meanwhile");
        assert_eq!(due(vacancies, &taken, 4601), [0]);
    }

    #[test]
    fn a_later_successor_waits_while_an_earlier_one_works_through_its_partitions() {
        let (owned, taken) = (Epoch::named(7, node(2)), Epoch::self_elected(7, 1, node(1)));
        let copies = |first| [vacant(0, first, 1), vacant(1, owned, 1), vacant(2, owned, 0)];
        let vacancies = &mut Vacancies::default();

        assert!(due(vacancies, &copies(owned), 0).is_empty());
        assert_eq!(due(vacancies, &copies(taken), 1001), [2]);
        assert!(due(vacancies, &copies(taken), 2002).contains(&1), "no more progress");
    }
}
