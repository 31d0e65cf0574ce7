//! Small batches that are written straight into the open journal frame, while the frame before it
//! is still in flight.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{Append, AppendOptions, Engine, Offset};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::rows::table_write;
use palisade_tests::{Crash, FailureContext, SimulatedWorld, Workload, World, batch, read_log};

use crate::journal::{Served, append_everywhere, append_until_journaled, serve};

const FRAME_DELAY: Duration = Duration::from_millis(500);

/// A shard whose first partition has a slow frame in flight, and whose others each have a batch in
/// the open frame.
struct Held {
    engine: Engine,
    served: Vec<Served>,
    appends: Vec<(Append, Bytes)>,
    workload: Workload,
}

impl Held {
    fn new(world: &SimulatedWorld) -> Held {
        let opened = world.open_as(|config| config.limits.journal_bytes = 1 << 20);
        let engine = opened.expect("the engine opens");
        let mut workload = Workload::new(1);
        let mut served = serve(world, &engine);
        append_until_journaled(world, &engine, &mut served, &mut workload, 5);
        let slow = Fault::new(DiskOperation::Write, FaultKind::Delay(FRAME_DELAY));
        world.storage().inject(slow.with_extension("journal"));
        let frames = engine.metrics().shards[0].journal_frames;
        let mut append = |served: &Served| {
            let record = workload.record(100);
            let batch = batch(std::slice::from_ref(&record));
            let append = served.partition.append(batch, AppendOptions::default());
            world.runtime().run_for(Duration::from_millis(5));
            (append, record)
        };
        let appends = served.iter().map(&mut append).collect();
        assert_eq!(engine.metrics().shards[0].journal_frames, frames + 1, "one frame is in flight");
        Held { engine, served, appends, workload }
    }

    /// Waits for the appends, and returns how many failed.
    fn finish(&mut self, world: &SimulatedWorld) -> usize {
        let (appends, records): (Vec<_>, Vec<_>) = self.appends.drain(..).unzip();
        let answers = world.run(join_all(appends));
        for ((served, record), answer) in self.served.iter_mut().zip(records).zip(&answers) {
            served.acknowledged.extend(answer.is_ok().then_some(record));
        }
        answers.iter().filter(|answer| answer.is_err()).count()
    }

    /// Crashes, reopens, and returns each partition's records with the acknowledged ones.
    fn recover(self, world: &SimulatedWorld) -> Vec<(Vec<Bytes>, Vec<Bytes>)> {
        let acknowledged: Vec<_> = self.served.into_iter().map(|it| it.acknowledged).collect();
        world.crash(Crash::Mixed);
        let engine = world.open();
        let read = |it: &Served| world.run(read_log(&it.partition)).expect("it is intact").whole();
        serve(world, &engine).iter().map(read).zip(acknowledged).collect()
    }
}

/// The truncation's checkpoint names the first frame to replay. That frame must not hold the
/// dropped batch.
#[test]
fn batch_that_is_truncated_in_the_open_frame_does_not_return() {
    for seed in 0..8 {
        let _name = FailureContext::new(format!("seed {seed}"));
        let world = SimulatedWorld::new(seed);
        let mut held = Held::new(&world);
        let end = held.served[1].acknowledged.len();

        world.run(held.served[1].partition.truncate(Offset(end as u64))).expect("it is the end");
        assert_eq!(held.finish(&world), 0);
        held.served[1].acknowledged.truncate(end);
        assert!(append_everywhere(&world, &mut held.served[2..], &mut held.workload).is_empty());

        for (found, acknowledged) in held.recover(&world) {
            assert!(found == acknowledged);
        }
    }
}

#[test]
fn close_writes_and_acknowledges_the_open_frame() {
    let world = SimulatedWorld::new(1);
    let mut held = Held::new(&world);

    world.run(held.engine.close()).expect("no fault occurs");

    assert_eq!(held.finish(&world), 0);
    for (found, acknowledged) in held.recover(&world) {
        assert!(found == acknowledged);
    }
}

/// The stop freezes the journal, but the batches of the other partitions already have offsets.
#[test]
fn open_frame_is_still_written_after_one_of_its_partitions_stops() {
    let world = SimulatedWorld::new(2);
    let mut held = Held::new(&world);
    world.storage().inject(table_write(FaultKind::Io));

    assert!(world.run(held.served[1].partition.trim(Offset(1))).is_err());

    assert_eq!(held.finish(&world), 1);
    let stopped = world.run(read_log(&held.served[1].partition)).expect("the read succeeds");
    assert!(stopped.whole() == held.served[1].acknowledged);
    assert_eq!(append_everywhere(&world, &mut held.served, &mut held.workload).len(), 1);
    for (found, acknowledged) in held.recover(&world) {
        assert!(found.starts_with(&acknowledged));
    }
}

#[test]
fn partition_that_is_left_alone_returns_to_its_segment() {
    let world = SimulatedWorld::new(3);
    let mut held = Held::new(&world);
    assert_eq!(held.finish(&world), 0);
    let mut append = |count| {
        for _ in 0..count {
            let small = batch(&[held.workload.record(4_000)]);
            let append = held.served[0].partition.append(small, AppendOptions::default());
            world.run(append).expect("no fault occurs");
        }
        held.engine.metrics().shards[0].journal_frames
    };

    let after_write_back = append(100);

    assert_eq!(append(20), after_write_back);
}
