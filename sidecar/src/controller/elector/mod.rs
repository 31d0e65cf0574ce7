//! Decides elections at the leader: which owners cannot go on, whom to ask for promises, and who wins. Pure: what nodes
//! say and the metadata go in with a reading of the clock, decisions come out.
//!
//! Keeps nothing that matters: a new leader finds every term without an owner in the metadata and goes on from there.

mod handover;
mod history;
mod reports;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use palisade_engine::replica::seal::Answer;

use super::clock_reading::Reading;
use super::election::{Gathering, choose, last_owned, member_of, members, point_of, won};
use super::input::{ElectorRules, Seat, Sight};
use super::lease_table::Run;
use super::preferred_owner::Returns;
use super::reassign::{next_moves, next_rejoins};
use super::term_recovery::{Inquiry, Told};
use crate::state::{
    Adopted, CopyFault, Duty, ElectOwner, Epoch, LogPoint, Moved, NodeId, Partition, PartitionId,
    Policy, Reason, StorageId, View, Won,
};

/// How many partitions change hands at a time because their node is drained.
pub const HANDED_OVER_MAX: usize = 256;
/// How many nodes that have come are told of their copies at a time.
const INVITED_MAX: usize = 32;

/// An owner may always take so long to serve.
const BEGIN_MAX: Duration = Duration::from_secs(600);

/// What a replica said to the request for its promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// It is durable; the replica's durable log ended there.
    Given {
        /// The storage that promised.
        storage: StorageId,
        /// The end of its log.
        last: LogPoint,
    },
    /// It had promised a higher epoch.
    Refused {
        /// That one.
        promised: Epoch,
    },
    /// It cannot say what it has.
    Unable,
}

/// What a node told of an epoch by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// It serves in the epoch: the marker is durable on `ack_quorum` members.
    Ready,
    /// It acknowledges nothing more in the epoch.
    Released,
    /// It met a higher promise and has ended.
    Fenced,
    /// Its copy cannot begin or go on.
    Failed,
    /// It goes on, but reaches too few copies to acknowledge anything.
    CutOff,
}

/// What is to be done now. Whatever of it has no effect comes again.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Decisions {
    /// New terms to take.
    pub elect: Vec<ElectOwner>,
    /// Promises to ask for, by node.
    pub ask: BTreeMap<NodeId, Vec<PartitionId>>,
    /// Owners to record.
    pub record: Vec<Won>,
    /// Self-elected epochs that are over, to be added to their histories; as many as one command takes.
    pub unseen: Vec<(PartitionId, Epoch)>,
    /// Terms whose set is settled.
    pub settle: Vec<(PartitionId, u32)>,
    /// Copies to move away from nodes that are being emptied.
    pub moved: Vec<Moved>,
    /// Partitions whose new members are ready to be that, each with its epoch.
    pub join: Vec<(PartitionId, Epoch)>,
    /// Terms to ask for that a recovery may have lost, by node.
    pub describe: BTreeMap<NodeId, Vec<PartitionId>>,
    /// What was found of them.
    pub adopt: Vec<Adopted>,
    /// Partitions without an owner whose replicas cannot be sealed as things are.
    pub stranded: usize,
}

/// What the leader knows of nodes and of elections under way.
#[derive(Debug)]
pub struct Elector {
    rules: ElectorRules,
    /// When it looked first.
    began: Option<Reading>,
    seats: BTreeMap<NodeId, Seat>,
    elections: BTreeMap<PartitionId, Gathering>,
    /// Partitions whose replicas may know more than the metadata.
    inquiries: BTreeMap<PartitionId, Inquiry>,
    /// What was proposed about a partition in an epoch, and when.
    proposed: BTreeMap<PartitionId, (Epoch, Reading)>,
    ready: BTreeMap<PartitionId, (Epoch, u64)>,
    /// Self-elected epochs that owners have in their logs, for as long as the history may lack them.
    unseen: BTreeMap<PartitionId, BTreeSet<Epoch>>,
    failed: BTreeMap<PartitionId, Epoch>,
    /// Epochs whose owner reaches too few copies, and since when that has been looked at.
    cut_off: BTreeMap<PartitionId, (Epoch, Option<Reading>)>,
    /// Epochs in which nothing more is acknowledged: the last of a partition without an owner, or the one of an owner
    /// whose node is stopping.
    released: BTreeMap<PartitionId, Epoch>,
    /// Who follows the owners of partitions whose set is to change.
    following: BTreeMap<PartitionId, (Epoch, BTreeSet<NodeId>)>,
    returns: Returns,
    /// When copies were last moved away from nodes that are being emptied.
    moved: Option<Reading>,
    /// Owners that have not said yet that they serve.
    awaited: BTreeMap<PartitionId, Awaited>,
    /// Nodes whose session has just begun: they may not know of copies they are to have.
    newcomers: BTreeSet<NodeId>,
    /// Copies that failed as owner in this run of their node: they come last, and only once they have promised again.
    failed_copies: BTreeSet<(PartitionId, Run)>,
    /// Those of them that only took too long to serve, while no member was drained.
    late_copies: BTreeSet<(PartitionId, Run)>,
}

