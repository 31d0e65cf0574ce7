//! Reuse of removed segment files as new segments: with a crash at every step, with live memory
//! maps, and on a full disk.

use std::time::Duration;

use bytes::Bytes;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::status::ShardMetrics;
use palisade_engine::{AppendOptions, Engine, EngineConfig, Offset, Verification};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::world::name;
use palisade_tests::{
    ReadLog, RealWorld, SimulatedWorld, Workload, World, batch, crash_everywhere, crash_in,
    read_log, segment_files,
};

use crate::TARGET;

const RECORD_BYTES: usize = 30_000;

/// One partition, all records submitted to it, and its acknowledged appends and trims.
struct TrackedLog {
    name: &'static str,
    workload: Workload,
    submitted: Vec<Bytes>,
    guaranteed: u64,
    trimmed: u64,
}

impl TrackedLog {
    fn pair() -> [TrackedLog; 2] {
        ["s/0", "t/0"].map(|name| TrackedLog {
            name,
            workload: Workload::new(name.as_bytes()[0].into()),
            submitted: Vec::new(),
            guaranteed: 0,
            trimmed: 0,
        })
    }

    /// Appends three records and trims all but the last, which removes the earlier segments.
    async fn turn(&mut self, engine: &Engine) {
        let partition = engine.open_partition(&name(self.name)).await.expect("no fault occurs");
        for _ in 0..3 {
            let record = self.workload.record(RECORD_BYTES);
            self.submitted.push(record.clone());
            let append = partition.append(batch(&[record]), AppendOptions::default());
            self.guaranteed = append.await.expect("no fault occurs").base_offset.0 + 1;
        }
        let to = self.guaranteed - 1;
        partition.trim(Offset(to)).await.expect("no fault occurs");
        self.trimmed = to;
    }

    /// Checks that the log has every acknowledged record, and only its own records at their
    /// offsets.
    fn check(&mut self, log: &ReadLog) {
        assert!(log.committed >= self.guaranteed, "{}: {} are left", self.name, log.committed);
        assert!(log.log_start >= self.trimmed);
        assert!(log.damage.is_empty(), "{:?}", log.damage);
        for (offset, record) in log.records() {
            let submitted = usize::try_from(offset).expect("few records");
            assert!(record == self.submitted[submitted], "{}: wrong record at {offset}", self.name);
        }
        self.guaranteed = log.committed;
        self.submitted.truncate(usize::try_from(log.committed).expect("few records"));
    }
}

fn small(config: &mut EngineConfig) {
    config.settings.first_segment_bytes = 64 << 10;
    config.settings.segment_bytes = 64 << 10;
}

async fn turns(engine: &Engine, logs: &mut [TrackedLog; 2], count: usize) {
    for _ in 0..count {
        for log in logs.iter_mut() {
            log.turn(engine).await;
        }
    }
}

fn check_all(world: &impl World, engine: &Engine, logs: &mut [TrackedLog; 2]) {
    for kept in logs {
        if let Some(partition) = engine.find(&name(kept.name)) {
            kept.check(&world.run(read_log(&partition)).expect("the read succeeds"));
        } else {
            assert_eq!(kept.guaranteed, 0);
        }
    }
}

fn files_named(world: &impl World, extension: &str) -> usize {
    let is_named = |path: &std::path::PathBuf| path.extension().is_some_and(|e| e == extension);
    world.files().iter().filter(|path| is_named(path)).count()
}

fn metrics(engine: &Engine) -> ShardMetrics {
    engine.metrics().shards[0]
}

