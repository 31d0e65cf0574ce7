//! Tests the elector with scripted and random sequences of node events and answers.

use palisade_engine::Offset;
use palisade_sidecar_metadata::state::{
    AlterStream, Command, CreateStream, Done, OperationId, Outcome, Proposal, Recovery,
    RegisterNode, StreamKind, StreamSettings,
};
use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::controller::ReportedTerm;

mod handover;
mod history;
mod isolated;
mod reassign;
mod reconciler;

const RULES: ElectorRules = ElectorRules {
    reconnect: Duration::from_millis(100),
    retry: Duration::from_millis(500),
    drain: Duration::from_secs(1),
    lease_over: Duration::from_secs(4),
    begin: Duration::from_secs(8),
};

/// The metadata, an elector and a clock. Decisions are committed at once.
struct Cluster {
    view: View,
    elector: Elector,
    now: Reading,
    passed: Duration,
    stream: Uuid,
    /// Whether a recorded owner reports at once that it serves.
    owners_begin: bool,
    conditions: Conditions,
}

impl Cluster {
    fn new(nodes: u32, replicas: u8, ack_quorum: u8, partitions: u32, policy: Policy) -> Cluster {
        let mut cluster = Cluster {
            view: View::default(),
            elector: Elector::new(RULES),
            now: Reading::at(Duration::ZERO),
            passed: Duration::ZERO,
            stream: Uuid::nil(),
            owners_begin: true,
            conditions: Conditions::default(),
        };
        let voters = vec![("v1".to_owned(), StorageId(99))];
        cluster.apply(Command::FormCluster { cluster: Uuid::from_u128(7), voters });
        let key = "owners.return".to_owned();
        let value = "never".to_owned();
        cluster.apply(Command::SetConfig { key, value, expected_version: None });
        for node in 1..=nodes {
            cluster.register(node, 1);
        }
        let created = cluster.apply(Command::CreateStream(CreateStream {
            name: "s".into(),
            kind: StreamKind::Log,
            partitions,
            replicas,
            ack_quorum,
            policy,
            settings: StreamSettings::default(),
        }));
        let Done::StreamCreated { stream } = created else { panic!("{created:?}") };
        cluster.stream = stream;
        for (node, ids) in cluster.look().ask {
            ids.iter().for_each(|id| cluster.promise(node.get(), id.index, (0, 0)));
        }
        assert_eq!(cluster.look().record.len(), partitions as usize, "each has its first owner");
        // This pass tells every node about its replicas.
        cluster.look();
        cluster
    }

    fn register(&mut self, node: u32, incarnation: u64) {
        self.apply(Command::RegisterNode(RegisterNode {
            name: format!("n{node}"),
            rack: String::new(),
            incarnation,
            storage: storage(node),
            data_address: "127.0.0.1:1".into(),
            admin_address: "127.0.0.1:2".into(),
            known_as: None,
        }));
        self.elector.connect(Run { node: NodeId::of(node), incarnation }, self.now);
    }

    fn apply(&mut self, command: Command) -> Done {
        let operation = OperationId(Uuid::from_u128(u128::from(self.view.index) + 1));
        let outcome = self.view.apply(self.view.index + 1, &[Proposal { operation, command }]);
        match &outcome[0] {
            Outcome::Done(done) => done.clone(),
            Outcome::Refused(refusal) => panic!("{refusal}"),
        }
    }

    fn pass(&mut self, milliseconds: u64) {
        self.passed += Duration::from_millis(milliseconds);
        self.now = Reading::at(self.passed);
    }