/// An owner that was recorded and has not said yet that it serves.
#[derive(Clone, Copy, Debug)]
struct Awaited {
    epoch: Epoch,
    since: Reading,
    /// How many before it did not come to serve.
    tries: u32,
}

impl Elector {
    /// Starts with no sessions, as a voter that has just begun to lead.
    #[must_use]
    pub fn new(rules: ElectorRules) -> Elector {
        Elector {
            rules,
            began: None,
            seats: BTreeMap::new(),
            elections: BTreeMap::new(),
            inquiries: BTreeMap::new(),
            proposed: BTreeMap::new(),
            ready: BTreeMap::new(),
            unseen: BTreeMap::new(),
            failed: BTreeMap::new(),
            cut_off: BTreeMap::new(),
            released: BTreeMap::new(),
            following: BTreeMap::new(),
            returns: Returns::default(),
            moved: None,
            awaited: BTreeMap::new(),
            newcomers: BTreeSet::new(),
            failed_copies: BTreeSet::new(),
            late_copies: BTreeSet::new(),
        }
    }

    /// Forgets everything: this voter may lead no more.
    pub fn reset(&mut self) {
        *self = Elector::new(self.rules);
    }

    /// Takes note how long a lease may last that another leader granted, clock drift included.
    pub fn expect_leases(&mut self, over_after: Duration) {
        self.rules.lease_over = over_after;
    }

    /// Takes note that a run has a session.
    pub fn connect(&mut self, run: Run, now: Reading) {
        let seat = Seat { incarnation: run.incarnation, is_connected: true, since: now };
        self.seats.insert(NodeId(run.node), seat);
        self.newcomers.insert(NodeId(run.node));
        // What it was asked before may never have reached it.
        for election in self.elections.values_mut() {
            election.asked.forget(NodeId(run.node));
        }
        for inquiry in self.inquiries.values_mut() {
            inquiry.asked.forget(NodeId(run.node));
        }
    }

    /// Takes note that the session of a run ended.
    pub fn disconnect(&mut self, run: Run, now: Reading) {
        let seat = self.seats.get_mut(&NodeId(run.node));
        if let Some(seat) = seat.filter(|seat| seat.incarnation == run.incarnation) {
            *seat = Seat { is_connected: false, since: now, ..*seat };
        }
    }

    /// Takes in the answer of a node about one partition and term.
    pub fn answer(&mut self, run: Run, id: PartitionId, term: u32, promise: Promise, now: Reading) {
        let Some(election) = self.elections.get_mut(&id).filter(|found| found.term == term) else {
            return;
        };
        match promise {
            Promise::Given { storage, last } => {
                let Some(member) = member_of(NodeId(run.node), storage) else { return };
                election.unable.remove(&NodeId(run.node));
                election.answers.retain(|answer| answer.member != member);
                election.answers.push(Answer { member, last: point_of(last) });
            }
            Promise::Refused { .. } => {
                election.refused.get_or_insert(now);
            }
            Promise::Unable => {
                election.unable.insert(NodeId(run.node));
                election.asked.note_answer(NodeId(run.node));
            }
        }
    }

