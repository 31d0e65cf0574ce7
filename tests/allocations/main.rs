//! Checks that steady-state appends allocate nothing on a real ring, from any thread, and that
//! readers do not multiply the size of a batch.
//!
//! The count covers the whole process, so these tests run one at a time in their own binary. With
//! `PALISADE_ALLOCATIONS=path`, the first case writes its allocation sites there for DHAT's viewer.

use std::collections::VecDeque;
use std::sync::mpsc::sync_channel;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use dhat::{HeapStats, Profiler};
use palisade_engine::queue::{Queue, QueueSettings};
use palisade_engine::{
    Append, AppendOptions, Durability, Engine, IoChoice, Offset, Partition, PartitionName,
    PartitionSettings, RecordBatch, ShardIndex,
};
use palisade_tests::real::{RealWorld, run_real};
use palisade_tests::{World, skipped, workload::batch};

#[global_allocator]
static ALLOCATOR: dhat::Alloc = dhat::Alloc;

/// Held by the test that is counting.
static COUNTING: Mutex<()> = Mutex::new(());

/// The number of windows in which allocations are counted.
const WINDOWS: usize = 201;

/// A workload: where the caller runs, and how many appends it keeps in flight, round-robin over its
/// partitions.
#[derive(Clone, Copy)]
struct Case {
    on_shard: bool,
    depth: usize,
    partitions: usize,
    record_bytes: usize,
    durability: Durability,
    arena_bytes: usize,
    /// More than four times the bytes appended to a partition. The next segment is preallocated and
    /// zero-filled once a segment is a quarter full, which allocates. With small batches, the
    /// padding of small groups can still fill that quarter.
    segment_bytes: u64,
    /// Whether each batch is written into a reservation.
    reserves: bool,
    /// The appends before counting starts, which let queues and pools reach their final size.
    warm_up: usize,
    /// The appends per window. It is small if each append waits for the device, because the
    /// watchdog allocates ten times a second.
    window: usize,
}

const MANY: Case = Case { depth: 16, arena_bytes: 64 << 20, warm_up: 12_000, window: 20, ..LONE };

/// Large batches fill the arena soon.
const LARGE: Case = Case {
    on_shard: true,
    segment_bytes: 640 << 20,
    warm_up: 2_500,
    window: 5,
    record_bytes: 20_000,
    ..MANY
};

const LONE: Case = Case {
    on_shard: false,
    depth: 1,
    partitions: 1,
    record_bytes: 100,
    durability: Durability::Committed,
    arena_bytes: 8 << 20,
    segment_bytes: 64 << 20,
    reserves: false,
    warm_up: 3_000,
    window: 4,
};

/// Runs the case's appends, and counts the allocations in each window.
async fn count(case: Case, partitions: Vec<Partition>) -> Vec<u64> {
    let records: [Bytes; 1] = [vec![7; case.record_bytes].into()];
    let batch: RecordBatch = batch(&records);
    let length = u32::try_from(case.record_bytes).expect("records are short");
    let payload = [&length.to_le_bytes()[..], &records[0]].concat();
    let options = AppendOptions { durability: case.durability, ..AppendOptions::default() };
    let mut in_flight: VecDeque<Append> = VecDeque::with_capacity(case.depth);
    let mut windows = Vec::with_capacity(WINDOWS);
    let mut before = 0;
    for number in 0..case.warm_up + WINDOWS * case.window {
        if in_flight.len() == case.depth {
            let oldest = in_flight.pop_front().expect("some are in flight");
            oldest.await.expect("it is appended");
        }
        let partition = &partitions[number % partitions.len()];
        in_flight.push_back(if case.reserves {
            let mut reservation = partition.reserve(payload.len()).await.expect("memory");
            reservation.as_mut_slice().copy_from_slice(&payload);
            let payload_crc = reservation.payload_crc();
            reservation.commit(1, payload_crc, options).expect("it is well-formed")
        } else {
            partition.append(batch.clone(), options)
        });
        if number >= case.warm_up && (number - case.warm_up) % case.window == case.window - 1 {
            let now = HeapStats::get().total_blocks;
            windows.push(now - before);
            before = now;
        } else if number + 1 == case.warm_up {
            before = HeapStats::get().total_blocks;
        }
    }
    for append in in_flight {
        append.await.expect("it is appended");
    }
    windows
}