    fn look(&mut self) -> Decisions {
        let decisions =
            self.elector.look_with(&self.view, &BTreeSet::new(), &self.conditions, self.now);
        let Decisions { elect, record, settle, .. } = &decisions;
        if !elect.is_empty() {
            self.apply(Command::ElectOwners(elect.clone()));
        }
        if !record.is_empty() {
            self.apply(Command::RecordOwners(record.clone()));
        }
        if !decisions.moved.is_empty() {
            self.apply(Command::MoveReplicas(decisions.moved.clone()));
        }
        if !decisions.join.is_empty() {
            self.apply(Command::JoinReplicas(decisions.join.clone()));
        }
        if !decisions.adopt.is_empty() {
            self.apply(Command::AdoptTerms(decisions.adopt.clone()));
        }
        for won in record.iter().filter(|_| self.owners_begin) {
            let node = won.epoch.node().unwrap().get();
            let run = Run { node: NodeId::of(node), incarnation: won.incarnation };
            self.elector.tell(run, won.partition, won.epoch, EpochEvent::Ready);
        }
        if !settle.is_empty() {
            self.apply(Command::SettleTerms(settle.clone()));
        }
        decisions
    }

    fn id(&self, index: u32) -> PartitionId {
        PartitionId { stream: self.stream, index }
    }

    fn partition(&self, index: u32) -> &Partition {
        self.view.partition(self.id(index)).unwrap()
    }

    fn owner(&self, index: u32) -> Option<u32> {
        self.partition(index).owner().map(NodeId::get)
    }

    fn promise(&mut self, node: u32, index: u32, last: (u32, u64)) {
        let term = self.partition(index).descriptor.term;
        let last = LogPoint { epoch: Epoch::promise_of(last.0), end: Offset(last.1) };
        let promise = Promise::Given { storage: storage(node), last };
        let incarnation = self.view.node(NodeId::of(node)).unwrap().incarnation;
        self.elector.answer(
            Run { node: NodeId::of(node), incarnation },
            self.id(index),
            term,
            promise,
            self.now,
        );
    }

    fn lose(&mut self, node: u32) {
        self.elector.disconnect(Run { node: NodeId::of(node), incarnation: 1 }, self.now);
        self.pass(101);
    }
}

fn storage(node: u32) -> StorageId {
    StorageId(node.into())
}

#[test]
fn first_term_waits_a_moment_for_a_slow_preferred_owner() {
    let mut cluster = Cluster::new(3, 3, 2, 3, Policy::ServeSettled);
    let created = cluster.apply(Command::CreateStream(CreateStream {
        name: "new".into(),
        kind: StreamKind::Log,
        partitions: 6,
        replicas: 3,
        ack_quorum: 2,
        policy: Policy::ServeSettled,
        settings: StreamSettings::default(),
    }));
    let Done::StreamCreated { stream } = created else { panic!("{created:?}") };
    cluster.stream = stream;
    cluster.look();
    for index in 0..6 {
        [1, 2].into_iter().for_each(|node| cluster.promise(node, index, (0, 0)));
    }

    assert_eq!(cluster.look().record.len(), 4);
    let waiting: Vec<u32> = (0..6).filter(|index| cluster.owner(*index).is_none()).collect();
    cluster.promise(3, waiting[0], (0, 0));
    cluster.pass(1_001);
    cluster.look();

    assert_eq!(cluster.owner(waiting[0]), Some(3));
    assert!(matches!(cluster.owner(waiting[1]), Some(1 | 2)), "the wait is limited");
}

#[test]
fn newly_connected_node_is_told_about_its_replicas() {
    let mut cluster = Cluster::new(3, 3, 2, 4, Policy::ServeSettled);
    let late = 1 + cluster.owner(0).unwrap() % 3;

    cluster.elector.connect(Run { node: NodeId::of(late), incarnation: 1 }, cluster.now);
    let asked = cluster.look().ask;

    assert!(asked.keys().eq([&NodeId::of(late)]));
    assert_eq!(asked[&NodeId::of(late)].len() + cluster.view.owned_count(NodeId::of(late)), 4);
    assert_eq!(cluster.look(), Decisions::default());
}

