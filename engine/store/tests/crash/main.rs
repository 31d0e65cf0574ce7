//! Crashes a store, without an engine, at every disk operation of one workload. Each log must then
//! be as it was before or after its interrupted step, and must take another record.

mod failed_changes;
mod log;

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, join_all, select};
use palisade_engine_format::id::{
    BLOCK_BYTES, Epoch, NodeId, Offset, PartitionId, PartitionIndex, Position, StorageId, StreamId,
};
use palisade_engine_format::rules::Rules;
use palisade_engine_format::{DirectoryMode, IDENTITY, Identity};
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode, WriteMode};
use palisade_engine_io::runtime::Runtime;
use palisade_engine_io::{AnyDisk, Environment};
use palisade_engine_simulation::{PowerLoss, SimulatedMachine, SimulatedRuntime};
use palisade_engine_store::{
    Layout, LogCounters, PartitionSettings, PartitionSpec, ShardLimits, Store, StoreSetup,
    StoredLog, find_partitions,
};

use self::log::Log;

const DIRECTORY: &str = "/data";
const ARENA_BYTES: usize = 8 << 20;
const ROUNDS: usize = 7;

#[derive(Clone, Copy)]
enum Step {
    /// Appends a record of this many KiB.
    Append(usize),
    Trim(usize),
    Truncate(usize),
}

/// The steps of three logs. Record sizes decide between the journal, packs and segment files.
const WORKLOAD: [[Step; ROUNDS]; 3] = {
    use Step::{Append, Trim, Truncate};
    [
        [Append(1), Append(1), Append(2), Trim(1), Append(1), Truncate(3), Append(1)],
        [Append(20), Append(20), Append(20), Append(20), Trim(3), Append(1), Append(20)],
        [Append(1), Append(200), Append(1), Append(70), Truncate(3), Append(1), Trim(2)],
    ]
};

/// The start of a log, and all its records including the trimmed ones.
#[derive(Clone, Default)]
struct Content {
    start: usize,
    records: Vec<Vec<u8>>,
}

/// What one log may hold after a crash.
#[derive(Default)]
struct Expected {
    before: RefCell<Content>,
    after: RefCell<Content>,
    promise: Cell<Epoch>,
}

#[test]
fn crash_at_any_operation_loses_nothing_in_packs() {
    let counters = crash_at_every_operation(Rules::default().packing_few_partitions());

    assert!(counters.packs_written.get() > 0);
    assert!(counters.promotions.get() > 0);
}

#[test]
fn crash_at_any_operation_loses_nothing_in_segment_files() {
    let counters = crash_at_every_operation(Rules::default());

    assert!(counters.rolls.get() > 0);
    assert!(counters.written_back_groups.get() > 0);
}

/// Returns the counters of a run that did not crash.
fn crash_at_every_operation(rules: Rules) -> Arc<LogCounters> {
    let crash = |operation| {
        crash_at(operation, rules, SimulatedMachine::kill_process);
        crash_at(operation, rules, |machine| machine.lose_power(PowerLoss::Random))
    };
    (1..10_000).find_map(crash).expect("the workload ends")
}

/// Returns the counters if the workload has ended before `operation`.
fn crash_at(
    operation: u64,
    rules: Rules,
    crash: fn(&SimulatedMachine),
) -> Option<Arc<LogCounters>> {
    let runtime = SimulatedRuntime::new(1);
    let machine = SimulatedMachine::alone(&runtime);
    let expected = <[Expected; 3]>::default();
    let counters = Arc::<LogCounters>::default();
    runtime.block_on(create_directory(&machine)).expect("no fault is planned");

    machine.storage().crash_at(machine.storage().operations() + operation);
    let work = Box::pin(async {
        let (store, logs) = open(&machine, rules, counters.clone(), 1).await;
        // Each round starts together, so that small records share journal frames.
        for (round, tag) in (0..ROUNDS).zip(1..) {
            let step = |at: usize| run(&logs[at], WORKLOAD[at][round], tag, &expected[at]);
            join_all((0..logs.len()).map(step)).await;
            if round == 0 {
                // These records have asked for a journal, which is created in the background.
                runtime.sleep(Duration::from_millis(100)).await;
            }
        }
        store.begin_closing();
        join_all(logs.iter().map(|log| log.close())).await;
        store.close(true).await;
    });
    let has_ended =
        matches!(finish(&runtime, select(work, machine.storage().crashed())), Either::Left(_));
    machine.storage().cancel_crash();
    crash(&machine);

    finish(&runtime, async {
        let (_store, logs) = open(&machine, rules, Arc::default(), 2).await;
        for (log, expected) in logs.iter().zip(&expected) {
            check(log, expected, operation).await;
        }
    });
    machine.kill_process();
    has_ended.then_some(counters)
}

