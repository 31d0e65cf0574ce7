//! Damages a journal that recovery needs: flips any byte, truncates it anywhere, deletes it, or
//! raises its version. Every acknowledged record must be present or reported as lost by its
//! partition.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use palisade_engine::error::OpenError;
use palisade_engine::id::BLOCK_BYTES;
use palisade_engine::offline::{FaultKind, OfflineError};
use palisade_engine::status::{JournalFaultKind, LostRecords};
use palisade_engine::{AppendOptions, Engine, Partition, offline};
use palisade_engine_format::{FRAME_HEADER_BYTES, FrameHeader};
use palisade_tests::world::name;
use palisade_tests::{
    Crash, FailureContext, ReadLog, RealWorld, SimulatedWorld, Workload, World, batch, read_log,
    segment_files,
};

use crate::TARGET;

const PARTITIONS: usize = 4;

/// Small enough for the frames to wrap around.
const JOURNAL_BYTES: u64 = 128 << 10;

/// A killed engine with journal-only records, and the acknowledged records of each partition.
struct Killed<W> {
    world: W,
    acknowledged: Vec<Vec<Bytes>>,
    journal: PathBuf,
}

fn open(world: &impl World) -> Result<Engine, OpenError> {
    world.open_as(|config| config.limits.journal_bytes = JOURNAL_BYTES)
}

fn partitions(world: &impl World, engine: &Engine) -> Vec<Partition> {
    let open = |index| world.run(engine.open_partition(&name(&format!("s/{index}"))));
    (0..PARTITIONS).map(|index| open(index).expect("the open succeeds")).collect()
}

/// Appends to all partitions concurrently until the journal has written `frames` frames, then kills
/// the engine.
fn killed<W: World>(world: W, frames: u64) -> Killed<W> {
    let engine = open(&world).expect("the open succeeds");
    let served = partitions(&world, &engine);
    let mut acknowledged = vec![Vec::new(); PARTITIONS];
    let mut workload = Workload::new(90);
    loop {
        let so_far = engine.metrics().shards[0].journal_frames;
        if so_far >= frames {
            break;
        }
        // From here on, this partition's checkpoint records that the journal had frames.
        if so_far == frames / 2 {
            world.run(served[0].roll()).expect("no fault occurs");
        }
        // The last partition is idle at the end, so it has no records after a damaged frame.
        let appending = PARTITIONS - usize::from(so_far + 3 > frames);
        let records: Vec<_> = (0..appending).map(|_| workload.record(100)).collect();
        let append = |(partition, record): (&Partition, &Bytes)| {
            partition.append(batch(std::slice::from_ref(record)), AppendOptions::default())
        };
        let appends: Vec<_> = served.iter().zip(&records).map(append).collect();
        for ((append, record), acknowledged) in
            appends.into_iter().zip(records).zip(&mut acknowledged)
        {
            world.run(append).expect("no fault occurs");
            acknowledged.push(record);
        }
    }
    drop(served);
    world.kill(engine);
    let journal = journals(&world).remove(0);
    Killed { world, acknowledged, journal }
}

fn simulated(frames: u64) -> Killed<SimulatedWorld> {
    killed(SimulatedWorld::new(90), frames)
}

fn journals(world: &impl World) -> Vec<PathBuf> {
    let mut journals = world.files();
    journals.retain(|path| path.extension().is_some_and(|extension| extension == "journal"));
    journals
}

fn assert_set_aside(world: &impl World) {
    let kept = journals(world);
    assert!(kept.iter().any(|path| path.to_string_lossy().contains("set-aside")), "{kept:?}");
}

fn lost_of(engine: &Engine, partition: &Partition) -> Vec<LostRecords> {
    let opened = engine.report().partitions.iter().find(|opened| opened.name == *partition.name());
    let recovery = opened.and_then(|opened| opened.recovery.clone());
    recovery.map(|recovery| recovery.lost).unwrap_or_default()
}

/// Opens a damaged engine. Each lost record must be reported by a read or, if it lies beyond the
/// log end, by the open. Returns the number of lost acknowledged records and the reported journal
/// faults.
fn assert_explained(killed: &Killed<impl World>) -> (usize, Vec<JournalFaultKind>) {
    let Killed { world, acknowledged, .. } = killed;
    let engine = open(world).expect("the engine opens");
    let mut missing = 0;
    let mut logs = Vec::new();
    for (partition, acknowledged) in partitions(world, &engine).iter().zip(acknowledged) {
        let log = world.run(read_log(partition)).expect("only corruption is reported");
        for (offset, record) in &log.records() {
            let offset = usize::try_from(*offset).expect("it fits");
            assert_eq!(acknowledged.get(offset), Some(record), "at {offset}");
        }
        if log.committed < acknowledged.len() as u64 {
            let is_reported_lost = lost_of(&engine, partition)
                .iter()
                .any(|lost| lost.end.is_none() && lost.start.0 == log.committed);
            // Damage to the newest frame is indistinguishable from a torn write.
            let is_torn =
                engine.report().journal_faults.iter().any(|fault| !fault.kind.is_damage());
            assert!(is_reported_lost || is_torn, "{:?}", engine.report());
        }
        missing += acknowledged.len() - log.records().len();
        logs.push(log);
    }
    let faults = engine.report().journal_faults.iter().map(|fault| fault.kind).collect();
    world.close(engine);
    let engine = open(world).expect("the engine opens");
    for (partition, log) in partitions(world, &engine).iter().zip(&logs) {
        let again = world.run(read_log(partition)).expect("only corruption is reported");
        assert_same(&again, log);
    }
    world.close(engine);
    (missing, faults)
}

