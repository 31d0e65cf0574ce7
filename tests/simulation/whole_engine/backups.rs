//! Backups beside the other users. Each is restored to a second machine, which crashes meanwhile.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use palisade_backup::{Archive, BackupError, RestoreOptions, Site};
use palisade_engine::groups::Groups;
use palisade_engine::keyed::KeyedState;
use palisade_engine::queue::{Queue, QueueError};
use palisade_engine::{Engine, Offset, Partition, PartitionName, Read, StoredBatch};
use palisade_engine_simulation::SimulatedClockKind;
use palisade_object_store::SimulatedStore;
use palisade_tests::{Crash, SimulatedWorld, World, crash_in};

use super::plan::one_of;

/// The batches of each plain log, by their offsets.
type Content = BTreeMap<PartitionName, BTreeMap<Offset, StoredBatch>>;

pub(super) struct Backups {
    random: Rng,
    archive: Archive,
}

impl Backups {
    pub(super) fn new(mut random: Rng) -> Backups {
        let archive = Archive::in_store(Arc::new(SimulatedStore::new(random.u64(..))));
        Backups { random, archive }
    }

    pub(super) fn is_due(&mut self) -> bool {
        self.random.u8(..8) == 0
    }

    /// The disk must have space.
    pub(super) async fn take(&self, engine: &Engine) {
        self.archive.create(&Site::engine(engine.clone()), &[]).await.expect("all is saved");
    }

    /// Takes a backup while no user acts. Returns the records that were committed before it, and
    /// that retention has left.
    pub(super) async fn take_at_rest(&self, engine: &Engine) -> Content {
        let logs = engine.stream_partitions("s");
        let ends: Vec<_> = logs.iter().map(|log| log.watermarks().committed).collect();
        self.take(engine).await;
        let mut content = read_logs(engine).await;
        for (batches, end) in content.values_mut().zip(ends) {
            batches.retain(|offset, _| *offset < end);
        }
        content
    }

    /// Restores the last backup, and compares it with `original` if that is known.
    pub(super) fn check(&mut self, original: Option<Content>) {
        let world = SimulatedWorld::new(self.random.u64(..1 << 40));
        // A restore gives no record a time in the future.
        world.machine().clock().jump(SimulatedClockKind::Wall, Duration::from_hours(24 * 365));
        world.run(self.archive.prune(NonZeroUsize::MIN)).expect("the store has no faults");
        let engine = self.restore(&world);
        world.run(open_states(&engine));
        let restored = world.run(read_logs(&engine));
        for (name, batches) in original.into_iter().flatten() {
            let copies = &restored[&name];
            for (offset, batch) in batches {
                let copy = copies.get(&offset).unwrap_or_else(|| panic!("{name} lacks {offset}"));
                assert!(copy.payload() == batch.payload(), "{name} differs at {offset}");
                assert!(copy.append_time() == batch.append_time(), "{name}: the time of {offset}");
            }
        }
        world.close(engine);
    }

    fn restore(&mut self, world: &SimulatedWorld) -> Engine {
        let options = RestoreOptions::default();
        let mut has_crashed = false;
        loop {
            let engine = world.open_as(|config| config.arena_bytes = 32 << 20).expect("it opens");
            let site = Site::engine(engine.clone());
            if !has_crashed && self.random.bool() {
                crash_in(world, self.random.u64(1..300));
            }
            let restoring = async {
                match self.archive.restore(&site, &options).await {
                    // The crash came after the last stream was opened.
                    Err(BackupError::Refused(_)) if has_crashed && !has_marker(&engine) => {}
                    restored => assert!(restored.is_ok(), "{restored:?}"),
                }
            };
            if !world.run_to_crash(restoring) {
                return engine;
            }
            has_crashed = true;
            world.crash(one_of(&mut self.random, &Crash::ALL));
        }
    }
}

fn has_marker(engine: &Engine) -> bool {
    engine.partitions().iter().any(|it| it.name.stream.as_str().ends_with(".__restoring"))
}

/// A log of state opens only if it was cut at a point with a whole snapshot.
async fn open_states(engine: &Engine) {
    for partition in engine.streams().iter().flat_map(|it| engine.stream_partitions(it.as_str())) {
        match partition.name().stream.as_str() {
            "s" | "compacted" => {}
            "groups" => Groups::open(partition).await.expect("the groups open").close().await,
            "jobs" => match Queue::reopen(partition).await {
                Err(QueueError::NoSettings) => {}
                queue => queue.expect("the queue opens").close().await,
            },
            _ => KeyedState::open(partition).await.expect("the state opens").close().await,
        }
    }
}

async fn read_logs(engine: &Engine) -> Content {
    let mut content = Content::new();
    for log in engine.stream_partitions("s") {
        content.insert(log.name().clone(), read_log(&log).await);
    }
    content
}

async fn read_log(log: &Partition) -> BTreeMap<Offset, StoredBatch> {
    let mut batches = BTreeMap::new();
    let mut next = Offset::ZERO;
    loop {
        next = next.max(log.watermarks().log_start);
        if next >= log.watermarks().committed {
            return batches;
        }
        match log.read(Read::from(next)).await {
            Ok(read) => {
                batches.extend(read.batches.iter().map(|it| (it.base_offset(), it.copied())));
                next = read.next_offset;
            }
            Err(error) => assert!(next < log.watermarks().log_start, "{error}"),
        }
    }
}