#[test]
fn a_closed_connection_leads_to_the_owner_with_the_highest_log() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let old = cluster.owner(0).unwrap();
    let others: Vec<u32> = (1..=3).filter(|node| *node != old).collect();
    assert_eq!(cluster.look(), Decisions::default());

    cluster.lose(old);
    assert_eq!(cluster.look().elect.len(), 1);
    let asked = cluster.look().ask;
    assert!(asked.keys().copied().map(NodeId::get).eq(others.iter().copied()), "{asked:?}");
    cluster.promise(others[0], 0, (1, 7));
    assert!(cluster.look().record.is_empty(), "one promise of three does not seal");
    cluster.promise(others[1], 0, (1, 9));
    cluster.look();

    let partition = cluster.partition(0);
    assert_eq!(partition.owner(), Some(NodeId::of(others[1])));
    assert_eq!(partition.start.map(|start| start.end.0), Some(9));
    let last = partition.history.back().unwrap();
    assert_eq!(last.reason, Reason::OwnerGone);
    assert!(last.evidence.contains("9@1.0.0"), "{}", last.evidence);
}

/// A node that is still busy with the first request must not get another in every pass. With
/// thousands of partitions, the repeated requests would be what keeps it busy.
#[test]
fn requests_back_off_for_a_silent_node_but_not_for_one_that_cannot_promise() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let old = cluster.owner(0).unwrap();
    let [silent, unable] = [1, 2].map(|ahead| (old - 1 + ahead) % 3 + 1);
    cluster.lose(old);
    cluster.look();
    let mut asked = BTreeMap::<u32, usize>::new();

    for _ in 0..600 {
        for node in cluster.look().ask.into_keys() {
            *asked.entry(node.get()).or_default() += 1;
            if node.get() == unable {
                let run = Run { node: NodeId::of(unable), incarnation: 1 };
                let term = 2;
                let id = cluster.id(0);
                assert_eq!(cluster.partition(0).descriptor.term, term);
                cluster.elector.answer(run, id, term, Promise::Unable, cluster.now);
            }
        }
        cluster.pass(100);
    }

    assert!(asked[&silent] <= 12, "{asked:?} times in a minute");
    assert!(asked[&unable] >= 90, "{asked:?} times in a minute");
}

#[test]
fn owner_stays_if_it_reconnects_quickly_or_has_no_successor() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let old = cluster.owner(0).unwrap();

    cluster.elector.disconnect(Run { node: NodeId::of(old), incarnation: 1 }, cluster.now);
    cluster.pass(50);
    assert_eq!(cluster.look(), Decisions::default());
    cluster.elector.connect(Run { node: NodeId::of(old), incarnation: 1 }, cluster.now);
    cluster.pass(5000);
    assert_eq!(cluster.look(), Decisions::default());

    (1..=3).for_each(|node| cluster.lose(node));
    assert_eq!(cluster.look(), Decisions::default());
    assert_eq!(cluster.owner(0), Some(old));
}

#[test]
fn fail_closed_waits_for_the_lease_unless_the_owner_released() {
    for released in [false, true] {
        let mut cluster = Cluster::new(3, 3, 2, 1, Policy::FailClosed);
        let old = cluster.owner(0).unwrap();
        cluster.lose(old);
        cluster.look();
        cluster.look();
        (1..=3).filter(|node| *node != old).for_each(|node| cluster.promise(node, 0, (1, 3)));

        cluster.pass(3990);
        assert!(cluster.look().record.is_empty());
        if released {
            let run = Run { node: NodeId::of(old), incarnation: 1 };
            cluster.elector.tell(
                run,
                cluster.id(0),
                Epoch::named(1, NodeId::of(old)),
                EpochEvent::Released,
            );
        } else {
            cluster.pass(11);
        }
        assert_eq!(cluster.look().record.len(), 1);
    }
}

#[test]
fn fail_closed_waits_for_the_lease_of_an_owner_between_two_passes() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::FailClosed);
    let old = cluster.owner(0).unwrap();
    let next = 1 + old % 3;
    cluster.lose(old);
    cluster.look();
    cluster.look();
    cluster.pass(5000);

    let term = cluster.partition(0).descriptor.term;
    let epoch = cluster.partition(0).epoch;
    cluster.apply(Command::RecordOwners(vec![Won {
        partition: cluster.id(0),
        epoch: Epoch::named(term, NodeId::of(next)),
        incarnation: 1,
        start: Some(LogPoint::default()),
        evidence: String::new(),
    }]));
    assert!(cluster.partition(0).epoch > epoch);
    let partition = cluster.id(0);
    let expected_epoch = cluster.partition(0).epoch;
    let reason = Reason::OwnerFailed;
    cluster.apply(Command::ElectOwners(vec![ElectOwner { partition, expected_epoch, reason }]));
    cluster.look();
    (1..=3).for_each(|node| cluster.promise(node, 0, (1, 3)));

    assert!(cluster.look().record.is_empty(), "its lease may be a moment old");
    cluster.pass(4001);
    assert_eq!(cluster.look().record.len(), 1);
}