/// Runs a case on a new engine. Returns `None` if io_uring is unavailable.
fn counted(case: Case) -> Option<Vec<u64>> {
    let _counting = COUNTING.lock().unwrap_or_else(PoisonError::into_inner);
    let world = RealWorld::new(env!("CARGO_TARGET_TMPDIR"));
    let mut config = RealWorld::config(&world.directory());
    config.io = IoChoice::Auto;
    config.arena_bytes = case.arena_bytes;
    config.settings = PartitionSettings {
        segment_bytes: case.segment_bytes,
        first_segment_bytes: case.segment_bytes,
        ..PartitionSettings::default()
    };
    let engine = Engine::open(config).expect("the open succeeds");
    if !engine.report().is_ring {
        skipped("no io_uring here, and blocking calls allocate");
        return None;
    }
    let partitions: Vec<Partition> = (0..case.partitions)
        .map(|number| {
            let name: PartitionName = format!("log/{number}").parse().expect("a valid name");
            run_real(engine.open_partition(&name)).expect("the open succeeds")
        })
        .collect();
    let path = std::env::var_os("PALISADE_ALLOCATIONS");
    let profiler = match path {
        Some(path) => Profiler::builder().trim_backtraces(None).file_name(path).build(),
        None => Profiler::builder().testing().build(),
    };
    let windows = if case.on_shard {
        let (sender, receiver) = sync_channel(1);
        let task = move || async move {
            sender.send(count(case, partitions).await).expect("the test is waiting");
        };
        engine.spawn_on(ShardIndex(0), task).expect("the shard accepts the task");
        receiver.recv().expect("it completes")
    } else {
        run_real(count(case, partitions))
    };
    drop(profiler);
    run_real(engine.close()).expect("it closes");
    Some(windows)
}

/// Checks that many windows have no allocation. Background work causes some: the watchdog ten times
/// a second, each chunk of a preallocated segment, and lists that are still growing.
fn assert_none(case: Case) {
    let Some(windows) = counted(case) else { return };
    let mut sorted = windows.clone();
    sorted.sort_unstable();
    let window = case.window;
    // On a busy machine, background work can touch most of the long windows. But each of them spans
    // a whole write, so an allocation for each append or each write would be in all of them.
    let spans_a_write = window >= case.depth && case.durability == Durability::Committed;
    let clean_min = if spans_a_write { WINDOWS / 10 } else { WINDOWS / 2 };
    assert_eq!(sorted[clean_min], 0, "allocations in each {window} appends: {windows:?}");
}

#[test]
fn lone_append_from_another_thread_allocates_nothing() {
    assert_none(LONE);
}

#[test]
fn many_appends_from_another_thread_allocate_nothing() {
    assert_none(MANY);
}

#[test]
fn lone_append_on_the_shard_allocates_nothing() {
    assert_none(Case { on_shard: true, ..LONE });
}

#[test]
fn many_appends_on_the_shard_allocate_nothing() {
    assert_none(Case { on_shard: true, ..MANY });
}

#[test]
fn large_appends_allocate_nothing() {
    assert_none(LARGE);
}

#[test]
fn accepted_appends_allocate_nothing() {
    assert_none(Case { durability: Durability::Accepted, ..MANY });
}

#[test]
fn appends_through_the_journal_allocate_nothing() {
    // Use a small arena, so that frames are written back and their memory is reused before counting
    // starts.
    assert_none(Case { partitions: 8, arena_bytes: 4 << 20, segment_bytes: 4 << 20, ..MANY });
}

