//! A segment that is written across a restart is indexed like any other.

use std::time::Duration;

use palisade_engine::{AppendOptions, Engine, Offset, Partition, PartitionSettings, Read};
use palisade_tests::{SimulatedWorld, World, batch};

const RECORD_BYTES: usize = 64 << 10;
const RECORDS: u64 = 384;

/// Opens an engine whose first segment holds about one and a half times [`RECORDS`].
fn open(world: &SimulatedWorld) -> (Engine, Partition) {
    let settings = PartitionSettings {
        first_segment_bytes: 36 << 20,
        segment_bytes: 36 << 20,
        ..PartitionSettings::default()
    };
    let engine = world.open_as(|config| config.settings = settings).expect("the engine opens");
    let partition = world.partition(&engine);
    (engine, partition)
}

fn append(world: &SimulatedWorld, partition: &Partition, records: u64) {
    for _ in 0..records {
        let batch = batch(&[vec![7; RECORD_BYTES].into()]);
        world.run(partition.append(batch, AppendOptions::default())).expect("no fault occurs");
    }
}

/// Reads sequentially up to `end`, and returns the number of disk operations.
fn scan(world: &SimulatedWorld, partition: &Partition, end: Offset) -> u64 {
    let before = world.storage().operations();
    let mut from = Offset(0);
    while from < end {
        let read = Read { bytes_max: 512 << 10, ..Read::from(from) };
        let answer = world.run(partition.read(read)).expect("the read succeeds");
        assert!(answer.next_offset > from);
        from = answer.next_offset;
    }
    world.storage().operations() - before
}

#[test]
fn scan_of_records_from_before_a_restart_does_not_reread_the_segment() {
    let world = SimulatedWorld::new(90);
    let (engine, partition) = open(&world);
    append(&world, &partition, RECORDS);
    world.close(engine);
    let (engine, partition) = open(&world);

    let operations = scan(&world, &partition, Offset(RECORDS));

    assert!(operations < 150, "{operations} operations for 24 MiB");
    world.close(engine);
}

#[test]
fn closed_segment_written_across_a_restart_has_a_complete_index() {
    let world = SimulatedWorld::new(91);
    let (engine, partition) = open(&world);
    append(&world, &partition, RECORDS);
    world.close(engine);
    let (engine, partition) = open(&world);
    append(&world, &partition, 1);
    world.runtime().run_for(Duration::from_secs(1));
    append(&world, &partition, RECORDS);
    world.close(engine);
    let (engine, partition) = open(&world);
    let before = world.storage().operations();

    let read = Read { bytes_max: 1, ..Read::from(Offset(RECORDS - 9)) };
    let answer = world.run(partition.read(read)).expect("the read succeeds");

    assert_eq!(answer.batches[0].base_offset(), Offset(RECORDS - 9));
    let operations = world.storage().operations() - before;
    assert!(operations < 12, "{operations} operations for one record");
    world.close(engine);
}

/// The recovery scan starts at the last checkpoint. A reader near the log end needs only that part
/// of the index.
#[test]
fn reader_near_the_end_needs_no_index_rebuild() {
    let world = SimulatedWorld::new(92);
    let (engine, partition) = open(&world);
    append(&world, &partition, RECORDS);
    world.close(engine);
    let (engine, partition) = open(&world);
    append(&world, &partition, 64);
    drop(partition);
    world.kill(engine);
    let (engine, partition) = open(&world);
    let read_one = |offset| {
        let before = world.storage().operations();
        let read = Read { bytes_max: 1, ..Read::from(Offset(offset)) };
        let answer = world.run(partition.read(read)).expect("the read succeeds");
        assert_eq!(answer.batches[0].base_offset(), Offset(offset));
        world.storage().operations() - before
    };

    let operations = read_one(RECORDS + 40);

    assert!(operations < 12, "{operations} operations for one record");
    // An earlier offset needs an index rebuild, but only once.
    assert!(read_one(RECORDS - 9) > operations);
    assert!(read_one(RECORDS - 99) < 12);
    world.close(engine);
}
