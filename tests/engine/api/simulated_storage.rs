//! Tests that each guarantee of the simulated disk holds and that each fault can occur.
//!
//! Where the seed chooses the outcome, a test runs many seeds and asserts the set of outcomes seen.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, join, select};
use palisade_engine_format::id::{BLOCK_BYTES, Position};
use palisade_engine_io::arena::{Arena, SharedExtent};
use palisade_engine_io::conformance::check_disk;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, DiskOperation, OpenMode, WriteMode};
use palisade_engine_io::runtime::Runtime;
use palisade_engine_simulation::{
    Fault, FaultKind, PowerLoss, SimulatedDisk, SimulatedFile, SimulatedRuntime, SimulatedStorage,
};

const SEEDS: u64 = 200;
const BLOCK: u64 = BLOCK_BYTES as u64;
const LATER: Duration = Duration::from_secs(1);

struct Fixture {
    runtime: SimulatedRuntime,
    storage: SimulatedStorage,
}

impl Fixture {
    fn new(seed: u64) -> Fixture {
        let runtime = SimulatedRuntime::new(seed);
        let storage = SimulatedStorage::new(&runtime);
        Fixture { runtime, storage }
    }

    fn disk(&self) -> SimulatedDisk {
        self.storage.disk(Arena::new(1 << 20))
    }

    /// Creates a file of `blocks` blocks filled with `stamp`, and makes its content and name
    /// durable.
    fn durable_file(&self, name: &str, stamp: u8, blocks: usize) -> (SimulatedDisk, SimulatedFile) {
        let disk = self.disk();
        let file = self.runtime.block_on(async {
            let file = disk.open(Path::new(name), OpenMode::CreateNew).await.unwrap();
            if blocks > 0 {
                let bytes = blocks_of(&disk, stamp, blocks);
                file.write(bytes, Position::ZERO, WriteMode::Durable).await.unwrap();
            }
            disk.sync_directory(Path::new("/")).await.unwrap();
            file
        });
        (disk, file)
    }

    /// Starts a write in a task of its own and returns without waiting for it.
    fn start_write(&self, disk: &SimulatedDisk, file: &SimulatedFile, stamp: u8, block: u64) {
        let file = file.clone();
        let bytes = blocks_of(disk, stamp, 1);
        let position = Position(block * BLOCK);
        self.runtime.spawn(Box::pin(async move {
            let _ = file.write(bytes, position, WriteMode::Durable).await;
        }));
        self.runtime.run_for(Duration::ZERO);
    }

    fn write(&self, disk: &SimulatedDisk, file: &SimulatedFile, stamp: u8, block: u64) {
        let bytes = blocks_of(disk, stamp, 1);
        let position = Position(block * BLOCK);
        self.runtime.block_on(file.write(bytes, position, WriteMode::Written)).unwrap();
    }

    fn first_bytes(&self, name: &str) -> Vec<u8> {
        let bytes = self.storage.read_file(Path::new(name)).unwrap();
        bytes.chunks(BLOCK_BYTES).map(|block| block[0]).collect()
    }
}

fn blocks_of(disk: &SimulatedDisk, stamp: u8, blocks: usize) -> SharedExtent {
    let mut extent = disk.arena().allocate(blocks * BLOCK_BYTES).unwrap();
    extent.as_mut_slice().fill(stamp);
    extent.freeze()
}

/// Runs `outcome` on many seeds and returns every outcome seen.
fn outcomes<T: Ord>(outcome: impl Fn(Fixture) -> T) -> BTreeSet<T> {
    (0..SEEDS).map(|seed| outcome(Fixture::new(seed))).collect()
}

#[test]
fn simulated_disk_conforms() {
    for seed in 0..20 {
        let fixture = Fixture::new(seed);
        let disk = fixture.storage.disk(Arena::new(2 << 20));
        fixture.runtime.block_on(async {
            disk.create_directory(Path::new("/check")).await.unwrap();
            check_disk(&disk, Path::new("/check")).await;
        });
        assert_eq!(fixture.storage.open_files(), 0, "seed {seed}");
    }
}

