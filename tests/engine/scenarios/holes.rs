//! L30: a group after a hole never reappears, whatever is later written into the hole.

use palisade_engine::id::BLOCK_BYTES;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Offset};
use palisade_engine_format::GroupHeader;
use palisade_engine_simulation::{Fault, FaultKind, PowerLoss};
use palisade_tests::{RealWorld, SimulatedWorld, Workload, World, batch, read_log, segment_files};

use crate::TARGET;

/// Large enough that each batch is written as its own group, even while others are in flight.
const BATCH_BYTES: usize = 70_000;

/// Large first segments, so that four groups fit one without a roll.
fn open(world: &impl World) -> palisade_engine::Engine {
    let engine = world.open_as(|config| {
        config.settings.first_segment_bytes = 4 << 20;
        config.settings.segment_bytes = 4 << 20;
    });
    engine.expect("the engine opens")
}

#[test]
fn l30_group_after_a_hole_never_reappears() {
    for last in [PowerLoss::LoseUnsynced, PowerLoss::KeepUnsynced, PowerLoss::Mixed] {
        // The order of writes in flight depends on the seed. Find one that submits the third group
        // third.
        assert!((30..90).any(|seed| hole_is_not_filled(seed, last)), "no seed leaves a hole");
    }
}

/// Returns `false` if the fault did not hit the third group, or the fourth did not land.
fn hole_is_not_filled(seed: u64, last: PowerLoss) -> bool {
    let world = SimulatedWorld::new(seed);
    let engine = open(&world);
    let partition = world.partition(&engine);
    let mut workload = Workload::new(30);
    let append =
        |records: &[bytes::Bytes]| partition.append(batch(records), AppendOptions::default());
    let zero = workload.record(100);
    world.run(append(std::slice::from_ref(&zero))).expect("no fault occurs");
    let four: Vec<_> = (0..4).map(|_| workload.record(BATCH_BYTES)).collect();
    // The third group never reaches the device; the fourth does.
    let fault = Fault::new(DiskOperation::Write, FaultKind::Hang).with_extension("segment");
    world.storage().inject(fault.after(2));
    let appends: Vec<_> = four.iter().map(|record| append(std::slice::from_ref(record))).collect();
    world.runtime().run_for(std::time::Duration::from_secs(1));
    if partition.watermarks().durable != Offset(3) {
        world.kill(engine);
        return false;
    }
    world.kill(engine);
    drop(appends);
    let before = segment_files(&world).remove(0);
    // The fourth group must be on disk, after the hole of the third.
    let file = world.read_file(&before.path);
    let behind = usize::try_from(before.end_position()).expect("small")..file.len();
    let mut headers = behind.step_by(BLOCK_BYTES).map(|at| GroupHeader::decode(&file[at..]));
    if !headers.any(|header| header.is_ok_and(|(header, _)| header.base_offset == Offset(4))) {
        return false;
    }

    let engine = open(&world);
    let partition = world.partition(&engine);
    let kept = [zero.clone(), four[0].clone(), four[1].clone()];
    assert!(world.run(read_log(&partition)).expect("the read succeeds").whole() == kept);
    let new = workload.record(BATCH_BYTES);
    let appended = partition.append(batch(std::slice::from_ref(&new)), Default::default());
    let appended = world.run(appended).expect("the log accepts appends");
    assert_eq!(appended.base_offset, Offset(3));
    world.machine().lose_power(last);
    drop((partition, engine));

    let engine = open(&world);
    let partition = world.partition(&engine);
    let kept = [zero, four[0].clone(), four[1].clone(), new];
    assert!(world.run(read_log(&partition)).expect("the read succeeds").whole() == kept);
    world.close(engine);
    true
}

/// On real files, the test creates the hole: it zeroes the third of four groups after a kill.
#[test]
fn l30_group_after_a_hole_in_a_real_file_never_reappears() {
    let world = RealWorld::new(TARGET);
    let engine = open(&world);
    let partition = world.partition(&engine);
    let mut workload = Workload::new(31);
    let four: Vec<_> = (0..4).map(|_| workload.record(BATCH_BYTES)).collect();
    let appends: Vec<_> = four
        .iter()
        .map(|record| partition.append(batch(std::slice::from_ref(record)), Default::default()))
        .collect();
    for append in appends {
        world.run(append).expect("no fault occurs");
    }
    world.kill(engine);
    drop(partition);
    let segment = segment_files(&world).remove(0);
    let third = segment.groups.iter().find(|group| group.offsets.contains(&2)).expect("it exists");
    let zeros =
        vec![0; usize::try_from(third.positions.end - third.positions.start).expect("small")];
    world.overwrite(&segment.path, third.positions.start, &zeros);

    for round in 0..3 {
        let engine = open(&world);
        let partition = world.partition(&engine);
        let log = world.run(read_log(&partition)).expect("only corruption is reported");
        let records = log.records();
        // If the third group was known to be durable, it is reported as damage. Otherwise the log
        // is truncated. There is never a silent gap, and the fourth is read at its own offset or
        // not at all.
        for (offset, record) in &records {
            let offset = usize::try_from(*offset).expect("it fits");
            assert!(four.get(offset) == Some(record) || !four.contains(record), "{offset}");
        }
        assert!(!records.values().any(|record| *record == four[2]));
        if round == 0 && log.damage.is_empty() {
            assert_eq!(log.committed, third.offsets.start);
        }
        let new = workload.record(BATCH_BYTES);
        let appended = partition.append(batch(std::slice::from_ref(&new)), Default::default());
        assert_eq!(world.run(appended).expect("the append succeeds").base_offset.0, log.committed);
        world.kill(engine);
    }
}
