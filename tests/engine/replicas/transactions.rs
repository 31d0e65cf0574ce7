//! Transactions in a replicated partition. The tests act as the writers and as their coordinator.

mod full_disks;
mod random_histories;

use std::path::Path;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use palisade_engine::cluster::ReplicaSet;
use palisade_engine::error::{AppendError, ReadError};
use palisade_engine::id::Position;
use palisade_engine::transactions::Decision::{Abort, Commit};
use palisade_engine::transactions::{Decision, TransactionId};
use palisade_engine::{
    AppendOptions, Isolation, Offset, Partition, Producer, Record, RecordBatch, Sequences,
};
use palisade_tests::Cluster;
use palisade_tests::keyed_log::compacted;

const ALL: [usize; 3] = [0, 1, 2];
/// Time for three rounds of the owner's compaction.
const SETTLE: Duration = Duration::from_secs(35);
/// The role bytes of an abort and of an abort list. Source: `docs/FORMAT.md`.
const ABORT_ROLE: u8 = 3;
const LIST_ROLE: u8 = 4;

const fn id(producer: u64, number: u32) -> TransactionId {
    TransactionId::new(producer, number)
}

/// Returns a record whose key is the first two letters of its value.
fn keyed(value: &str) -> RecordBatch {
    let mut builder = RecordBatch::builder();
    let record = Record::new(value.as_bytes()).with_key(&value.as_bytes()[..2]);
    builder.push_record(&record).expect("it is small");
    builder.finish()
}

/// Takes a ticket, and returns the handle for one transaction.
async fn writer(owner: &Partition, id: TransactionId) -> Result<Partition, AppendError> {
    Ok(owner.ticket().await?.for_transaction(id.number).with_sequences(Sequences::CountRecords))
}

/// Submits a record immediately. Each one has a higher producer epoch, so none is a duplicate.
fn submit(
    writer: &Partition,
    id: TransactionId,
    value: &str,
) -> impl Future<Output = Result<Offset, AppendError>> + use<> {
    thread_local!(static EPOCH: std::cell::Cell<u32> = const { std::cell::Cell::new(0) });
    EPOCH.set(EPOCH.get() + 1);
    let producer = Producer { id: id.producer, epoch: EPOCH.get(), sequence: 0 };
    let appended = writer.append(keyed(value), AppendOptions { producer, ..Default::default() });
    async { Ok(appended.await?.base_offset) }
}

/// Repeats a request while the owner is still reading its transactions.
async fn when_ready<T>(cluster: &Cluster, request: impl AsyncFn() -> Result<T, AppendError>) -> T {
    loop {
        match request().await {
            Err(AppendError::NotReady { retry_after } | AppendError::Busy { retry_after }) => {
                cluster.sleep(retry_after).await;
            }
            answer => return answer.expect("an ack quorum is up"),
        }
    }
}

async fn write(cluster: &Cluster, owner: usize, id: TransactionId, value: &str) -> Offset {
    let owner = cluster.replica(owner);
    when_ready(cluster, async || submit(&writer(&owner, id).await?, id, value).await).await
}

async fn end(cluster: &Cluster, owner: usize, id: TransactionId, decision: Decision) {
    when_ready(cluster, async || cluster.replica(owner).end_transaction(id, decision).await).await;
}

async fn run(cluster: &Cluster, owner: usize, id: TransactionId, value: &str, decision: Decision) {
    write(cluster, owner, id, value).await;
    end(cluster, owner, id, decision).await;
}

/// Aborts enough transactions for one list, with producers that no other test step uses.
async fn abort_many(cluster: &Cluster, owner: usize, first_number: u32) {
    for number in first_number..first_number + 14 {
        join_all((100..140).map(|it| run(cluster, owner, id(it, number), "00 many", Abort))).await;
    }
}

async fn append(owner: &Partition, value: &str) -> Offset {
    let appended = owner.append(keyed(value), AppendOptions::default()).await;
    appended.expect("an ack quorum is up").base_offset
}

