//! L12: truncation of a log that has epochs without data, or an epoch at offset 0.

use palisade_engine::cluster::{Coordinator, Descriptor, Grant, Lease, Member, Policy, ReplicaSet};
use palisade_engine::id::{NodeId, PartitionIndex, StreamId};
use palisade_engine::{
    AppendOptions, Engine, Epoch, Offset, Partition, PartitionId, PartitionSpec,
};
use palisade_tests::rows::only_row;
use palisade_tests::world::{name, small_segments};
use palisade_tests::{RealWorld, SimulatedWorld, World, batch, read_log};

use crate::TARGET;

const ID: PartitionId = PartitionId { stream: StreamId(12), index: PartitionIndex(0) };

fn coordinator() -> Coordinator {
    Coordinator { node: NodeId::STANDALONE, cluster: 7 }
}

async fn grant(engine: &Engine, term: u32) {
    let member = Member { node: NodeId::STANDALONE, storage: engine.storage() };
    let descriptor = Descriptor {
        term,
        set: ReplicaSet { members: vec![member], ack_quorum: 1 },
        seal_sets: Vec::new(),
        policy: Policy::ServeSettled,
        loss_generation: 0,
        successors: Vec::new(),
    };
    let grant = Grant {
        partition: ID,
        epoch: Epoch::named(term, NodeId::STANDALONE),
        descriptor,
        policy: Policy::ServeSettled,
        lineage: 1,
        index: u64::from(term),
        start: None,
    };
    engine.gate().grant(grant).await.expect("the grant is the newest");
    let sent = engine.clock().now();
    let duration = std::time::Duration::from_secs(3_600);
    engine.gate().renew(Lease { sent, duration, lineage: 1, index: u64::from(term) });
}

async fn append(partition: &Partition, record: &'static str) -> u64 {
    let appended = partition.append(batch(&[record.into()]), AppendOptions::default()).await;
    appended.expect("no fault occurs").base_offset.0
}

/// The epoch history on disk, as terms and offsets.
fn stored_epochs(world: &impl World) -> Vec<(u32, u64)> {
    let epochs = only_row(world).epochs;
    epochs.iter().map(|entry| (entry.epoch.term(), entry.start.0)).collect()
}

fn epochs_without_data(world: &impl World) {
    let open = || world.open_as(|config| config.coordinator = Some(coordinator()));
    let engine = open().expect("the engine opens");
    let spec = PartitionSpec { id: ID, name: name("s/0"), settings: small_segments() };
    let partition = world.run(async {
        let partition = engine.create_partition(spec).await.expect("no fault occurs");
        // Two epochs begin at offset 0.
        grant(&engine, 1).await;
        grant(&engine, 2).await;
        assert_eq!(append(&partition, "a").await, 0);
        assert_eq!(append(&partition, "b").await, 1);
        // Two epochs without data, then a truncation at the log end. It must complete and remove no
        // record.
        grant(&engine, 3).await;
        grant(&engine, 4).await;
        assert_eq!(partition.truncate(Offset(2)).await.expect("it completes"), Offset(2));
        partition
    });
    let epochs = stored_epochs(world);
    assert_eq!(epochs.first().map(|first| first.1), Some(0), "{epochs:?}");
    assert!(epochs.iter().all(|(_, start)| *start < 2 || *start == 0), "{epochs:?}");
    world.run(async {
        assert_eq!(append(&partition, "c").await, 2);
        grant(&engine, 5).await;
        assert_eq!(append(&partition, "d").await, 3);
    });
    world.kill(engine);

    // A crash does not change the log, its epochs or its promise.
    let engine = open().expect("the engine opens");
    let partition = engine.partition(&ID).expect("it exists");
    world.run(async {
        grant(&engine, 6).await;
        let log = read_log(&partition).await.expect("the read succeeds");
        assert_eq!(log.whole(), ["a", "b", "c", "d"]);
        let terms: Vec<_> = log.batches.iter().map(|batch| batch.epoch().term()).collect();
        assert_eq!(terms, [2, 2, 4, 5]);
        assert_eq!(append(&partition, "e").await, 4);
    });
    world.close(engine);
}

#[test]
fn l12_truncation_at_the_log_end_after_empty_epochs_completes_and_keeps_the_first() {
    epochs_without_data(&SimulatedWorld::new(12));
    epochs_without_data(&RealWorld::new(TARGET));
}

/// After a standalone log is truncated to 0, the next start still takes a new epoch, and offsets
/// restart at 0.
fn full_truncation(world: &impl World) {
    let mut terms = Vec::new();
    for _ in 0..3 {
        let engine = world.open();
        let partition = world.partition(&engine);
        world.run(async {
            assert_eq!(append(&partition, "a").await, 0);
            terms.push(partition.epoch().expect("it grants itself").term());
            assert_eq!(partition.truncate(Offset::ZERO).await.expect("it completes"), Offset::ZERO);
            assert_eq!(append(&partition, "b").await, 0);
            let log = read_log(&partition).await.expect("the read succeeds");
            assert_eq!(log.whole(), ["b"]);
            assert_eq!(partition.truncate(Offset::ZERO).await.expect("it completes"), Offset::ZERO);
        });
        world.close(engine);
        assert_eq!(stored_epochs(world).first().map(|first| first.1), Some(0));
    }
    assert!(terms.is_sorted_by(|earlier, later| earlier < later), "{terms:?}");
}

#[test]
fn l12_epoch_at_offset_zero_survives_a_full_truncation() {
    full_truncation(&SimulatedWorld::new(13));
    full_truncation(&RealWorld::new(TARGET));
}
