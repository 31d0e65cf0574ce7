//! An abstract replication protocol: one partition and a few replicas, with a script that delivers
//! every message.
//!
//! It follows PROTOCOL sections 2 to 7 step by step, except for the disabled rule. A step that the
//! rules forbid does nothing. It writes the same kind of history as the real cluster, so the same
//! checkers apply.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::cluster::seal::Answer;
use palisade_engine::cluster::{LogPoint, Policy, ReplicaSet, seal};
use palisade_engine::id::{NodeId, StorageId};
use palisade_engine::{Epoch, Offset};
use palisade_engine_protocol::{PromiseVerdict, judge_promise, judge_take_up};

use super::Rule;
use crate::simulation::history::{
    BatchName, Event, History, Log, NodeRun, PlacedBatch, Point, ReadKind, ReadResult,
};

const LOG: Log = Log(0);

/// A replica set member: a node and its storage.
type Member = (u32, u32);

/// A replica set and its `w`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Set {
    members: Vec<Member>,
    ack_quorum: usize,
}

impl Set {
    /// Builds a set from the initial storages of `nodes`.
    pub(super) fn of(nodes: &[u32], ack_quorum: usize) -> Set {
        Set { members: nodes.iter().map(|node| (*node, 0)).collect(), ack_quorum }
    }
}

/// An entry of a log; a marker has no batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Entry {
    epoch: Epoch,
    batch: Option<BatchName>,
}

/// The descriptor of a term.
#[derive(Clone, Debug)]
struct Descriptor {
    set: Set,
    seal_sets: Vec<Set>,
    named: Option<Epoch>,
}

#[derive(Clone, Debug, Default)]
struct Replica {
    storage: u32,
    incarnation: u32,
    entries: Vec<Entry>,
    durable: usize,
    promise: Epoch,
    /// The term whose descriptor it has stored.
    term: u32,
    committed: usize,
}

/// An activated epoch. It keeps the owner's log even if the owner's replica changes later.
#[derive(Clone, Debug)]
struct Ownership {
    epoch: Epoch,
    owner: u32,
    set: Set,
    /// The number of entries before the marker.
    base: usize,
    entries: Vec<Entry>,
    /// The durable length that each member has reported.
    reported: BTreeMap<Member, usize>,
    committed: usize,
}

/// The sets that a candidate must seal, and the answers so far.
#[derive(Clone, Debug)]
struct Candidate {
    seal_sets: Vec<Set>,
    set: Set,
    answers: BTreeMap<Member, Point>,
}

/// The state of the abstract partition.
#[derive(Debug)]
pub(super) struct AbstractProtocol {
    disabled: Option<Rule>,
    replicas: BTreeMap<u32, Replica>,
    descriptors: BTreeMap<u32, Descriptor>,
    /// The sets that no marker has settled yet, followed by the current set.
    unsettled: Vec<Set>,
    candidates: BTreeMap<Epoch, Candidate>,
    owners: BTreeMap<Epoch, Ownership>,
    appended: u32,
    now: Duration,
    history: History,
}

impl AbstractProtocol {
    /// Node 1 owns epoch 1.0.1, and all of `set` have its marker. The other nodes up to 4 are
    /// empty.
    pub(super) fn new(disabled: Option<Rule>, set: &Set) -> AbstractProtocol {
        let first = epoch(1, 0, 1);
        let marker = Entry { epoch: first, batch: None };
        let mut protocol = AbstractProtocol {
            disabled,
            replicas: (1..=4).map(|node| (node, Replica::default())).collect(),
            descriptors: BTreeMap::new(),
            unsettled: vec![set.clone()],
            candidates: BTreeMap::new(),
            owners: BTreeMap::new(),
            appended: 0,
            now: Duration::ZERO,
            history: History::default(),
        };
        for (node, _) in &set.members {
            let replica = protocol.replica(*node);
            *replica = Replica {
                entries: vec![marker],
                durable: 1,
                promise: first,
                term: 1,
                ..Replica::default()
            };
        }
        let descriptor = Descriptor { set: set.clone(), seal_sets: Vec::new(), named: Some(first) };
        protocol.descriptors.insert(1, descriptor);
        let reported = set.members.iter().map(|member| (*member, 1)).collect();
        let entries = vec![marker];
        let set = set.clone();
        let owner =
            Ownership { epoch: first, owner: 1, set, base: 0, entries, reported, committed: 1 };
        protocol.owners.insert(first, owner);
        protocol.note(Event::Created { log: LOG, index: 1, policy: Policy::SelfElect });
        protocol.note(Event::Owns {
            log: LOG,
            by: protocol.run_of(1),
            epoch: first,
            point: (0, 1),
        });
        protocol
    }