#[test]
fn unsynced_block_is_lost_kept_or_torn_by_a_power_cut() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 1);
        fixture.write(&disk, &file, 2, 0);
        fixture.storage.lose_power(PowerLoss::Random);
        let bytes = fixture.storage.read_file(Path::new("/file")).unwrap();
        let new_bytes = bytes.iter().filter(|byte| **byte == 2).count();
        assert_eq!(bytes.len(), BLOCK_BYTES);
        assert_eq!(new_bytes % 512, 0, "sectors stay whole");
        match new_bytes {
            0 => "lost",
            BLOCK_BYTES => "kept",
            _ => "torn",
        }
    });

    assert_eq!(seen, BTreeSet::from(["lost", "kept", "torn"]));
}

#[test]
fn write_in_flight_is_lost_kept_or_torn_block_by_block() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 2);
        for block in 0..2 {
            fixture.start_write(&disk, &file, 2, block);
        }
        fixture.storage.lose_power(PowerLoss::Mixed);
        fixture.first_bytes("/file")
    });

    let every = [[1, 1], [1, 2], [2, 1], [2, 2]].map(|bytes| bytes.to_vec());
    assert_eq!(seen, BTreeSet::from(every));
}

#[test]
fn durable_write_survives_every_power_cut() {
    let seen = outcomes(|fixture| {
        drop(fixture.durable_file("/file", 7, 3));
        fixture.storage.lose_power(PowerLoss::Random);
        fixture.first_bytes("/file")
    });

    assert_eq!(seen, BTreeSet::from([vec![7, 7, 7]]));
}

#[test]
fn sync_keeps_the_writes_that_resolved_before_it_and_their_length() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 1);
        fixture.write(&disk, &file, 2, 0);
        fixture.write(&disk, &file, 3, 1);
        fixture.runtime.block_on(file.sync()).unwrap();
        fixture.write(&disk, &file, 4, 2);
        fixture.storage.lose_power(PowerLoss::LoseUnsynced);
        fixture.first_bytes("/file")
    });

    assert_eq!(seen, BTreeSet::from([vec![2, 3]]));
}

#[test]
fn write_that_resolves_during_a_sync_is_not_covered_by_it() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 1);
        let bytes = blocks_of(&disk, 2, 1);
        let sync = file.sync();
        let write = file.write(bytes, Position::ZERO, WriteMode::Written);
        let (synced, written) = fixture.runtime.block_on(join(sync, write));
        synced.and(written).unwrap();
        fixture.storage.lose_power(PowerLoss::LoseUnsynced);
        fixture.first_bytes("/file")
    });

    assert_eq!(seen, BTreeSet::from([vec![1]]));
}

#[test]
fn length_may_be_lost_although_the_blocks_are_not() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 1);
        fixture.write(&disk, &file, 2, 1);
        fixture.storage.lose_power(PowerLoss::Random);
        fixture.storage.read_file(Path::new("/file")).unwrap().len()
    });

    assert_eq!(seen, BTreeSet::from([BLOCK_BYTES, 2 * BLOCK_BYTES]));
}

#[test]
fn unsynced_truncation_may_be_undone() {
    let seen = outcomes(|fixture| {
        let (_, file) = fixture.durable_file("/file", 1, 2);
        fixture.runtime.block_on(file.set_length(BLOCK)).unwrap();
        fixture.storage.lose_power(PowerLoss::LoseUnsynced);
        let before = fixture.first_bytes("/file");

        let disk = fixture.disk();
        fixture.runtime.block_on(async {
            let file = disk.open(Path::new("/file"), OpenMode::Write).await.unwrap();
            file.set_length(BLOCK).await.unwrap();
            file.sync().await.unwrap();
        });
        fixture.storage.lose_power(PowerLoss::Random);
        (before, fixture.first_bytes("/file"))
    });

    assert_eq!(seen, BTreeSet::from([(vec![1, 1], vec![1])]));
}

