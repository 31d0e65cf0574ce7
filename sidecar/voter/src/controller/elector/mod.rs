//! Decides the elections of partition owners: which owners to replace, which replicas to ask for
//! promises, and which one wins. The inputs are the metadata, the nodes' reports and a clock
//! reading.
//!
//! The elector has no durable state. A new leader finds every term without an owner in the metadata
//! and continues from there.

mod handover;
mod history;
mod pending_owners;
mod reports;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use palisade_engine::Epoch;
use palisade_engine::cluster::seal::Answer;
use palisade_engine::cluster::{LogPoint, Member};
use palisade_engine::id::{NodeId, StorageId};
use palisade_sidecar_metadata::state::{
    Adopted, Duty, ElectOwner, Moved, Partition, PartitionId, Policy, Reason, ReplicaFault,
    SetChange, View, Won,
};

use self::pending_owners::PendingOwners;
use super::Conditions;
use super::clock_reading::Reading;
use super::election::{Election, choose, last_owned, members, won};
use super::input::{ElectorInput, ElectorRules, NodeSession};
use super::lease_table::Run;
use super::preferred_owner::PreferredOwners;
use super::reconciler::Reconciler;
use super::term_recovery::{Inquiry, ReportedTerms};

/// The number of partitions that are handed over at once because their node is drained.
pub const HANDED_OVER_MAX: usize = 256;
/// The number of newly connected nodes that are told about their replicas in one pass.
const ANNOUNCED_MAX: usize = 32;

/// A replica's answer to a request for its promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// The promise is durable.
    Given {
        /// The storage that made the promise.
        storage: StorageId,
        /// The end of the replica's durable log.
        last: LogPoint,
    },
    /// The replica has already promised a higher epoch.
    Refused {
        /// The higher epoch.
        promised: Epoch,
    },
    /// The replica cannot report the end of its log.
    Unable,
}

/// An event that a node reports about an epoch without being asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EpochEvent {
    /// The node serves in the epoch: its marker is durable on `ack_quorum` members.
    Ready,
    /// The node acknowledges no further appends in the epoch.
    Released,
    /// The node has seen a higher promise and has ended the epoch.
    Fenced,
    /// The node's replica cannot start or continue.
    Failed,
    /// The node still owns the partition, but reaches too few replicas to acknowledge appends.
    CutOff,
}

/// The actions to take now. A later pass repeats any action that had no effect.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Decisions {
    /// The new terms to start.
    pub elect: Vec<ElectOwner>,
    /// The promises to request, by node.
    pub ask: BTreeMap<NodeId, Vec<PartitionId>>,
    /// The owners to record.
    pub record: Vec<Won>,
    /// The finished self-elected epochs to add to their partitions' histories, as many as fit into
    /// one command.
    pub unseen: Vec<(PartitionId, Epoch)>,
    /// The terms whose replica set is settled.
    pub settle: Vec<(PartitionId, u32)>,
    /// The replicas to reassign, from nodes that are being emptied or that have a new directory.
    pub moved: Vec<Moved>,
    /// The partitions whose learners are ready to become members, each with its epoch.
    pub join: Vec<(PartitionId, Epoch)>,
    /// The partitions to ask each node about, because a recovery of the metadata may have lost
    /// their terms.
    pub describe: BTreeMap<NodeId, Vec<PartitionId>>,
    /// The terms that were recovered from those answers.
    pub adopt: Vec<Adopted>,
    /// The number of partitions without an owner whose replicas cannot be sealed at present.
    pub stranded: usize,
}

