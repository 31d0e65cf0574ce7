//! Tests of self-elected successors that are known only from the logs of later owners.

use palisade_sidecar_metadata::state::HISTORY_MAX;

use super::*;

fn ballot(ballot: usize) -> Epoch {
    Epoch::parse(&format!("1.{ballot}.2")).unwrap()
}

fn history(cluster: &Cluster) -> Vec<Epoch> {
    cluster.partition(0).history.iter().map(|past| past.epoch).collect()
}

/// Builds a cluster in which the successor of ballot `last` serves and has all earlier ballots in
/// its log.
fn after_ballots(last: usize) -> Cluster {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::SelfElect);
    let id = cluster.id(0);
    let run = Run { node: NodeId::of(2), incarnation: 1 };
    cluster.elector.tell_self_elected(id, (1..=last).map(ballot));
    cluster.elector.tell(run, id, ballot(last), EpochEvent::Ready);
    assert!(cluster.look().unseen.is_empty(), "the serving owner is recorded first");
    cluster
}

#[test]
fn successors_before_the_last_are_recorded_in_order_and_once() {
    let mut cluster = after_ballots(3);

    let unseen = cluster.look().unseen;
    assert_eq!(cluster.look().unseen, unseen, "it was not admitted yet");
    cluster.apply(Command::RecordUnseen(unseen.iter().rev().copied().collect()));
    cluster.apply(Command::RecordUnseen(unseen));

    assert_eq!(history(&cluster)[2..], [1, 2, 3].map(ballot));
    assert_eq!(cluster.partition(0).epoch, ballot(3));
    assert_eq!(cluster.look(), Decisions::default());
    assert!(cluster.elector.unseen.is_empty());
}

#[test]
fn successors_older_than_the_history_are_not_proposed() {
    let mut cluster = after_ballots(HISTORY_MAX + 4);
    let unseen = cluster.look().unseen;
    cluster.apply(Command::RecordUnseen(unseen));
    cluster.look();

    cluster.elector.tell_self_elected(cluster.id(0), (1..=4).map(ballot));

    assert!(cluster.look().unseen.is_empty());
    assert!(cluster.elector.unseen.is_empty());
    assert!(history(&cluster).into_iter().eq((5..=HISTORY_MAX + 4).map(ballot)));
    let mut with_loss = cluster.partition(0).clone();
    with_loss.history[0].epoch = Epoch::promise_of(1);
    with_loss.history[0].reason = Reason::LossAccepted;
    assert!(!with_loss.history_lacks(ballot(4)), "an accepted loss is never evicted");
}

#[test]
fn a_successor_is_not_recorded_under_the_election_that_replaces_it() {
    let mut cluster = Cluster::new(3, 3, 2, 1, Policy::SelfElect);
    let id = cluster.id(0);
    let expected_epoch = cluster.partition(0).epoch;
    let reason = Reason::OwnerGone;
    cluster.apply(Command::ElectOwner(ElectOwner { partition: id, expected_epoch, reason }));

    cluster.elector.tell_self_elected(id, [ballot(1)]);
    let early = cluster.apply(Command::RecordUnseen(vec![(id, ballot(1))]));
    assert_eq!(early, Done::Changed { partitions: 0 });
    assert!(cluster.look().unseen.is_empty());
    (1..=3).for_each(|node| cluster.promise(node, 0, (1, 9)));
    assert_eq!(cluster.look().record.len(), 1);

    assert_eq!(cluster.look().unseen, [(id, ballot(1))]);
}
