//! Self-election: takes over partitions of `self-elect` streams when both the metadata majority and
//! the owner are unavailable.
//!
//! This module only decides whether a seal quorum misses the owner, and whose turn it is. The
//! engine decides through promises whether a successor can become the owner (`PROTOCOL.md` 22 to
//! 24). Safety depends on nothing in this module.
//!
//! The first successor starts after 1/20 of a lease. Each further one starts a quarter of a lease
//! later, or once the earlier ones stop making progress, and a restarted owner is last. A live
//! candidate gets at least one lease, and high ballots lengthen all waits.

mod board;
mod pre_votes;
mod probes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use palisade_engine::Engine;
use palisade_engine::id::{Epoch, NodeId, PartitionId};
use palisade_engine::io::clock::ClockReading;
use palisade_engine::status::PartitionStatus;
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::timings::Timings;

pub(crate) use self::board::OwnerBoard;
use self::board::Owners;
use self::pre_votes::PreVotes;
use self::probes::{Absence, Followed, Probes};
use super::context::NodeContext;
use super::peers::PeerTable;
use super::session::quorum_view::QuorumView;
use super::session::state::SessionState;

/// The most self-elections in flight.
const ELECTIONS_IN_FLIGHT_MAX: usize = 256;
/// The number of self-elections between two checks that no other node has become a candidate for
/// the remaining partitions.
const ELECTIONS_PER_CHECK: usize = 1024;

/// The components that self-election uses.
#[derive(Clone, Debug)]
pub(crate) struct SelfElection {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) session: Arc<SessionState>,
    pub(crate) quorum: Arc<QuorumView>,
    pub(crate) peers: Arc<PeerTable>,
}

/// A partition without a serving owner.
#[derive(Clone, Copy, Debug)]
struct Vacant {
    id: PartitionId,
    /// Changes whenever a node becomes a candidate.
    promised: Epoch,
    /// How many successors come before this node.
    rank: u32,
    /// How long this node waits before it becomes a candidate.
    pause: Duration,
    /// Whether a seal quorum misses the owner too.
    has_consent: bool,
}

/// Tracks since when each partition has had no serving owner. It does no I/O.
#[derive(Debug, Default)]
struct Vacancies(BTreeMap<PartitionId, (Vacant, ClockReading)>);

/// Watches the majority and the owners until the node stops.
pub(crate) async fn run(election: SelfElection) {
    let mut stopping = election.context.lifecycle().watch_stop();
    tokio::select! {
        () = watch(&election) => {}
        () = raised(&mut stopping) => {}
    }
}

async fn watch(election: &SelfElection) {
    let mut lost_since = None;
    let mut asked_at = None;
    let mut probes = Probes::default();
    let mut pre_votes = PreVotes::default();
    let mut vacancies = Vacancies::default();
    loop {
        let timings = election.context.timings();
        tokio::time::sleep(timings.renew / 2).await;
        let now = election.context.now();
        let is_held = election.quorum.is_held();
        let lacks_voters = election.quorum.lacks_voters();
        lost_since = (!is_held).then(|| lost_since.unwrap_or(now));
        let is_lost = lost_since.is_some_and(|since| {
            let lost_for = now.elapsed_for_waiter(since);
            is_majority_lost(lacks_voters, lost_for, election.session.metadata_age(now), &timings)
        });
        let me = election.context.directory().identity().membership.map(|place| place.node);
        let context = &election.context;
        asked_at = context.owners().take_asked().then_some(now).or(asked_at);
        let is_asked = asked_at.is_some_and(|at| now.elapsed_for_waiter(at) < timings.lease);
        let (true, Some(engine), Some(me)) = (is_lost || is_asked, context.engine(), me) else {
            (probes, pre_votes, vacancies) = Default::default();
            context.owners().publish(None);
            continue;
        };
        let mut replicas = engine.partitions();
        replicas.retain(|it| !it.successors.is_empty() && it.stopped.is_none() && !it.is_closed);
        let (owned, others): (Vec<_>, Vec<_>) =
            replicas.into_iter().partition(|it| it.owned.is_some());
        let mut followed: Vec<_> =
            others.into_iter().filter_map(|it| as_followed(it, me)).collect();
        probes.advance(context, &election.peers, &followed, me);
        let yielded = &context.stalls().latest().yielded;
        context.owners().publish(Some(find_owners(&owned, yielded, &followed, &probes, me)));

        // A clone of this node could use the same ballot, and would then hold the same epoch.
        let may_elect = is_lost && context.directory().history().is_confirmed();
        followed.retain(|replica| may_elect && !yielded.contains(&replica.id));
        let absent = || followed.iter().filter_map(|it| Some((it, probes.absence(it, me)?)));
        pre_votes.advance(context, &election.peers, absent().map(|(replica, _)| replica), me);
        let gate = engine.gate();
        let vacant = absent().map(|(replica, absence)| {
            let Followed { id, promised, rank, .. } = *replica;
            let pause = election_delay(rank, promised, absence, timings.lease);
            let has_consent = gate.seal_quorum(id).is_some_and(|it| pre_votes.count(replica) >= it);
            Vacant { id, promised, rank, pause, has_consent }
        });
        let due = vacancies.update(&vacant.collect::<Vec<_>>(), &followed, now);
        self_elect_all(&election.quorum, engine, due).await;
    }
}