/// Returns the records from the log start on, and the offset at which the read has ended.
async fn read(replica: &Partition) -> Result<(Vec<(Offset, String)>, Offset), ReadError> {
    let mut records = replica.reader(replica.watermarks().log_start).into_records();
    let mut found = Vec::new();
    while let Some(record) = records.next().await.transpose()? {
        found.push((record.offset(), String::from_utf8_lossy(record.value()).into_owned()));
    }
    Ok((found, records.next_offset()))
}

async fn values(replica: &Partition) -> Vec<String> {
    let (records, _) = read(replica).await.expect("the log is readable");
    records.into_iter().map(|(_, value)| value).collect()
}

/// Waits until all replicas have the owner's log, and checks what their readers find.
async fn check_all(cluster: &Cluster, owner: usize, expected: &[&str]) {
    cluster.committed_on(&ALL, cluster.replica(owner).watermarks().log_end.0).await;
    for node in ALL {
        assert_eq!(values(&cluster.replica(node)).await, expected, "on node {node}");
    }
}

fn start(cluster: &Cluster, node: usize) {
    cluster.start(node);
}

/// Damages the header of one batch with this role in a node's segments: the last but `skipped`.
/// Returns whether there is one.
fn damage(cluster: &Cluster, node: usize, role: u8, skipped: usize) -> bool {
    let storage = cluster.storage(node);
    let mut places = Vec::new();
    for path in storage.files(Path::new("/data/streams")) {
        let bytes = storage.read_file(&path).expect("the file exists");
        let headers = bytes.windows(80).enumerate();
        let found = headers.filter(|(_, it)| it[78] == role && it.starts_with(b"PBAT"));
        places.extend(found.map(|(at, _)| (path.clone(), Position(at as u64 + 48))));
    }
    let Some((path, position)) = places.iter().rev().nth(skipped) else { return false };
    storage.corrupt(path, *position, b"lost").expect("the file exists");
    true
}

/// Runs a test on logs in files and on logs in packs. Node 0 is the owner.
fn on_both_layouts(seed: u64, test: impl Fn(&Cluster, &ReplicaSet)) {
    for cluster in [Cluster::new(seed, 3), Cluster::packed(seed, 3)] {
        test(&cluster, &elect_first(&cluster));
    }
}

fn elect_first(cluster: &Cluster) -> ReplicaSet {
    let set = cluster.set(&ALL, 2);
    cluster.run(cluster.elect_and_wait(0, &set));
    set
}

#[test]
fn followers_end_their_reads_at_the_stable_offset() {
    on_both_layouts(1, |cluster, _| {
        cluster.run(async {
            run(cluster, 0, id(1, 1), "aborted", Abort).await;
            run(cluster, 0, id(1, 2), "tea", Commit).await;
            write(cluster, 0, id(1, 3), "milk").await;
            let behind = append(&cluster.replica(0), "behind").await;
            check_all(cluster, 0, &["tea"]).await;
            let follower = cluster.replica(2);
            assert_eq!(follower.open_transactions().await.unwrap()[0].id, id(1, 3));
            assert_eq!(cluster.engine(2).held_back_partitions().len(), 1);

            let (waited, ()) =
                tokio::join!(follower.wait_for(behind), end(cluster, 0, id(1, 3), Commit));

            waited.unwrap();
            check_all(cluster, 0, &["tea", "milk", "behind"]).await;
        });
    });
}

#[test]
fn open_transaction_continues_on_the_next_owner_with_a_new_ticket() {
    on_both_layouts(2, |cluster, set| {
        let stale = cluster.run(async {
            write(cluster, 0, id(1, 1), "tea").await;
            write(cluster, 0, id(2, 1), "aborted").await;
            writer(&cluster.replica(0), id(2, 1)).await.unwrap()
        });
        cluster.lose_power(1);
        start(cluster, 1);

        cluster.run(async {
            cluster.elect_and_wait(1, set).await;
            assert!(cluster.replica(0).ticket().await.is_err());
            write(cluster, 1, id(1, 1), "milk").await;
            end(cluster, 1, id(2, 1), Abort).await;
            check_all(cluster, 1, &[]).await;
            end(cluster, 1, id(1, 1), Commit).await;
            cluster.elect_and_wait(0, set).await;

            let late = submit(&stale, id(2, 1), "late").await;

            assert!(matches!(late, Err(AppendError::Fenced { .. })), "{late:?}");
            check_all(cluster, 0, &["tea", "milk"]).await;
        });
    });
}