#[test]
fn name_is_lost_unless_its_directory_was_synced() {
    let seen = outcomes(|fixture| {
        drop(fixture.durable_file("/named", 1, 1));
        let disk = fixture.disk();
        fixture.runtime.block_on(async {
            let file = disk.open(Path::new("/unnamed"), OpenMode::CreateNew).await.unwrap();
            let bytes = blocks_of(&disk, 1, 1);
            file.write(bytes, Position::ZERO, WriteMode::Durable).await.unwrap();
            file.sync().await.unwrap();
        });
        fixture.storage.lose_power(PowerLoss::Random);
        fixture.storage.files(Path::new("/")).len()
    });

    assert_eq!(seen, BTreeSet::from([1, 2]));
}

#[test]
fn rename_replaces_all_or_nothing() {
    let seen = outcomes(|fixture| {
        drop(fixture.durable_file("/old", 1, 1));
        drop(fixture.durable_file("/new", 2, 1));
        let disk = fixture.disk();
        fixture.runtime.block_on(disk.rename(Path::new("/new"), Path::new("/old"))).unwrap();
        fixture.storage.lose_power(PowerLoss::Random);
        let files = fixture.storage.files(Path::new("/"));
        (files.len(), fixture.first_bytes("/old"))
    });

    assert_eq!(seen, BTreeSet::from([(2, vec![1]), (1, vec![2])]));
}

#[test]
fn removed_name_may_come_back_until_its_directory_is_synced() {
    for is_synced in [false, true] {
        let seen = outcomes(|fixture| {
            drop(fixture.durable_file("/file", 1, 1));
            let disk = fixture.disk();
            fixture.runtime.block_on(async {
                disk.remove(Path::new("/file")).await.unwrap();
                if is_synced {
                    disk.sync_directory(Path::new("/")).await.unwrap();
                }
            });
            fixture.storage.lose_power(PowerLoss::Random);
            fixture.storage.read_file(Path::new("/file")).is_ok()
        });

        let expected: &[bool] = if is_synced { &[false] } else { &[false, true] };
        assert_eq!(seen, expected.iter().copied().collect(), "synced: {is_synced}");
    }
}

#[test]
fn names_are_lost_in_any_order() {
    let seen = outcomes(|fixture| {
        let disk = fixture.disk();
        fixture.runtime.block_on(async {
            for name in ["/first", "/second"] {
                disk.open(Path::new(name), OpenMode::CreateNew).await.unwrap();
            }
        });
        fixture.storage.lose_power(PowerLoss::Random);
        ["/first", "/second"].map(|name| fixture.storage.read_file(Path::new(name)).is_ok())
    });

    assert_eq!(seen.len(), 4, "{seen:?}");
}

#[test]
fn failed_sync_loses_blocks_that_no_later_sync_brings_back() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 1);
        fixture.write(&disk, &file, 2, 0);
        fixture.storage.fail_sync_once(Path::new("/file"));
        let failed = fixture.runtime.block_on(file.sync()).unwrap_err();
        assert_eq!(failed.operation, DiskOperation::Sync);
        fixture.runtime.block_on(file.sync()).unwrap();
        let read = fixture.first_bytes("/file");
        fixture.storage.lose_power(PowerLoss::KeepUnsynced);
        (read, fixture.first_bytes("/file"))
    });

    let expected = [(1, 1), (2, 1), (2, 2)].map(|(read, kept)| (vec![read], vec![kept]));
    assert_eq!(seen, BTreeSet::from(expected));
}

#[test]
fn killed_process_leaves_writes_that_land_in_time_late_or_never() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 1);
        fixture.start_write(&disk, &file, 2, 0);
        fixture.storage.kill_process();
        let disk = fixture.disk();
        let first = fixture.runtime.block_on(async {
            let file = disk.open(Path::new("/file"), OpenMode::Read).await.unwrap();
            file.sync().await.unwrap();
            fixture.first_bytes("/file")
        });
        fixture.runtime.run_for(LATER);
        assert_eq!(fixture.storage.in_flight(), 0);
        (first, fixture.first_bytes("/file"))
    });

    let expected = [(1, 1), (1, 2), (2, 2)].map(|(first, last)| (vec![first], vec![last]));
    assert_eq!(seen, BTreeSet::from(expected));
}

