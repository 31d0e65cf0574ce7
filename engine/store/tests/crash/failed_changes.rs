//! A change whose checkpoint finds the disk full leaves the log as it was.

use palisade_engine_format::LogPoint;
use palisade_engine_format::id::Offset;
use palisade_engine_format::rules::Rules;
use palisade_engine_io::disk::DiskOperation;
use palisade_engine_simulation::{Fault, FaultKind, SimulatedMachine, SimulatedRuntime};
use palisade_engine_store::{ChangeError, PartitionSettings};

use crate::log::Log;
use crate::{create_directory, finish, open};

/// Runs `test` on a log with one record. Its second argument makes every checkpoint fail.
fn with_log(test: impl AsyncFnOnce(&Log, &dyn Fn())) {
    let runtime = SimulatedRuntime::new(1);
    let machine = SimulatedMachine::alone(&runtime);
    let full = || Fault::new(DiskOperation::Write, FaultKind::NoSpace).with_extension("table");
    finish(&runtime, async {
        create_directory(&machine).await.expect("no fault is planned");
        let (_store, logs) = open(&machine, Rules::default(), Default::default(), 1).await;
        logs[0].append(b"record").await;
        test(&logs[0], &|| {
            machine.storage().inject(full().for_ever());
            machine.storage().inject(full().with_extension("new").for_ever());
        })
        .await;
    });
    machine.kill_process();
}

#[test]
fn failed_promise_restores_the_settings() {
    with_log(async |log, fill_disk| {
        let before = log.stored.settings();
        let settings = PartitionSettings { segment_bytes: 2 * before.segment_bytes, ..before };
        let (epoch, descriptor) = log.next_term();
        fill_disk();

        let promised = log.stored.change().await.promise(epoch, descriptor, settings).await;

        assert!(matches!(promised, Err(ChangeError::DiskFull { .. })), "{promised:?}");
        assert_eq!(log.stored.settings(), before);
    });
}

#[test]
fn failed_drop_of_markers_restores_them() {
    with_log(async |log, fill_disk| {
        let earlier = log.promise();
        log.start().await;
        let change = log.stored.change().await;
        let drained = change.drain().await.expect("the log drains");
        fill_disk();

        let dropped = drained.drop_markers(earlier).await;

        assert!(matches!(dropped, Err(ChangeError::DiskFull { .. })), "{dropped:?}");
        // The emptied tail cache begins at the log end.
        let is_end = |epoch| log.stored.cached_after(LogPoint::new(epoch, Offset(1)), None, 1);
        assert_eq!([earlier, log.promise()].map(|it| is_end(it).is_some()), [false, true]);
    });
}
