//! Tests how the nodes' reports affect replica states, `doctor` and `can-stop`.

use std::sync::Arc;

use palisade_engine::Epoch;
use palisade_engine::id::{NodeId, StorageId};
use palisade_sidecar_metadata::state::{
    Command, CopiesTold, CreateStream, DirectoryHistory, OperationId, Outcome, PartitionId, Policy,
    Proposal, Refusal, RegisterNode, StreamKind, StreamSettings, View, Won,
};
use palisade_sidecar_metadata::status::ReplicaState;
use palisade_sidecar_metadata::wire::session::MetadataPoint;
use palisade_sidecar_metadata::wire::session::health::{HealthReport, PartitionLag, PeerLag};
use uuid::Uuid;

use super::findings::examine;
use super::{ClusterHealth, HealthBoard};
use crate::what_if::may_stop_node;

const ADDRESS: &str = "127.0.0.1:1";

fn apply(view: &mut View, command: Command) {
    let proposal = Proposal { operation: OperationId::random(), command };
    let outcome = view.apply(view.index + 1, &[proposal]).remove(0);
    assert!(matches!(outcome, Outcome::Done(_)), "{outcome:?}");
}

fn registration(node: NodeId, rack: &str) -> RegisterNode {
    RegisterNode {
        name: format!("n{}", node.get()),
        rack: rack.to_owned(),
        incarnation: 1,
        storage: StorageId(node.get().into()),
        data_address: ADDRESS.to_owned(),
        admin_address: "127.0.0.1:2".to_owned(),
        known_as: None,
    }
}

fn add_node(view: &mut View, rack: &str) {
    let node = NodeId::of(u32::try_from(view.nodes().count()).unwrap() + 1);
    apply(view, Command::RegisterNode(registration(node, rack)));
    let opened = CopiesTold { node, incarnation: 1, failed: Vec::new(), well: Vec::new() };
    apply(view, Command::NoteCopies(vec![opened]));
}

/// Builds one node for each of `racks`, and a stream `s` with three replicas whose first partition
/// n1 owns.
fn cluster(racks: &[&str], partitions: u32) -> (View, PartitionId) {
    let mut view = View::default();
    let voters = vec![("v1".to_owned(), StorageId(99))];
    apply(&mut view, Command::FormCluster { cluster: Uuid::from_u128(99), voters });
    racks.iter().for_each(|rack| add_node(&mut view, rack));
    let create = CreateStream {
        name: "s".to_owned(),
        kind: StreamKind::Log,
        partitions,
        replicas: 3,
        ack_quorum: 2,
        policy: Policy::ServeSettled,
        settings: StreamSettings::default(),
    };
    apply(&mut view, Command::CreateStream(create));
    let partition = view.partitions().next().unwrap().0;
    let epoch = Epoch::named(1, NodeId::of(1));
    let evidence = "told".to_owned();
    let won = Won { partition, epoch, incarnation: 1, start: None, evidence };
    apply(&mut view, Command::RecordOwners(vec![won]));
    (view, partition)
}

/// Builds three nodes and one partition. `change` edits the healthy reports of n1, n2 and n3.
fn reported(change: impl FnOnce(&mut Vec<HealthReport>, PartitionId)) -> ClusterHealth {
    let (view, id) = cluster(&[""; 3], 1);
    let applied = MetadataPoint { lineage: view.lineage, index: view.index };
    let healthy = HealthReport { applied, data_address: ADDRESS.to_owned(), ..Default::default() };
    let mut reports = vec![healthy; 3];
    change(&mut reports, id);
    let mut health = ClusterHealth::new(Arc::new(view));
    for (node, report) in (1..).zip(reports) {
        health.note_report(NodeId::of(node), Arc::new(report));
    }
    health
}

/// Builds the owner's report that n3 is behind.
fn behind(partition: PartitionId, lag_ms: u64) -> PeerLag {
    let lag = PartitionLag { partition, is_reached: true, lag_records: Some(70), lag_ms };
    PeerLag { node: NodeId::of(3), replicas: 1, lag_records: 70, lag_ms, listed: vec![lag] }
}

fn states(health: &ClusterHealth) -> Vec<ReplicaState> {
    let (id, _, partition) = health.view().partitions().next().unwrap();
    health.replicas(id, partition).iter().map(|replica| replica.state).collect()
}

fn codes(health: &ClusterHealth) -> Vec<String> {
    examine(health).into_iter().map(|finding| finding.code).collect()
}

/// Returns the code and the reason with which `can-stop` refuses a node.
fn objection(health: &ClusterHealth, name: &str) -> Option<(&'static str, String)> {
    let objection = may_stop_node(health, name).err()?;
    Some((Refusal::code(&objection.refusal), objection.to_string()))
}

#[test]
fn healthy_cluster_has_no_finding_and_any_node_can_stop() {
    let health = reported(|_, _| {});

    assert_eq!(states(&health), [ReplicaState::InSync; 3]);
    assert_eq!((examine(&health), health.under_replicated()), (vec![], 0));
    assert_eq!(["n1", "n2", "n3"].map(|name| objection(&health, name)), [None, None, None]);
}

#[test]
fn replica_that_is_behind_is_not_counted_on() {
    let health = reported(|reports, id| reports[0].lagging.push(behind(id, 9_500)));

    assert_eq!(codes(&health), ["replicas_behind", "under_replicated"]);
    for name in ["n1", "n2"] {
        let (code, reason) = objection(&health, name).unwrap();
        assert_eq!(code, "stops_partitions");
        assert!(reason.contains("n3 (behind: 70 records, 9.5 s)"), "{reason}");
    }
    assert_eq!(objection(&health, "n3"), None);
}