/// Otherwise recovery takes a late write for damage, and a healthy replica becomes suspect.
#[test]
fn no_write_of_a_killed_process_is_half_done_after_waiting_for_writes() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 1);
        fixture.start_write(&disk, &file, 2, 0);
        fixture.storage.kill_process();
        let disk = fixture.disk();
        let path = Path::new("/file");

        let block = fixture.runtime.block_on(async {
            let file = disk.open(path, OpenMode::Read).await.unwrap();
            disk.wait_for_writes(path).await.unwrap();
            file.read(disk.arena().allocate(BLOCK_BYTES).unwrap(), Position::ZERO).await.unwrap()
        });

        block.as_slice().iter().copied().collect::<BTreeSet<u8>>()
    });

    assert_eq!(seen, BTreeSet::from([BTreeSet::from([1]), BTreeSet::from([2])]));
}

#[test]
fn killed_process_loses_nothing_it_had_written() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 1);
        fixture.write(&disk, &file, 2, 0);
        fixture.storage.kill_process();
        fixture.first_bytes("/file")
    });

    assert_eq!(seen, BTreeSet::from([vec![2]]));
}

#[test]
fn operations_of_a_dead_process_never_resolve() {
    let fixture = Fixture::new(1);
    let (disk, file) = fixture.durable_file("/file", 1, 1);
    fixture.storage.kill_process();

    let ended = Rc::new(Cell::new(false));
    let seen = ended.clone();
    fixture.runtime.spawn(Box::pin(async move {
        let _ = join(file.sync(), disk.list(Path::new("/"))).await;
        seen.set(true);
    }));
    fixture.runtime.run_for(LATER);

    assert!(!ended.get());
    assert_eq!(fixture.storage.open_files(), 0);
}

#[test]
fn writes_complete_out_of_order() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 4);
        let order = Rc::new(RefCell::new(Vec::new()));
        for block in 0..4 {
            let file = file.clone();
            let order = order.clone();
            let bytes = blocks_of(&disk, 2, 1);
            fixture.runtime.spawn(Box::pin(async move {
                file.write(bytes, Position(block * BLOCK), WriteMode::Durable).await.unwrap();
                order.borrow_mut().push(block);
            }));
        }
        fixture.runtime.run_for(LATER);
        order.take()
    });

    assert!(seen.len() > 12, "{} orders", seen.len());
}

#[test]
fn crash_point_freezes_the_device_at_that_operation() {
    let count = {
        let fixture = Fixture::new(3);
        let disk = fixture.disk();
        fixture.runtime.block_on(three_operations(&disk)).unwrap();
        fixture.storage.operations()
    };
    assert_eq!(count, 3);

    for crash_at in 1..=count {
        let fixture = Fixture::new(3);
        let disk = fixture.disk();
        fixture.storage.crash_at(crash_at);
        let run = Box::pin(three_operations(&disk));
        match fixture.runtime.block_on(select(run, fixture.storage.crashed())) {
            Either::Left(_) => panic!("crash point {crash_at} was not reached"),
            Either::Right(_) => assert!(fixture.storage.has_crashed()),
        }
        fixture.storage.lose_power(PowerLoss::KeepUnsynced);

        assert_eq!(fixture.storage.operations(), crash_at);
        let file = fixture.storage.read_file(Path::new("/file"));
        assert_eq!(file.unwrap().len(), if crash_at == 1 { 0 } else { BLOCK_BYTES });
    }
}

async fn three_operations(disk: &SimulatedDisk) -> Result<(), DiskError> {
    let file = disk.open(Path::new("/file"), OpenMode::CreateNew).await?;
    file.write(blocks_of(disk, 1, 1), Position::ZERO, WriteMode::Durable).await?;
    disk.sync_directory(Path::new("/")).await
}