fn recycle_kill_and_continue(world: &impl World) {
    let engine = world.open_as(small).expect("the engine opens");
    let mut logs = TrackedLog::pair();
    world.run(turns(&engine, &mut logs, 8));
    assert!(metrics(&engine).recycled_segments >= 6, "{:?}", metrics(&engine));
    check_all(world, &engine, &mut logs);
    world.kill(engine);

    let engine = world.open_as(small).expect("the engine opens");
    assert!(engine.report().set_aside.is_empty(), "{:?}", engine.report().set_aside);
    check_all(world, &engine, &mut logs);
    let before = metrics(&engine).recycled_bytes;
    assert_eq!(before, 0, "a killed process may still write to its files");
    world.run(turns(&engine, &mut logs, 4));
    assert!(metrics(&engine).recycled_segments > 0);
    check_all(world, &engine, &mut logs);
    world.close(engine);
    assert_eq!(files_named(world, "recycled"), 0);

    let engine = world.open_as(small).expect("the engine opens");
    check_all(world, &engine, &mut logs);
    world.close(engine);
}

#[test]
fn log_in_recycled_files_is_intact_after_a_kill_and_a_close() {
    recycle_kill_and_continue(&SimulatedWorld::new(41));
}

#[test]
fn log_in_real_recycled_files_is_intact_after_a_kill_and_a_close() {
    recycle_kill_and_continue(&RealWorld::new(TARGET));
}

#[test]
fn crash_at_every_step_of_recycling_loses_nothing_and_leaves_no_stray_file() {
    crash_everywhere(|world, operation, crash| {
        let mut logs = TrackedLog::pair();
        let engine = world.open_as(small).expect("the engine opens");
        world.run(turns(&engine, &mut logs, 2));
        crash_in(world, operation);
        let has_crashed = world.run_to_crash(turns(&engine, &mut logs, 1));
        assert!(has_crashed || metrics(&engine).recycled_segments > 0);
        if !has_crashed {
            return false;
        }
        world.crash(crash);
        drop(engine);

        let engine = world.open_as(small).expect("the engine opens");
        assert!(engine.report().set_aside.is_empty(), "{:?}", engine.report().set_aside);
        assert_eq!(metrics(&engine).recycled_bytes, 0);
        world.run(world.runtime().sleep(Duration::from_millis(100)));
        assert_eq!(files_named(world, "recycled"), 0);
        check_all(world, &engine, &mut logs);
        world.run(turns(&engine, &mut logs, 1));
        check_all(world, &engine, &mut logs);
        world.close(engine);
        true
    });
}

#[test]
fn map_of_a_removed_segment_keeps_its_bytes_while_others_are_recycled() {
    let world = RealWorld::new(TARGET);
    let engine = world.open_as(small).expect("the engine opens");
    let mut logs = TrackedLog::pair();
    let partition = world.partition(&engine);
    let log = &mut logs[0];
    let first = log.workload.record(RECORD_BYTES);
    let mapped = world.run(async {
        partition
            .append(batch(std::slice::from_ref(&first)), AppendOptions::default())
            .await
            .expect("it succeeds");
        partition.roll().await.expect("it succeeds");
        partition.map_closed(Offset(0), Verification::Full).await.expect("it succeeds")
    });
    let mapped = mapped.expect("it is closed");
    log.submitted.push(first.clone());

    world.run(async {
        for _ in 0..8 {
            log.turn(&engine).await;
        }
    });

    assert!(metrics(&engine).recycled_segments >= 3);
    let (batches, _) = mapped.read(Offset(0), 1 << 20).expect("the map holds it");
    let (_, record) = batches[0].iter().next().expect("it has one record");
    assert!(record == &first[..]);
    drop(mapped);
    world.close(engine);
}

