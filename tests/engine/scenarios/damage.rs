//! L1, L3, L4, L24: truncated files, lost indexes and flipped bits.

use std::path::PathBuf;

use palisade_engine::error::CreateError;
use palisade_engine::status::SetAsideReason;
use palisade_engine::{AppendOptions, Engine, Offset, WallTime};
use palisade_tests::rows::convert_to_format_1;
use palisade_tests::world::name;
use palisade_tests::{
    RealWorld, SegmentFile, SimulatedWorld, Workload, World, batch, read_log, segment_files,
};

use crate::TARGET;
use crate::append_tracker::AppendTracker;

/// Ten batches, acknowledged one by one, in one segment.
fn ten_batches(world: &impl World) -> (Engine, AppendTracker, Workload) {
    let mut workload = Workload::new(1);
    let mut tracker = AppendTracker::default();
    let engine = world.open();
    let partition = world.partition(&engine);
    world.run(async {
        for _ in 0..10 {
            let records = vec![workload.record(300), workload.record(20)];
            tracker.append_at_once(&partition, vec![records]).await.expect("no fault occurs");
        }
    });
    (engine, tracker, workload)
}

fn only_segment(world: &impl World) -> SegmentFile {
    let mut segments = segment_files(world);
    assert_eq!(segments.len(), 1);
    segments.remove(0)
}

/// Checks that only the last batch is lost, and that the next append reuses its offset.
fn nine_are_left(world: &impl World) {
    let engine = world.open();
    let partition = world.partition(&engine);
    let reports = &engine.report().partitions;

    assert_eq!(world.run(read_log(&partition)).expect("the read succeeds").whole().len(), 18);
    let lost: Vec<_> = reports.iter().filter_map(|report| report.recovery.as_ref()).collect();
    assert_eq!(lost.len(), 1, "{reports:?}");
    assert!(lost[0].torn_bytes > 0, "{lost:?}");
    let appended = partition.append(batch(&["new".into()]), AppendOptions::default());
    let appended = world.run(appended).expect("the log accepts appends");
    assert_eq!(appended.base_offset, Offset(18));
    let whole = world.run(read_log(&partition)).expect("the read succeeds").whole();
    assert_eq!(whole.last().expect("19 records"), "new");
    world.close(engine);
}

fn truncate_after_close(world: &impl World, bytes: u64) {
    let (engine, _, _) = ten_batches(world);
    world.close(engine);
    let segment = only_segment(world);
    let last = segment.groups.last().expect("ten groups");

    world.set_length(&segment.path, last.filled_end - bytes);

    nine_are_left(world);
}

fn truncate_after_kill(world: &impl World, bytes: u64) {
    let (engine, _, _) = ten_batches(world);
    world.kill(engine);
    let segment = only_segment(world);
    let last = segment.groups.last().expect("ten groups");

    world.set_length(&segment.path, last.filled_end - bytes);

    nine_are_left(world);
}

#[test]
fn l1_externally_truncated_last_batch_is_reported_and_its_offset_reused() {
    for bytes in [1, 7, 100, 300] {
        truncate_after_close(&SimulatedWorld::new(bytes), bytes);
        truncate_after_kill(&SimulatedWorld::new(bytes), bytes);
    }
    truncate_after_close(&RealWorld::new(TARGET), 7);
    truncate_after_kill(&RealWorld::new(TARGET), 7);
}

/// L1 with a restart in between: the truncation also removes the start of the last epoch.
#[test]
fn l1_file_truncated_below_the_start_of_its_last_epoch_accepts_appends() {
    let world = SimulatedWorld::new(12);
    let (engine, _, _) = ten_batches(&world);
    world.close(engine);
    let engine = world.open();
    let append = world.partition(&engine).append(batch(&["next".into()]), AppendOptions::default());
    world.run(append).expect("no fault occurs");
    world.close(engine);
    let segment = only_segment(&world);
    let fifth = segment.groups.iter().find(|group| group.offsets.end == 10).expect("five batches");

    world.set_length(&segment.path, fifth.positions.end);

    let engine = world.open();
    let append = world.partition(&engine).append(batch(&["new".into()]), AppendOptions::default());
    assert_eq!(world.run(append).expect("the log accepts appends").base_offset, Offset(10));
    world.close(engine);
}