    /// Takes in what the owner of an epoch says of the copies that follow it.
    pub fn follow(&mut self, id: PartitionId, epoch: Epoch, following: BTreeSet<NodeId>) {
        if self.following.get(&id).is_none_or(|(known, _)| *known <= epoch) {
            self.following.insert(id, (epoch, following));
        }
    }

    /// Takes in what a replica remembers of the terms of a partition.
    pub fn describe(&mut self, run: Run, id: PartitionId, told: Told) {
        if let Some(inquiry) = self.inquiries.get_mut(&id) {
            inquiry.tell(NodeId(run.node), told);
        }
    }

    /// Takes in what a node told of an epoch it was granted or took. Nodes tell again what stands whenever a session
    /// begins, so what is said of an older epoch must not take the place of what another node said of a newer one.
    pub fn tell(&mut self, run: Run, id: PartitionId, epoch: Epoch, news: News) {
        let newest = |told: &mut BTreeMap<PartitionId, Epoch>| {
            told.entry(id).and_modify(|known| *known = epoch.max(*known)).or_insert(epoch);
        };
        // A copy that follows tells of its owner's epoch when its own device fails: that is no reason to depose the owner.
        let is_owner = epoch.node() == Some(NodeId(run.node));
        match news {
            News::Ready | News::CutOff => {
                if self.ready.get(&id).is_none_or(|(known, _)| *known <= epoch) {
                    self.ready.insert(id, (epoch, run.incarnation));
                }
                if self.awaited.get(&id).is_some_and(|awaited| awaited.epoch <= epoch) {
                    self.awaited.remove(&id);
                }
                self.note_reach(id, epoch, news == News::Ready);
            }
            News::Released => newest(&mut self.released),
            News::Fenced | News::Failed => {
                if is_owner {
                    newest(&mut self.failed);
                }
                if news == News::Failed {
                    self.failed_copies.insert((id, run));
                }
            }
        }
    }

    /// Looks at everything and says what is to be done. `silent` are the nodes whose renewals stay out.
    pub fn look(&mut self, view: &View, silent: &BTreeSet<NodeId>, now: Reading) -> Decisions {
        let mut decisions = Decisions::default();
        if self.began.is_none() {
            self.began = Some(now);
            self.await_known_owners(view, now);
        }
        let sight = Sight { view, silent, now, rules: self.rules };
        let is_electing =
            |id: &PartitionId| view.partition(*id).is_some_and(|found| found.owner().is_none());
        self.elections.retain(|id, _| is_electing(id));
        self.released.retain(|id, epoch| {
            is_electing(id) || view.partition(*id).is_some_and(|found| found.epoch == *epoch)
        });
        self.inquiries
            .retain(|id, _| view.partition(*id).is_some_and(|found| found.must_ask.is_some()));
        self.failed_copies.retain(|(id, run)| {
            let node = view.node(NodeId(run.node));
            let is_same_run = node.is_some_and(|node| node.incarnation == run.incarnation);
            is_same_run && view.partition(*id).is_some()
        });
        self.hold_elections(sight, &mut decisions);
        self.invite(sight, &mut decisions);
        self.take_news(sight, &mut decisions);
        decisions.unseen = self.find_unseen(view);
        self.replace_who_is_cut_off(sight, &mut decisions);
        self.replace_leavers(sight, &mut decisions);
        self.replace_who_never_began(sight, &mut decisions);
        self.try_late_copies_again(view);
        self.replace_owners(sight, &mut decisions);
        // Behind what has to be: one thing is proposed about a partition at a time, and this may be refused for long.
        self.admit_who_follows(sight, &mut decisions);
        // What is only better than now waits for everything that has to be, and can.
        if self.under_way() == 0 && decisions.elect.is_empty() {
            decisions.elect = self.returns.look(sight, &self.seats);
            self.forgive(&decisions.elect, view);
        }
        if self.moved.is_none_or(|moved| sight.is_due(moved)) {
            self.moved = Some(now);
            let is_live = |node| sight.is_live(&self.seats, node);
            decisions.moved = next_moves(view, is_live);
            decisions.moved.extend(next_rejoins(view, is_live));
        }
        decisions
    }

    /// Counts the elections that may end soon: others may wait for a node that is away for days.
    fn under_way(&self) -> usize {
        self.elections.values().filter(|election| !election.is_stranded).count()
    }

