//! Tests that recovered metadata creates nothing in place of storage that a node still has.

use proptest::prelude::{prop, prop_assert_eq, proptest};

use super::*;
use crate::state::apply_tests::{Log, create, register};
use crate::state::{
    Adoption, Command, GrowStream, OperationId, Outcome, PartitionId, Proposal, Recovery,
    RegisterNode, StreamRole, TRANSACTION_PARTITIONS, TRANSACTIONS_STREAM,
};

const A: NodeId = NodeId::of(1);
const B: NodeId = NodeId::of(2);

/// Recovered metadata with the nodes `a` and `b`, and the stream `s` of one partition.
struct Recovered(Log);

impl Recovered {
    fn new() -> Recovered {
        let mut cluster = Recovered(Log::formed());
        for (node, name) in [(A, "a"), (B, "b")] {
            cluster.0.done(register(name, 1, node.get().into()));
            cluster.apply(Command::NoteVersion { node, incarnation: 1, version: 18 });
        }
        cluster.0.create("s", 1);
        let index = cluster.0.view.index + 1;
        cluster.0.view.begin_lineage(Recovery { lineage: 2, index, ..Recovery::default() });
        cluster
    }

    fn apply(&mut self, command: Command) -> &'static str {
        code_of(self.0.view.apply_next(command))
    }

    fn report(&mut self, node: NodeId, streams: &[HeldStream]) {
        for part in Inventory::parts(streams) {
            if let Some(part) = self.0.view.unclaimed().news_in(&self.0.view, node, part) {
                self.apply(Command::TakeInventory { node, incarnation: 1, part });
            }
        }
    }

    fn adopt(&mut self, held: &HeldStream, node: NodeId) -> &'static str {
        self.apply(Command::Adopt(Adoption {
            uuid: held.uuid,
            name: held.name.clone(),
            replicas: vec![(node, vec![held.index_last])],
            is_restoring: false,
        }))
    }

    /// Returns what was added after the snapshot: a stream, a partition, groups and coordinators.
    fn lost(&self) -> [HeldStream; 4] {
        let held =
            |uuid, name: &str, index_last| HeldStream { uuid, name: name.into(), index_last };
        let id = |role: StreamRole, seed| {
            role.mark(uuid::Builder::from_custom_bytes([seed; 16]).into_uuid())
        };
        [
            held(id(StreamRole::Log, 1), "late", 0),
            held(self.0.view.stream_by_name("s").unwrap().uuid, "s", 1),
            held(id(StreamRole::Groups, 2), "s.__groups", 0),
            held(id(StreamRole::Groups, 3), TRANSACTIONS_STREAM, 0),
        ]
    }

    /// Tries to create each of [`lost`](Self::lost) again, on a copy of the metadata.
    fn attempts(&self) -> [&'static str; 4] {
        let view = &self.0.view;
        let stream = view.stream_by_name("s").unwrap().uuid;
        let grow = GrowStream { stream, expected_version: None, partitions: 9 };
        [
            view.dry_run(&Command::CreateStream(create("late", 1))),
            view.dry_run(&Command::GrowStream(grow)),
            view.dry_run(&Command::CreateGroups { of: "s".into() }),
            view.dry_run(&Command::CreateCoordinators),
        ]
        .map(code_of)
    }

    fn give_up(&mut self, node: NodeId) {
        self.0.done(Command::NodeGone { node, incarnation: 1 });
        self.0.done(Command::SetDuty { node, duty: Duty::Emptying, expected_version: None });
    }
}

fn code_of(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Done(_) => "done",
        Outcome::Refused(refusal) => refusal.code(),
    }
}

#[test]
fn nothing_is_created_in_place_of_unclaimed_storage_until_it_is_adopted() {
    let mut cluster = Recovered::new();
    let lost = cluster.lost();
    cluster.report(A, &[]);
    assert_eq!(cluster.attempts(), ["cannot_know"; 4]);

    cluster.report(B, &lost);

    assert_eq!(cluster.attempts(), ["bad_change"; 4]);
    assert_eq!(View::decode(&cluster.0.view.encode()).unwrap(), cluster.0.view);
    cluster.0.create("other", 1);
    assert_eq!(lost.each_ref().map(|held| cluster.adopt(held, B)), ["done"; 4]);
    assert_eq!(cluster.attempts(), ["stream_exists", "done", "done", "done"]);
    assert_eq!(*cluster.0.view.unclaimed(), Unclaimed::default());
    let coordinators = cluster.0.view.stream(lost[3].uuid).unwrap();
    assert_eq!(coordinators.partitions.len(), TRANSACTION_PARTITIONS as usize);
}