#[test]
fn a_higher_promise_or_a_failed_owner_costs_another_term() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let old = cluster.owner(0).unwrap();
    let run = Run { node: NodeId::of(old), incarnation: 1 };
    cluster.elector.tell(run, cluster.id(0), Epoch::named(1, NodeId::of(old)), EpochEvent::Failed);
    cluster.look();
    cluster.look();
    assert_eq!(cluster.partition(0).epoch, Epoch::promise_of(2));

    let refused = Promise::Refused { promised: Epoch::promise_of(2) };
    cluster.elector.answer(run, cluster.id(0), 2, refused, cluster.now);
    cluster.pass(501);
    cluster.look();
    assert_eq!(cluster.partition(0).epoch, Epoch::promise_of(3));
    cluster.look();
    (1..=3).for_each(|node| cluster.promise(node, 0, (1, 3)));
    cluster.look();

    assert!(cluster.owner(0).is_some_and(|owner| owner != old), "a failed replica does not win");
}

#[test]
fn owner_that_never_serves_is_replaced_and_the_timeout_doubles() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let first = cluster.owner(0).unwrap();
    cluster.owners_begin = false;
    cluster.lose(first);
    cluster.elector.connect(Run { node: NodeId::of(first), incarnation: 1 }, cluster.now);
    let run = Run { node: NodeId::of(first), incarnation: 1 };
    cluster.elector.tell(
        run,
        cluster.id(0),
        Epoch::named(1, NodeId::of(first)),
        EpochEvent::Fenced,
    );
    let mut owners = Vec::new();
    for timeout in [8_000, 16_000] {
        cluster.look();
        cluster.look();
        (1..=3).for_each(|node| cluster.promise(node, 0, (1, 3)));
        assert_eq!(cluster.look().record.len(), 1);
        owners.push(cluster.owner(0).unwrap());
        cluster.pass(timeout - 100);
        assert_eq!(cluster.look(), Decisions::default());
        cluster.pass(101);
        assert_eq!(cluster.look().elect.len(), 1, "the timeout is {timeout} ms");
    }
    assert_ne!(owners[0], owners[1], "an owner that never served ranks last");

    cluster.owners_begin = true;
    (1..=3).for_each(|node| cluster.promise(node, 0, (1, 3)));
    cluster.look();
    (1..=3).for_each(|node| cluster.promise(node, 0, (1, 3)));
    cluster.look();
    cluster.pass(3_600_000);
    assert_eq!(cluster.look(), Decisions::default());
}

#[test]
fn briefly_failed_replicas_can_still_be_elected() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let id = cluster.id(0);
    let run = |node| Run { node, incarnation: 1 };
    let old = cluster.owner(0).unwrap();
    for node in 1..=3 {
        cluster.elector.tell(
            run(NodeId::of(node)),
            id,
            Epoch::named(1, NodeId::of(old)),
            EpochEvent::Failed,
        );
    }
    cluster.look();
    cluster.look();
    let unable = |cluster: &mut Cluster, node| {
        let now = cluster.now;
        cluster.elector.answer(run(node), id, 2, Promise::Unable, now);
    };
    (1..=3).for_each(|node| unable(&mut cluster, NodeId::of(node)));
    cluster.pass(501);
    assert_eq!(cluster.look().stranded, 1);
    assert!(cluster.owner(0).is_none());

    (1..=3).for_each(|node| cluster.promise(node, 0, (1, 3)));
    cluster.look();

    assert!(cluster.owner(0).is_some());
}

