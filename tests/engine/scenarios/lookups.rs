//! A lookup of one record reads a few blocks, and never returns another record.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use palisade_engine::error::ReadError;
use palisade_engine::{AppendOptions, Engine, Offset, Partition, PartitionSettings};
use palisade_tests::slow_partitions::medium_journal;
use palisade_tests::{SimulatedWorld, SlowPartitions, World, batch};

use crate::packs::files_with;

const RECORDS: u64 = 3_000;
const LOOKUP_BYTES_MAX: u64 = 16 << 10;

/// A record of up to 2 KiB that starts with its offset.
fn record(offset: u64) -> Bytes {
    let mut random = fastrand::Rng::with_seed(offset);
    let mut record = vec![0; random.usize(8..2_048)];
    random.fill(&mut record);
    record[..8].copy_from_slice(&offset.to_le_bytes());
    record.into()
}

/// Opens the log, appends `RECORDS` with `in_flight` at a time, and closes it.
fn fill(world: &SimulatedWorld, in_flight: usize) {
    let (engine, partition) = open(world);
    let start = partition.watermarks().log_end.0;
    let append =
        |offset: &u64| partition.append(batch(&[record(*offset)]), AppendOptions::default());
    for some in Vec::from_iter(start..start + RECORDS).chunks(in_flight) {
        for appended in world.run(join_all(some.iter().map(append))) {
            appended.expect("no fault occurs");
        }
    }
    world.close(engine);
}

fn open(world: &SimulatedWorld) -> (Engine, Partition) {
    let engine = world.open_as(|config| config.settings = PartitionSettings::default());
    let engine = engine.expect("the engine opens");
    let partition = world.partition(&engine);
    (engine, partition)
}

/// Looks up every record once, out of order. Returns the bytes that each lookup has read.
fn look_up_all(
    world: &SimulatedWorld,
    partition: &Partition,
    expected: impl Fn(u64) -> Bytes,
) -> Vec<u64> {
    let count = partition.watermarks().log_end.0;
    let look_up = |offset| {
        let before = world.storage().read_bytes();
        let found = world.run(partition.get(Offset(offset))).expect("the read succeeds");
        assert_eq!(found.expect("the record exists").value(), &expected(offset));
        world.storage().read_bytes() - before
    };
    (0..count).map(|number| number * 7_919 % count).map(look_up).collect()
}

fn saved_index(world: &SimulatedWorld) -> PathBuf {
    files_with(world, "index").pop().expect("the close has saved the index")
}

#[test]
fn lookup_reads_at_most_four_blocks_once_its_segment_has_been_opened() {
    for in_flight in [1, 64] {
        let world = SimulatedWorld::new(93);
        // The second run adds to the first one's index without reading.
        fill(&world, in_flight);
        fill(&world, in_flight);
        let (engine, partition) = open(&world);

        let mut read = look_up_all(&world, &partition, record);

        read.retain(|bytes| *bytes > LOOKUP_BYTES_MAX);
        assert!(read.len() <= files_with(&world, "segment").len(), "{in_flight}: {}", read.len());
        assert!(read.iter().all(|bytes| *bytes < 4 * LOOKUP_BYTES_MAX), "{in_flight}: {read:?}");
        world.close(engine);
    }
}

#[test]
fn damaged_or_outdated_saved_index_is_rebuilt() {
    let world = SimulatedWorld::new(94);
    fill(&world, 64);
    let outdated = world.read_file(&saved_index(&world));
    fill(&world, 64);
    let mut damaged = world.read_file(&saved_index(&world));
    damaged[200] ^= 1;

    for content in [outdated, damaged, Vec::new()] {
        world.set_length(&saved_index(&world), 0);
        world.overwrite(&saved_index(&world), 0, &content);
        let (engine, partition) = open(&world);

        look_up_all(&world, &partition, record);
        world.runtime().run_for(Duration::from_secs(1));
        let read = look_up_all(&world, &partition, record);

        assert_eq!(read.into_iter().find(|bytes| *bytes > LOOKUP_BYTES_MAX), None);
        world.close(engine);
    }
}

#[test]
fn lookup_of_a_damaged_record_fails() {
    // The first byte of the record, and a byte in the header of its batch.
    for distance in [0, 40] {
        let world = SimulatedWorld::new(95);
        fill(&world, 64);
        let lost = RECORDS - 100;
        let mut holders = files_with(&world, "segment").into_iter().filter_map(|path| {
            let wanted = record(lost);
            let at =
                world.read_file(&path).windows(wanted.len()).position(|some| some == wanted)?;
            Some((path, at as u64))
        });
        let (path, at) = holders.next().expect("a segment has the record");
        world.flip(&path, at - distance, 1);
        let (_engine, partition) = open(&world);

        let found = world.run(partition.get(Offset(lost)));

        assert!(matches!(found, Err(ReadError::Corrupt { .. })), "{found:?}");
        let earlier = world.run(partition.get(Offset(lost - 1))).expect("it is intact");
        assert_eq!(earlier.expect("it exists").value(), &record(lost - 1));
    }
}

#[test]
fn lookup_in_a_pack_reads_a_short_run() {
    let world = SimulatedWorld::new(96);
    let slow = SlowPartitions::new(6, 1_024);
    let engine = world.open_as(medium_journal).expect("the engine opens");
    let partitions = world.run(slow.open(&engine));
    for _ in 0..300 {
        world.run(slow.append_rounds(&partitions, 1));
        world.runtime().run_for(Duration::from_millis(200));
    }
    world.close(engine);
    assert_eq!(files_with(&world, "segment"), Vec::<PathBuf>::new());
    let engine = world.open_as(medium_journal).expect("the engine opens");
    let partition = world.run(slow.open(&engine)).remove(0);
    world.runtime().run_for(Duration::from_secs(5));

    look_up_all(&world, &partition, |offset| slow.record(0, offset));
    let read = look_up_all(&world, &partition, |offset| slow.record(0, offset));

    assert_eq!(read.into_iter().find(|bytes| *bytes > LOOKUP_BYTES_MAX), None);
    world.close(engine);
}
