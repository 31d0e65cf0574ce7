//! The engine on its caller's thread.

use std::any::Any;
use std::cell::RefCell;
use std::fs;
use std::path::Path;
use std::time::Duration;

use palisade_engine::blocking::{LocalEngine, Partition};
use palisade_engine::error::{
    AppendError, ChangeError, CloseError, CreateError, OpenError, ReadError,
};
use palisade_engine::{AppendOptions, Durability, EngineConfig, IoChoice, Offset, blocking};

use crate::support::{batch, config, name, scratch};

fn small(directory: &Path) -> EngineConfig {
    let mut config = config(directory, IoChoice::Auto);
    config.limits.journal_bytes = 1 << 20;
    // A smaller segment gets all its zeros at once, and its appends then never use the journal.
    config.settings.segment_bytes = 1 << 20;
    config
}

fn open(directory: &Path) -> (LocalEngine, Partition) {
    let engine = LocalEngine::with_config(small(directory)).unwrap();
    let partition = engine.open_partition(&name("orders/0")).unwrap();
    (engine, partition)
}

fn append(partition: &Partition, record: &[u8]) -> Offset {
    partition.append(batch(&[record]), AppendOptions::default()).unwrap().base_offset
}

fn values(partition: &Partition) -> Vec<Vec<u8>> {
    let records = partition.records(partition.watermarks().log_start);
    records.map(|record| record.unwrap().value().to_vec()).collect()
}

/// Copies a directory as a crash would leave it. A helper thread may delete a file meanwhile.
fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_directory(&entry.path(), &target);
        } else if let Err(error) = fs::copy(entry.path(), target) {
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
        }
    }
}

fn run_random_calls(seed: u64) {
    let mut random = fastrand::Rng::with_seed(seed);
    let scratch = scratch();
    let mut directory = scratch.path().join("first");
    let (mut engine, mut partition) = open(&directory);
    let mut written: Vec<Vec<u8>> = Vec::new();
    let mut start = 0;
    for step in 0..300 {
        let bytes_max = if random.u8(..16) == 0 { 100_000 } else { 2_000 };
        let record = vec![random.u8(..); random.usize(..bytes_max)];
        match random.u8(..100) {
            0 => {
                engine.close().unwrap();
                (engine, partition) = open(&directory);
            }
            1 => {
                let crashed = scratch.path().join(step.to_string());
                copy_directory(&directory, &crashed);
                directory = crashed;
                (engine, partition) = open(&directory);
            }
            2 => drop(blocking::wait(partition.as_async().roll()).unwrap()),
            3 => {
                start = random.usize(start..=written.len());
                partition.trim(Offset(start as u64)).unwrap();
            }
            4..8 => assert!(values(&partition) == written[start..], "seed {seed}, step {step}"),
            8..16 => {
                let mut appender = partition.appender();
                let mut options = AppendOptions::default();
                if random.bool() {
                    options.durability = Durability::Accepted;
                }
                for _ in 0..random.u8(..20) {
                    appender.send(batch(&[&record]), options).unwrap();
                    written.push(record.clone());
                }
                appender.flush().unwrap();
                partition.sync().unwrap();
            }
            16..32 => {
                let append = |_| (&partition, batch(&[&record]), AppendOptions::default());
                for result in Partition::append_many((0..random.u8(..8)).map(append)) {
                    assert_eq!(result.unwrap().base_offset.0, written.len() as u64, "seed {seed}");
                    written.push(record.clone());
                }
            }
            _ => {
                assert_eq!(append(&partition, &record).0, written.len() as u64, "seed {seed}");
                written.push(record);
            }
        }
    }
    assert!(values(&partition) == written[start..], "seed {seed}");
}

#[test]
fn random_calls_and_crashes_keep_every_acknowledged_record() {
    palisade_tests::simulated::seed_range(0..6).for_each(run_random_calls);
}

#[test]
fn engines_of_one_thread_are_locked_and_closed_separately() {
    let directories = [scratch(), scratch()];
    let [(first, orders), (_second, others)] = directories.each_ref().map(|it| open(it.path()));
    append(&orders, b"tea");

    let refused = LocalEngine::open(directories[0].path());
    first.close().unwrap();

    assert!(matches!(refused, Err(OpenError::Locked { .. })), "{refused:?}");
    assert!(orders.append(batch(&["late"]), AppendOptions::default()).is_err());
    assert_eq!(append(&others, b"coffee"), Offset(0));
    assert_eq!(values(&open(directories[0].path()).1), [b"tea"]);
}

#[test]
fn calls_from_outside_the_loop_are_served_when_the_thread_waits() {
    let directory = scratch();
    let (_engine, orders) = open(directory.path());
    let early = orders.as_async().append(batch(&["early"]), AppendOptions::default());
    assert_eq!(early.wait().unwrap().base_offset, Offset(0));
}