/// The leader's state for electing owners: the nodes' sessions and reports, and the elections in
/// progress.
#[derive(Debug)]
pub struct Elector {
    rules: ElectorRules,
    /// The time of the first pass.
    began: Option<Reading>,
    sessions: BTreeMap<NodeId, NodeSession>,
    elections: BTreeMap<PartitionId, Election>,
    /// The partitions whose replicas may know newer terms than the metadata.
    inquiries: BTreeMap<PartitionId, Inquiry>,
    /// The epoch and the time of the latest proposal about each partition.
    proposed: BTreeMap<PartitionId, (Epoch, Reading)>,
    ready: BTreeMap<PartitionId, (Epoch, u64)>,
    /// The self-elected epochs in the owners' logs that the history may still lack.
    unseen: BTreeMap<PartitionId, BTreeSet<Epoch>>,
    failed: BTreeMap<PartitionId, Epoch>,
    /// The epochs whose owner reaches too few replicas, and the first pass that saw it.
    cut_off: BTreeMap<PartitionId, (Epoch, Option<Reading>)>,
    /// The epochs in which no further appends are acknowledged: the last epoch of a partition
    /// without an owner, or the epoch of an owner whose node is stopping.
    released: BTreeMap<PartitionId, Epoch>,
    /// The replicas that follow the owner, for partitions whose replica set is changing.
    following: BTreeMap<PartitionId, (Epoch, BTreeSet<NodeId>)>,
    preferred_owners: PreferredOwners,
    reconciler: Reconciler,
    /// When stale entries were last removed from `failed_replicas`.
    pruned: Option<Reading>,
    /// The owners that have not yet reported that they serve.
    awaited: PendingOwners,
    /// The nodes whose session has just begun. They may not know all the replicas assigned to them.
    new_sessions: BTreeSet<NodeId>,
    /// The replicas that failed as owner in their node's current incarnation. They rank last in an
    /// election, and are eligible only after a new promise.
    failed_replicas: BTreeSet<(PartitionId, Run)>,
    /// The failed replicas that only took too long to start serving, while no member was drained.
    slow_replicas: BTreeSet<(PartitionId, Run)>,
    /// The nodes that were impaired or could not reach another node in the last pass.
    troubled: BTreeSet<NodeId>,
    /// The epochs of sole replicas that have ended on their node, and that a new term would revive.
    ended: BTreeMap<PartitionId, Epoch>,
}

impl Elector {
    /// Creates an elector without sessions, for a voter that has just become the leader.
    #[must_use]
    pub fn new(rules: ElectorRules) -> Elector {
        Elector {
            rules,
            began: None,
            sessions: BTreeMap::new(),
            elections: BTreeMap::new(),
            inquiries: BTreeMap::new(),
            proposed: BTreeMap::new(),
            ready: BTreeMap::new(),
            unseen: BTreeMap::new(),
            failed: BTreeMap::new(),
            cut_off: BTreeMap::new(),
            released: BTreeMap::new(),
            following: BTreeMap::new(),
            preferred_owners: PreferredOwners::default(),
            reconciler: Reconciler::default(),
            pruned: None,
            awaited: PendingOwners::default(),
            new_sessions: BTreeSet::new(),
            failed_replicas: BTreeSet::new(),
            slow_replicas: BTreeSet::new(),
            troubled: BTreeSet::new(),
            ended: BTreeMap::new(),
        }
    }

    /// Discards all state, because this voter may have lost the leadership.
    pub fn reset(&mut self) {
        *self = Elector::new(self.rules);
    }

    /// Sets how long a lease from another leader may last, including clock drift.
    pub fn expect_leases(&mut self, over_after: Duration) {
        self.rules.lease_over = over_after;
    }

    /// Records that a node incarnation has opened a session.
    pub fn connect(&mut self, run: Run, now: Reading) {
        let session = NodeSession { incarnation: run.incarnation, is_connected: true, since: now };
        self.sessions.insert(run.node, session);
        self.new_sessions.insert(run.node);
        // Earlier requests may never have reached the node.
        for election in self.elections.values_mut() {
            election.asked.forget(run.node);
        }
        for inquiry in self.inquiries.values_mut() {
            inquiry.asked.forget(run.node);
        }
    }

