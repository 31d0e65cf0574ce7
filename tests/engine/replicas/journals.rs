//! Replicas whose small groups are durable in the shard's journal before they reach a segment.

use std::path::Path;
use std::time::Duration;

use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{Offset, PartitionSettings};
use palisade_engine_format::Checkpoint;
use palisade_engine_format::rules::Rules;
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::Cluster;
use palisade_tests::cluster::PARTITION;
use palisade_tests::rows::rows_in;
use palisade_tests::world::small_segments;

use crate::{append_all, check_log};

/// The checkpoint of the replicated partition on a node's disk.
pub(crate) fn stored_checkpoint(cluster: &Cluster, node: usize) -> Checkpoint {
    let storage = cluster.storage(node);
    let read = |path: &Path| storage.read_file(path).expect("the table exists");
    rows_in(&storage.files(Path::new("/data")), read).remove(&PARTITION).expect("it has a row")
}

fn stored_epochs(cluster: &Cluster, node: usize) -> Vec<(u32, u64)> {
    let epochs = stored_checkpoint(cluster, node).epochs;
    epochs.iter().map(|entry| (entry.epoch.term(), entry.start.0)).collect()
}

/// A follower's segment writes are slow but its journal is not. Its checkpoint records an epoch
/// that begins after journal-only records.
#[test]
fn checkpointed_epoch_keeps_its_start_offset_after_a_crash() {
    for (seed, wait_us) in (71..).zip((0..6_000).step_by(500)) {
        let cluster = Cluster::crowded(seed, 3, Rules::default());
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.run(async {
            cluster.elect_and_wait(0, &set).await;
            append_all(&cluster.replica(0), 0..40).await;
            cluster.committed_on(&[0, 1, 2], 40).await;
        });
        let slow = FaultKind::Delay(Duration::from_millis(100));
        let slow = Fault::new(DiskOperation::Write, slow).with_extension("segment").for_ever();
        cluster.storage(1).inject(slow);
        cluster.run(async {
            append_all(&cluster.replica(0), 40..50).await;
            cluster.elect_and_wait(0, &set).await;
            append_all(&cluster.replica(0), 50..60).await;
            // Two replicas suffice for those appends, so this one may still be behind.
            cluster.until(|| cluster.replica(1).watermarks().durable > Offset(50)).await;
            cluster.sleep(Duration::from_micros(wait_us)).await;
            // Force a checkpoint.
            let settings = PartitionSettings { segment_bytes: 1 << 20, ..small_segments() };
            cluster.replica(1).alter(settings).await.expect("no fault occurs");
        });
        let remembered = stored_epochs(&cluster, 1);
        assert_eq!(remembered, [(1, 0), (2, 50)], "seed {seed}");

        cluster.lose_power(1);
        cluster.storage(1).clear_faults();
        cluster.start(1);

        assert_eq!(stored_epochs(&cluster, 1), remembered, "seed {seed}");
        cluster.run(async {
            cluster.elect_and_wait(1, &set).await;
            append_all(&cluster.replica(1), 60..70).await;
            cluster.committed_on(&[0, 1, 2], 70).await;
            for node in 0..3 {
                check_log(&cluster, node, 0..70).await;
            }
        });
    }
}

/// The new owner fetches a few missing records. Having them in its journal must be enough to begin.
#[test]
fn slightly_lagging_owner_begins_quickly_alongside_busy_partitions() {
    for seed in 91..97 {
        let cluster = Cluster::crowded(seed, 3, Rules::default());
        let set = cluster.set(&[0, 1, 2], 2);
        cluster.run(async {
            cluster.elect_and_wait(0, &set).await;
            append_all(&cluster.replica(0), 0..40).await;
            cluster.committed_on(&[0, 1, 2], 40).await;
            cluster.isolate(2, true);
            append_all(&cluster.replica(0), 40..45).await;
            // Rejoin only after the promises, or the old owner would catch this replica up.
            let outcome =
                cluster.elect(2, &set, &[0, 1, 2]).await.expect("the grant is the newest");
            cluster.isolate(2, false);

            cluster.until(|| cluster.replica(2).watermarks().log_end == Offset(45)).await;
            let before = cluster.now();
            cluster.ready(2, outcome.epoch).await;

            let took = cluster.now() - before;
            assert!(took < Duration::from_millis(20), "seed {seed}: {took:?}");
            check_log(&cluster, 2, 0..45).await;
        });
    }
}
