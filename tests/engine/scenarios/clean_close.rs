//! A clean close leaves a log that needs no recovery scan, and no unreferenced files.

use std::time::Duration;

use bytes::Bytes;
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Engine, Offset, Partition};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::rows::only_row;
use palisade_tests::{SimulatedWorld, World, batch, read_log};

/// Appends ten records, two per segment.
fn in_five_segments(world: &SimulatedWorld) -> (Engine, Partition) {
    let engine = world.open();
    let partition = world.partition(&engine);
    world.run(async {
        for record in 0..10 {
            let record = Bytes::from(format!("record {record}"));
            let append = partition.append(batch(&[record]), AppendOptions::default());
            let appended = append.await.expect("no fault occurs");
            if appended.base_offset.0 % 2 == 1 {
                partition.roll().await.expect("no fault occurs");
            }
        }
    });
    (engine, partition)
}

/// A refused append starts the log, and a truncation before the next append stops it again.
#[test]
fn log_truncated_before_its_first_append_closes_cleanly() {
    let world = SimulatedWorld::new(71);
    let (engine, partition) = in_five_segments(&world);
    world.run(async {
        let options =
            AppendOptions { expected_offset: Some(Offset(99)), ..AppendOptions::default() };
        let refused = partition.append(batch(&["misplaced".into()]), options).await;
        assert!(matches!(refused, Err(AppendError::OffsetMismatch { .. })), "{refused:?}");
        partition.truncate(Offset(7)).await.expect("a batch ends there");
    });
    drop(partition);
    world.close(engine);

    let engine = world.open();

    let opened = &engine.report().partitions[0];
    assert!(opened.recovery.is_none(), "{opened:?}");
    assert_eq!(
        world.run(read_log(&world.partition(&engine))).expect("the read succeeds").committed,
        7
    );
    world.close(engine);
}

#[test]
fn files_that_could_not_be_removed_are_removed_at_the_next_open() {
    let world = SimulatedWorld::new(72);
    let (engine, partition) = in_five_segments(&world);
    for operation in [DiskOperation::Remove, DiskOperation::Rename] {
        let broken = Fault::new(operation, FaultKind::Io).with_extension("segment").for_ever();
        world.storage().inject(broken);
    }
    world.run(partition.trim(Offset(6))).expect("a failed removal does not fail the trim");
    world.storage().clear_faults();
    drop(partition);
    world.close(engine);

    let engine = world.open();
    // The files are removed in the background, after the open has returned.
    world.runtime().run_for(Duration::from_secs(1));

    let files = world.files();
    let checkpoint = only_row(&world);
    let named = checkpoint.closed.iter().map(|closed| closed.segment);
    let named = named.chain(checkpoint.active.iter().map(|active| active.segment));
    let named = named.chain(checkpoint.next.iter().map(|next| next.segment));
    let named: Vec<_> = named.map(|segment| format!("{segment}.segment")).collect();
    let segments = files.iter().filter(|path| path.extension().is_some_and(|e| e == "segment"));
    for path in segments {
        assert!(
            named.iter().any(|name| path.ends_with(name)),
            "{} was not removed",
            path.display()
        );
    }
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
    assert_eq!((log.log_start, log.committed), (6, 10));
    world.close(engine);
}