    /// Records that the session of a node incarnation has ended.
    pub fn disconnect(&mut self, run: Run, now: Reading) {
        let session = self.sessions.get_mut(&run.node);
        if let Some(session) = session.filter(|session| session.incarnation == run.incarnation) {
            *session = NodeSession { is_connected: false, since: now, ..*session };
        }
    }

    /// Records a node's answer to the request for its promise in one partition and term.
    pub fn answer(&mut self, run: Run, id: PartitionId, term: u32, promise: Promise, now: Reading) {
        let Some(election) = self.elections.get_mut(&id).filter(|found| found.term == term) else {
            return;
        };
        match promise {
            Promise::Given { storage, last } => {
                let member = Member { node: run.node, storage };
                election.unable.remove(&run.node);
                election.answers.retain(|answer| answer.member != member);
                election.answers.push(Answer { member, last });
            }
            Promise::Refused { .. } => {
                election.refused.get_or_insert(now);
            }
            Promise::Unable => {
                election.unable.insert(run.node);
                election.asked.note_answer(run.node);
            }
        }
    }

    /// Records which replicas follow the owner of an epoch, according to that owner.
    pub fn follow(&mut self, id: PartitionId, epoch: Epoch, following: BTreeSet<NodeId>) {
        if self.following.get(&id).is_none_or(|(known, _)| *known <= epoch) {
            self.following.insert(id, (epoch, following));
        }
    }

    /// Records the terms that a replica remembers for a partition.
    pub fn describe(&mut self, run: Run, id: PartitionId, told: ReportedTerms) {
        if let Some(inquiry) = self.inquiries.get_mut(&id) {
            inquiry.record(run.node, told);
        }
    }

    /// Records that the owner of an epoch needs a new term, even if it is the only replica.
    pub(crate) fn request_term(&mut self, id: PartitionId, epoch: Epoch) {
        self.ended.insert(id, epoch);
    }

    /// Records an event about an epoch that a node was granted or elected itself in. Nodes repeat
    /// their current state in every new session, so an event about an older epoch must not replace
    /// another node's event about a newer one.
    pub fn tell(&mut self, run: Run, id: PartitionId, epoch: Epoch, event: EpochEvent) {
        let newest = |told: &mut BTreeMap<PartitionId, Epoch>| {
            told.entry(id).and_modify(|known| *known = epoch.max(*known)).or_insert(epoch);
        };
        // A follower reports its own disk failure under the owner's epoch. That is no reason to
        // depose the owner.
        let is_owner = epoch.node() == Some(run.node);
        match event {
            EpochEvent::Ready | EpochEvent::CutOff => {
                if self.ready.get(&id).is_none_or(|(known, _)| *known <= epoch) {
                    self.ready.insert(id, (epoch, run.incarnation));
                }
                self.awaited.note_ready(id, epoch);
                self.note_reach(id, epoch, event == EpochEvent::Ready);
            }
            EpochEvent::Released => newest(&mut self.released),
            EpochEvent::Fenced | EpochEvent::Failed => {
                if is_owner {
                    newest(&mut self.failed);
                }
                if event == EpochEvent::Failed {
                    self.failed_replicas.insert((id, run));
                }
            }
        }
    }

    /// Runs one pass over all partitions and returns the actions to take. `silent` lists the nodes
    /// whose lease renewals are overdue.
    pub fn look(&mut self, view: &View, silent: &BTreeSet<NodeId>, now: Reading) -> Decisions {
        self.look_with(view, silent, &Conditions::default(), now)
    }