    pub(super) fn into_history(self) -> History {
        self.history
    }

    /// Whether a node has activated the epoch.
    pub(super) fn is_owned(&self, epoch: Epoch) -> bool {
        self.owners.contains_key(&epoch)
    }

    /// The owner of an epoch appends a record in memory.
    pub(super) fn append(&mut self, epoch: Epoch) {
        let owner = self.owners.get_mut(&epoch).expect("the epoch was activated");
        let replica = self.replicas.get_mut(&owner.owner).expect("the node exists");
        if replica.promise == epoch {
            let batch = Some(BatchName { client: 1, number: self.appended });
            self.appended += 1;
            owner.entries.push(Entry { epoch, batch });
            replica.entries.clone_from(&owner.entries);
        }
    }

    /// The owner's own write becomes durable. It counts only while the owner's promise equals the
    /// epoch (PROTOCOL rule 6).
    pub(super) fn sync(&mut self, epoch: Epoch) {
        let counts_late = self.is_disabled(Rule::LateOwnWrites);
        let owner = self.owners.get_mut(&epoch).expect("the epoch was activated");
        let replica = self.replicas.get_mut(&owner.owner).expect("the node exists");
        replica.durable = replica.entries.len();
        if replica.promise == epoch || counts_late {
            owner.reported.insert((owner.owner, replica.storage), replica.durable);
        }
    }

    /// A follower receives the owner's log up to an entry, makes it durable and reports.
    pub(super) fn send_up_to(&mut self, epoch: Epoch, to: u32, entries: usize) {
        let owner = self.owners.get(&epoch).expect("the epoch was activated");
        let sent: Vec<Entry> = owner.entries.iter().copied().take(entries).collect();
        if let PromiseVerdict::Refuse { .. } = judge_promise(self.replicas[&to].promise, epoch) {
            return;
        }
        self.bring_to(to, &sent, !self.is_disabled(Rule::CutAtDifference));
        let replica = self.replicas.get_mut(&to).expect("the node exists");
        replica.promise = epoch;
        replica.term = replica.term.max(epoch.term());
        let member = (to, replica.storage);
        let durable = replica.durable.min(sent.len());
        let owner = self.owners.get_mut(&epoch).expect("the epoch was activated");
        let reported = owner.reported.entry(member).or_default();
        *reported = (*reported).max(durable);
    }

    pub(super) fn send(&mut self, epoch: Epoch, to: u32) {
        self.send_up_to(epoch, to, usize::MAX);
    }

    /// The owner acknowledges the entries that `w` members have, provided that they include its
    /// marker.
    pub(super) fn acknowledge(&mut self, epoch: Epoch) {
        let learners_count = self.is_disabled(Rule::LearnersDoNotCount);
        let owner = self.owners.get(&epoch).expect("the epoch was activated").clone();
        let counts = |member: &Member| owner.set.members.contains(member) || learners_count;
        let mut ends: Vec<usize> = owner
            .reported
            .iter()
            .filter(|(member, _)| counts(member))
            .map(|(_, end)| *end)
            .collect();
        ends.sort_unstable_by(|one, other| other.cmp(one));
        let Some(&committed) = ends.get(owner.set.ack_quorum - 1) else { return };
        let is_ready = committed > owner.base || self.is_disabled(Rule::MarkerFirst);
        if committed <= owner.committed || !is_ready {
            return;
        }
        let by = self.run_of(owner.owner);
        let known = place(&owner.entries[..owner.committed]).len();
        for placed in place(&owner.entries[..committed]).into_iter().skip(known) {
            self.note(Event::Acknowledged { log: LOG, by, placed, expected: None });
        }
        self.owners.get_mut(&epoch).expect("the epoch was activated").committed = committed;
        let replica = self.replica(owner.owner);
        if replica.promise == epoch {
            replica.committed = replica.committed.max(committed);
        }
    }