#[test]
fn handle_of_an_earlier_epoch_gets_no_ticket() {
    let cluster = Cluster::new(3, 3);
    let set = elect_first(&cluster);
    cluster.run(async {
        let owner = cluster.replica(0);
        let earlier = owner.clone().in_epoch(owner.epoch().unwrap());
        earlier.ticket().await.unwrap();

        cluster.elect_and_wait(0, &set).await;

        assert!(matches!(earlier.ticket().await, Err(AppendError::Fenced { .. })));
    });
}

#[test]
fn end_releases_no_reader_before_it_is_committed() {
    let cluster = Cluster::new(12, 3);
    elect_first(&cluster);
    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&ALL, 3)).await;
        write(&cluster, 0, id(1, 1), "tea").await;
        cluster.committed_on(&ALL, 1).await;
        cluster.isolate(2, true);

        assert!(cluster.replica(0).end_transaction(id(1, 1), Commit).now_or_never().is_none());
        cluster.sleep(Duration::from_millis(100)).await;

        assert_eq!(cluster.replica(1).watermarks().durable, Offset(2));
        assert_eq!([0, 1].map(|node| cluster.replica(node).stable_offset()), [Offset(0); 2]);
        cluster.isolate(2, false);
        check_all(&cluster, 0, &["tea"]).await;
    });
}

#[test]
fn truncated_end_reopens_its_transaction() {
    for restarts in [false, true] {
        on_both_layouts(4, |cluster, set| {
            cluster.run(async {
                write(cluster, 0, id(1, 1), "coffee").await;
                cluster.committed_on(&ALL, 1).await;
                cluster.isolate(0, true);
                let old = cluster.replica(0);
                assert!(old.end_transaction(id(1, 1), Commit).now_or_never().is_none());
                cluster.until(|| old.watermarks().durable == Offset(2)).await;
                assert_eq!(old.stable_offset(), Offset(0));
            });
            if restarts {
                cluster.kill(0);
                start(cluster, 0);
            }

            cluster.run(async {
                let epoch = cluster.elect(1, set, &[1, 2]).await.unwrap().epoch;
                cluster.ready(1, epoch).await;
                append(&cluster.replica(1), "behind").await;
                cluster.isolate(0, false);

                check_all(cluster, 1, &[]).await;
                assert_eq!(cluster.replica(0).open_transactions().await.unwrap().len(), 1);
                end(cluster, 1, id(1, 1), Abort).await;
                check_all(cluster, 1, &["behind"]).await;
            });
        });
    }
}

/// The old owner's row has covered offsets that then get the batches of a transaction.
#[test]
fn transaction_in_the_place_of_truncated_records_is_found_after_a_restart() {
    on_both_layouts(5, |cluster, set| {
        cluster.run(async {
            cluster.isolate(0, true);
            let old = cluster.replica(0);
            (0..10).for_each(|_| drop(old.append(keyed("lost"), AppendOptions::default())));
            cluster.until(|| old.watermarks().durable == Offset(10)).await;
            old.ticket().await.unwrap();
            let epoch = cluster.elect(1, set, &[1, 2]).await.unwrap().epoch;
            cluster.ready(1, epoch).await;
            run(cluster, 1, id(1, 1), "aborted", Abort).await;
            cluster.isolate(0, false);
            cluster.committed_on(&ALL, 2).await;
        });

        cluster.lose_power(0);
        start(cluster, 0);

        cluster.run(async {
            cluster.elect_and_wait(0, set).await;
            check_all(cluster, 0, &[]).await;
        });
    });
}