#[test]
fn appender_and_reader_that_move_to_another_thread_fail_at_once() {
    let directory = scratch();
    let (_engine, orders) = open(directory.path());
    for _ in 0..20 {
        append(&orders, &[0; 300_000]);
    }
    let mut records = orders.records(Offset(0));
    records.next().unwrap().unwrap();
    let mut appender = orders.appender();
    appender.send(batch(&["tea"]), AppendOptions::default()).unwrap();

    let calls = || {
        assert!(matches!(appender.flush(), Err(AppendError::OtherThread)));
        assert!(matches!(records.find_map(Result::err), Some(ReadError::OtherThread)));
    };
    std::thread::scope(|scope| scope.spawn(calls).join().unwrap());

    appender.flush().unwrap();
    assert_eq!(orders.last().unwrap().unwrap().value(), "tea");
}

#[test]
fn calls_from_another_thread_fail_at_once() {
    let directory = scratch();
    let (engine, orders) = open(directory.path());
    let shared = blocking::Engine::clone(&engine);

    let calls = || {
        let appended = orders.append(batch(&["other"]), AppendOptions::default());
        assert!(matches!(appended, Err(AppendError::OtherThread)), "{appended:?}");
        assert!(matches!(orders.get(Offset(0)), Err(ReadError::OtherThread)));
        assert!(matches!(
            blocking::wait(orders.as_async().settings()),
            Err(ReadError::OtherThread)
        ));
        assert!(matches!(orders.trim(Offset(0)), Err(ChangeError::OtherThread)));
        assert!(matches!(shared.open_partition(&name("new/0")), Err(CreateError::OtherThread)));
        assert!(matches!(shared.close(), Err(CloseError::OtherThread)));
    };
    std::thread::scope(|scope| scope.spawn(calls).join().unwrap());

    assert_eq!(append(&orders, b"tea"), Offset(0));
}

#[test]
fn partition_keeps_its_engine_open_and_the_last_one_closes_it() {
    let directory = scratch();
    let orders = open(directory.path()).1;
    let accepted = AppendOptions { durability: Durability::Accepted, ..AppendOptions::default() };

    append(&orders, b"tea");
    assert_eq!(values(&orders), [b"tea"]);
    orders.append(batch(&["pie"]), accepted).unwrap();
    drop(orders);

    assert_eq!(values(&open(directory.path()).1), [b"tea", b"pie"]);
}

#[test]
fn timers_fire_although_appends_never_let_the_thread_sleep() {
    let directory = scratch();
    let (_engine, orders) = open(directory.path());
    let timer = blocking::wait(async { vec![tokio::spawn(tokio::time::sleep(Duration::ZERO))] });

    while !timer[0].is_finished() {
        assert!(append(&orders, b"tea") < Offset(10_000), "the timer has not fired");
    }
}

#[test]
fn engine_that_is_dropped_inside_a_wait_closes_when_the_wait_ends() {
    let directory = scratch();

    for (earlier, panics) in [false, true].into_iter().enumerate() {
        let (engine, orders) = open(directory.path());
        assert_eq!(append(&orders, b"tea"), Offset(earlier as u64));
        let work = async move {
            let _handles = (engine, orders);
            assert!(!panics, "a mistake of the caller");
        };
        let ended = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| blocking::wait(work)));

        assert_eq!(ended.is_err(), panics);
    }

    assert_eq!(values(&open(directory.path()).1).len(), 2);
}

/// Ends a thread whose first thread-local variable holds the result of `make`. That variable is
/// destroyed after all others, and a panic then aborts the process.
fn end_thread_with<T: Any>(make: impl FnOnce() -> T + Send) {
    thread_local! {
        static KEPT: RefCell<Option<Box<dyn Any>>> = const { RefCell::new(None) };
    }
    let keep = || KEPT.with_borrow_mut(|kept| *kept = Some(Box::new(make())));
    std::thread::scope(|scope| scope.spawn(keep).join().unwrap());
}

#[test]
fn thread_can_end_with_an_engine_in_a_thread_local_variable() {
    let scratch = scratch();
    let [first, copy] = ["first", "copy"].map(|name| scratch.path().join(name));

    end_thread_with(|| {
        let (engine, orders) = open(&first);
        append(&orders, b"tea");
        (orders, engine)
    });

    copy_directory(&first, &copy);
    assert_eq!(values(&open(&copy).1), [b"tea"]);
}

#[test]
fn last_handle_of_an_engine_with_threads_can_be_in_a_thread_local_variable() {
    let directory = scratch();

    end_thread_with(|| {
        let engine = palisade_engine::Engine::open(small(directory.path())).unwrap();
        let orders = blocking::Engine::from(engine).open_partition(&name("orders/0")).unwrap();
        append(&orders, b"tea");
        orders
    });

    assert_eq!(values(&open(directory.path()).1), [b"tea"]);
}

#[test]
fn failed_open_unlocks_the_directory() {
    let directory = scratch();
    open(directory.path()).0.close().unwrap();
    let identity = directory.path().join("identity");
    let intact = fs::read(&identity).unwrap();
    fs::write(&identity, "damaged").unwrap();

    assert!(LocalEngine::open(directory.path()).is_err());

    fs::write(&identity, intact).unwrap();
    open(directory.path());
}