    /// A follower learns the owner's committed offset, and commits as far as its log is matched in
    /// this epoch.
    pub(super) fn tell_committed(&mut self, epoch: Epoch, to: u32) {
        let is_unmatched_fine = self.is_disabled(Rule::CommittedIsMatched);
        let owner = &self.owners[&epoch];
        let replica = self.replicas.get_mut(&to).expect("the node exists");
        let matched = owner.reported.get(&(to, replica.storage)).copied().unwrap_or(0);
        let limit = if is_unmatched_fine { replica.entries.len() } else { matched };
        if replica.promise == epoch {
            replica.committed = replica.committed.max(owner.committed.min(limit));
        }
    }

    /// A client reads a replica's committed log.
    pub(super) fn read(&mut self, node: u32) {
        let replica = &self.replicas[&node];
        let batches = place(&replica.entries[..replica.committed]);
        let found = self.found(node, batches);
        self.note(Event::Read { kind: ReadKind::Committed, found });
    }

    /// A client does a linearizable read from an owner, whose confirmation round reaches the
    /// members in `asked`.
    pub(super) fn read_fresh(&mut self, epoch: Epoch, asked: &[u32]) {
        let owner = self.owners[&epoch].clone();
        let is_held = |node: &&u32| {
            let replica = &self.replicas[*node];
            replica.promise == epoch && owner.set.members.contains(&(**node, replica.storage))
        };
        let held = asked.iter().filter(is_held).count();
        let seal_quorum = owner.set.members.len() - owner.set.ack_quorum + 1;
        let needed = if self.is_disabled(Rule::FreshByAckQuorum) {
            seal_quorum
        } else {
            owner.set.ack_quorum
        };
        let is_ready = owner.committed > owner.base || self.is_disabled(Rule::FreshWhenReady);
        if held >= needed && is_ready {
            let committed = owner.committed.max(self.replicas[&owner.owner].committed);
            let found = self.found(owner.owner, place(&owner.entries[..committed]));
            self.note(Event::Read { kind: ReadKind::Fresh, found });
        }
    }

    /// The metadata starts a new term, optionally with a new set. It requests no promises yet.
    pub(super) fn new_term(&mut self, change: Option<Set>) -> u32 {
        let term = self.descriptors.keys().next_back().expect("the first term exists") + 1;
        let current = self.unsettled.last().expect("there is a current set").clone();
        let is_settled = self.unsettled.len() == 1 || self.is_disabled(Rule::OneChangeAtATime);
        let (set, seal_sets) = match change.filter(|_| is_settled) {
            Some(set) if self.is_disabled(Rule::OldSetSealed) => (set.clone(), vec![set]),
            Some(set) => (set, vec![current.clone()]),
            None if self.is_disabled(Rule::NewSetSealed) => {
                (current.clone(), vec![self.unsettled[0].clone()])
            }
            None => (current.clone(), self.unsettled.clone()),
        };
        if set != current {
            self.unsettled.push(set.clone());
        }
        self.start_election(term, set, seal_sets);
        term
    }

    /// Withdraws a set change: starts a new term with the old set, which must seal both sets.
    pub(super) fn withdraw(&mut self) -> u32 {
        let term = self.descriptors.keys().next_back().expect("the first term exists") + 1;
        self.unsettled.reverse();
        let set = self.unsettled.last().expect("there is an old set").clone();
        self.start_election(term, set, self.unsettled.clone());
        term
    }