    /// Like [`look`](Self::look), with the results of the nodes' probes.
    pub(crate) fn look_with(
        &mut self,
        view: &View,
        silent: &BTreeSet<NodeId>,
        conditions: &Conditions,
        now: Reading,
    ) -> Decisions {
        let mut decisions = Decisions::default();
        if self.began.is_none() {
            self.began = Some(now);
            self.await_known_owners(view, now);
        }
        let input = ElectorInput { view, conditions, silent, now, rules: self.rules };
        let is_electing =
            |id: &PartitionId| view.partition(*id).is_some_and(|found| found.owner().is_none());
        self.elections.retain(|id, _| is_electing(id));
        self.released.retain(|id, epoch| {
            is_electing(id) || view.partition(*id).is_some_and(|found| found.epoch == *epoch)
        });
        self.inquiries
            .retain(|id, _| view.partition(*id).is_some_and(|found| found.must_ask.is_some()));
        self.forget_past_failures(input);
        self.hold_elections(input, &mut decisions);
        self.announce_replicas(input, &mut decisions);
        self.handle_events(input, &mut decisions);
        decisions.unseen = self.find_unseen(view);
        self.replace_impaired_owners(input, &mut decisions);
        self.replace_isolated_owners(input, &mut decisions);
        self.replace_unlinked_owners(input, &mut decisions);
        self.replace_stopping_owners(input, &mut decisions);
        self.replace_unready_owners(input, &mut decisions);
        self.retry_slow_replicas(view);
        self.replace_owners(input, &mut decisions);
        // This follows the necessary elections, because a partition has one proposal at a time and
        // this one may be refused for a long time.
        self.promote_learners(input, &mut decisions);
        // Preferred-owner elections are optional, so they wait for every necessary election that
        // can make progress.
        if self.active_elections() == 0 && decisions.elect.is_empty() {
            decisions.elect = self.preferred_owners.look(input, &self.sessions);
            self.clear_owner_failures(&decisions.elect, view);
        }
        if self.pruned.is_none_or(|pruned| input.is_due(pruned)) {
            self.pruned = Some(now);
            // Stale entries match no lookup, and there may be too many to visit in every pass.
            self.failed_replicas.retain(|(id, run)| {
                let node = view.node(run.node);
                let is_same_run = node.is_some_and(|node| node.incarnation == run.incarnation);
                is_same_run && view.partition(*id).is_some()
            });
        }
        decisions.moved = self.reconciler.look(input, &self.sessions);
        decisions
    }

    /// Returns the last pass's changes of replica sets for which [`Decisions`] has no field.
    pub(crate) fn take_set_changes(&mut self) -> Vec<SetChange> {
        self.reconciler.take_changes()
    }

    /// Counts the elections that may finish soon. A stranded one may wait for days for a node.
    fn active_elections(&self) -> usize {
        self.elections.values().filter(|election| !election.is_stranded).count()
    }

    /// Forgets earlier failures of the preferred owners that are getting their partitions back.
    /// Otherwise they would lose the elections that are held for them.
    fn clear_owner_failures(&mut self, returning: &[ElectOwner], view: &View) {
        for ElectOwner { partition: id, .. } in returning {
            let preferred = view.partition(*id).and_then(Partition::preferred_owner);
            if let Some(node) = preferred.and_then(|node| view.node(node)) {
                let run = Run { node: node.id, incarnation: node.incarnation };
                self.failed_replicas.remove(&(*id, run));
            }
        }
    }

    fn hold_elections(&mut self, input: ElectorInput, decisions: &mut Decisions) {
        let mut wins: BTreeMap<NodeId, usize> = BTreeMap::new();
        for id in input.view.electing() {
            match input.view.partition(id) {
                Some(partition) if partition.must_ask.is_some() => {
                    self.inquire(id, partition, input, decisions);
                }
                Some(partition) => self.hold_election(id, partition, input, &mut wins, decisions),
                None => {}
            }
        }
    }