#[test]
fn frozen_operations_may_land_after_a_kill() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 1);
        fixture.storage.crash_at(fixture.storage.operations() + 1);
        fixture.start_write(&disk, &file, 2, 0);
        fixture.runtime.block_on(fixture.storage.crashed());
        fixture.storage.kill_process();
        fixture.runtime.run_for(LATER);
        fixture.first_bytes("/file")
    });

    assert_eq!(seen, BTreeSet::from([vec![1], vec![2]]));
}

/// The disk behaviour that scenario L30 needs: of four writes in flight, only the third never
/// lands.
#[test]
fn hung_write_leaves_a_hole_behind_later_ones() {
    let fixture = Fixture::new(5);
    let (disk, file) = fixture.durable_file("/file", 0, 4);
    fixture.storage.inject(Fault::new(DiskOperation::Write, FaultKind::Hang).after(2));
    for block in 0..4 {
        fixture.start_write(&disk, &file, 10 + u8::try_from(block).unwrap(), block);
    }
    fixture.runtime.run_for(LATER);

    fixture.storage.lose_power(PowerLoss::LoseUnsynced);

    assert_eq!(fixture.first_bytes("/file"), [10, 11, 0, 13]);
}

#[test]
fn fault_hits_the_nth_matching_operation() {
    let fixture = Fixture::new(6);
    let (disk, file) = fixture.durable_file("/a.segment", 1, 1);
    let (_, other) = fixture.durable_file("/a.other", 1, 1);
    let fault = Fault::new(DiskOperation::Write, FaultKind::Io);
    fixture.storage.inject(fault.with_extension("segment").after(1));
    let write = |file: &SimulatedFile| {
        let bytes = blocks_of(&disk, 2, 1);
        fixture.runtime.block_on(file.write(bytes, Position::ZERO, WriteMode::Durable))
    };

    write(&other).unwrap();
    write(&file).unwrap();
    let error = write(&file).unwrap_err();
    write(&file).unwrap();

    assert_eq!(error.source.raw_os_error(), Some(rustix::io::Errno::IO.raw_os_error()));
    assert_eq!(error.position, Some(Position::ZERO));
    assert_eq!(error.path, Path::new("/a.segment"));
}

#[test]
fn fault_may_last_until_cleared() {
    let fixture = Fixture::new(6);
    let (_, file) = fixture.durable_file("/dir-file", 1, 1);
    fixture
        .storage
        .inject(Fault::new(DiskOperation::Sync, FaultKind::NoSpace).under("/").for_ever());

    for _ in 0..3 {
        assert!(fixture.runtime.block_on(file.sync()).unwrap_err().is_full());
    }
    fixture.storage.clear_faults();

    fixture.runtime.block_on(file.sync()).unwrap();
}

#[test]
fn failed_write_leaves_old_new_or_torn_blocks() {
    let seen = outcomes(|fixture| {
        let (disk, file) = fixture.durable_file("/file", 1, 1);
        fixture.storage.inject(Fault::new(DiskOperation::Write, FaultKind::Io));
        let bytes = blocks_of(&disk, 2, 1);
        let write = file.write(bytes, Position::ZERO, WriteMode::Durable);
        assert!(fixture.runtime.block_on(write).is_err());
        let bytes = fixture.storage.read_file(Path::new("/file")).unwrap();
        match bytes.iter().filter(|byte| **byte == 2).count() {
            0 => "old",
            BLOCK_BYTES => "new",
            _ => "torn",
        }
    });

    assert_eq!(seen, BTreeSet::from(["old", "new", "torn"]));
}

#[test]
fn full_file_system_refuses_new_blocks_and_takes_overwrites() {
    let fixture = Fixture::new(7);
    fixture.storage.set_capacity_bytes(4 * BLOCK);
    let (disk, file) = fixture.durable_file("/file", 1, 3);
    let write = |block: u64, blocks: usize| {
        let bytes = blocks_of(&disk, 2, blocks);
        fixture.runtime.block_on(file.write(bytes, Position(block * BLOCK), WriteMode::Durable))
    };

    let refused = write(3, 2).unwrap_err();
    write(0, 3).unwrap();
    write(3, 1).unwrap();
    assert!(refused.is_full());
    assert_eq!(fixture.storage.space().available_bytes, 0);

    drop(file);
    fixture.runtime.block_on(async {
        disk.remove(Path::new("/file")).await.unwrap();
        disk.sync_directory(Path::new("/")).await.unwrap();
        let space = disk.space(Path::new("/")).await.unwrap();
        assert_eq!(space.available_bytes, 4 * BLOCK);
    });
}