    /// Forgets that preferred owners have failed before, for as often as they get their partitions back: they would lose the
    /// elections that are held for them.
    fn forgive(&mut self, returning: &[ElectOwner], view: &View) {
        for ElectOwner { partition: id, .. } in returning {
            let preferred = view.partition(*id).and_then(Partition::preferred_owner);
            if let Some(node) = preferred.and_then(|node| view.node(node)) {
                let run = Run { node: node.id.0, incarnation: node.incarnation };
                self.failed_copies.remove(&(*id, run));
            }
        }
    }

    fn hold_elections(&mut self, sight: Sight, decisions: &mut Decisions) {
        let mut wins: BTreeMap<NodeId, usize> = BTreeMap::new();
        for id in sight.view.electing() {
            match sight.view.partition(id) {
                Some(partition) if partition.must_ask.is_some() => {
                    self.inquire(id, partition, sight, decisions);
                }
                Some(partition) => self.hold_election(id, partition, sight, &mut wins, decisions),
                None => {}
            }
        }
    }

    /// Finds out what a recovery may have lost. Asked before any promise: that would overwrite what is asked for.
    fn inquire(
        &mut self,
        id: PartitionId,
        partition: &Partition,
        sight: Sight,
        decisions: &mut Decisions,
    ) {
        let inquiry = self.inquiries.entry(id).or_insert_with(|| Inquiry::new(sight.now));
        if let Some(adopted) = inquiry.decide(id, partition) {
            if propose(&mut self.proposed, id, partition.epoch, sight) {
                decisions.adopt.push(adopted);
            }
            return;
        }
        for node in inquiry.silent(partition) {
            if inquiry.asked.is_due(node, sight) && sight.is_live(&self.seats, node) {
                inquiry.asked.put(node, sight.now);
                decisions.describe.entry(node).or_default().push(id);
            }
        }
        decisions.stranded += usize::from(sight.is_due(inquiry.since));
    }

    fn hold_election(
        &mut self,
        id: PartitionId,
        partition: &Partition,
        sight: Sight,
        wins: &mut BTreeMap<NodeId, usize>,
        decisions: &mut Decisions,
    ) {
        let (term, expected_epoch) = (partition.descriptor.term, partition.epoch);
        let new = Gathering::new(term, last_owned(partition), sight.now);
        let election = self.elections.entry(id).or_insert_with(|| new.clone());
        if election.term != term {
            // Between two looks the partition may have had an owner, whose lease is another one.
            let is_same_owner = election.last_owned == new.last_owned;
            let revoked = if is_same_owner { election.revoked } else { new.revoked };
            *election = Gathering { revoked, ..new };
        }
        election.is_stranded = false;
        let released = self.released.get(&id);
        let is_released = last_owned(partition).is_some_and(|epoch| released == Some(&epoch));
        if !is_released && election.waits_for_release(partition, &self.seats, sight) {
            return;
        }
        let cut_off = self.cut_off.get(&id).and_then(|(epoch, _)| epoch.node());
        for node in election.whom_to_ask(partition, cut_off, &self.seats, sight) {
            election.asked.put(node, sight.now);
            decisions.ask.entry(node).or_default().push(id);
        }
        if election.refused.is_some_and(|since| sight.is_due(since)) {
            if propose(&mut self.proposed, id, expected_epoch, sight) {
                let reason = Reason::OwnerFailed;
                decisions.elect.push(ElectOwner { partition: id, expected_epoch, reason });
            }
            return;
        }
        let Some(start) = election.decide(partition) else {
            election.is_stranded = sight.is_due(election.since);
            decisions.stranded += usize::from(election.is_stranded);
            return;
        };
        let is_lease_awaited = !is_released && !election.is_lease_over(partition, sight);
        if is_lease_awaited || election.waits_for_first_owner(partition, &self.seats, sight) {
            return;
        }
        let (election, seats) = (&self.elections[&id], &self.seats);
        let has_failed = |node| self.has_failed(id, node, sight.view);
        let able = |node: NodeId| {
            let has_promised = election.has_promised(node);
            let is_fit = has_promised || !(has_failed(node) || election.unable.contains(&node));
            (sight.is_live(seats, node) && is_fit).then_some(has_failed(node))
        };
        let Some(winner) = choose(partition, start, election, able, wins, sight.view) else {
            let is_stranded = sight.is_due(election.since);
            decisions.stranded += usize::from(is_stranded);
            if let Some(election) = self.elections.get_mut(&id) {
                election.is_stranded = is_stranded;
            }
            return;
        };
        if propose(&mut self.proposed, id, expected_epoch, sight) {
            *wins.entry(winner).or_default() += 1;
            let won = won(id, partition, election, winner, start, sight.view);
            let tries = self.awaited.get(&id).map_or(0, |before| {
                before.tries + u32::from(before.epoch.term() != won.epoch.term())
            });
            let awaited = Awaited { epoch: won.epoch, since: sight.now, tries };
            self.awaited.insert(id, awaited);
            decisions.record.push(won);
            self.pass_over_unable(id, winner, sight.view);
        }
    }