#[test]
fn small_reservations_allocate_nothing() {
    assert_none(Case { reserves: true, ..MANY });
}

#[test]
fn large_reservations_allocate_nothing() {
    assert_none(Case { depth: 4, record_bytes: 40_000, reserves: true, ..LARGE });
}

/// Rolls and trims a log, so that the size of its state stays constant.
async fn roll(partition: &Partition, rolls: u64) {
    let record = batch(&[vec![7; 100].into()]);
    for number in 0..rolls {
        partition.append(record.clone(), AppendOptions::default()).await.expect("it is appended");
        partition.roll().await.expect("it rolls");
        if number % 20 == 19 {
            partition.trim(partition.watermarks().committed).await.expect("it is trimmed");
        }
    }
}

/// The files below a directory that this process has open.
fn open_files_below(directory: &std::path::Path) -> usize {
    let open = std::fs::read_dir("/proc/self/fd").expect("/proc is mounted");
    let links = open.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok());
    links.filter(|path| path.starts_with(directory)).count()
}

#[test]
fn l31_hundreds_of_rolls_on_real_files_leak_no_memory_or_descriptors() {
    const GROWTH_BYTES_MAX: usize = 16 << 10;
    let _counting = COUNTING.lock().unwrap_or_else(PoisonError::into_inner);
    let world = RealWorld::new(env!("CARGO_TARGET_TMPDIR"));
    let mut config = RealWorld::config(&world.directory());
    config.settings.first_segment_bytes = 64 << 10;
    config.settings.segment_bytes = 64 << 10;
    // The tail cache has its own limit, and is full before counting starts.
    config.limits.tail_bytes_max = 64 << 10;
    let engine = Engine::open(config).expect("the open succeeds");
    let name: PartitionName = "log/0".parse().expect("a valid name");
    let partition = run_real(engine.open_partition(&name)).expect("the open succeeds");
    let profiler = Profiler::builder().testing().build();
    let measure = || (HeapStats::get().curr_bytes, open_files_below(&world.directory()));
    run_real(roll(&partition, 100));
    let (bytes_before, files_before) = measure();

    for _ in 0..3 {
        run_real(roll(&partition, 100));
    }

    let (bytes, files) = measure();
    let growth = bytes.saturating_sub(bytes_before);
    assert!(growth <= GROWTH_BYTES_MAX, "the heap grew by {growth} bytes to {bytes}");
    assert!(files <= files_before + 2, "{files} files are open, up from {files_before}");
    drop((profiler, partition));
    run_real(engine.close()).expect("it closes");
}

#[test]
fn record_stream_and_queue_decode_only_the_records_that_they_return() {
    let _counting = COUNTING.lock().unwrap_or_else(PoisonError::into_inner);
    let world = RealWorld::new(env!("CARGO_TARGET_TMPDIR"));
    let engine = world.open();
    let partition = world.partition(&engine);
    let mut ticks = RecordBatch::builder();
    (0..100_000_u32).for_each(|tick| ticks.push(&tick.to_le_bytes()).unwrap());
    let batch_bytes = ticks.bytes();
    run_real(partition.append(ticks.finish(), AppendOptions::default())).unwrap();
    let queue = run_real(Queue::open(partition.clone(), QueueSettings::default())).unwrap();
    let profiler = Profiler::builder().testing().build();

    let record = run_real(partition.records(Offset(7)).next()).unwrap().unwrap();
    let jobs = run_real(queue.receive(1, Duration::ZERO)).unwrap();

    let peak_bytes = HeapStats::get().max_bytes;
    drop(profiler);
    assert_eq!((record.value()[0], jobs.len()), (7, 1));
    assert!(peak_bytes < 8 * batch_bytes, "{peak_bytes} bytes for a batch of {batch_bytes}");
    world.close(engine);
}