    fn start_election(&mut self, term: u32, set: Set, seal_sets: Vec<Set>) {
        let candidate =
            Candidate { seal_sets: seal_sets.clone(), set: set.clone(), answers: BTreeMap::new() };
        self.candidates.insert(Epoch::promise_of(term), candidate);
        self.descriptors.insert(term, Descriptor { set, seal_sets, named: None });
    }

    /// An owner reports that its term's set is settled. The metadata accepts the report if the
    /// marker is on `w` members of that set and the term is still current.
    pub(super) fn report_settled(&mut self, epoch: Epoch) {
        let owner = &self.owners[&epoch];
        let is_current = self.descriptors.keys().next_back() == Some(&epoch.term());
        if owner.committed > owner.base && (is_current || self.is_disabled(Rule::SettledInItsTerm))
        {
            self.unsettled = self.unsettled.last().cloned().into_iter().collect();
        }
    }

    /// A replica is asked to promise, and answers with the end of its durable log.
    pub(super) fn promise(&mut self, node: u32, epoch: Epoch) {
        let keeps_descriptor = !self.is_disabled(Rule::DescriptorWithPromise);
        let replica = self.replicas.get_mut(&node).expect("the node exists");
        if judge_promise(replica.promise, epoch) != PromiseVerdict::Raise {
            return;
        }
        replica.promise = epoch;
        if keeps_descriptor {
            replica.term = replica.term.max(epoch.term());
        }
        let member = (node, replica.storage);
        let answer = point(&replica.entries[..replica.durable]);
        if let Some(candidate) = self.candidates.get_mut(&epoch) {
            candidate.answers.insert(member, answer);
        }
        self.note(Event::Promised { log: LOG, by: self.run_of(node), epoch });
    }

    /// A replica starts a self-election from its stored descriptor. It promises its own epoch, and
    /// asks no other replica yet.
    pub(super) fn start_self_election(&mut self, node: u32) -> Epoch {
        let replica = &self.replicas[&node];
        let stored = self.descriptors[&replica.term].clone();
        let term = replica.promise.term().max(replica.term);
        let ballot = if replica.promise.term() == term { replica.promise.ballot() } else { 0 };
        let own = epoch(term, ballot + 1, node);
        let mut seal_sets = stored.seal_sets;
        if !seal_sets.contains(&stored.set) {
            seal_sets.push(stored.set.clone());
        }
        let candidate = Candidate { seal_sets, set: stored.set, answers: BTreeMap::new() };
        self.candidates.insert(own, candidate);
        self.promise(node, own);
        own
    }

    /// The metadata names the owner of a term, or a replica completes its self-election. The owner
    /// starts from the winning log.
    pub(super) fn own(&mut self, asked: Epoch, node: u32) -> Epoch {
        let is_named = asked.node().is_none();
        let taken = if is_named { epoch(asked.term(), 0, node) } else { asked };
        let candidate = self.candidates[&asked].clone();
        let Some(winner) = self.winner(&candidate) else { return taken };
        if let Some(descriptor) = self.descriptors.get_mut(&taken.term()).filter(|_| is_named) {
            let is_second = descriptor.named.is_some_and(|named| named != taken);
            if is_second && self.disabled != Some(Rule::OneOwnerInATerm) {
                return taken;
            }
            descriptor.named = Some(taken);
        }
        self.note(Event::Sealed { log: LOG, epoch: asked, winner });
        let replica = &self.replicas[&node];
        let is_free = if is_named {
            judge_take_up(replica.promise, None, taken) == PromiseVerdict::Raise
        } else {
            replica.promise == taken
        };
        let source = if self.is_disabled(Rule::WinnersLog) {
            Some(replica.entries.clone())
        } else {
            self.source(winner)
        };
        if let Some(entries) = source.filter(|_| is_free) {
            self.activate(node, taken, &candidate.set, entries);
        }
        taken
    }