/// Writes five closed segments and an active one. Returns the end offset of each.
fn six_segments(world: &impl World, tracker: &mut AppendTracker) -> Vec<u64> {
    let mut workload = Workload::new(3);
    let engine = world.open();
    let partition = world.partition(&engine);
    let ends = world.run(async {
        let mut ends = Vec::new();
        for _ in 0..6 {
            tracker.append(&partition, &mut workload, 6).await;
            ends.push(tracker.submitted_end());
            if ends.len() < 6 {
                partition.roll().await.expect("no fault occurs");
            }
        }
        ends
    });
    world.close(engine);
    assert_eq!(segment_files(world).len(), 6);
    ends
}

/// Returns every record, and the result of a seek to each batch's time.
fn answers(world: &impl World) -> (Vec<bytes::Bytes>, Vec<Offset>) {
    let engine = world.open();
    let partition = world.partition(&engine);
    let log = world.run(read_log(&partition)).expect("the read succeeds");
    let times: Vec<WallTime> = log.batches.iter().map(|batch| batch.append_time()).collect();
    let found = world.run(async {
        let mut found = Vec::new();
        for time in times {
            found.push(partition.offset_at(time).await.expect("no fault occurs"));
        }
        found
    });
    world.close(engine);
    (log.whole(), found)
}

fn lost_indexes_are_rebuilt(world: &impl World) {
    let mut tracker = AppendTracker::default();
    six_segments(world, &mut tracker);
    let before = answers(world);
    let segments = segment_files(world);
    let closed = &segments[..5];

    // Destroy one index after another, starting with the last: truncate, overwrite or zero it.
    for (number, segment) in closed.iter().enumerate().rev() {
        let end = segment.end_position();
        match number % 3 {
            0 => world.set_length(&segment.path, end),
            1 => world.overwrite(&segment.path, end, &[0xa5; 512]),
            _ => world.overwrite(&segment.path, end, &[0; 512]),
        }
        assert_eq!(answers(world), before, "without the index of segment {number}");
    }
}

#[test]
fn l3_lost_indexes_are_rebuilt_from_the_groups() {
    lost_indexes_are_rebuilt(&SimulatedWorld::new(3));
    lost_indexes_are_rebuilt(&RealWorld::new(TARGET));
}

/// Flips one bit in a group of the middle segment. All records outside that group stay readable.
fn flipped_bit_is_reported(world: &impl World, position_in_group: u64) {
    let mut tracker = AppendTracker::default();
    six_segments(world, &mut tracker);
    let before = answers(world).0;
    let segment = segment_files(world).remove(2);
    let group = segment.groups[2].clone();
    let filled_bytes = group.filled_end - group.positions.start;
    let position = group.positions.start + position_in_group % filled_bytes;

    world.flip(&segment.path, position, 0x10);

    let engine = world.open();
    let partition = world.partition(&engine);
    let log = world.run(read_log(&partition)).expect("only corruption is reported");
    assert_eq!(log.damage.len(), 1, "{:?}", log.damage);
    let damage = &log.damage[0];
    assert_eq!(damage.path, segment.path);
    assert!(damage.positions.start.0 <= position && position < damage.positions.end.0);
    // Only that group is lost.
    assert!(damage.offsets.start >= group.offsets.start, "{damage:?} {group:?}");
    assert!(damage.offsets.end <= group.offsets.end, "{damage:?} {group:?}");
    for (offset, record) in log.records() {
        assert_eq!(record, before[usize::try_from(offset).expect("it fits")]);
    }
    let appended = partition.append(batch(&["new".into()]), AppendOptions::default());
    let appended = world.run(appended).expect("the log accepts appends");
    assert_eq!(appended.base_offset.0, before.len() as u64);
    world.close(engine);
}

#[test]
fn l4_flipped_bit_is_reported_and_other_records_stay_readable() {
    // The positions cover the group header, the batch header and the records.
    for position in (0..300).step_by(7) {
        flipped_bit_is_reported(&SimulatedWorld::new(position), position);
    }
    flipped_bit_is_reported(&RealWorld::new(TARGET), 230);
}