fn finish<T>(runtime: &SimulatedRuntime, work: impl Future<Output = T>) -> T {
    match runtime.block_on(select(pin!(work), runtime.sleep(Duration::from_secs(20)))) {
        Either::Left((output, _)) => output,
        Either::Right(_) => panic!("the store hangs"),
    }
}

async fn run(log: &Log, step: Step, tag: u8, expected: &Expected) {
    match step {
        Step::Append(size) => {
            let record = vec![tag; size << 10];
            expected.after.borrow_mut().records.push(record.clone());
            log.append(&record).await;
        }
        Step::Trim(to) => {
            expected.after.borrow_mut().start = to;
            log.trim(Offset(to as u64)).await;
        }
        Step::Truncate(to) => {
            expected.after.borrow_mut().records.truncate(to);
            log.truncate(Offset(to as u64)).await;
        }
    }
    expected.before.replace(expected.after.borrow().clone());
    expected.promise.set(log.promise());
}

async fn check(log: &Log, expected: &Expected, operation: u64) {
    let watermarks = log.watermarks();
    let mut records = log.records().await;
    let matches = |it: Content| {
        it.start as u64 == watermarks.log_start.0 && it.records[it.start..] == records
    };
    assert!(
        matches(expected.before.take()) || matches(expected.after.take()),
        "a crash at operation {operation} leaves other records, within {watermarks:?}"
    );
    assert!(log.promise() >= expected.promise.get(), "operation {operation} loses a promise");

    log.append(b"more").await;
    records.push(b"more".to_vec());
    assert!(log.records().await == records, "an append after a crash at operation {operation}");
}

async fn create_directory(machine: &SimulatedMachine) -> Result<(), DiskError> {
    let disk = machine.environment(1 << 20).disk;
    let directory = Path::new(DIRECTORY);
    let identity = Identity {
        mode: DirectoryMode::Standalone,
        node: NodeId::STANDALONE,
        storage: StorageId(1),
    };
    let mut block = disk.arena().allocate(BLOCK_BYTES).expect("the arena is empty");
    block.as_mut_slice().copy_from_slice(&identity.encode());
    disk.create_directory(directory).await?;
    let file = disk.open(&directory.join(IDENTITY), OpenMode::CreateNew).await?;
    file.write(block.freeze(), Position::ZERO, WriteMode::Durable).await?;
    file.sync().await?;
    disk.sync_directory(directory).await?;
    disk.sync_directory(Path::new("/")).await
}

/// Opens the store, and creates the logs that it lacks.
async fn open(
    machine: &SimulatedMachine,
    rules: Rules,
    counters: Arc<LogCounters>,
    seed: u64,
) -> (Rc<Store>, Vec<Rc<Log>>) {
    let Environment { disk, runtime, clock, .. } = machine.environment(ARENA_BYTES);
    let store = Store::new(StoreSetup {
        disk: AnyDisk::new(disk),
        runtime: runtime.clone(),
        clock,
        directory: DIRECTORY.into(),
        shard: Layout::first(1).shard(Path::new(DIRECTORY), 0),
        is_standalone: true,
        rules,
        limits: ShardLimits { journal_bytes: 256 << 10, ..ShardLimits::default() },
        counters,
        waker: Arc::default(),
        seed,
    });
    let mut found = find_partitions(&store, &|_| true).await.expect("it opens").partitions;
    found.sort_by_key(|partition| partition.id);
    let mut logs = Vec::new();
    for partition in found {
        let (opened, _, set_aside) =
            StoredLog::open(store.clone(), partition).await.expect("the log opens");
        assert!(set_aside.is_empty(), "{set_aside:?}");
        logs.push(Log::attach(opened));
    }
    store.open_packs().await.expect("the packs open");
    store.end_opening(None);
    let running = store.clone();
    runtime.spawn(Box::pin(async move { match running.run_alone().await {} }));

    for index in (0..).take(WORKLOAD.len()).skip(logs.len()) {
        let spec = PartitionSpec {
            id: PartitionId { stream: StreamId(1), index: PartitionIndex(index) },
            name: format!("orders/{index}").parse().expect("the name is valid"),
            settings: PartitionSettings { segment_bytes: 64 << 10, ..PartitionSettings::default() },
        };
        let created = StoredLog::create(store.clone(), spec, None).await;
        logs.push(Log::attach(created.expect("no fault is planned")));
    }
    (store, logs)
}