    fn activate(&mut self, node: u32, taken: Epoch, set: &Set, mut entries: Vec<Entry>) {
        let base = entries.len();
        self.bring_to(node, &entries, false);
        let found = self.found(node, place(&entries));
        entries.push(Entry { epoch: taken, batch: None });
        let replica = self.replica(node);
        replica.entries.clone_from(&entries);
        replica.durable = entries.len();
        replica.promise = taken;
        let reported = BTreeMap::from([((node, replica.storage), entries.len())]);
        let set = self.set_that_counts(taken, set);
        let owner =
            Ownership { epoch: taken, owner: node, set, base, entries, reported, committed: 0 };
        let by = self.run_of(node);
        self.note(Event::Owns {
            log: LOG,
            by,
            epoch: owner.epoch,
            point: (0, u64::from(taken.term())),
        });
        self.note(Event::WholeLog { epoch: taken, log_start: 0, found });
        self.owners.insert(taken, owner);
    }

    fn set_that_counts(&self, taken: Epoch, set: &Set) -> Set {
        let old = self.descriptors[&taken.term()].seal_sets.first();
        old.filter(|_| self.is_disabled(Rule::MarkerOnNewSet)).unwrap_or(set).clone()
    }

    /// Returns the highest answer once every set is sealed. Uses the engine's seal function unless
    /// a part of it is disabled.
    fn winner(&self, candidate: &Candidate) -> Option<Point> {
        match self.disabled {
            Some(rule @ (Rule::SealQuorum | Rule::StorageInAnswers | Rule::EpochBeforeEnd)) => {
                winner_without(rule, candidate)
            }
            _ => {
                let answer = |(member, (epoch, end)): (&Member, &Point)| Answer {
                    member: engine_member(member),
                    last: LogPoint::new(*epoch, Offset(*end)),
                };
                let answers: Vec<Answer> = candidate.answers.iter().map(answer).collect();
                let sets: Vec<ReplicaSet> = candidate.seal_sets.iter().map(engine_set).collect();
                seal::decide(&sets, &answers).map(|winner| (winner.epoch, winner.end.0))
            }
        }
    }

    /// Finds a durable log that ends at `winner`, or can be truncated to end there.
    fn source(&self, winner: Point) -> Option<Vec<Entry>> {
        self.replicas.values().find_map(|replica| {
            let ends = (0..=replica.durable).rev();
            let end = ends.into_iter().find(|end| point(&replica.entries[..*end]) == winner)?;
            Some(replica.entries[..end].to_vec())
        })
    }

    /// Makes a replica's log match `entries`, truncating at the first entry that differs.
    /// `keeps_more` keeps the entries beyond them.
    fn bring_to(&mut self, node: u32, entries: &[Entry], keeps_more: bool) {
        let replica = self.replicas.get_mut(&node).expect("the node exists");
        let pairs = replica.entries.iter().zip(entries);
        let common = pairs.take_while(|(one, other)| one == other).count();
        if common == entries.len() && keeps_more {
            return replica.durable = replica.durable.max(common);
        }
        let is_cut_too_far = replica.committed > common && replica.entries.len() > common;
        replica.entries.truncate(common);
        replica.entries.extend(&entries[common..]);
        replica.durable = replica.entries.len();
        replica.committed = replica.committed.min(common);
        if is_cut_too_far {
            self.note(Event::Halted { log: LOG, by: self.run_of(node) });
        }
    }

    /// A node crashes and restarts. It owns nothing and keeps only its durable entries.
    pub(super) fn crash(&mut self, node: u32) {
        let forgets = self.is_disabled(Rule::PromiseDurable);
        let replica = self.replica(node);
        replica.entries.truncate(replica.durable);
        replica.committed = 0;
        replica.incarnation += 1;
        if forgets {
            replica.promise = epoch(1, 0, 1);
        }
    }

    /// A restarted node is granted the epoch that it had before.
    pub(super) fn resume(&mut self, epoch: Epoch) {
        let owner = self.owners[&epoch].clone();
        let replica = &self.replicas[&owner.owner];
        let is_taken = judge_take_up(replica.promise, None, epoch) == PromiseVerdict::Raise;
        if is_taken || self.is_disabled(Rule::NoResuming) {
            let entries = replica.entries.clone();
            self.activate(owner.owner, epoch, &owner.set, entries);
        }
    }