    /// Nodes say in each session which partitions they serve. Owners that the leader before recorded get the same time as
    /// those of this one.
    fn await_known_owners(&mut self, view: &View, now: Reading) {
        if !view.is_replicated() {
            return;
        }
        for (id, _, partition) in view.partitions() {
            let epoch = partition.epoch;
            let is_ready = self.ready.get(&id).is_some_and(|(ready, _)| *ready >= epoch);
            if epoch.node().is_some() && partition.descriptor.replica_set.len() > 1 && !is_ready {
                self.awaited.insert(id, Awaited { epoch, since: now, tries: 0 });
            }
        }
    }

    /// Makes copies members once all new ones follow the owner: until then nothing waits for them. An old one that is away
    /// holds nobody back, as long as enough are there to acknowledge: it may be the reason for the change.
    fn admit_who_follows(&mut self, sight: Sight, decisions: &mut Decisions) {
        let proposed = &mut self.proposed;
        self.following.retain(|id, (epoch, following)| {
            let partition = sight.view.partition(*id).filter(|found| found.epoch == *epoch);
            let Some((partition, (joining, ack_quorum))) =
                partition.and_then(|found| Some((found, found.joining.as_ref()?)))
            else {
                return false;
            };
            let is_there = |node: &NodeId| epoch.node() == Some(*node) || following.contains(node);
            let (there, away): (Vec<_>, Vec<_>) =
                joining.iter().map(|(node, _)| *node).partition(is_there);
            // A lone replica's first companion is a member already, and is waited for like any new copy.
            let members = &partition.descriptor.replica_set;
            let has_newcomer = joining.iter().any(|member| !members.contains(member));
            let may_be_away = |node: &NodeId| {
                has_newcomer && partition.has_replica(*node) && !sight.view.is_replaced(*node, *id)
            };
            // One change at a time: the last one has to have settled (`PROTOCOL.md` 18).
            if away.iter().all(may_be_away)
                && there.len() >= usize::from(*ack_quorum)
                && partition.open_sets().len() == 1
                && propose(proposed, *id, *epoch, sight)
            {
                decisions.join.push((*id, *epoch));
            }
            true
        });
    }

    /// Takes new terms from owners that renew their leases and yet do not come to serve: the others cannot reach them, or
    /// they have no room for what they lack.
    fn replace_who_never_began(&mut self, sight: Sight, decisions: &mut Decisions) {
        let (seats, proposed, failed) = (&self.seats, &mut self.proposed, &mut self.failed_copies);
        self.awaited.retain(|id, awaited| {
            let Some(partition) = sight.view.partition(*id) else { return false };
            let Some(owner) = partition.owner().filter(|_| partition.epoch == awaited.epoch) else {
                // Not recorded yet, or being decided anew; whoever else became owner has said that it serves.
                return partition.owner().is_none();
            };
            let patience = (sight.rules.begin * 2u32.saturating_pow(awaited.tries)).min(BEGIN_MAX);
            let seat = seats.get(&owner).filter(|seat| seat.is_connected);
            let has_had = |since: Reading| sight.now.since(since) > patience;
            if !has_had(awaited.since) || !seat.is_some_and(|seat| has_had(seat.since)) {
                return true;
            }
            let live = |other: NodeId| other != owner && sight.is_live(seats, other);
            if partition.can_go_on(live, false) && propose(proposed, *id, awaited.epoch, sight) {
                let run = Run { node: owner.0, incarnation: partition.incarnation };
                if failed.insert((*id, run)) && !handover::has_drained(partition, sight.view) {
                    self.late_copies.insert((*id, run));
                }
                let (partition, expected_epoch) = (*id, awaited.epoch);
                let reason = Reason::OwnerFailed;
                decisions.elect.push(ElectOwner { partition, expected_epoch, reason });
            }
            true
        });
    }

