//! Owners that cannot begin their epoch, or are no longer allowed to.

use std::time::Duration;

use palisade_engine::Durability;
use palisade_engine::cluster::GateEvent;
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::Cluster;
use palisade_tests::cluster::PARTITION;

use crate::{append, append_all, check_log};

/// A released epoch stays released, even if the owner was still reconciling its log.
#[test]
fn epoch_released_before_it_began_never_begins() {
    let cluster = Cluster::new(41, 3);
    cluster.run(async {
        cluster.elect_and_wait(0, &cluster.set(&[0, 1, 2], 2)).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.isolate(2, true);
        append_all(&cluster.replica(0), 10..40).await;
    });
    cluster.kill(0);
    cluster.run(async {
        let set = cluster.set(&[1, 2], 2);
        let outcome = cluster.elect(2, &set, &[1, 2]).await.expect("the grant is the newest");
        assert!(!outcome.ready);

        let gate = cluster.engine(2).gate();
        gate.revoke(PARTITION, outcome.epoch).await.expect("it is released");
        cluster.isolate(2, false);
        cluster.sleep(Duration::from_secs(5)).await;

        let refused = append(&cluster.replica(2), 0, Durability::Committed).await;
        assert!(matches!(refused, Err(AppendError::NotOwner)), "{refused:?}");
        cluster.elect_and_wait(2, &set).await;
        check_log(&cluster, 2, 0..40).await;
    });
}

/// The new owner must truncate its log first, but has no space for the checkpoint. A later term
/// succeeds.
#[test]
fn owner_without_space_to_begin_reports_it() {
    let cluster = Cluster::new(42, 3);
    cluster.run(async {
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.elect_and_wait(0, &set).await;
        append_all(&cluster.replica(0), 0..10).await;
        cluster.committed_on(&[1, 2], 10).await;
        cluster.isolate(0, true);
        for name in 1_000..1_040 {
            append(&cluster.replica(0), name, Durability::Local)
                .await
                .expect("its own disk is fine");
        }

        let outcome = cluster.elect(0, &set, &[1, 2]).await.expect("the grant is the newest");
        let full = Fault::new(DiskOperation::Write, FaultKind::NoSpace).under("/data/streams");
        cluster.storage(0).inject(full.for_ever());

        let events = cluster.engine(0).gate().events();
        let epoch = loop {
            match events.next().await.expect("the engine is open") {
                GateEvent::NotBegun { epoch, .. } => break epoch,
                GateEvent::Stopped { reason, .. } => {
                    panic!("a full disk must not stop the replica: {reason}")
                }
                _ => {}
            }
        };
        assert_eq!(epoch, outcome.epoch);
        cluster.storage(0).clear_faults();
        cluster.isolate(0, false);
        let outcome = cluster.elect(0, &set, &[1, 2]).await.expect("the grant is the newest");
        cluster.ready(0, outcome.epoch).await;
        append_all(&cluster.replica(0), 10..20).await;
        cluster.committed_on(&[0, 1, 2], 20).await;
        check_log(&cluster, 0, 0..20).await;
    });
}

/// No replica has stopped on that node, so nothing reports the failure or restarts the node, and
/// its connections stay open.
#[test]
fn replica_whose_creation_failed_is_created_later() {
    let cluster = Cluster::new(44, 3);
    cluster.run(async {
        cluster.storage(2).inject(Fault::new(DiskOperation::Write, FaultKind::Io));
        let set = cluster.set(&[0, 1, 2], 2);
        let outcome = cluster.elect(0, &set, &[0, 1]).await.expect("the grant is the newest");
        cluster.ready(0, outcome.epoch).await;
        append_all(&cluster.replica(0), 0..10).await;
        assert!(cluster.engine(2).partition(&PARTITION).is_none());

        cluster.until(|| cluster.engine(2).partition(&PARTITION).is_some()).await;

        cluster.committed_on(&[2], 10).await;
        check_log(&cluster, 2, 0..10).await;
    });
}
