//! M18 on one node: an append admitted just before the lease expires is not acknowledged
//! afterwards.

use std::time::Duration;

use palisade_engine::cluster::{Coordinator, Descriptor, Grant, Lease, Member, Policy, ReplicaSet};
use palisade_engine::error::{AppendError, UnknownReason};
use palisade_engine::id::{NodeId, PartitionIndex, StreamId};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{
    AppendOptions, Appended, Engine, Epoch, Offset, Partition, PartitionId, PartitionSpec,
};
use palisade_engine_simulation::SimulatedClockKind;
use palisade_tests::world::{name, small_segments};
use palisade_tests::{SimulatedWorld, World, batch};

const ID: PartitionId = PartitionId { stream: StreamId(18), index: PartitionIndex(0) };

const LEASE: Duration = Duration::from_secs(1);

fn renew(engine: &Engine) {
    let sent = engine.clock().now();
    engine.gate().renew(Lease { sent, duration: LEASE, lineage: 1, index: 1 });
    engine.gate().applied(1, 1);
}

/// Creates a partition that this node owns until its lease expires.
async fn own_fail_closed(engine: &Engine) -> Partition {
    let spec = PartitionSpec { id: ID, name: name("s/0"), settings: small_segments() };
    let partition = engine.create_partition(spec).await.expect("no fault occurs");
    let member = Member { node: NodeId::STANDALONE, storage: engine.storage() };
    let descriptor = Descriptor {
        term: 1,
        set: ReplicaSet { members: vec![member], ack_quorum: 1 },
        seal_sets: Vec::new(),
        policy: Policy::FailClosed,
        loss_generation: 0,
        successors: Vec::new(),
    };
    let grant = Grant {
        partition: ID,
        epoch: Epoch::named(1, NodeId::STANDALONE),
        descriptor,
        policy: Policy::FailClosed,
        lineage: 1,
        index: 1,
        start: None,
    };
    renew(engine);
    engine.gate().grant(grant).await.expect("the first grant");
    partition
}

fn open(world: &SimulatedWorld) -> Engine {
    let coordinator = Coordinator { node: NodeId::STANDALONE, cluster: 7 };
    let engine = world.open_as(|config| config.coordinator = Some(coordinator));
    engine.expect("the engine opens")
}

async fn append(partition: &Partition, options: AppendOptions) -> Result<Appended, AppendError> {
    partition.append(batch(&["a".into()]), options).await
}

/// The lease is renewed for other partitions while the shard has an append pending and has not yet
/// processed the revocation.
#[test]
fn revoked_epoch_acknowledges_nothing_despite_a_valid_lease() {
    let world = SimulatedWorld::new(19);
    let engine = open(&world);
    world.run(async {
        let partition = own_fail_closed(&engine).await;
        let any = AppendOptions::default();
        assert_eq!(append(&partition, any).await.expect("the lease is new").base_offset.0, 0);

        let in_hand = partition.append(batch(&["a".into()]), any);
        engine.gate().take_back(ID, Epoch::named(1, NodeId::STANDALONE));
        renew(&engine);

        let withheld = in_hand.await;
        assert!(matches!(withheld, Err(AppendError::Unknown { .. })), "{withheld:?}");
        let refused = append(&partition, any).await;
        assert!(matches!(refused, Err(AppendError::NotOwner)), "{refused:?}");
        assert_eq!(partition.epoch(), None);
    });
    world.close(engine);
}

/// Admission may use a cached clock reading. Here the machine is suspended right after that reading
/// and the lease expires. The append gets an offset but no acknowledgement.
#[test]
fn m18_append_admitted_by_a_stale_clock_reading_is_not_acknowledged() {
    let world = SimulatedWorld::new(18);
    let engine = open(&world);
    world.run(async {
        let partition = own_fail_closed(&engine).await;
        let any = AppendOptions::default();
        assert_eq!(append(&partition, any).await.expect("the lease is new").base_offset.0, 0);

        // This append passes the gate, which reads the clocks, and is refused afterwards.
        let elsewhere = AppendOptions { expected_offset: Some(Offset(7)), ..any };
        let refused = append(&partition, elsewhere).await;
        assert!(matches!(refused, Err(AppendError::OffsetMismatch { .. })), "{refused:?}");
        world.machine().clock().jump(SimulatedClockKind::Boottime, 2 * LEASE);
        let withheld = append(&partition, any).await;
        let expired = UnknownReason::LeaseExpired;
        let Err(AppendError::Unknown { base_offset, reason }) = &withheld else {
            panic!("{withheld:?}");
        };
        assert_eq!(*base_offset, Some(Offset(1)));
        assert_eq!(reason.to_string(), expired.to_string());

        // A tick later the gate itself refuses, before an offset is assigned.
        world.runtime().sleep(Duration::from_millis(5)).await;
        let refused = append(&partition, any).await;
        assert!(matches!(refused, Err(AppendError::LeaseExpired { .. })), "{refused:?}");
        renew(&engine);
        assert_eq!(append(&partition, any).await.expect("it is renewed").base_offset.0, 2);
    });
    world.close(engine);
}