    /// A node loses its disk, and comes back with a new one.
    pub(super) fn wipe(&mut self, node: u32) {
        let replica = self.replica(node);
        *replica = Replica {
            storage: replica.storage + 1,
            incarnation: replica.incarnation + 1,
            ..Replica::default()
        };
    }

    /// A former member deletes its replica but keeps its promise.
    pub(super) fn delete_replica(&mut self, node: u32) {
        let forgets = self.is_disabled(Rule::PromiseOutlivesCopy);
        let replica = self.replica(node);
        let promise = if forgets { Epoch::NONE } else { replica.promise };
        *replica = Replica {
            storage: replica.storage,
            incarnation: replica.incarnation,
            promise,
            ..Replica::default()
        };
    }

    fn found(&self, node: u32, batches: Vec<PlacedBatch>) -> ReadResult {
        let committed = batches.last().map_or(0, |last| last.end);
        ReadResult { log: LOG, by: self.run_of(node), began: self.now, committed, batches }
    }

    fn run_of(&self, node: u32) -> NodeRun {
        let replica = &self.replicas[&node];
        NodeRun { node, storage: replica.storage, incarnation: replica.incarnation }
    }

    fn replica(&mut self, node: u32) -> &mut Replica {
        self.replicas.get_mut(&node).expect("the node exists")
    }

    fn is_disabled(&self, rule: Rule) -> bool {
        self.disabled == Some(rule)
    }

    fn note(&mut self, event: Event) {
        self.history.note(self.now, event);
        self.now += Duration::from_millis(1);
    }
}

/// The seal rule with one part disabled.
fn winner_without(rule: Rule, candidate: &Candidate) -> Option<Point> {
    let answered = |member: &&Member| {
        let is_same = |answer: &Member| {
            answer == *member || rule == Rule::StorageInAnswers && answer.0 == member.0
        };
        candidate.answers.keys().any(is_same)
    };
    let is_sealed = |set: &Set| {
        let needed = set.members.len() - set.ack_quorum + 1;
        let needed = if rule == Rule::SealQuorum { needed - 1 } else { needed };
        set.members.iter().filter(answered).count() >= needed
    };
    let answers = candidate.answers.values();
    let highest = match rule {
        Rule::EpochBeforeEnd => answers.max_by_key(|(_, end)| *end),
        _ => answers.max(),
    };
    highest.copied().filter(|_| candidate.seal_sets.iter().all(is_sealed))
}

fn engine_member((node, storage): &Member) -> palisade_engine::cluster::Member {
    let node = NodeId::new(*node).expect("nodes count from 1");
    palisade_engine::cluster::Member { node, storage: StorageId(u128::from(*storage)) }
}

fn engine_set(set: &Set) -> ReplicaSet {
    let ack_quorum = u8::try_from(set.ack_quorum).expect("the ack quorum fits in a u8");
    ReplicaSet { members: set.members.iter().map(engine_member).collect(), ack_quorum }
}

pub(super) fn epoch(term: u32, ballot: u8, node: u32) -> Epoch {
    let node = NodeId::new(node).expect("nodes count from 1");
    if ballot == 0 { Epoch::named(term, node) } else { Epoch::self_elected(term, ballot, node) }
}

/// Each batch is one record; markers take no offset.
fn place(entries: &[Entry]) -> Vec<PlacedBatch> {
    let batches = entries.iter().filter(|entry| entry.batch.is_some());
    let place = |(start, entry): (u64, &Entry)| PlacedBatch {
        batch: entry.batch,
        start,
        end: start + 1,
        epoch: entry.epoch,
    };
    (0..).zip(batches).map(place).collect()
}

fn point(entries: &[Entry]) -> Point {
    let epoch = entries.last().map_or(Epoch::NONE, |last| last.epoch);
    (epoch, place(entries).last().map_or(0, |last| last.end))
}
