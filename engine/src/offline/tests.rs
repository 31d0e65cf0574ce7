//! Tests the offline functions on a simulated machine, with read errors and after crashes.

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use palisade_engine_format::id::{PartitionName, Position};
use palisade_engine_format::record_batch::RecordBatch;
use palisade_engine_io::disk::DiskOperation;
use palisade_engine_protocol::AppendOptions;
use palisade_engine_simulation::{
    Fault, FaultKind as Strike, PowerLoss, SimulatedMachine, SimulatedRuntime,
};
use palisade_engine_store::{PartitionSettings, segment_path};

use super::contents::Inspect;
use super::read::ReadTask;
use super::task::Task;
use super::verify::Verify;
use super::{FaultKind, OfflineError};
use crate::Partition;
use crate::handles::{Engine, EngineConfig};

const DIRECTORY: &str = "/data";

struct World {
    runtime: SimulatedRuntime,
    machine: SimulatedMachine,
}

impl World {
    fn new(seed: u64) -> World {
        let runtime = SimulatedRuntime::new(seed);
        let machine = SimulatedMachine::alone(&runtime);
        World { runtime, machine }
    }

    fn open(&self, partitions: u32) -> (Engine, Vec<Partition>) {
        let mut config = EngineConfig::new(DIRECTORY);
        config.seed = Some(1);
        config.settings = PartitionSettings {
            first_segment_bytes: 64 << 10,
            segment_bytes: 64 << 10,
            ..PartitionSettings::default()
        };
        let environments = vec![self.machine.environment(8 << 20)];
        self.runtime.block_on(async {
            let engine = Engine::open_on(environments, config).await.unwrap();
            let mut opened = Vec::new();
            for index in 0..partitions {
                opened.push(engine.open_partition(&name(index)).await.unwrap());
            }
            (engine, opened)
        })
    }

    fn append(&self, partition: &Partition, record: &[u8]) {
        let batch = RecordBatch::single(record).unwrap();
        self.runtime.block_on(partition.append(batch, AppendOptions::default())).unwrap();
    }

    fn run_task<T: Task>(&self, task: T) -> Result<T::Output, OfflineError> {
        let environment = self.machine.environment(32 << 20);
        let looked = task.run(
            palisade_engine_io::AnyDisk::new(environment.disk),
            environment.runtime,
            Path::new(DIRECTORY),
        );
        self.runtime.block_on(looked)
    }

    /// Reads all records of a partition.
    fn read(&self, index: u32) -> Vec<Bytes> {
        let records: Rc<RefCell<Vec<Bytes>>> = Rc::default();
        let taken = records.clone();
        let visit = move |batch: &palisade_engine_format::stored_batch::StoredBatch, _| {
            let copies = batch.iter().map(|(_, record)| Bytes::copy_from_slice(record));
            taken.borrow_mut().extend(copies);
            ControlFlow::Continue(())
        };
        self.run_task(ReadTask { name: name(index), from: None, visit }).unwrap();
        records.take()
    }
}

fn name(index: u32) -> PartitionName {
    format!("s/{index}").parse().unwrap()
}

#[test]
fn read_error_is_reported_and_verification_continues() {
    let world = World::new(1);
    let (engine, partitions) = world.open(2);
    for partition in &partitions {
        for _ in 0..3 {
            world.append(partition, b"record");
            world.runtime.block_on(partition.roll()).unwrap();
        }
    }
    world.runtime.block_on(engine.close()).unwrap();
    let whole = world.run_task(Verify { only: None }).unwrap();
    assert!(!whole.has_damage(), "{whole:?}");

    let mut struck = 0;
    for spared in 0.. {
        let refused = Fault::new(DiskOperation::Read, Strike::Io).with_extension("segment");
        world.machine.storage().inject(refused.after(spared));

        let report = world.run_task(Verify { only: None }).unwrap();

        world.machine.storage().clear_faults();
        let faults: Vec<_> = report.partitions.iter().flat_map(|found| &found.faults).collect();
        let [fault] = faults[..] else {
            assert!(faults.is_empty(), "{faults:?}");
            break;
        };
        assert!(matches!(fault.kind, FaultKind::SegmentUnreadable { .. }), "{fault}");
        assert!(fault.path.extension().is_some_and(|extension| extension == "segment"));
        let records: u64 = report.partitions.iter().map(|found| found.records).sum();
        assert!(records >= 5, "{records} of 6 records in 6 segments");
        struck += 1;
    }
    assert!(struck >= 6, "{struck}");
}