/// Sums up which partitions are served, by this node or by the owners that it probes.
fn find_owners(
    owned: &[PartitionStatus],
    yielded: &BTreeSet<PartitionId>,
    followed: &[Followed],
    probes: &Probes,
    me: NodeId,
) -> Owners {
    let mut owners = Owners::default();
    for replica in owned.iter().filter(|it| !it.is_cut_off && !yielded.contains(&it.id)) {
        owners.served.insert(replica.id);
        let epoch = replica.owned.filter(|epoch| epoch.ballot() > 0);
        owners.successions.extend(epoch.map(|epoch| (replica.id, epoch)));
    }
    for replica in followed.iter().filter(|it| probes.absence(it, me).is_none()) {
        owners.served.insert(replica.id);
        if replica.promised.ballot() > 0 && probes.has_served(replica) {
            let of_stream = owners.successors.entry(replica.stream.clone()).or_default();
            of_stream.push((replica.id, replica.promised));
        }
    }
    owners
}

/// Returns whether a majority that has not been held for `lost_for` counts as lost.
///
/// The voters get one lease period to recover if enough of them are live to elect a leader, or if
/// this node has just started and they may be starting too. A recent lease renewal overrides a
/// voter's report, because that voter may be the one that is partitioned.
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
    /// Records the partitions that are vacant now, and returns those that have consent and have
    /// been vacant for longer than this node's delay. Any new candidate, including this node,
    /// restarts the delay.
    fn update(
        &mut self,
        vacant: &[Vacant],
        followed: &[Followed],
        now: ClockReading,
    ) -> Vec<Vacant> {
        let before = std::mem::take(&mut self.0);
        // A successor needs seconds for thousands of partitions. The later ones wait for as long as
        // it makes progress.
        let is_earlier_at_work = followed.iter().any(|replica| {
            let known = before.get(&replica.id);
            known.is_some_and(|(known, _)| known.rank > 0 && known.promised != replica.promised)
        });
        let mut due = Vec::new();
        for replica in vacant {
            let must_wait = is_earlier_at_work && replica.rank > 0;
            let known =
                before.get(&replica.id).filter(|(known, _)| known.promised == replica.promised);
            let mut since = known.filter(|_| !must_wait).map_or(now, |(_, since)| *since);
            if replica.has_consent && now.elapsed_for_waiter(since) > replica.pause {
                due.push(*replica);
                since = now;
            }
            self.0.insert(replica.id, (*replica, since));
        }
        due
    }
}

/// Returns how many successors come before `me`, or `None` if `me` is not a successor. The node of
/// the promised epoch comes last: it has restarted or lost an election, and the others rank
/// themselves without it.
fn rank_of(order: &[NodeId], promised: Epoch, me: NodeId) -> Option<u32> {
    let (last, others): (Vec<NodeId>, Vec<NodeId>) =
        order.iter().partition(|node| Some(**node) == promised.node());
    let rank = others.iter().chain(&last).position(|node| *node == me)?;
    u32::try_from(rank).ok()
}

/// Returns how long a successor waits before it becomes a candidate. The delay grows with the rank,
/// so that successors do not compete, and with the ballot, because a term has few ballots.
fn election_delay(rank: u32, promised: Epoch, absence: Absence, lease: Duration) -> Duration {
    let ballot = u32::from(promised.ballot());
    match absence {
        // The node is a candidate and may still be fetching records.
        Absence::NotServing if ballot > 0 => lease / 2 * (ballot + 1) + lease / 4 * rank,
        Absence::NotServing | Absence::Yielded | Absence::Unreachable => {
            (lease / 20 + lease / 4 * rank) * ballot.saturating_sub(2).max(1)
        }
    }
}

/// Returns `None` unless this node may take the replica over.
fn as_followed(replica: PartitionStatus, me: NodeId) -> Option<Followed> {
    let PartitionStatus { id, name, promised, successors, .. } = replica;
    let rank = rank_of(&successors, promised, me)?;
    Some(Followed { id, stream: name.stream, promised, rank, members: successors })
}

