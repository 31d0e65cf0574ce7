//! Tests replicated partitions over real sockets and disks. Owners fail, move and are drained, and
//! every acknowledged record stays at its offset.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use palisade_engine::ShardIndex;
use palisade_engine::id::NodeId;
use palisade_sidecar::Timings;
use palisade_sidecar::client::DataClient;
use palisade_sidecar::types::{Duty, Kept, KeptBecause, Policy, Reason, Refusal, ReplicaFault};
use palisade_sidecar_metadata::state::{AlterStream, Command, Partition, PartitionId, View};
use palisade_sidecar_voter::member::MetadataRole;
use palisade_sidecar_voter::what_if::can_stop;
use tokio::time::Instant;

use crate::harness::cluster::{Cluster, append, append_retrying, read_all};
use crate::harness::{TIMEOUT, admit, timings, until};

/// Acknowledged records by offset.
#[derive(Default)]
struct Acknowledged(BTreeMap<u64, String>);

impl Acknowledged {
    async fn append(&mut self, client: &DataClient, stream: &str, count: usize) {
        for _ in 0..count {
            let record = format!("record {}", self.0.len());
            let offset = append_retrying(client, stream, 0, &record).await;
            assert!(self.0.insert(offset, record).is_none(), "one offset for two records");
        }
    }

    /// Checks that every acknowledged record is at its offset. An append whose response was lost
    /// may appear twice.
    async fn check(&self, client: &DataClient, stream: &str) {
        let found = read_all(client, stream, 0).await;
        for (offset, record) in &self.0 {
            let offset = usize::try_from(*offset).unwrap();
            assert_eq!(found.get(offset), Some(record), "at offset {offset}");
        }
    }
}

fn only(view: &View, stream: &str) -> (PartitionId, Partition) {
    let id = PartitionId { stream: view.stream_by_name(stream).unwrap().uuid, index: 0 };
    (id, view.partition(id).unwrap().clone())
}

async fn owned(voter: &MetadataRole, stream: &str) -> (PartitionId, Partition) {
    until("this voter knows the stream", || voter.view().stream_by_name(stream).is_some()).await;
    until("the partition has an owner", || only(&voter.view(), stream).1.owner().is_some()).await;
    only(&voter.view(), stream)
}