#[test]
fn follower_that_is_reset_into_transactions_hides_the_aborted_one() {
    on_both_layouts(6, |cluster, set| {
        cluster.run(async {
            write(cluster, 0, id(3, 1), "trimmed with its end").await;
            cluster.committed_on(&ALL, 1).await;
        });
        cluster.kill(2);
        cluster.run(async {
            end(cluster, 0, id(3, 1), Commit).await;
            write(cluster, 0, id(1, 1), "coffee").await;
            write(cluster, 0, id(2, 1), "tea").await;
            let start = write(cluster, 0, id(1, 1), "sugar").await;
            write(cluster, 0, id(2, 1), "milk").await;
            end(cluster, 0, id(1, 1), Abort).await;
            end(cluster, 0, id(2, 1), Commit).await;
            cluster.replica(0).trim(start).await.unwrap();
        });
        // After a restart, the tail cache cannot supply the trimmed batches.
        cluster.kill(0);
        start(cluster, 0);
        start(cluster, 2);

        cluster.run(async {
            cluster.elect_and_wait(0, set).await;
            check_all(cluster, 0, &["milk"]).await;
            cluster.elect_and_wait(2, set).await;
            check_all(cluster, 2, &["milk"]).await;
        });
    });
}

#[test]
fn ends_outlast_compaction_until_an_absent_member_has_seen_them() {
    on_both_layouts(7, |cluster, set| {
        cluster.run(async {
            cluster.replica(0).set(compacted(Duration::ZERO)).await.unwrap();
            append(&cluster.replica(0), "k1 old").await;
            write(cluster, 0, id(1, 1), "k1 aborted").await;
            write(cluster, 0, id(2, 1), "k2 tea").await;
            cluster.committed_on(&ALL, 3).await;
        });
        cluster.kill(2);
        cluster.run(async {
            end(cluster, 0, id(1, 1), Abort).await;
            end(cluster, 0, id(2, 1), Commit).await;
            cluster.replica(0).compact().await.unwrap();
            cluster.sleep(SETTLE).await;
        });

        start(cluster, 2);

        cluster.run(async {
            cluster.elect_and_wait(0, set).await;
            check_all(cluster, 0, &["k1 old", "k2 tea"]).await;
            cluster.sleep(2 * SETTLE).await;
            for node in ALL {
                let raw = cluster.replica(node).with_isolation(Isolation::Raw);
                assert_eq!(raw.compaction().await.unwrap().purged, Offset(5));
                assert_eq!(values(&raw).await, ["k1 old", "k2 tea"]);
            }
        });
    });
}

#[test]
fn every_replica_reads_old_aborts_from_the_lists() {
    on_both_layouts(8, |cluster, set| {
        cluster.kill(2);
        cluster.run(async {
            run(cluster, 0, id(1, 1), "tea", Commit).await;
            abort_many(cluster, 0, 1).await;
        });
        cluster.lose_power(1);
        start(cluster, 1);
        start(cluster, 2);

        cluster.run(async {
            cluster.elect_and_wait(1, set).await;
            abort_many(cluster, 1, 100).await;
            run(cluster, 1, id(1, 2), "milk", Commit).await;
            check_all(cluster, 1, &["tea", "milk"]).await;
        });
    });
}

/// Reads a replica until its damage is repaired. No attempt may find other values.
async fn read_until_repaired(cluster: &Cluster, node: usize, expected: &[&str]) {
    loop {
        match read(&cluster.replica(node)).await {
            Ok((records, _)) => {
                let found = Vec::from_iter(records.iter().map(|(_, value)| value.as_str()));
                assert!(expected.starts_with(&found), "{found:?}");
                if found == expected {
                    return;
                }
            }
            Err(error) => assert!(matches!(error, ReadError::Corrupt { .. }), "{error}"),
        }
        cluster.sleep(Duration::from_millis(100)).await;
    }
}