    /// Asks the replicas for terms that a recovery may have lost. This must precede any request for
    /// a promise, which would overwrite those terms.
    fn inquire(
        &mut self,
        id: PartitionId,
        partition: &Partition,
        input: ElectorInput,
        decisions: &mut Decisions,
    ) {
        let inquiry = self.inquiries.entry(id).or_insert_with(|| Inquiry::new(input.now));
        if let Some(adopted) = inquiry.decide(id, partition) {
            if propose(&mut self.proposed, id, partition.epoch, input) {
                decisions.adopt.push(adopted);
            }
            return;
        }
        for node in inquiry.silent(partition) {
            if inquiry.asked.is_due(node, input) && input.is_live(&self.sessions, node) {
                inquiry.asked.put(node, input.now);
                decisions.describe.entry(node).or_default().push(id);
            }
        }
        decisions.stranded += usize::from(input.is_due(inquiry.since));
    }

    fn hold_election(
        &mut self,
        id: PartitionId,
        partition: &Partition,
        input: ElectorInput,
        wins: &mut BTreeMap<NodeId, usize>,
        decisions: &mut Decisions,
    ) {
        let term = partition.descriptor.term;
        let expected_epoch = partition.epoch;
        let new = Election::new(term, last_owned(partition), input.now);
        let election = self.elections.entry(id).or_insert_with(|| new.clone());
        if election.term != term {
            // Between two passes the partition may have had another owner, with a newer lease.
            let is_same_owner = election.last_owned == new.last_owned;
            let revoked = if is_same_owner { election.revoked } else { new.revoked };
            *election = Election { revoked, ..new };
        }
        election.is_stranded = false;
        let released = self.released.get(&id);
        let is_released = last_owned(partition).is_some_and(|epoch| released == Some(&epoch));
        if !is_released && election.waits_for_release(partition, &self.sessions, input) {
            return;
        }
        let impaired = input.conditions.impaired.iter().find(|it| members(partition).contains(it));
        let cut_off = impaired
            .copied()
            .or_else(|| self.cut_off.get(&id)?.0.node())
            .or_else(|| input.unreached_former_member(partition));
        for node in election.nodes_to_ask(partition, cut_off, &self.sessions, input) {
            election.asked.put(node, input.now);
            decisions.ask.entry(node).or_default().push(id);
        }
        if election.refused.is_some_and(|since| input.is_due(since)) {
            if propose(&mut self.proposed, id, expected_epoch, input) {
                let reason = Reason::OwnerFailed;
                decisions.elect.push(ElectOwner { partition: id, expected_epoch, reason });
            }
            return;
        }
        let Some(start) = election.decide(partition) else {
            election.is_stranded = input.is_due(election.since);
            decisions.stranded += usize::from(election.is_stranded);
            return;
        };
        let is_lease_awaited = !is_released && !election.is_lease_over(partition, input);
        if is_lease_awaited || election.waits_for_first_owner(partition, &self.sessions, input) {
            return;
        }
        let election = &self.elections[&id];
        let sessions = &self.sessions;
        let has_failed = |node| self.has_failed(id, node, input);
        let able = |node: NodeId| {
            let has_promised = election.has_promised(node);
            let is_fit = has_promised || !(has_failed(node) || election.unable.contains(&node));
            (input.is_live(sessions, node) && is_fit).then_some(has_failed(node))
        };
        let Some(winner) = choose(partition, start, election, able, wins, input.view) else {
            let is_stranded = input.is_due(election.since);
            decisions.stranded += usize::from(is_stranded);
            if let Some(election) = self.elections.get_mut(&id) {
                election.is_stranded = is_stranded;
            }
            return;
        };
        if propose(&mut self.proposed, id, expected_epoch, input) {
            *wins.entry(winner).or_default() += 1;
            let won = won(id, partition, election, winner, start, input.view);
            self.awaited.insert(id, won.epoch, input.now);
            decisions.record.push(won);
            self.demote_unable_replicas(id, winner, input);
        }
    }