#[test]
fn events_about_an_older_or_another_nodes_epoch_are_ignored() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
    let old = cluster.owner(0).unwrap();
    let id = cluster.id(0);
    let run = |node| Run { node, incarnation: 1 };
    let follower = 1 + old % 3;

    cluster.elector.tell(
        run(NodeId::of(follower)),
        id,
        Epoch::named(1, NodeId::of(old)),
        EpochEvent::Failed,
    );
    assert_eq!(
        cluster.look(),
        Decisions::default(),
        "a follower's failure does not depose the owner"
    );

    cluster.lose(old);
    cluster.look();
    cluster.look();
    (1..=3).filter(|node| *node != old).for_each(|node| cluster.promise(node, 0, (1, 3)));
    cluster.look();
    let next = cluster.owner(0).unwrap();
    cluster.elector.tell(
        run(NodeId::of(next)),
        id,
        Epoch::named(2, NodeId::of(next)),
        EpochEvent::Failed,
    );
    cluster.elector.tell(
        run(NodeId::of(old)),
        id,
        Epoch::named(1, NodeId::of(old)),
        EpochEvent::Fenced,
    );
    assert_eq!(cluster.look().elect.len(), 1);
}

#[test]
fn hundreds_of_owners_with_long_evidence_fit_into_an_entry() {
    let mut cluster = Cluster::new(16, 16, 9, 1, Policy::ServeSettled);
    let old = cluster.owner(0).unwrap();
    cluster.lose(old);
    cluster.look();
    cluster.look();
    (1..=16).for_each(|node| cluster.promise(node, 0, (1, u64::MAX)));

    let won = cluster.look().record.remove(0);

    let bytes = palisade_sidecar_metadata::state::encode(&won).len();
    assert!(bytes * 512 < 256 << 10, "{bytes} bytes each");
}

// PROTOCOL 27. The surviving voter knows one replica set. The lost voters had committed another,
// with a new member.
#[test]
fn after_a_recovery_replicas_report_their_terms_before_promising() {
    let mut cluster = Cluster::new(4, 3, 2, 1, Policy::ServeSettled);
    let known = cluster.partition(0).open_sets().remove(0);
    let nodes: Vec<u32> = known.0.iter().map(|(node, _)| node.get()).collect();
    let new_node = (1..=4).find(|node| !nodes.contains(node)).unwrap();
    let members = [nodes[1], nodes[2], new_node].map(|node| (NodeId::of(node), storage(node)));
    let lost = ReportedTerm {
        term: 2,
        replica_set: (members.to_vec(), 2),
        seal_sets: vec![known],
        loss_generation: 0,
    };
    let index = cluster.view.index + 1;
    let recovery = Recovery { lineage: 2, index, voter: "v1".into(), ..Recovery::default() };
    cluster.view.begin_lineage(recovery);
    let tell = |cluster: &mut Cluster, node, newest: Option<&ReportedTerm>| {
        let told = ReportedTerms { storage: storage(node), promised: 2, newest: newest.cloned() };
        cluster.elector.describe(
            Run { node: NodeId::of(node), incarnation: 1 },
            cluster.id(0),
            told,
        );
    };

    let first = cluster.look();
    assert!(
        first.ask.is_empty() && nodes.iter().all(|n| first.describe.contains_key(&NodeId::of(*n)))
    );
    tell(&mut cluster, nodes[0], None);
    assert!(cluster.look().adopt.is_empty(), "one of three may not know");
    tell(&mut cluster, nodes[1], Some(&lost));
    let second = cluster.look();
    assert!(second.adopt.is_empty() && second.ask.is_empty(), "the other set has one answer");
    assert!(second.describe.keys().copied().map(NodeId::get).eq([new_node]));
    tell(&mut cluster, new_node, Some(&lost));
    assert_eq!(cluster.look().adopt.len(), 1);

    cluster.look();
    cluster.promise(nodes[0], 0, (1, 5));
    cluster.promise(nodes[1], 0, (1, 5));
    assert!(cluster.look().record.is_empty(), "acknowledged by the other two");
    cluster.promise(new_node, 0, (2, 9));
    cluster.look();
    assert_eq!(cluster.partition(0).start.map(|start| start.end.0), Some(9));
}