#[test]
fn search_by_time_ends_at_the_damaged_record_that_it_looks_for() {
    let world = SimulatedWorld::new(4);
    let engine = world.open();
    let partition = world.partition(&engine);
    let mut times = Vec::new();
    for number in 1..=8 {
        let options = AppendOptions { client_time: WallTime(number), ..AppendOptions::default() };
        let append = partition.append(batch(&["record".into()]), options);
        times.push(world.run(append).expect("no fault occurs").append_time);
    }
    world.close(engine);
    assert!(times.is_sorted_by(|earlier, later| earlier < later), "{times:?}");
    let segment = only_segment(&world);
    let fourth = segment.groups.iter().find(|group| group.offsets.end == 4).expect("four batches");

    world.flip(&segment.path, fourth.filled_end - 1, 0x10);

    let engine = world.open();
    let partition = world.partition(&engine);
    let at_time = |time| world.run(partition.offset_at(time)).expect("the search succeeds");
    assert_eq!([times[2], times[3], times[5]].map(at_time), [2, 3, 5].map(Offset));
    let at_timestamp = world.run(partition.offset_at_timestamp(WallTime(4)));
    assert_eq!(at_timestamp.expect("the search succeeds"), Some(Offset(3)));
    world.close(engine);
}

/// Finds every file that contains these groups, wherever it has been moved.
fn holders_of(world: &impl World, groups: &[u8]) -> Vec<PathBuf> {
    let holds = |path: &PathBuf| {
        world.read_file(path).get(4096..).is_some_and(|bytes| bytes.starts_with(groups))
    };
    world.files().into_iter().filter(holds).collect()
}

fn unreadable_header_deletes_nothing(world: &impl World, was_killed: bool) {
    let mut tracker = AppendTracker::default();
    let ends = six_segments(world, &mut tracker);
    let segment = segment_files(world).remove(1);
    let end = usize::try_from(segment.end_position()).expect("small");
    let groups = world.read_file(&segment.path)[4096..end].to_vec();
    let engine = world.open();
    if was_killed {
        let partition = world.partition(&engine);
        let mut workload = Workload::new(77);
        world.run(tracker.append(&partition, &mut workload, 2));
        world.kill(engine);
    } else {
        world.close(engine);
    }
    let path = segment_files(world).remove(1).path;

    world.overwrite(&path, 0, &[0xff; 64]);

    let engine = world.open();
    let partition = world.partition(&engine);
    let log = world.run(read_log(&partition)).expect("only corruption is reported");
    let damaged: u64 =
        log.damage.iter().map(|damage| damage.offsets.end - damage.offsets.start).sum();
    assert!(damaged <= ends[1] - ends[0], "{:?}", log.damage);
    let start = world.run(partition.trim(Offset(ends[3]))).expect("a trim can pass the damage");
    assert_eq!(start, Offset(ends[3]));
    world.close(engine);
    let engine = world.open();
    assert_eq!(holders_of(world, &groups).len(), 1, "{:?}", world.files());
    let partition = world.partition(&engine);
    let log = world.run(read_log(&partition)).expect("the rest is readable");
    assert_eq!((log.log_start, log.damage), (ends[3], Vec::new()));
    world.close(engine);
}

#[test]
fn l24_segment_with_an_unreadable_header_is_kept_and_never_deleted() {
    unreadable_header_deletes_nothing(&SimulatedWorld::new(24), false);
    unreadable_header_deletes_nothing(&SimulatedWorld::new(25), true);
    unreadable_header_deletes_nothing(&RealWorld::new(TARGET), false);
}

/// An unreadable segment that no checkpoint references is not deleted. Recovery moves it to
/// `set-aside/` and reports the reason.
#[test]
fn l24_unreferenced_segment_with_an_unreadable_header_is_moved_aside() {
    for damage in [[0xff; 4096], [0; 4096]] {
        let world = RealWorld::new(TARGET);
        let (engine, mut tracker, _) = ten_batches(&world);
        world.kill(engine);
        let named = only_segment(&world);
        let end = usize::try_from(named.end_position()).expect("small");
        let groups = world.read_file(&named.path)[4096..end].to_vec();
        let unnamed = named.path.with_file_name("00000000000000ab.segment");
        std::fs::copy(&named.path, &unnamed).expect("the directory is writable");
        world.overwrite(&unnamed, 0, &damage);

        let engine = world.open();

        let [aside] = &engine.report().set_aside[..] else { panic!("{:?}", engine.report()) };
        assert!(matches!(aside.reason, SetAsideReason::BadSegmentHeader(_)), "{aside:?}");
        assert!(aside.path.starts_with(world.directory().join("set-aside")), "{aside:?}");
        assert!(!unnamed.exists());
        tracker.check(&world.run(read_log(&world.partition(&engine))).expect("the read succeeds"));
        world.close(engine);
        assert!(holders_of(&world, &groups).contains(&aside_path(&world)), "{:?}", world.files());
    }
}

