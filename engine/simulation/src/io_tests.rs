//! The tests of `palisade-engine-io` that need virtual time.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::id::{BLOCK_BYTES, Position};
use palisade_engine_io::admission_clock::AdmissionClock;
use palisade_engine_io::arena::Arena;
use palisade_engine_io::clock::Clock;
use palisade_engine_io::disk::{Disk, DiskFile, DiskOperation, OpenMode, WriteMode};

use crate::{Fault, FaultKind, SimulatedClock, SimulatedRuntime, SimulatedStorage};

#[test]
fn reading_is_cached_until_the_next_tick() {
    let runtime = SimulatedRuntime::new(1);
    let clock = SimulatedClock::new(&runtime);
    let admission = AdmissionClock::new(Arc::new(clock.clone()));
    let first = admission.now();

    runtime.run_for(Duration::from_millis(3));
    assert_eq!(admission.now(), first);
    runtime.run_for(Duration::from_millis(1));

    assert_eq!(admission.now(), clock.now());
    assert_ne!(admission.now(), first);
}

#[test]
fn check_fails_for_a_sync_of_another_shard_that_reports_later() {
    for operation in [DiskOperation::Sync, DiskOperation::Write] {
        let runtime = SimulatedRuntime::new(1);
        let storage = SimulatedStorage::new(&runtime);
        let own = storage.disk(Arena::new(1 << 20));
        let other = storage.disk(Arena::new(1 << 20));
        let fault = FaultKind::CacheLostReportedLate(Duration::from_secs(1));
        storage.inject(Fault::new(operation, fault).under("/other"));

        let (checked, failed) = runtime.block_on(async {
            let own_file = own.open("/own".as_ref(), OpenMode::CreateNew).await.unwrap();
            let other_file = other.open("/other".as_ref(), OpenMode::CreateNew).await.unwrap();
            let succeeding = async {
                own_file.sync().await.unwrap();
                own.failed_syncs().check_since(0, own_file.path()).await
            };
            let failing = async {
                if operation == DiskOperation::Sync {
                    return other_file.sync().await;
                }
                let block = other.arena().allocate(BLOCK_BYTES).unwrap().freeze();
                other_file.write(block, Position::ZERO, WriteMode::Durable).await
            };
            futures_util::future::join(succeeding, failing).await
        });

        assert!(failed.is_err(), "{operation:?}");
        assert!(checked.is_err(), "{operation:?}");
    }
}