#[test]
fn damaged_end_that_the_row_does_not_cover_is_replayed_after_its_repair() {
    for owner in [0, 2] {
        let cluster = Cluster::new(9, 3);
        let set = elect_first(&cluster);
        cluster.run(async {
            run(&cluster, 0, id(1, 1), "tea", Commit).await;
            // The checkpoints of the log's start must not cover the abort.
            cluster.sleep(Duration::from_secs(5)).await;
            run(&cluster, 0, id(1, 2), "aborted", Abort).await;
            cluster.committed_on(&ALL, 4).await;
            run(&cluster, 0, id(1, 3), "milk", Commit).await;
            cluster.committed_on(&ALL, 6).await;
        });
        cluster.kill(2);
        assert!(damage(&cluster, 2, ABORT_ROLE, 0));
        start(&cluster, 2);

        cluster.run(async {
            cluster.elect_and_wait(owner, &set).await;
            read_until_repaired(&cluster, 2, &["tea", "milk"]).await;
            run(&cluster, owner, id(1, 4), "honey", Commit).await;
            check_all(&cluster, owner, &["tea", "milk", "honey"]).await;
        });
    }
}

#[test]
fn damaged_list_is_repaired() {
    let cluster = Cluster::new(10, 3);
    let set = elect_first(&cluster);
    cluster.run(async {
        abort_many(&cluster, 0, 1).await;
        run(&cluster, 0, id(1, 1), "tea", Commit).await;
        check_all(&cluster, 0, &["tea"]).await;
        cluster.engine(2).close().await.unwrap();
    });
    cluster.kill(2);
    assert!(damage(&cluster, 2, LIST_ROLE, 0));
    start(&cluster, 2);

    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        read_until_repaired(&cluster, 2, &["tea"]).await;
    });
}

#[test]
fn unclean_election_that_loses_an_end_leaves_its_transaction_open_everywhere() {
    for restarts in [false, true] {
        on_both_layouts(11, |cluster, set| {
            cluster.run(async {
                run(cluster, 0, id(1, 1), "aborted", Abort).await;
                run(cluster, 0, id(1, 2), "tea", Commit).await;
                write(cluster, 0, id(1, 3), "torn").await;
                cluster.committed_on(&ALL, 5).await;
                cluster.isolate(2, true);
                end(cluster, 0, id(1, 3), Commit).await;
                run(cluster, 0, id(1, 4), "lost", Abort).await;
                cluster.committed_on(&[0, 1], 8).await;
                cluster.start_from(2, true);
                cluster.elect(2, set, &ALL).await.unwrap();
                cluster.isolate(2, false);
                let has_followed = |node| cluster.replica(node).watermarks().log_end == Offset(5);
                cluster.until(|| ALL.into_iter().all(has_followed)).await;
                // No request has to start the replay.
                let is_stable = |node| cluster.replica(node).stable_offset() == Offset(4);
                cluster.until(|| ALL.into_iter().all(is_stable)).await;
                run(cluster, 2, id(2, 1), "milk", Commit).await;
                run(cluster, 2, id(2, 2), "aborted", Abort).await;
                cluster.committed_on(&ALL, 9).await;
            });
            if restarts {
                cluster.lose_power(0);
                start(cluster, 0);
            }

            cluster.run(async {
                cluster.elect_and_wait(0, set).await;
                check_all(cluster, 0, &["tea"]).await;
                let open = cluster.replica(0).open_transactions().await.unwrap();
                assert_eq!((open.len(), open[0].id), (1, id(1, 3)));
                end(cluster, 0, open[0].id, Abort).await;
                check_all(cluster, 0, &["tea", "milk"]).await;
            });
        });
    }
}

// A broker that passed this offset on would move its clients' end of the log back.
#[test]
fn low_stable_offset_after_a_restart_is_marked() {
    let cluster = Cluster::new(1, 3);
    let set = elect_first(&cluster);
    cluster.run(async {
        for number in 1..20 {
            run(&cluster, 0, id(1, number), "tea", Commit).await;
        }
    });
    let before = cluster.replica(0).stable_offset();
    for node in ALL {
        cluster.lose_power(node);
        start(&cluster, node);
    }
    let owner = cluster.replica(0);
    assert!(owner.is_replaying_transactions() && owner.stable_offset() < before);

    cluster.run(async {
        cluster.elect_and_wait(0, &set).await;
        cluster.until(|| !owner.is_replaying_transactions()).await;
    });

    assert_eq!(owner.stable_offset(), before);
}