#[test]
fn corruption_reaches_the_medium_and_the_cache() {
    let fixture = Fixture::new(8);
    let (_, file) = fixture.durable_file("/file", 4, 2);

    fixture.storage.flip_bit(Path::new("/file"), Position(BLOCK)).unwrap();
    let flipped = fixture.first_bytes("/file");
    fixture.storage.lose_power(PowerLoss::Random);
    let after_power_cut = fixture.first_bytes("/file");
    fixture.storage.cut(Path::new("/file"), BLOCK + 9).unwrap();

    assert_eq!((flipped, after_power_cut), (vec![4, 5], vec![4, 5]));
    assert_eq!(fixture.storage.read_file(Path::new("/file")).unwrap().len(), BLOCK_BYTES + 9);
    assert!(fixture.storage.flip_bit(Path::new("/file"), Position(BLOCK + 9)).is_err());
    drop(file);
}

#[test]
fn misuse_panics() {
    let panics = |misuse: &dyn Fn(&Fixture, &SimulatedDisk, &SimulatedFile)| {
        let fixture = Fixture::new(9);
        let (disk, file) = fixture.durable_file("/file", 1, 4);
        catch_unwind(AssertUnwindSafe(|| misuse(&fixture, &disk, &file))).is_err()
    };

    assert!(panics(&|fixture, disk, file| {
        let bytes = blocks_of(disk, 1, 1);
        let _ = fixture.runtime.block_on(file.write(bytes, Position(512), WriteMode::Written));
    }));
    assert!(panics(&|fixture, disk, file| {
        let mut extent = disk.arena().allocate(BLOCK_BYTES).unwrap();
        extent.truncate(512);
        let write = file.write(extent.freeze(), Position::ZERO, WriteMode::Written);
        let _ = fixture.runtime.block_on(write);
    }));
    assert!(panics(&|fixture, disk, file| {
        let buffer = disk.arena().allocate(BLOCK_BYTES).unwrap();
        let _ = fixture.runtime.block_on(file.read(buffer, Position(1)));
    }));
    assert!(panics(&|fixture, disk, file| {
        fixture.start_write(disk, file, 2, 1);
        fixture.start_write(disk, file, 3, 1);
    }));
    assert!(!panics(&|fixture, disk, file| {
        fixture.start_write(disk, file, 2, 1);
        fixture.start_write(disk, file, 3, 2);
    }));
}

#[test]
fn file_opened_to_read_is_not_written() {
    let fixture = Fixture::new(9);
    let (disk, _) = fixture.durable_file("/file", 1, 1);

    let file = fixture.runtime.block_on(disk.open(Path::new("/file"), OpenMode::Read)).unwrap();
    let bytes = blocks_of(&disk, 2, 1);
    let error = fixture
        .runtime
        .block_on(file.write(bytes, Position::ZERO, WriteMode::Written))
        .unwrap_err();

    assert_eq!(error.source.raw_os_error(), Some(rustix::io::Errno::BADF.raw_os_error()));
    assert_eq!(fixture.first_bytes("/file"), [1]);
}

#[test]
fn same_seed_gives_the_same_disk() {
    let run = |seed| {
        let fixture = Fixture::new(seed);
        let (disk, file) = fixture.durable_file("/file", 1, 8);
        for block in 0..8 {
            fixture.start_write(&disk, &file, 2, block);
        }
        fixture.runtime.run_for(Duration::from_micros(200));
        fixture.storage.lose_power(PowerLoss::Random);
        (fixture.runtime.fingerprint(), fixture.storage.read_file(Path::new("/file")).unwrap())
    };

    for seed in 0..20 {
        assert_eq!(run(seed), run(seed), "seed {seed}");
    }
    assert_ne!(run(1), run(2));
}
