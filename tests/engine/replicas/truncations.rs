//! A replica truncates the entries that its owner does not have, and no others.

use std::time::Duration;

use futures_util::future::join;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{Durability, Offset, PartitionSettings};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::Cluster;
use palisade_tests::rows::table_write;
use palisade_tests::world::small_segments;

use crate::{append, append_all, check_log};

/// One truncation is refused because its epoch has ended, while the next owner's truncation is
/// pending. The second one must run, exactly once.
///
/// The replica has a marker that no other replica has, and is still writing it, which delays the
/// second truncation. A settings change blocks everything until a higher promise is queued ahead of
/// the first truncation.
#[test]
fn truncation_of_an_ended_epoch_removes_nothing_from_the_next_one() {
    for records in 0..4 {
        let cluster = Cluster::new(80 + records, 3);
        let set = cluster.set(&[0, 1, 2], 2);
        let promised = || cluster.engine(2).partitions()[0].promised.term();
        cluster.run(async {
            cluster.elect_and_wait(0, &set).await;
            append_all(&cluster.replica(0), 0..records).await;
            cluster.committed_on(&[0, 1, 2], records).await;
            cluster.sleep(Duration::from_millis(50)).await;

            let slow = FaultKind::Delay(Duration::from_millis(400));
            let slow = Fault::new(DiskOperation::Write, slow).with_extension("segment");
            cluster.storage(2).inject(slow);
            cluster.isolate(2, true);
            cluster.elect(2, &set, &[0, 1, 2]).await.expect("the grant is the newest");
            cluster.sleep(Duration::from_millis(5)).await;

            let late = Duration::from_millis(30);
            cluster.network().set_delay(cluster.host(0), cluster.host(2), late..late * 2);
            let soon = Duration::from_micros(10)..Duration::from_micros(50);
            cluster.network().set_delay(cluster.host(1), cluster.host(2), soon.clone());
            cluster.network().set_delay(cluster.host(2), cluster.host(1), soon);
            cluster.elect(0, &set, &[0, 1]).await.expect("the grant is the newest");
            cluster.isolate(2, false);
            cluster.until(|| promised() == 3).await;
            cluster.sleep(Duration::from_millis(2)).await;
            let held_up = FaultKind::Delay(Duration::from_millis(80));
            cluster.storage(2).inject(table_write(held_up));
            let replica = cluster.replica(2);
            let settings = PartitionSettings { segment_bytes: 1 << 20, ..small_segments() };
            let (altered, elected) =
                join(replica.alter(settings), cluster.elect(1, &set, &[0, 1])).await;
            altered.expect("no fault occurs");
            cluster.ready(1, elected.expect("the grant is the newest").epoch).await;
            cluster.isolate(0, true);

            append_all(&cluster.replica(1), records..records + 3).await;

            for _ in 0..500 {
                let durable = cluster.replica(2).watermarks().durable;
                assert!(durable >= Offset(records + 3), "{records} records: back at {durable}");
                cluster.sleep(Duration::from_micros(100)).await;
            }
            check_log(&cluster, 1, 0..records + 3).await;
        });
    }
}

/// The set shrinks to one replica and grows again without any append. The removed replica knows
/// that a marker was committed, so the remaining replica must remember that too.
#[test]
fn committed_marker_is_remembered_by_a_replica_that_continues_alone() {
    let cluster = Cluster::new(90, 2);
    let both = |ack_quorum| cluster.set(&[0, 1], ack_quorum);
    cluster.run(async {
        cluster.elect_and_wait(0, &both(1)).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.committed_on(&[0, 1], 10).await;
        cluster.elect_and_wait(0, &both(2)).await;
        // Node 1 is told that the marker is committed.
        cluster.sleep(Duration::from_millis(100)).await;
        cluster.elect_and_wait(0, &cluster.set(&[0], 1)).await;
    });
    cluster.kill(0);
    cluster.start(0);

    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0], 1)).await;
        cluster.elect_and_wait(0, &both(1)).await;
        append(&cluster.replica(0), 10, Durability::Committed).await.expect("one is enough");
        cluster.committed_on(&[0, 1], 11).await;
        check_log(&cluster, 1, 0..11).await;
    });
}