/// The preallocated segment usually has no groups yet, and recovery ignores its header too.
#[test]
fn damaged_header_of_the_preallocated_segment_hides_no_records() {
    let world = World::new(2);
    let (engine, partitions) = world.open(1);
    for _ in 0..3 {
        world.append(&partitions[0], &[7; 10_000]);
        world.runtime.run_for(Duration::from_secs(1));
    }
    world.machine.kill_process();
    drop((engine, partitions));
    world.runtime.run_for(Duration::from_secs(1));
    let contents = world.run_task(Inspect).unwrap();
    let found = &contents.partitions[0];
    let next = found
        .checkpoint
        .as_ref()
        .unwrap()
        .checkpoint
        .next
        .expect("the next segment is preallocated");
    let path = segment_path(&found.path, next.segment);
    world.machine.storage().corrupt(&path, Position::ZERO, &[0xff; 64]).unwrap();

    assert_eq!(world.read(0).len(), 3);
    let report = world.run_task(Verify { only: None }).unwrap();
    assert_eq!(report.partitions[0].records, 3);
    assert!(!report.has_damage(), "{report:?}");
}

/// Recovery relies on the groups, but the offline functions rely on the header, so recovery must
/// rebuild it.
#[test]
fn recovery_rebuilds_a_damaged_header_of_the_active_segment() {
    let world = World::new(3);
    let (engine, partitions) = world.open(1);
    for _ in 0..3 {
        world.append(&partitions[0], b"record");
    }
    world.machine.kill_process();
    drop((engine, partitions));
    world.runtime.run_for(Duration::from_secs(1));
    let contents = world.run_task(Inspect).unwrap();
    let found = &contents.partitions[0];
    let active = found.checkpoint.as_ref().unwrap().checkpoint.active.expect("the log has records");
    let path = segment_path(&found.path, active.segment);
    let storage = world.machine.storage();
    let flipped = storage.read_file(&path).unwrap()[30] ^ 1;
    storage.corrupt(&path, Position(30), &[flipped]).unwrap();
    assert!(world.run_task(Verify { only: None }).unwrap().has_damage());

    let (engine, partitions) = world.open(1);
    let recovery = engine.report().partitions[0].recovery.clone().expect("the process was killed");
    drop(partitions);
    world.runtime.block_on(engine.close()).unwrap();

    assert_eq!(recovery.mended_headers, 1);
    assert_eq!(world.read(0).len(), 3);
    let report = world.run_task(Verify { only: None }).unwrap();
    assert!(!report.has_damage(), "{report:?}");
}

/// The writes of a killed process may still be only in the page cache.
#[test]
fn records_read_from_a_journal_survive_a_power_cut() {
    let mut journaled = 0;
    for seed in 0..40 {
        let world = World::new(seed);
        let (engine, partitions) = world.open(4);
        let append_to_all = || {
            let batch = || RecordBatch::single(&[5; 100]).unwrap();
            let append =
                |partition: &Partition| partition.append(batch(), AppendOptions::default());
            join_all(partitions.iter().map(append).collect::<Vec<_>>())
        };
        while engine.metrics().shards[0].journal_frames < 3 {
            world.runtime.block_on(append_to_all());
        }
        let last = append_to_all();
        world.runtime.run_for(Duration::from_micros(seed * 10));
        world.machine.kill_process();
        drop((last, engine, partitions));
        world.runtime.run_for(Duration::from_secs(1));

        let before: Vec<_> = (0..4).map(|index| world.read(index).len()).collect();
        world.machine.lose_power(PowerLoss::LoseUnsynced);
        let after: Vec<_> = (0..4).map(|index| world.read(index).len()).collect();

        assert_eq!(before, after, "seed {seed}");
        journaled += before.iter().sum::<usize>();
    }
    assert!(journaled > 0);
}

/// Readers still get all other records of the group.
#[test]
fn only_the_damaged_record_of_a_group_is_reported() {
    let world = World::new(6);
    let (engine, partitions) = world.open(1);
    let records: Vec<_> = (0..20u8).map(|number| vec![number; 100]).collect();
    world.runtime.block_on(async {
        let appends = records.iter().map(|record| {
            let batch = RecordBatch::single(record).unwrap();
            partitions[0].append(batch, AppendOptions::default())
        });
        join_all(appends).await.into_iter().for_each(|appended| assert!(appended.is_ok()));
        partitions[0].roll().await.unwrap();
        engine.close().await.unwrap();
    });
    let storage = world.machine.storage();
    let files = storage.files(Path::new(DIRECTORY));
    let holds = |path: &&std::path::PathBuf| {
        let bytes = storage.read_file(path).unwrap();
        bytes.windows(100).position(|window| window == records[9])
    };
    let segments = files.iter().filter(|path| path.extension().is_some_and(|it| it == "segment"));
    let (path, at) = segments.filter_map(|path| Some((path, holds(&path)?))).next().unwrap();
    storage.corrupt(path, Position(at as u64), &[0xff]).unwrap();

    let report = world.run_task(Verify { only: None }).unwrap();

    let [partition] = &report.partitions[..] else { panic!("{report:?}") };
    let [fault] = &partition.faults[..] else { panic!("{report:?}") };
    let offsets = palisade_engine_format::id::Offset(9)..palisade_engine_format::id::Offset(10);
    assert_eq!(fault.kind, FaultKind::Corrupt { offsets }, "{fault}");
    assert_eq!(partition.records, 19);
}