#[test]
fn stream_is_deleted_only_with_its_unclaimed_groups() {
    let mut cluster = Recovered::new();
    let [_, known, groups, _] = cluster.lost();
    let deletion = Command::DeleteStream { stream: known.uuid, expected_version: None };
    let state = |Recovered(Log { view, .. }): &Recovered| {
        let hides = view.unclaimed().hides_groups_of(view, &known.name);
        (hides, code_of(view.dry_run(&deletion)))
    };
    cluster.report(A, &[]);
    assert_eq!(state(&cluster), (true, "cannot_know"));

    cluster.report(B, std::slice::from_ref(&groups));

    assert_eq!(state(&cluster), (true, "bad_change"));
    assert_eq!(cluster.adopt(&groups, B), "done");
    assert_eq!(state(&cluster), (false, "done"));
}

#[test]
fn groups_of_an_unclaimed_stream_do_not_count_as_missing() {
    let mut cluster = Recovered::new();
    let [late, _, groups, _] = cluster.lost();
    let groups = HeldStream { name: "late.__groups".into(), ..groups };
    let hidden = |Recovered(Log { view, .. }): &Recovered| {
        ["late", "other"].map(|name| view.unclaimed().hides_groups_of(view, name))
    };
    cluster.report(A, &[]);
    assert_eq!(hidden(&cluster), [true, true]);

    cluster.report(B, &[late.clone(), groups.clone()]);

    assert_eq!(hidden(&cluster), [true, false]);
    assert_eq!([&late, &groups].map(|held| cluster.adopt(held, B)), ["done"; 2]);
    assert_eq!(hidden(&cluster), [false, false]);
}

#[test]
fn stream_with_a_newer_namesake_is_closed_until_it_gives_way() {
    let mut cluster = Recovered::new();
    let [late, old, groups, _] = cluster.lost();
    let new = HeldStream { name: old.name, ..late };
    cluster.report(A, &[]);

    cluster.report(B, &[new.clone(), groups.clone()]);

    assert_eq!(Vec::from_iter(cluster.0.view.closed_for_restore()), [old.uuid]);
    assert_eq!(cluster.adopt(&new, B), "bad_change");
    cluster.0.done(Command::DeleteStream { stream: old.uuid, expected_version: None });
    assert_eq!([&new, &groups].map(|held| cluster.adopt(held, B)), ["done"; 2]);
    assert_eq!(cluster.0.view.closed_for_restore().next(), None);
}

#[test]
fn refusal_for_an_unheard_node_is_not_the_outcome_of_its_operation() {
    let mut cluster = Recovered::new();
    let command = Command::CreateStream(create("new", 1));
    let proposals = [Proposal { operation: OperationId::random(), command }];
    let propose = |view: &mut View| code_of(view.apply(view.index + 1, &proposals).remove(0));
    assert_eq!(propose(&mut cluster.0.view), "cannot_know");

    cluster.report(A, &[]);
    cluster.give_up(B);

    assert_eq!(propose(&mut cluster.0.view), "done");
}

#[test]
fn node_that_joined_after_the_snapshot_is_awaited_but_a_new_one_is_not() {
    let mut cluster = Recovered::new();
    cluster.report(A, &[]);
    cluster.report(B, &[]);
    cluster.0.done(register("new", 1, 3));
    assert_eq!(cluster.attempts()[0], "done");
    let Command::RegisterNode(late) = register("late", 1, 4) else { unreachable!() };

    cluster.0.done(Command::RegisterNode(RegisterNode { known_as: Some(NodeId::of(7)), ..late }));

    assert_eq!(cluster.attempts()[0], "cannot_know");
}

#[test]
fn partition_of_a_lost_node_starts_empty_only_once_the_node_is_given_up() {
    let mut cluster = Recovered::new();
    let [late, ..] = cluster.lost();
    let late = HeldStream { index_last: 1, ..late };
    cluster.report(A, std::slice::from_ref(&late));
    assert_eq!(cluster.adopt(&late, A), "bad_change");

    cluster.give_up(B);

    assert_eq!(cluster.adopt(&late, A), "done");
    let partition = |index| cluster.0.view.partition(PartitionId { stream: late.uuid, index });
    assert_eq!([0, 1].map(|index| partition(index).unwrap().must_ask.is_some()), [false, true]);
}

proptest! {
    #[test]
    fn creation_is_refused_exactly_while_a_node_has_or_may_have_the_storage(
        held_by_b in prop::array::uniform4(prop::bool::ANY),
        steps in prop::collection::vec(0..3_usize, 0..6),
    ) {
        let mut cluster = Recovered::new();
        let lost = cluster.lost().into_iter().zip(held_by_b);
        let held = Vec::from_iter(lost.filter_map(|(held, is_held)| is_held.then_some(held)));
        let mut has_happened = [false; 3];
        for step in steps {
            match step {
                0 => cluster.report(A, &[]),
                1 => cluster.report(B, &held),
                _ => cluster.give_up(B),
            }
            has_happened[step] = true;

            let expected = held_by_b.map(|is_held| match has_happened {
                [_, true, false] if is_held => "bad_change",
                [false, ..] | [_, false, false] => "cannot_know",
                _ => "done",
            });
            prop_assert_eq!(cluster.attempts(), expected);
        }
    }
}