    /// Has nodes that were away promise the terms of all copies they are to have: one they lack is made by that, and one
    /// that follows already refuses, which changes nothing.
    fn invite(&mut self, sight: Sight, decisions: &mut Decisions) {
        if !sight.view.is_replicated() {
            self.newcomers.clear();
        }
        let rest = self.newcomers.iter().nth(INVITED_MAX).copied();
        let rest = rest.map(|first| self.newcomers.split_off(&first)).unwrap_or_default();
        let invited = std::mem::replace(&mut self.newcomers, rest);
        if invited.is_empty() {
            return;
        }
        for (id, _, partition) in sight.view.partitions() {
            let Some(owner) = partition.owner() else { continue };
            let followers = partition.descriptor.replica_set.iter().map(|(node, _)| *node);
            for node in followers.filter(|node| *node != owner && invited.contains(node)) {
                decisions.ask.entry(node).or_default().push(id);
            }
        }
    }

    /// Takes new terms from owners that are gone, silent or drained, where the other replicas can go on.
    fn replace_owners(&mut self, sight: Sight, decisions: &mut Decisions) {
        let mut room = HANDED_OVER_MAX.saturating_sub(self.under_way());
        for node in sight.view.nodes() {
            let is_lost = sight.is_lost(&self.seats, node.id);
            if !is_lost && node.duty == Duty::Serving {
                continue;
            }
            for id in sight.view.owned(node.id) {
                let Some(partition) = sight.view.partition(id) else { continue };
                // Where new copies are on their way, the next term names them and goes to one of them.
                let can_wait = !is_lost && (room == 0 || partition.joining.is_some());
                if partition.descriptor.replica_set.len() == 1 || can_wait {
                    continue;
                }
                let live = |other: NodeId| {
                    other != node.id
                        && sight.is_live(&self.seats, other)
                        && sight.view.copy_fault(other, id).is_none_or(CopyFault::may_promise)
                };
                if !self.has_heard(partition, node.id, sight)
                    || !partition.can_go_on(live, is_lost)
                    || !(is_lost || self.has_better(id, partition, node.id, sight))
                    || !propose(&mut self.proposed, id, partition.epoch, sight)
                {
                    continue;
                }
                room -= usize::from(!is_lost);
                let reason = if is_lost { Reason::OwnerGone } else { Reason::Drained };
                let expected_epoch = partition.epoch;
                decisions.elect.push(ElectOwner { partition: id, expected_epoch, reason });
            }
        }
    }

    /// Whether a successor that elected itself before this voter led has had the time to say so.
    fn has_heard(&self, partition: &Partition, owner: NodeId, sight: Sight) -> bool {
        let is_over = |since: Reading, wait| sight.now.since(since) > wait;
        let has_told = |seat: &Seat| seat.is_connected && is_over(seat.since, sight.rules.drain);
        partition.descriptor.policy != Policy::SelfElect
            || self.began.is_some_and(|began| is_over(began, sight.rules.lease_over))
            || members(partition)
                .iter()
                .all(|node| *node == owner || self.seats.get(node).is_some_and(has_told))
    }
}

/// Notes that something is proposed about a partition in this epoch, unless that was done a moment ago.
fn propose(
    proposed: &mut BTreeMap<PartitionId, (Epoch, Reading)>,
    id: PartitionId,
    epoch: Epoch,
    sight: Sight,
) -> bool {
    let is_under_way =
        proposed.get(&id).is_some_and(|(about, at)| *about == epoch && !sight.is_due(*at));
    if !is_under_way {
        proposed.insert(id, (epoch, sight.now));
    }
    !is_under_way
}

#[cfg(test)]
mod tests;