#[test]
fn short_lag_blocks_a_stop_but_is_not_a_finding() {
    let health = reported(|reports, id| reports[0].lagging.push(behind(id, 2_500)));

    assert_eq!(examine(&health), []);
    assert_eq!(objection(&health, "n2").unwrap().0, "stops_partitions");
}

#[test]
fn replica_on_a_stalled_disk_is_not_counted_on() {
    let health = reported(|reports, _| reports[2].disk_stalled_ms = Some(20_000));

    assert_eq!(health.under_replicated(), 1);
    assert!(objection(&health, "n2").unwrap().1.contains("n3 (disk stalled)"));
    assert_eq!(objection(&health, "n3"), None);
}

#[test]
fn can_stop_refuses_when_it_cannot_know() {
    let missing = reported(|reports, _| reports.truncate(2));
    let outdated = reported(|reports, _| reports[0].applied = MetadataPoint::default());
    let unlisted = reported(|reports, id| {
        reports[0].lagging.push(PeerLag { listed: Vec::new(), ..behind(id, 9_000) });
    });

    for health in [&missing, &outdated, &unlisted] {
        assert_eq!(objection(health, "n2").unwrap().0, "cannot_know");
    }
    assert_eq!(
        (codes(&unlisted), unlisted.under_replicated()),
        (vec!["replicas_behind".into()], 1)
    );
}

#[test]
fn node_whose_reports_have_stopped_is_a_finding() {
    let mut health = reported(|reports, _| reports.truncate(2));

    health.note_unreported(NodeId::of(3));

    assert_eq!(codes(&health), ["node_unreported"]);
}

#[test]
fn waiting_node_is_a_finding_that_names_the_remedy() {
    let (mut view, _) = cluster(&[""; 3], 12);
    let key = "admission".to_owned();
    apply(
        &mut view,
        Command::SetConfig { key, value: "manual".to_owned(), expected_version: None },
    );
    add_node(&mut view, "");
    let mut health = ClusterHealth::new(Arc::new(view));

    health.note_unreported(NodeId::of(4));

    assert_eq!(codes(&health), ["node_waiting"]);
    assert!(examine(&health)[0].advice.contains("palisade node admit n4"));
}

#[test]
fn gone_node_and_its_partitions_are_findings() {
    let (mut view, _) = cluster(&[""; 3], 12);

    apply(&mut view, Command::NodeGone { node: NodeId::of(3), incarnation: 1 });

    let health = ClusterHealth::new(Arc::new(view));
    assert_eq!(codes(&health), ["node_gone", "under_replicated"]);
    assert_eq!(health.under_replicated(), 12);
}

#[test]
fn accepted_loss_is_a_finding() {
    let (mut view, partition) = cluster(&[""; 3], 1);
    for node in [1, 2].map(NodeId::of) {
        apply(&mut view, Command::NodeGone { node, incarnation: 1 });
    }
    let expected_epoch = view.partition(partition).unwrap().epoch;

    apply(&mut view, Command::AcceptLoss { partition, expected_epoch, replica: NodeId::of(3) });

    assert!(codes(&ClusterHealth::new(Arc::new(view))).contains(&"loss_accepted".to_owned()));
}

#[test]
fn new_node_without_its_share_is_named() {
    let (mut view, _) = cluster(&[""; 3], 12);

    add_node(&mut view, "");

    let [found] = examine(&ClusterHealth::new(Arc::new(view))).try_into().unwrap();
    assert_eq!(found.what, "node n4 has 0 of 36 replicas; its share is 9");
    assert!(found.advice.contains("palisade rebalance"));
}

#[test]
fn nodes_of_a_large_rack_are_not_named_for_having_fewer_replicas() {
    let (view, _) = cluster(&["a", "b", "c", "c", "c", "c", "c", "c", "c", "c"], 240);

    assert_eq!(examine(&ClusterHealth::new(Arc::new(view))), []);
}

#[tokio::test(start_paused = true)]
async fn node_that_has_never_reported_is_silent_since_its_registration() {
    let (mut view, _) = cluster(&["", "", ""], 1);
    let board = HealthBoard::default();

    for node in [4, 5].map(NodeId::of) {
        let register = registration(node, "");
        let history = DirectoryHistory::new(register.storage, 1);
        let command = Command::StartNode { node: register, history, host: Some(String::new()) };
        assert!(matches!(view.apply_next(command), Outcome::Done(_)));
        board.expect_reports(&view);
        tokio::time::advance(std::time::Duration::from_secs(10)).await;
    }

    assert_eq!(
        Vec::from_iter(view.nodes().map(|it| board.silence(it).as_secs())),
        [0, 0, 0, 20, 10]
    );
}

#[test]
fn tolerance_names_the_replica_that_lowers_it() {
    let of = |health: ClusterHealth| health.tolerances(health.view().streams()).remove(0);

    let whole = of(reported(|_, _| {}));
    let lagging = of(reported(|reports, id| reports[0].lagging.push(behind(id, 9_000))));

    assert_eq!((whole.nodes, whole.not_in_sync), (1, Vec::new()));
    assert_eq!((lagging.nodes, lagging.not_in_sync), (0, vec!["n3".to_owned()]));
}