/// Returns a node's index in the cluster, which is the number in its name.
fn node_index(view: &Arc<View>, node: NodeId) -> usize {
    view.node(node).unwrap().name[1..].parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_fail_over_a_replica_serves_every_acknowledged_record() {
    let cluster = Cluster::formed(3).await;
    cluster.create_replicated("copies", 1, Policy::ServeSettled, (3, 2)).await;
    let client = cluster.client();
    let voter = cluster.voters.live().next().unwrap();
    let mut acknowledged = Acknowledged::default();
    acknowledged.append(&client, "copies", 20).await;
    let (_, before) = owned(voter, "copies").await;

    let old = before.owner().unwrap();
    cluster.nodes[node_index(&voter.view(), old)].stop().await.unwrap();
    let gone = Instant::now();
    acknowledged.append(&client, "copies", 1).await;
    println!("served again after {:?}", gone.elapsed());
    acknowledged.append(&client, "copies", 20).await;

    acknowledged.check(&client, "copies").await;
    let (_, after) = owned(voter, "copies").await;
    assert_ne!(after.owner(), Some(old));
    let election = after.history.back().unwrap();
    assert_eq!(election.reason, Reason::OwnerGone);
    assert!(election.evidence.ends_with("set of 3, quorum 2"), "{}", election.evidence);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_is_moved_and_its_node_drained_while_records_flow() {
    let cluster = Cluster::formed(3).await;
    cluster.create_replicated("copies", 1, Policy::ServeSettled, (3, 2)).await;
    let client = cluster.client();
    let voter = cluster.voters.live().next().unwrap();
    let mut acknowledged = Acknowledged::default();
    acknowledged.append(&client, "copies", 10).await;
    let (partition, found) = owned(voter, "copies").await;
    let mut replicas = found.descriptor.replica_set.iter().map(|(node, _)| *node);
    let to = replicas.rfind(|node| Some(*node) != found.owner()).unwrap();

    admit(voter, Command::HandOver { partition, expected_epoch: Some(found.epoch), to }).await;
    let moved = Instant::now();
    acknowledged.append(&client, "copies", 1).await;
    println!("moved within {:?}", moved.elapsed());
    acknowledged.append(&client, "copies", 10).await;
    let (_, found) = owned(voter, "copies").await;
    assert_eq!(found.owner(), Some(to));
    assert_eq!(found.history.back().unwrap().reason, Reason::Requested);

    let duty = Duty::Drained;
    admit(voter, Command::SetDuty { node: to, duty, expected_version: None }).await;
    until("the drained node owns nothing", || voter.view().owned_count(to) == 0).await;
    acknowledged.append(&client, "copies", 10).await;
    acknowledged.check(&client, "copies").await;
    assert_eq!(owned(voter, "copies").await.1.history.back().unwrap().reason, Reason::Drained);
    cluster.stop().await;
}

/// Returns the first record at or after `from`, waiting for it if necessary.
async fn read_next(client: &DataClient, from: u64) -> String {
    let read = client.read("copies", 0, from, 1, TIMEOUT).await.unwrap();
    let records = read.batches.iter().flat_map(|batch| batch.records());
    let mut records = records.filter(|(offset, _)| *offset >= from);
    String::from_utf8(records.next().unwrap().1.to_vec()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_replica_is_moved_and_a_lost_one_replaced_where_all_acknowledge() {
    let cluster = Cluster::formed(3).await;
    let client = cluster.client();
    let voter = cluster.voters.live().next().unwrap();
    let change = |partition, replicas| {
        admit(voter, Command::ChangeReplicas { partition, expected_epoch: None, replicas })
    };

    cluster.create_replicated("alone", 1, Policy::ServeSettled, (1, 1)).await;
    let mut alone = Acknowledged::default();
    alone.append(&client, "alone", 10).await;
    let (partition, found) = owned(voter, "alone").await;
    let to = voter.view().nodes().map(|node| node.id).find(|id| Some(*id) != found.owner());
    change(partition, vec![to.unwrap()]).await;
    let is_moved = || {
        let found = only(&voter.view(), "alone").1;
        found.owner() == to && found.descriptor.replica_set.len() == 1
    };
    until("the sole replica has moved", is_moved).await;
    alone.append(&client, "alone", 10).await;
    alone.check(&client, "alone").await;
    let old = cluster.nodes[node_index(&voter.view(), found.owner().unwrap())].engine().unwrap();
    let has_records = || old.partitions().iter().any(|copy| copy.segments > 0);
    until("the old replica has freed its disk space", || !has_records()).await;

    cluster.create_replicated("both", 1, Policy::ServeSettled, (2, 2)).await;
    let mut both = Acknowledged::default();
    both.append(&client, "both", 10).await;
    let (partition, found) = owned(voter, "both").await;
    let owner = found.owner().unwrap();
    let view = voter.view();
    let others = || view.nodes().map(|node| node.id).filter(|id| *id != owner);
    let lost = others().find(|id| found.has_replica(*id)).unwrap();
    let next = others().find(|id| !found.has_replica(*id)).unwrap();
    cluster.nodes[node_index(&view, lost)].stop().await.unwrap();
    change(partition, vec![owner, next]).await;
    both.append(&client, "both", 10).await;
    both.check(&client, "both").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_leaves_a_node_that_has_no_replica_any_more() {
    let cluster = Cluster::formed(3).await;
    cluster.create_replicated("copies", 1, Policy::ServeSettled, (2, 1)).await;
    let client = cluster.client();
    let voter = cluster.voters.live().next().unwrap();
    let mut acknowledged = Acknowledged::default();
    acknowledged.append(&client, "copies", 1).await;
    assert_eq!(read_next(&client, 0).await, "record 0");
    let (partition, found) = owned(voter, "copies").await;
    let old = found.owner().unwrap();

    let replicas = voter.view().nodes().map(|node| node.id).filter(|node| *node != old).collect();
    let expected_epoch = Some(found.epoch);
    admit(voter, Command::ChangeReplicas { partition, expected_epoch, replicas }).await;
    // Append through another client, so that the reader knows nothing of the change.
    acknowledged.append(&cluster.client(), "copies", 1).await;

    assert_eq!(read_next(&client, 1).await, "record 1");
    cluster.stop().await;
}

/// Returns the segment files of a node.
fn segments(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let found = entries.flat_map(|path| if path.is_dir() { segments(&path) } else { vec![path] });
    found.filter(|path| path.extension().is_some_and(|extension| extension == "segment")).collect()
}

/// One of three replicas is offline. The partition stays available, but no safety check may count
/// that replica.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offline_replica_is_not_counted() {
    let mut cluster = Cluster::formed(3).await;
    cluster.create_replicated("copies", 1, Policy::ServeSettled, (3, 2)).await;
    let client = cluster.client();
    let mut acknowledged = Acknowledged::default();
    acknowledged.append(&client, "copies", 10).await;
    let voter = cluster.voters.live().next().unwrap().clone();
    let owner = owned(&voter, "copies").await.1.owner().unwrap();
    let view = voter.view();
    let names = view.nodes().filter(|node| node.id != owner).map(|node| node.name.clone());
    let [offline, healthy] = names.collect::<Vec<_>>().try_into().unwrap();
    let may_stop = |name: &str| can_stop(&voter.view(), &voter.quorum_status(), name);
    until("all replicas are open", || may_stop(&healthy).is_ok()).await;

    let position = offline[1..].parse::<usize>().unwrap();
    let partitions = || cluster.nodes[position].engine().map(|it| it.partitions());
    let has_records = || partitions().iter().flatten().any(|it| it.watermarks.committed.0 >= 10);
    until("it has all records", has_records).await;
    cluster.nodes.remove(position).stop().await.unwrap();
    // A foreign checkpoint file in its directory keeps a replica offline.
    let segment = segments(&cluster.node_directory(position)).remove(0);
    std::fs::write(segment.with_file_name("checkpoint"), [0xff; 64 << 10]).unwrap();
    let node = cluster.start_node(position).await;
    cluster.nodes.insert(position, node);

    until("the replica is reported offline", || voter.quorum_status().failed_copies.count == 1)
        .await;
    let failed = voter.quorum_status().failed_copies.first.remove(0);
    assert_eq!((&*failed.partition, &failed.node), ("copies/0", &offline));
    assert_eq!(failed.fault, ReplicaFault::SetAside);
    let refused = may_stop(&healthy).unwrap_err();
    assert!(matches!(refused, Refusal::StopsPartitions { .. }), "{refused}");
    may_stop(&offline).unwrap();
    assert!(voter.examine().iter().any(|finding| finding.code == "copy_failed"));

    // The offline replica cannot take over either when the others are drained.
    for id in [voter.view().node_by_name(&healthy).unwrap().id, owner] {
        let duty = Duty::Drained;
        admit(&voter, Command::SetDuty { node: id, duty, expected_version: None }).await;
    }
    acknowledged.append(&client, "copies", 10).await;
    acknowledged.check(&client, "copies").await;
    let keeper = owned(&voter, "copies").await.1.owner().unwrap();
    let kept = voter.view().kept_by(voter.view().node(keeper).unwrap());
    let because = KeptBecause::CopyFailed { copy: offline, fault: ReplicaFault::SetAside };
    assert_eq!(kept, [Kept { partition: "copies/0".to_owned(), reason: because }]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owner_whose_open_segment_is_deleted_is_repaired_without_a_restart() {
    let cluster = Cluster::formed(3).await;
    cluster.create_replicated("copies", 1, Policy::ServeSettled, (3, 2)).await;
    let client = cluster.client();
    let voter = cluster.voters.live().next().unwrap();
    let mut acknowledged = Acknowledged::default();
    acknowledged.append(&client, "copies", 10).await;
    let owner = owned(voter, "copies").await.1.owner().unwrap();
    let position = node_index(&voter.view(), owner);
    let engine = cluster.nodes[position].engine().unwrap();
    let before = engine.partition(&engine.partitions()[0].id).unwrap();

    for segment in segments(&cluster.node_directory(position)) {
        std::fs::remove_file(segment).unwrap();
    }

    until("the replica is reopened", || before.is_closed()).await;
    acknowledged.append(&client, "copies", 10).await;
    until("it has all records", || engine.partitions()[0].watermarks.committed.0 >= 20).await;
    assert_eq!(engine.failed_copies(), []);
    acknowledged.check(&client, "copies").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn graceful_stop_releases_partitions_without_waiting_for_the_lease() {
    let lease = TIMEOUT * 2;
    let cluster = Cluster::formed_with(3, Timings { lease, ..timings() }).await;
    cluster.create_replicated("closed", 1, Policy::FailClosed, (3, 2)).await;
    let client = cluster.client();
    let voter = cluster.voters.live().next().unwrap();
    let mut acknowledged = Acknowledged::default();
    acknowledged.append(&client, "closed", 5).await;
    let (_, before) = owned(voter, "closed").await;
    let old = before.owner().unwrap();

    let report = cluster.nodes[node_index(&voter.view(), old)].stop().await.unwrap();
    assert_eq!(report.released, 1);
    let is_replaced = || only(&voter.view(), "closed").1.owner().is_some_and(|owner| owner != old);
    until("the partition has another owner", is_replaced).await;

    acknowledged.append(&client, "closed", 5).await;
    acknowledged.check(&client, "closed").await;
}

/// One shard's thread hangs. Its partitions fail over, and the node keeps its lease and its other
/// partitions.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_shard_does_not_block_the_other_shards() {
    let cluster = Cluster::formed(3).await;
    cluster.create_replicated("closed", 2, Policy::FailClosed, (3, 2)).await;
    let client = cluster.client();
    let voter = cluster.voters.live().next().unwrap();
    for index in 0..2 {
        append_retrying(&client, "closed", index, "before").await;
    }
    // Make the node with two shards the owner of both partitions.
    let node = voter.view().node_by_name("n1").unwrap().id;
    let stream = voter.view().stream_by_name("closed").unwrap().uuid;
    let owner = |index| voter.view().partition(PartitionId { stream, index }).unwrap().owner();
    for index in 0..2 {
        let partition = PartitionId { stream, index };
        admit(voter, Command::HandOver { partition, expected_epoch: None, to: node }).await;
        until("it is handed over", || owner(index) == Some(node)).await;
        append_retrying(&client, "closed", index, "before").await;
    }
    let engine = cluster.nodes[1].engine().unwrap();
    let copies = engine.partitions();
    let on = |shard| copies.iter().find(|copy| copy.shard == shard).unwrap().id.index.0;
    let healthy = on(ShardIndex(0));
    let stuck = on(ShardIndex(1));

    let (release, blocked) = std::sync::mpsc::channel::<()>();
    engine.spawn_on(ShardIndex(1), move || async move { _ = blocked.recv() }).unwrap();
    until("the stalled shard's partition has failed over", || {
        owner(stuck).is_some_and(|it| it != node)
    })
    .await;
    tokio::time::sleep(timings().lease * 2).await;

    append(&client, "closed", healthy, "after").await;
    assert_eq!(owner(healthy), Some(node));
    append_retrying(&client, "closed", stuck, "after").await;
    drop(release);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_a_successor_takes_over_and_is_recorded_when_it_is_back() {
    let mut cluster = Cluster::formed(3).await;
    cluster.create_replicated("elects", 1, Policy::SelfElect, (3, 2)).await;
    let client = cluster.client();
    let mut acknowledged = Acknowledged::default();
    acknowledged.append(&client, "elects", 20).await;
    let (_, before) = owned(cluster.voters.voter(2), "elects").await;
    let old = before.owner().unwrap();

    cluster.stop_voter(0).await;
    cluster.stop_voter(1).await;
    let last = cluster.voters.voter(2).clone();
    until("the majority is lost", || !last.quorum_status().majority.held).await;
    cluster.nodes[node_index(&last.view(), old)].stop().await.unwrap();
    let gone = Instant::now();
    acknowledged.append(&client, "elects", 1).await;
    println!("served again after {:?}", gone.elapsed());
    acknowledged.append(&client, "elects", 20).await;
    acknowledged.check(&client, "elects").await;
    assert_eq!(only(&last.view(), "elects").1.epoch, before.epoch, "no majority could record it");

    cluster.start_voter(0).await;
    cluster.start_voter(1).await;
    until("another epoch is recorded", || only(&last.view(), "elects").1.epoch > before.epoch)
        .await;
    let (_, after) = owned(&last, "elects").await;
    assert_ne!(after.owner(), Some(old));
    assert_eq!(after.epoch.term(), before.epoch.term(), "it is the successor's own epoch");
    let election = after.history.back().unwrap();
    assert_eq!((&election.reason, election.epoch), (&Reason::SelfElected, after.epoch));
    assert!(election.evidence.contains("elected itself"), "{}", election.evidence);
    acknowledged.append(&client, "elects", 20).await;
    acknowledged.check(&client, "elects").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_a_stalled_owner_is_replaced() {
    let mut cluster = Cluster::formed(3).await;
    cluster.create_replicated("elects", 2, Policy::SelfElect, (3, 2)).await;
    let client = cluster.client();
    let last = cluster.voters.voter(2).clone();
    // This node has two shards, and answers its successors' probes on the first.
    let engine = cluster.nodes[1].engine().unwrap().clone();
    until("the node has both replicas", || engine.partitions().len() == 2).await;
    let id = engine.partitions().iter().find(|it| it.shard == ShardIndex(1)).unwrap().id;
    let (first, _) = owned(&last, "elects").await;
    let index = id.index.0;
    let to = last.view().node_by_name("n1").unwrap().id;
    append_retrying(&client, "elects", index, "before").await;
    let partition = PartitionId { index, ..first };
    admit(&last, Command::HandOver { partition, expected_epoch: None, to }).await;
    until("it is handed over", || engine.partition(&id).unwrap().epoch().is_some()).await;
    let before = append_retrying(&client, "elects", index, "before").await;
    cluster.stop_voter(0).await;
    cluster.stop_voter(1).await;
    until("the majority is lost", || !last.quorum_status().majority.held).await;

    let (release, blocked) = std::sync::mpsc::channel::<()>();
    engine.spawn_on(ShardIndex(1), move || async move { _ = blocked.recv() }).unwrap();

    let owns = |node: usize| {
        cluster.nodes[node].engine().unwrap().partition(&id).unwrap().epoch().is_some()
    };
    until("a successor has taken over", || owns(0) || owns(2)).await;
    assert!(append_retrying(&client, "elects", index, "after").await > before);
    drop(release);
    cluster.stop().await;
}

async fn retain_bytes(voter: &MetadataRole, stream: &str, bytes: u64) {
    let alter = AlterStream {
        stream: only(&voter.view(), stream).0.stream,
        expected_version: None,
        policy: None,
        segment_bytes: None,
        retention_bytes: Some(bytes),
        retention_ms: None,
    };
    admit(voter, Command::AlterStream(alter)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn successor_deletes_only_by_the_current_retention_limit() {
    let mut cluster = Cluster::formed(3).await;
    cluster.create_replicated("elects", 1, Policy::SelfElect, (3, 2)).await;
    let client = cluster.client();
    let last = cluster.voters.voter(2).clone();
    let (partition, first) = owned(&last, "elects").await;
    // The followers store the limit with their next promise, and are not told that it is lifted.
    retain_bytes(&last, "elects", 1).await;
    let to = last.view().nodes().map(|it| it.id).find(|it| Some(*it) != first.owner()).unwrap();
    admit(&last, Command::HandOver { partition, expected_epoch: None, to }).await;
    until("it is handed over", || only(&last.view(), "elects").1.owner() == Some(to)).await;
    let mut acknowledged = Acknowledged::default();
    acknowledged.append(&client, "elects", 5).await;
    retain_bytes(&last, "elects", 0).await;
    cluster.stop_voter(0).await;
    cluster.stop_voter(1).await;
    until("the majority is lost", || !last.quorum_status().majority.held).await;
    let old = node_index(&last.view(), to);
    cluster.nodes[old].stop().await.unwrap();
    acknowledged.append(&client, "elects", 5).await;
    let mut engines = (0..3).filter(|it| *it != old).map(|it| cluster.nodes[it].engine().unwrap());
    let successor = engines.find_map(|it| it.partition(&it.owned("elects").first()?.0)).unwrap();
    for _ in 0..2 {
        successor.roll().await.unwrap();
        acknowledged.append(&client, "elects", 5).await;
    }

    let applied = successor.apply_retention().await;

    assert_eq!(successor.watermarks().log_start.0, 0, "{applied:?}");
    acknowledged.check(&client, "elects").await;

    cluster.start_voter(0).await;
    cluster.start_voter(1).await;
    until("the majority is back", || last.quorum_status().majority.held).await;
    retain_bytes(&last, "elects", 1).await;
    until("retention has resumed", || successor.watermarks().log_start.0 > 0).await;
}