async fn self_elect_all(quorum: &QuorumView, engine: &Engine, due: Vec<Vacant>) {
    let gate = engine.gate();
    for part in due.chunks(ELECTIONS_PER_CHECK) {
        // An election for a partition that another successor has just won would depose that
        // successor.
        let promises: BTreeSet<_> =
            engine.partitions().iter().map(|replica| (replica.id, replica.promised)).collect();
        let still_vacant =
            part.iter().filter(|replica| promises.contains(&(replica.id, replica.promised)));
        let still_vacant: Vec<_> = still_vacant.map(|replica| replica.id).collect();
        // An election that reaches too few replicas takes seconds. Once the majority is back, the
        // metadata leader runs the elections again.
        let taking = still_vacant.into_iter().take_while(|_| !quorum.is_held()).map(|id| {
            let gate = gate.clone();
            async move { (id, gate.self_elect(id).await) }
        });
        let mut taking = stream::iter(taking).buffer_unordered(ELECTIONS_IN_FLIGHT_MAX);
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
        Vacant { id, promised, rank, pause: Duration::from_secs(1), has_consent: true }
    }

    /// Returns the partition indexes that are due, if the node follows only `replicas`.
    fn due(vacancies: &mut Vacancies, replicas: &[Vacant], milliseconds: u64) -> Vec<u32> {
        let followed = replicas.iter().map(|&Vacant { id, promised, rank, .. }| Followed {
            id,
            stream: StreamName::new("orders").unwrap(),
            promised,
            rank,
            members: Vec::new(),
        });
        let due = vacancies.update(replicas, &followed.collect::<Vec<_>>(), at(milliseconds));
        due.iter().map(|replica| replica.id.index.0).collect()
    }

    #[test]
    fn successors_have_distinct_ranks_and_other_nodes_have_none() {
        let order = [2, 1, 3].map(node);
        let ranks = |promised| [1, 2, 3, 4].map(|me| rank_of(&order, promised, node(me)));

        assert_eq!(ranks(Epoch::named(7, node(2))), [Some(0), Some(2), Some(1), None]);
        assert_eq!(ranks(Epoch::promise_of(7)), [Some(1), Some(0), Some(2), None]);
    }

    #[test]
    fn first_successor_has_a_short_delay_and_a_live_candidate_gets_time() {
        let pause = |rank, ballot, absence| {
            election_delay(rank, Epoch::self_elected(7, ballot, node(1)), absence, LEASE)
                .as_millis()
        };

        assert_eq!([0, 1].map(|rank| pause(rank, 1, Absence::Unreachable)), [200, 1200]);
        assert_eq!([0, 1].map(|rank| pause(rank, 1, Absence::NotServing)), [4000, 5000]);
        assert_eq!(pause(0, 3, Absence::Yielded), 200);
        assert_eq!(pause(0, 102, Absence::Unreachable), 20_000, "ballots are not used up");
    }

    #[test]
    fn majority_is_lost_at_once_without_voters_and_after_a_lease_without_a_leader() {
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
    fn election_is_due_after_the_delay_and_a_new_candidate_restarts_it() {
        let owned = [vacant(0, Epoch::named(7, node(2)), 0)];
        let taken = [vacant(0, Epoch::self_elected(7, 1, node(1)), 0)];
        let vacancies = &mut Vacancies::default();

        assert!(due(vacancies, &owned, 0).is_empty());
        assert!(due(vacancies, &owned, 1000).is_empty());
        assert_eq!(due(vacancies, &owned, 1001), [0]);
        assert!(due(vacancies, &owned, 1500).is_empty(), "just tried");
        assert!(due(vacancies, &taken, 2500).is_empty(), "there is a candidate");
        assert!(due(vacancies, &[], 3000).is_empty());
        assert!(due(vacancies, &taken, 3600).is_empty(), "it was served meanwhile");
        assert_eq!(due(vacancies, &taken, 4601), [0]);
    }

    #[test]
    fn election_waits_for_consent_and_then_starts_at_once() {
        let agreed = vacant(0, Epoch::named(7, node(2)), 0);
        let alone = Vacant { has_consent: false, ..agreed };
        let vacancies = &mut Vacancies::default();

        assert!(due(vacancies, &[alone], 0).is_empty());
        assert!(due(vacancies, &[alone], 9000).is_empty());
        assert_eq!(due(vacancies, &[agreed], 9001), [0]);
    }

    #[test]
    fn a_later_successor_waits_while_an_earlier_one_works_through_its_partitions() {
        let owned = Epoch::named(7, node(2));
        let taken = Epoch::self_elected(7, 1, node(1));
        let replicas = |first| [vacant(0, first, 1), vacant(1, owned, 1), vacant(2, owned, 0)];
        let vacancies = &mut Vacancies::default();

        assert!(due(vacancies, &replicas(owned), 0).is_empty());
        assert_eq!(due(vacancies, &replicas(taken), 1001), [2]);
        assert!(due(vacancies, &replicas(taken), 2002).contains(&1), "no more progress");
    }
}