    /// Starts the timeout for the owners that the previous leader recorded, as for this leader's
    /// own. Nodes report in each session which partitions they serve.
    fn await_known_owners(&mut self, view: &View, now: Reading) {
        if !view.is_replicated() {
            return;
        }
        for (id, _, partition) in view.partitions() {
            let epoch = partition.epoch;
            let is_ready = self.ready.get(&id).is_some_and(|(ready, _)| *ready >= epoch);
            if epoch.node().is_some() && partition.descriptor.replica_set.len() > 1 && !is_ready {
                self.awaited.insert(id, epoch, now);
            }
        }
    }

    /// Promotes the learners to members once all of them follow the owner. Until then no append
    /// waits for them. An offline old member does not block the change as long as enough replicas
    /// remain to acknowledge, because it may be the reason for the change.
    fn promote_learners(&mut self, input: ElectorInput, decisions: &mut Decisions) {
        let proposed = &mut self.proposed;
        self.following.retain(|id, (epoch, following)| {
            let partition = input.view.partition(*id).filter(|found| found.epoch == *epoch);
            let Some((partition, (joining, ack_quorum))) =
                partition.and_then(|found| Some((found, found.joining.as_ref()?)))
            else {
                return false;
            };
            let is_online = |node: &NodeId| {
                let follows =
                    following.contains(node) && !input.is_unable(&self.sessions, *node, *id);
                follows || epoch.node() == Some(*node)
            };
            let (there, away): (Vec<_>, Vec<_>) =
                joining.iter().map(|(node, _)| *node).partition(is_online);
            // The first replica that is added to a sole replica is already a member, but is awaited
            // like any learner.
            let members = &partition.descriptor.replica_set;
            let has_newcomer = joining.iter().any(|member| !members.contains(member));
            let may_be_away = |node: &NodeId| {
                has_newcomer && partition.has_replica(*node) && !input.view.is_replaced(*node, *id)
            };
            // Only one change runs at a time, so the previous one must have settled (`PROTOCOL.md`
            // 18).
            if away.iter().all(may_be_away)
                && there.len() >= usize::from(*ack_quorum)
                && partition.open_sets().len() == 1
                && propose(proposed, *id, *epoch, input)
            {
                decisions.join.push((*id, *epoch));
            }
            true
        });
    }

    /// Replaces owners that renew their leases but do not start serving, for example because the
    /// other replicas cannot reach them or they have no disk space for the records they lack.
    fn replace_unready_owners(&mut self, input: ElectorInput, decisions: &mut Decisions) {
        // Without an owner, the winner is not recorded yet, or a new election is in progress. Any
        // other owner has already reported that it serves.
        self.awaited.retain(|id, epoch| {
            input.view.partition(id).is_some_and(|it| it.owner().is_none() || it.epoch == epoch)
        });
        for (id, expected_epoch, timeout) in self.awaited.overdue(input.now, input.rules.begin) {
            let Some(partition) = input.view.partition(id) else { continue };
            let Some(owner) = partition.owner() else { continue };
            let session = self.sessions.get(&owner).filter(|session| session.is_connected);
            let live = |other: NodeId| other != owner && input.is_live(&self.sessions, other);
            if session.is_some_and(|session| input.now.since(session.since) > timeout)
                && partition.can_go_on(live, false)
                && propose(&mut self.proposed, id, expected_epoch, input)
            {
                let run = Run { node: owner, incarnation: partition.incarnation };
                if self.failed_replicas.insert((id, run))
                    && !handover::has_drained(partition, input.view)
                {
                    self.slow_replicas.insert((id, run));
                }
                let reason = Reason::OwnerFailed;
                decisions.elect.push(ElectOwner { partition: id, expected_epoch, reason });
            }
        }
    }