// The replicas' copy of the known term still names a set that has been retired, and one of its two
// members is gone.
#[test]
fn after_a_recovery_a_retired_set_is_not_waited_for() {
    let mut cluster = Cluster::new(4, 3, 2, 1, Policy::ServeSettled);
    let known = cluster.partition(0).open_sets().remove(0);
    let retired = (vec![known.0[0], (NodeId::of(9), storage(9))], 2);
    let term = cluster.partition(0).descriptor.term;
    let newest = ReportedTerm {
        term,
        replica_set: known.clone(),
        seal_sets: vec![retired],
        loss_generation: 0,
    };
    let index = cluster.view.index + 1;
    let recovery = Recovery { lineage: 2, index, voter: "v1".into(), ..Recovery::default() };
    cluster.view.begin_lineage(recovery);
    cluster.look();

    for (node, storage) in known.0 {
        let told = ReportedTerms { storage, promised: term, newest: Some(newest.clone()) };
        cluster.elector.describe(Run { node, incarnation: 1 }, cluster.id(0), told);
    }

    assert_eq!(cluster.look().adopt.len(), 1);
}

#[test]
fn a_successor_that_elected_itself_is_recorded_when_the_majority_is_back() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::SelfElect);
    let successor = 1 + cluster.owner(0).unwrap() % 3;
    let epoch = Epoch::from_packed(Epoch::named(1, NodeId::of(successor)).packed() | 1 << 24);

    let run = Run { node: NodeId::of(successor), incarnation: 1 };
    cluster.elector.tell(run, cluster.id(0), epoch, EpochEvent::Ready);
    cluster.look();

    assert_eq!(cluster.partition(0).epoch, epoch);
    assert_eq!(cluster.partition(0).history.back().unwrap().reason, Reason::SelfElected);
}

#[test]
fn unrecorded_successor_that_restarted_does_not_block_the_election() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::SelfElect);
    let old = cluster.owner(0).unwrap();
    let successor = 1 + old % 3;
    let epoch = Epoch::from_packed(Epoch::named(1, NodeId::of(successor)).packed() | 1 << 24);
    let run = Run { node: NodeId::of(successor), incarnation: 1 };
    cluster.elector.tell(run, cluster.id(0), epoch, EpochEvent::Ready);
    cluster.register(successor, 2);

    cluster.lose(old);
    cluster.pass(5000);

    let decisions = cluster.look();
    assert_eq!((decisions.record.len(), decisions.elect.len()), (0, 1), "{decisions:?}");
}

#[test]
fn after_an_accepted_loss_the_lease_of_the_old_owner_is_waited_for() {
    let mut cluster = Cluster::new(3, 3, 3, 1, Policy::FailClosed);
    let old = cluster.owner(0).unwrap();
    let survivor = 1 + old % 3;
    let gone = 1 + (old + 1) % 3;
    cluster.apply(Command::NodeGone { node: NodeId::of(gone), incarnation: 1 });
    let partition = cluster.id(0);
    let expected_epoch = cluster.partition(0).epoch;

    let replica = NodeId::of(survivor);
    cluster.apply(Command::AcceptLoss { partition, expected_epoch, replica });
    assert_eq!(cluster.owner(0), None, "the old owner may serve reads until its lease expires");
    cluster.look();
    cluster.promise(survivor, 0, (1, 3));
    cluster.pass(3990);
    assert!(cluster.look().record.is_empty());
    cluster.pass(11);

    assert_eq!(cluster.look().record.len(), 1);
    assert_eq!(cluster.owner(0), Some(survivor));
}

