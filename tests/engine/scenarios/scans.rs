//! Several readers scan one partition sequentially at different offsets, without slowing each other
//! down.

use std::time::Duration;

use futures_util::future::join;
use palisade_engine::error::ReadError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Engine, EngineConfig, Offset, Partition, Read, WallTime};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::world::name;
use palisade_tests::{SimulatedWorld, Workload, World, batch};

const RECORD_BYTES: usize = 60_000;
const RECORDS_A_SEGMENT: u64 = 96;

/// A log that is only on disk, with a reader at the start of each closed segment.
struct Scans {
    engine: Engine,
    partition: Partition,
    next: Vec<Offset>,
    world: SimulatedWorld,
}

impl Scans {
    fn of(readers: u64) -> Scans {
        let world = SimulatedWorld::new(1);
        let roomy = |config: &mut EngineConfig| {
            config.shards = 1;
            config.arena_bytes = 64 << 20;
            config.settings.first_segment_bytes = 6 << 20;
            config.settings.segment_bytes = 6 << 20;
        };
        let open = || {
            let engine = world.open_as(roomy).expect("the engine opens");
            let partition =
                world.run(engine.open_partition(&name("s/0"))).expect("the open succeeds");
            (engine, partition)
        };
        let (engine, partition) = open();
        let one = batch(&[Workload::new(1).record(RECORD_BYTES)]);
        for _ in 0..readers {
            for _ in 0..RECORDS_A_SEGMENT {
                let append = partition.append(one.clone(), AppendOptions::default());
                world.run(append).expect("it is appended");
            }
            world.run(partition.roll()).expect("it rolls");
        }
        world.close(engine);
        let (engine, partition) = open();
        let next = (0..readers).map(|reader| Offset(reader * RECORDS_A_SEGMENT)).collect();
        Scans { engine, partition, next, world }
    }

    /// The first `readers` read a record each, `rounds` times.
    fn read_in_turn(&mut self, readers: usize, rounds: u64) {
        for _ in 0..rounds {
            for next in &mut self.next[..readers] {
                let read = self.partition.read(Read { bytes_max: 1, ..Read::from(*next) });
                let answer = self.world.run(read).expect("the read succeeds");
                assert_eq!(answer.next_offset.0, next.0 + 1);
                *next = answer.next_offset;
            }
        }
    }

    fn ahead_reads(&self) -> u64 {
        self.engine.metrics().shards[0].ahead_reads
    }
}

#[test]
fn late_scan_gets_read_ahead_like_the_others() {
    let mut scans = Scans::of(4);
    scans.read_in_turn(3, 8);
    // A single read does not count as a scan yet.
    scans.read_in_turn(4, 1);
    let before = scans.ahead_reads();

    scans.read_in_turn(4, 32);

    assert_eq!(scans.ahead_reads() - before, 4 * 32);
}

#[test]
fn eight_scans_do_not_close_each_others_segments() {
    let mut scans = Scans::of(8);
    scans.read_in_turn(8, 8);
    let before = scans.world.storage().operations();

    scans.read_in_turn(8, 32);

    let operations = scans.world.storage().operations() - before;
    assert!(
        operations < 8 * 32 / 4,
        "{operations} operations, although a chunk holds eight records"
    );
}

/// Runs `read` on a log of two short closed segments and no active one. While the read waits for
/// the disk, a trim drops both. A scan of the first segment has begun.
fn overtaken_by_a_trim<T>(read: impl AsyncFnOnce(&Partition) -> T) -> T {
    let world = SimulatedWorld::new(1);
    let open = || {
        let engine = world.open_as(|config| config.shards = 1).expect("the engine opens");
        let partition = world.run(engine.open_partition(&name("s/0"))).expect("the open succeeds");
        (engine, partition)
    };
    let (engine, partition) = open();
    for _ in 0..2 {
        for _ in 0..3 {
            let append = partition.append(batch(&["record".into()]), AppendOptions::default());
            world.run(append).expect("it is appended");
        }
        world.run(partition.roll()).expect("it rolls");
    }
    world.close(engine);
    let (_engine, partition) = open();
    world.run(partition.read(Read { bytes_max: 1, ..Read::from(Offset(0)) })).expect("it exists");
    let slow = FaultKind::Delay(Duration::from_secs(1));
    world.storage().inject(Fault::new(DiskOperation::Read, slow).for_ever());

    let (answer, trimmed) = world.run(join(read(&partition), partition.trim(Offset(6))));

    assert_eq!(trimmed.expect("it is trimmed"), Offset(6));
    answer
}

#[test]
fn scan_overtaken_by_a_full_trim_is_told_the_new_log_start() {
    let answer = overtaken_by_a_trim(async |partition| partition.read(Read::from(Offset(1))).await);

    let is_told = matches!(answer, Err(ReadError::BelowLogStart { log_start: Offset(6), .. }));
    assert!(is_told, "{answer:?}");
}

#[test]
fn seek_by_time_overtaken_by_a_full_trim_finds_the_new_log_start() {
    let found = overtaken_by_a_trim(async |partition| partition.offset_at(WallTime(1)).await);

    assert_eq!(found.expect("the seek continues"), Offset(6));
}