fn assert_same(again: &ReadLog, log: &ReadLog) {
    assert_eq!(again.records(), log.records());
    assert_eq!((again.committed, &again.damage), (log.committed, &log.damage));
}

#[test]
fn flipped_byte_in_a_live_journal_loses_at_most_one_frame_and_is_reported() {
    // Once with a new journal, and once after it has wrapped around.
    for (frames, share) in [(6, 23), (60, 401)] {
        let Killed { world, journal, .. } = simulated(frames);
        let bytes = world.read_file(&journal);
        let places = (0..bytes.len()).filter(|place| bytes[*place] != 0 && place % share == 0);
        for place in places.collect::<Vec<_>>() {
            let killed = simulated(frames);
            let _name = FailureContext::new(format!("{frames} frames, byte {place} flipped"));

            killed.world.flip(&killed.journal, place as u64, 1 << (place % 8));

            let (missing, faults) = assert_explained(&killed);
            assert!(missing <= PARTITIONS, "{missing} records");
            assert!(missing == 0 || !faults.is_empty());
        }
    }
}

/// Frames torn by a crash are not reported as damage, and no acknowledged record is lost.
#[test]
fn frames_torn_by_a_crash_are_not_damage() {
    let mut torn = 0;
    for seed in 0..60 {
        let _name = FailureContext::new(format!("seed {seed}"));
        let world = SimulatedWorld::new(seed);
        let engine = open(&world).expect("the open succeeds");
        let served = partitions(&world, &engine);
        let mut workload = Workload::new(seed);
        let mut acknowledged = [0; PARTITIONS];
        let mut append = || {
            let record = workload.record(2_000);
            let append = |partition: &Partition| {
                partition.append(batch(std::slice::from_ref(&record)), AppendOptions::default())
            };
            served.iter().map(append).collect::<Vec<_>>()
        };
        while engine.metrics().shards[0].journal_frames < 5 {
            for (append, acknowledged) in append().into_iter().zip(&mut acknowledged) {
                world.run(append).expect("no fault occurs");
                *acknowledged += 1;
            }
        }
        let in_flight = append();
        world.runtime().run_for(Duration::from_micros(seed * 7));

        world.crash(Crash::Mixed);

        drop((in_flight, served, engine));
        let engine = open(&world).expect("the open succeeds");
        let faults = &engine.report().journal_faults;
        assert!(faults.iter().all(|fault| !fault.kind.is_damage()), "{faults:?}");
        torn += faults.len();
        for (partition, acknowledged) in partitions(&world, &engine).iter().zip(acknowledged) {
            assert_eq!(lost_of(&engine, partition).len(), 0, "{:?}", engine.report());
            let log = world.run(read_log(partition)).expect("the read succeeds");
            assert!(log.whole().len() >= acknowledged);
        }
        world.close(engine);
    }
    assert!(torn > 0, "no crash tore a frame");
}

#[test]
fn live_journal_truncated_anywhere_is_reported() {
    for place in (0..JOURNAL_BYTES).step_by(2_741) {
        let killed = simulated(6);
        let _name = FailureContext::new(format!("truncated to {place}"));

        killed.world.set_length(&killed.journal, place);

        assert_explained(&killed);
        assert_set_aside(&killed.world);
    }
}

#[test]
fn zeroed_live_journal_is_reported_by_all_its_partitions() {
    let killed = simulated(6);
    let bytes = killed.world.read_file(&killed.journal).len();

    killed.world.overwrite(&killed.journal, 0, &vec![0; bytes]);

    let (missing, faults) = assert_explained(&killed);
    assert!(missing > 0, "the journal held records");
    assert_eq!(faults, [JournalFaultKind::Header, JournalFaultKind::CutShort]);
    assert_set_aside(&killed.world);
}