fn aside_path(world: &impl World) -> PathBuf {
    let aside = |path: &PathBuf| path.to_string_lossy().contains("set-aside");
    world.files().into_iter().find(aside).expect("the file was moved aside")
}

/// A partition's name is lost with its checkpoint. A new partition with that name would hide the
/// old records.
#[test]
fn name_of_an_offline_partition_is_refused_until_it_is_restored() {
    let world = SimulatedWorld::new(27);
    let engine = world.open();
    let append = |engine: &Engine, text: &str| {
        let partition = world.run(engine.open_partition(&name(text)))?;
        let append = partition.append(batch(&["kept".into()]), AppendOptions::default());
        world.run(append).expect("no fault occurs");
        Ok::<_, CreateError>(())
    };
    for text in ["s/0", "s/1"] {
        append(&engine, text).expect("it is new");
    }
    let of_first = engine.find(&name("s/0")).expect("it is open").id();
    world.close(engine);
    let directory = format!("{}/{}", of_first.stream, of_first.index);
    let checkpoint = convert_to_format_1(&world).remove(0);
    let before = world.read_file(&checkpoint);
    world.overwrite(&checkpoint, 0, &vec![0xff; before.len()]);

    let engine = world.open();

    let refused = append(&engine, "s/0").expect_err("the name is in use");
    let CreateError::NameSetAside { path, .. } = &refused else { panic!("{refused}") };
    assert!(path.ends_with(&directory), "{refused}");
    // The other partition identifies the stream, so the offline partition cannot have any other
    // name.
    append(&engine, "s/1").expect("it is intact");
    append(&engine, "t/0").expect("it is new");
    world.close(engine);
    world.overwrite(&checkpoint, 0, &before);
    let engine = world.open();
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
    assert_eq!(log.whole(), ["kept"]);
    world.close(engine);
}

/// Opening a FIFO blocks until its other end is opened.
#[test]
fn fifo_in_place_of_any_file_is_refused_without_blocking() {
    let mut number = 0;
    loop {
        let world = RealWorld::new(TARGET);
        let (engine, _, _) = ten_batches(&world);
        world.close(engine);
        let segment = only_segment(&world);
        let Some(path) = world.files().get(number).cloned() else { break };
        std::fs::remove_file(&path).expect("it exists");
        let mode = rustix::fs::Mode::RUSR | rustix::fs::Mode::WUSR;
        let made = rustix::fs::mknodat(rustix::fs::CWD, &path, rustix::fs::FileType::Fifo, mode, 0);
        made.expect("the file system supports FIFOs");

        let verified = palisade_engine::offline::verify(&world.directory(), None);

        // The preallocated segment holds no records.
        let is_needed = path == segment.path || path.extension().is_none();
        let is_refused = verified.as_ref().map_or(true, |report| report.has_damage());
        assert!(is_refused || !is_needed, "{}: {verified:?}", path.display());
        // The engine either opens without the file or returns an error.
        drop(world.open_as(|_| {}));
        number += 1;
    }
    assert!(number >= 3, "identity, checkpoint and segment");
}

/// There is no other replica, so the operator follows the advice: restore the records elsewhere, or
/// trim past them.
#[test]
fn damage_is_no_longer_reported_after_it_is_trimmed() {
    let world = SimulatedWorld::new(13);
    let ends = six_segments(&world, &mut AppendTracker::default());
    let segment = segment_files(&world).remove(1);
    world.flip(&segment.path, segment.groups[0].positions.start + 100, 0x10);
    let engine = world.open();
    let partition = world.partition(&engine);
    world.run(read_log(&partition)).expect("only corruption is reported");
    let damaged = || engine.partitions()[0].damaged_segments;
    assert_eq!(damaged(), 1);

    world.run(partition.trim(Offset(ends[2]))).expect("no fault occurs");

    assert_eq!(damaged(), 0);
    world.close(engine);
}