// The old owner's linearizable reads rely on its lease, whatever policy the next owner has.
#[test]
fn an_owner_that_was_fail_closed_is_waited_for_after_a_change_of_policy() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::FailClosed);
    let old = cluster.owner(0).unwrap();
    cluster.apply(Command::AlterStream(AlterStream {
        stream: cluster.stream,
        expected_version: None,
        policy: Some(Policy::ServeSettled),
        segment_bytes: None,
        retention_bytes: None,
        retention_ms: None,
    }));
    cluster.lose(old);
    cluster.look();
    (1..=3).filter(|node| *node != old).for_each(|node| cluster.promise(node, 0, (1, 3)));

    cluster.pass(3800);
    assert!(cluster.look().record.is_empty());
    cluster.pass(201);
    assert_eq!(cluster.look().record.len(), 1);
}

#[test]
fn owner_that_dies_under_a_new_leader_is_replaced_at_once_under_either_policy() {
    let lose_under_a_new_leader = |policy| {
        let mut cluster = Cluster::new(3, 3, 2, 1, policy);
        let old = cluster.owner(0).unwrap();
        cluster.elector.reset();
        for node in 1..=3 {
            cluster.elector.connect(Run { node: NodeId::of(node), incarnation: 1 }, cluster.now);
        }
        cluster.look();
        cluster.lose(old);
        cluster
    };

    assert_eq!(lose_under_a_new_leader(Policy::ServeSettled).look().elect.len(), 1);
    assert_eq!(lose_under_a_new_leader(Policy::SelfElect).look().elect.len(), 1);
}

#[test]
fn new_leader_gives_only_the_live_successors_of_an_absent_owner_time_to_report() {
    let mut cluster = Cluster::new(5, 5, 3, 1, Policy::SelfElect);
    let old = cluster.owner(0).unwrap();
    let absent = [old, 1 + old % 5];
    cluster.elector.reset();
    for node in 1..=5 {
        if absent.contains(&node) {
            cluster.apply(Command::NodeGone { node: NodeId::of(node), incarnation: 1 });
        } else {
            cluster.elector.connect(Run { node: NodeId::of(node), incarnation: 1 }, cluster.now);
        }
    }

    assert!(cluster.look().elect.is_empty());
    cluster.pass(501);
    assert_eq!(cluster.look().elect.len(), 1);
}

#[test]
fn a_node_with_thousands_of_partitions_is_replaced_in_one_go_and_evenly() {
    let mut cluster = Cluster::new(5, 3, 2, 5000, Policy::ServeSettled);
    let lost: Vec<u32> = (0..5000).filter(|index| cluster.owner(*index) == Some(1)).collect();
    cluster.lose(1);

    assert_eq!(cluster.look().elect.len(), lost.len());
    let asked = cluster.look().ask;
    for (node, ids) in asked {
        ids.iter().for_each(|id| cluster.promise(node.get(), id.index, (1, 3)));
    }
    assert_eq!(cluster.look().record.len(), lost.len());

    let owned: Vec<_> = (2..=5).map(|node| cluster.view.owned_count(NodeId::of(node))).collect();
    assert_eq!(owned.iter().sum::<usize>(), 5000);
    assert!(owned.iter().all(|owned| (1150..=1350).contains(owned)), "{owned:?}");
}

proptest! {
    /// Under any sequence of connects, disconnects and answers, an owner is recorded only from
    /// answers that seal the previous term. It therefore starts at or above the committed offset.
    #[test]
    fn an_owner_starts_at_or_above_what_was_committed(
        ends in prop::collection::vec(0u64..9, 3),
        steps in prop::collection::vec((0u8..4, 1u32..4, 0u64..700), 1..60),
    ) {
        let mut cluster = Cluster::new(3, 3, 2, 1, Policy::ServeSettled);
        let mut sorted = ends.clone();
        sorted.sort_unstable();
        let committed = sorted[1];

        for (step, node, milliseconds) in steps {
            let run = Run { node: NodeId::of(node), incarnation: 1 };
            match step {
                0 => cluster.elector.disconnect(run, cluster.now),
                1 => cluster.elector.connect(run, cluster.now),
                2 => cluster.promise(node, 0, (1, ends[node as usize - 1])),
                _ => cluster.pass(milliseconds),
            }
            for won in cluster.look().record {
                prop_assert!(won.start.is_some_and(|start| start.end >= Offset(committed)), "{won:?}");
            }
        }
    }
}
