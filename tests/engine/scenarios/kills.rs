//! L6, L8 with real processes: an appending process is killed, and the next one finds every
//! acknowledged record.

use std::path::{Path, PathBuf};

use palisade_engine::blocking::{self, LocalEngine};
use palisade_engine::{AppendOptions, Engine};
use palisade_tests::rows::only_row;
use palisade_tests::world::name;
use palisade_tests::{Child, RealWorld, Sweep, Workload, World, batch, read_log};

use crate::TARGET;

/// Appends forever, and reports each acknowledged end offset.
fn append_forever(engine: &blocking::Engine) {
    let partition = engine.open_partition(&name("s/0")).expect("the partition opens");
    let mut end = partition.watermarks().log_end.0;
    let mut workload = Workload::new(end);
    loop {
        let records = workload.some();
        let appended = partition.append(batch(&records), AppendOptions::default());
        assert_eq!(appended.expect("no fault occurs").base_offset.0, end);
        end += records.len() as u64;
        Child::report(&end.to_string());
    }
}

#[test]
fn child_appends_until_it_is_killed() {
    let Some(directory) = Child::directory() else { return };
    append_forever(&Engine::open(RealWorld::config(&directory)).expect("the engine opens").into());
}

#[test]
fn child_appends_on_its_own_thread_until_it_is_killed() {
    let Some(directory) = Child::directory() else { return };
    let mut config = RealWorld::config(&directory);
    // The log then soon goes through the journal.
    config.limits.journal_bytes = 512 << 10;
    config.settings.first_segment_bytes = 512 << 10;
    config.settings.segment_bytes = 1 << 20;
    append_forever(&LocalEngine::with_config(config).expect("the engine opens"));
}

#[test]
fn l6_l8_acknowledged_records_survive_a_process_kill() {
    kill_repeatedly("kills::child_appends_until_it_is_killed");
}

#[test]
fn acknowledged_records_of_a_local_engine_survive_a_process_kill() {
    kill_repeatedly("kills::child_appends_on_its_own_thread_until_it_is_killed");
}

fn kill_repeatedly(child_test: &str) {
    let world = RealWorld::new(TARGET);
    let mut known = Vec::new();
    // The first child is killed right after its first acknowledgement, when the file and its
    // directory entry are new.
    for acknowledgements in [1, 40, 150, 400] {
        let child = Child::start(child_test, world.directory());
        let mut acknowledged = 0;
        for _ in 0..acknowledgements {
            acknowledged = child.next().parse().expect("the child reports an offset");
        }
        for word in child.kill() {
            // The kill may have truncated the last message.
            acknowledged = word.parse::<u64>().unwrap_or(0).max(acknowledged);
        }

        let engine = world.open();

        assert!(engine.report().partitions[0].recovery.is_some());
        let partition = world.partition(&engine);
        let log = world.run(read_log(&partition)).expect("the read succeeds").whole();
        assert!(log.len() as u64 >= acknowledged, "{} < {acknowledged}", log.len());
        assert!(log.starts_with(&known), "previously served records have changed");
        known = log;
        drop((partition, engine));
    }
}

/// The child process: opens an unclean directory, reports before and after, and waits to be killed.
#[test]
fn child_recovers_until_it_is_killed() {
    let Some(directory) = Child::directory() else { return };
    Child::report("opening");
    let _engine = Engine::open(RealWorld::config(&directory)).expect("the engine opens");
    Child::report("open");
    loop {
        std::thread::park();
    }
}

/// How often to poll for a file change before killing the child anyway. Its recovery may have
/// finished.
const POLLS_MAX: usize = 5_000;

/// The paths and inodes of all files, which show how far recovery has got.
fn steps(directory: &Path) -> Vec<(PathBuf, u64)> {
    use std::os::unix::fs::MetadataExt;
    let files = palisade_tests::real::files_below(directory).into_iter();
    files.filter_map(|path| Some((path.clone(), path.metadata().ok()?.ino()))).collect()
}

/// L7 with real processes: recovery is killed at each file change in turn. Until its checkpoint is
/// in place, the next start recovers again. Nothing is lost in either case.
#[test]
fn l7_killed_recovery_is_repeated() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let partition = world.partition(&engine);
    let mut workload = Workload::new(7);
    let records: Vec<_> = (0..30).map(|_| workload.record(9_000)).collect();
    for record in &records {
        let append =
            partition.append(batch(std::slice::from_ref(record)), AppendOptions::default());
        world.run(append).expect("no fault occurs");
    }
    drop(partition);
    let mut recovered = 0;
    let mut last = engine;
    let planned: Vec<u8> = Sweep::chosen().cases(0..8).collect();
    // On a busy machine, recovery can end before the kill. The earliest kill is then repeated.
    for (round, changes) in planned.iter().copied().chain([0; 100]).enumerate() {
        if round >= planned.len() && recovered > 0 {
            break;
        }
        world.kill(last);
        let child = Child::start("kills::child_recovers_until_it_is_killed", world.directory());
        assert_eq!(child.next(), "opening");
        let mut seen = steps(&world.directory());
        for _ in 0..changes {
            let mut looks = (0..POLLS_MAX).map(|_| steps(&world.directory()));
            let Some(changed) = looks.find(|now| *now != seen) else { break };
            seen = changed;
        }
        drop(child.kill());
        let left = only_row(&world);

        let engine = world.open();

        let recovery = &engine.report().partitions[0].recovery;
        assert_eq!(recovery.is_some(), !left.clean, "killed after {changes} changes");
        recovered += u32::from(recovery.is_some());
        let log =
            world.run(read_log(&world.partition(&engine))).expect("the read succeeds").whole();
        assert!(log.starts_with(&records), "{} records are left", log.len());
        let append = world.partition(&engine).append(batch(&["more".into()]), Default::default());
        world.run(append).expect("no fault occurs");
        last = engine;
    }
    assert!(recovered > 0, "no kill interrupted recovery");
}