    /// Asks newly connected nodes to promise the current term of each replica assigned to them.
    /// That creates a missing replica. A replica that already follows refuses, which is harmless.
    fn announce_replicas(&mut self, input: ElectorInput, decisions: &mut Decisions) {
        if !input.view.is_replicated() {
            self.new_sessions.clear();
        }
        let rest = self.new_sessions.iter().nth(ANNOUNCED_MAX).copied();
        let rest = rest.map(|first| self.new_sessions.split_off(&first)).unwrap_or_default();
        let invited = std::mem::replace(&mut self.new_sessions, rest);
        if invited.is_empty() {
            return;
        }
        for (id, _, partition) in input.view.partitions() {
            let Some(owner) = partition.owner() else { continue };
            let followers = partition.descriptor.replica_set.iter().map(|(node, _)| *node);
            for node in followers.filter(|node| *node != owner && invited.contains(node)) {
                decisions.ask.entry(node).or_default().push(id);
            }
        }
    }

    /// Replaces owners that are gone, silent or drained, if the other replicas can continue.
    fn replace_owners(&mut self, input: ElectorInput, decisions: &mut Decisions) {
        let mut capacity = HANDED_OVER_MAX.saturating_sub(self.active_elections());
        for node in input.view.nodes() {
            let is_lost = input.is_lost(&self.sessions, node.id);
            if !is_lost && node.duty == Duty::Serving {
                continue;
            }
            for id in input.view.owned(node.id) {
                let Some(partition) = input.view.partition(id) else { continue };
                // While learners are catching up, the drain waits for the next term, which includes
                // them and elects one of them.
                let can_wait = !is_lost && (capacity == 0 || partition.joining.is_some());
                if partition.descriptor.replica_set.len() == 1 || can_wait {
                    continue;
                }
                let live = |other: NodeId| {
                    other != node.id
                        && input.is_live(&self.sessions, other)
                        && input.view.copy_fault(other, id).is_none_or(ReplicaFault::may_promise)
                };
                if !self.has_heard(partition, node.id, input)
                    || !partition.can_go_on(live, is_lost)
                    || !(is_lost || self.has_better_candidate(id, partition, node.id, input))
                    || !propose(&mut self.proposed, id, partition.epoch, input)
                {
                    continue;
                }
                capacity -= usize::from(!is_lost);
                let reason = if is_lost { Reason::OwnerGone } else { Reason::Drained };
                let expected_epoch = partition.epoch;
                decisions.elect.push(ElectOwner { partition: id, expected_epoch, reason });
            }
        }
    }

    /// Returns whether a successor that elected itself before this voter led has had time to report
    /// that. Without this wait, the successor would be replaced needlessly.
    ///
    /// The wait must not delay an ordinary failover. An owner that has died under this voter has
    /// hardly been replaced before, and one that has died with the last leader counts as silent
    /// only after the wait.
    fn has_heard(&self, partition: &Partition, owner: NodeId, input: ElectorInput) -> bool {
        let is_over = |since: Reading, wait| input.now.since(since) > wait;
        let has_told = |session: &NodeSession| {
            session.is_connected && is_over(session.since, input.rules.drain / 2)
        };
        let is_awaited = |node: NodeId| {
            node != owner
                && !input.is_lost(&self.sessions, node)
                && !self.sessions.get(&node).is_some_and(has_told)
        };
        partition.descriptor.policy != Policy::SelfElect
            || self.began.is_some_and(|began| is_over(began, input.rules.lease_over))
            || self.sessions.get(&owner).is_some_and(|session| !session.is_connected)
            || !partition.descriptor.replica_set.iter().any(|(node, _)| is_awaited(*node))
    }
}

/// Records a proposal about a partition in this epoch. Returns false if one was made recently and
/// may still be in flight.
fn propose(
    proposed: &mut BTreeMap<PartitionId, (Epoch, Reading)>,
    id: PartitionId,
    epoch: Epoch,
    input: ElectorInput,
) -> bool {
    let is_in_flight =
        proposed.get(&id).is_some_and(|(about, at)| *about == epoch && !input.is_due(*at));
    if !is_in_flight {
        proposed.insert(id, (epoch, input.now));
    }
    !is_in_flight
}

#[cfg(test)]
mod tests;