#[test]
fn recycled_files_are_kept_up_to_their_limit() {
    let world = SimulatedWorld::new(42);
    for (bytes_max, is_recycled) in [(0, false), (100 << 10, true)] {
        let engine = world.open_as(|config| {
            small(config);
            config.limits.recycled_bytes_max = bytes_max;
        });
        let engine = engine.expect("the engine opens");
        let mut logs = TrackedLog::pair();
        let partition = world.partition(&engine);
        let end = partition.watermarks().log_end;
        world.run(partition.trim(end)).expect("it succeeds");
        for kept in &mut logs {
            let found = engine.find(&name(kept.name)).map(|found| found.watermarks().log_end.0);
            let base = usize::try_from(found.unwrap_or(0)).expect("few records");
            kept.submitted = vec![Bytes::new(); base];
            kept.guaranteed = base as u64;
        }
        world.run(async {
            for _ in 0..6 {
                turns(&engine, &mut logs, 1).await;
                assert!(metrics(&engine).recycled_bytes <= bytes_max);
            }
        });
        assert_eq!(metrics(&engine).recycled_segments > 0, is_recycled);
        world.close(engine);
    }
}

#[test]
fn recycled_files_are_deleted_when_a_segment_needs_the_space() {
    let world = SimulatedWorld::new(43);
    let engine = world.open_as(small).expect("the engine opens");
    let mut logs = TrackedLog::pair();
    let partition = world.partition(&engine);
    world.run(async {
        logs[0].turn(&engine).await;
        logs[0].turn(&engine).await;
        partition.roll().await.expect("it succeeds");
        partition.trim(partition.watermarks().committed).await.expect("it succeeds");
    });
    assert!(metrics(&engine).recycled_bytes > 0);
    assert!(files_named(&world, "recycled") > 0);

    // The other partition has no recycled files of its own.
    let full = Fault::new(DiskOperation::Write, FaultKind::NoSpace);
    world.storage().inject(full.with_extension("segment"));
    let appended = world.run(async {
        let other = engine.open_partition(&name("t/0")).await.expect("no fault occurs");
        other.append(batch(&["room".into()]), AppendOptions::default()).await
    });

    appended.expect("deleting the recycled files freed space");
    assert_eq!((metrics(&engine).recycled_bytes, files_named(&world, "recycled")), (0, 0));
    world.close(engine);
}

#[test]
fn every_preallocated_byte_is_counted() {
    let world = SimulatedWorld::new(44);
    let engine = world.open_as(small).expect("the engine opens");
    let mut logs = TrackedLog::pair();
    let partition = world.partition(&engine);
    let other = world.run(async {
        logs[0].turn(&engine).await;
        logs[0].turn(&engine).await;
        partition.roll().await.expect("it succeeds");
        partition.trim(partition.watermarks().committed).await.expect("it succeeds");
        let other = engine.open_partition(&name("t/0")).await.expect("no fault occurs");
        let append = other.append(batch(&["one".into()]), AppendOptions::default());
        append.await.expect("no fault occurs");
        other
    });
    // Give the watchdog time to update the counts, and the shard time to create its journal.
    world.runtime().run_for(Duration::from_secs(2));

    let stream = other.id().stream.to_string();
    let filled = segment_files(&world).into_iter().filter(|file| {
        file.path.components().any(|component| component.as_os_str() == stream.as_str())
    });
    let filled_bytes: u64 = filled.map(|file| file.end_position()).sum();
    let kinds = ["segment", "recycled", "journal"];
    let is_counted = |path: &&std::path::PathBuf| {
        path.extension().is_some_and(|found| kinds.iter().any(|kind| found == *kind))
    };
    let files = world.files();
    let lengths = files.iter().filter(is_counted).map(|path| world.read_file(path).len() as u64);
    let taken_bytes: u64 = lengths.sum();
    let found = metrics(&engine);
    assert!(filled_bytes > 0 && found.recycled_bytes > 0 && found.journal_file_bytes > 0);
    assert!(found.unfilled_bytes > 0 && found.next_segment_bytes > 0);
    assert_eq!(found.preallocated_bytes(), taken_bytes - filled_bytes, "{found:?}");
    let of_partitions: u64 = engine.partitions().iter().map(|one| one.preallocated_bytes).sum();
    assert_eq!(of_partitions, found.unfilled_bytes + found.next_segment_bytes);
    world.close(engine);
}