/// Records that have left the journal are lost with the segment. Records still in the journal
/// survive, after a gap.
#[test]
fn truncated_or_zeroed_segment_loses_no_records_that_are_still_journaled() {
    for is_wiped in [false, true] {
        let killed = killed(RealWorld::new(TARGET), 60);
        let Killed { world, acknowledged, .. } = &killed;
        // The last partition was idle at the end, so the journal may no longer have any of its
        // records.
        let silent = (PARTITIONS - 1).to_string();
        let segments = segment_files(world).into_iter();
        let of_others = segments.filter(|it| !it.path.parent().unwrap().ends_with(&silent));
        let longest = of_others.max_by_key(|segment| segment.groups.len());
        let segment = longest.expect("the first frames have left the journal");
        let first = segment.groups.first().expect("it has groups");
        if is_wiped {
            world.overwrite(&segment.path, 0, &vec![0; world.read_file(&segment.path).len()])
        } else {
            world.set_length(&segment.path, first.positions.start)
        }

        let verified = offline::verify(&world.directory(), None).expect("verification runs");

        assert!(verified.has_damage(), "{verified:?}");
        let (missing, _) = assert_explained(&killed);
        let all: usize = acknowledged.iter().map(Vec::len).sum();
        assert!(missing > 0 && missing < all / 2, "{missing} of {all}");
    }
}

#[test]
fn damaged_frame_is_reported_with_file_and_position_and_later_frames_survive() {
    let killed = killed(RealWorld::new(TARGET), 6);
    let Killed { world, journal, .. } = &killed;
    // Damage the second newest frame. No segment has its records, and the newest frame proves that
    // it was durable.
    let file = world.read_file(journal);
    let blocks = (0..file.len()).step_by(BLOCK_BYTES);
    let mut frames: Vec<_> =
        blocks.filter_map(|at| FrameHeader::decode(&file[at..]).ok()).collect();
    frames.sort_by_key(|frame| frame.sequence);
    let position = frames[frames.len() - 2].position.0 + FRAME_HEADER_BYTES as u64 + 120;

    world.flip(journal, position, 0x10);

    let verified = offline::verify(&world.directory(), None).expect("verification runs");
    let names_place = |fault: &&offline::Fault| {
        let is_inside = |positions: &std::ops::Range<palisade_engine::id::Position>| {
            positions.start.0 <= position && position < positions.end.0
        };
        fault.path == *journal && fault.positions.as_ref().is_some_and(is_inside)
    };
    assert!(verified.has_damage());
    assert_eq!(verified.journal_faults.iter().filter(names_place).count(), 1, "{verified:?}");
    let of_partitions = verified.partitions.iter().flat_map(|partition| &partition.faults);
    let corrupt = |fault: &&offline::Fault| matches!(fault.kind, FaultKind::Corrupt { .. });
    assert_eq!(of_partitions.filter(names_place).filter(corrupt).count(), 1, "{verified:?}");
    assert_eq!(assert_explained(&killed), (1, vec![JournalFaultKind::Frame]));
    assert_set_aside(world);
}

#[test]
fn missing_journal_is_reported_by_partitions_that_may_have_used_it() {
    let killed = killed(RealWorld::new(TARGET), 6);
    let Killed { world, journal, .. } = &killed;

    std::fs::remove_file(journal).expect("it exists");

    let read = offline::read(&world.directory(), &name("s/0"), None, |_| ControlFlow::Continue(()));
    let doubted = matches!(&read, Err(OfflineError::EndInDoubt { path, .. }) if path == journal);
    assert!(doubted, "{read:?}");
    let engine = open(world).expect("the engine opens");
    // The first partition's checkpoint records that the journal had frames. The other checkpoints
    // are older than the journal.
    for partition in partitions(world, &engine) {
        let lost = lost_of(&engine, &partition);
        assert_eq!(lost.len(), 1, "{:?}", engine.report());
        assert_eq!((&lost[0].path, lost[0].start), (journal, partition.watermarks().log_end));
    }
    world.close(engine);
}

#[test]
fn journal_of_a_newer_release_is_refused_and_left_alone() {
    let killed = simulated(6);
    let Killed { world, journal, .. } = &killed;
    let before = world.read_file(journal);
    crate::damage_anywhere::make_newer(world, journal, 0);

    let refused = open(world).expect_err("the version is too new");

    let OpenError::NewerVersion { path, .. } = &refused else { panic!("{refused}") };
    assert_eq!(path, journal);
    world.overwrite(journal, 0, &before);
    assert_eq!(assert_explained(&killed), (0, vec![]));
}

/// The rest of an overwritten frame holds records, whose bytes a producer has chosen.
#[test]
fn newer_frame_counts_only_with_the_id_of_its_journal() {
    for has_id in [true, false] {
        let Killed { world, journal, .. } = &simulated(6);
        let mut frame = world.read_file(journal)[4096..8192].to_vec();
        if !has_id {
            frame[16..24].fill(0);
        }
        world.overwrite(journal, JOURNAL_BYTES - 4096, &frame);
        crate::damage_anywhere::make_newer(world, journal, JOURNAL_BYTES - 4096);

        assert_eq!(open(world).is_err(), has_id);
    }
}
