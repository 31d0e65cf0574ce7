//! One machine with an engine, one partition and its model.
//!
//! It opens, crashes and reopens the engine, and panics with the seed if the recovered log violates
//! the model.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use futures_util::future::{Either, select};
use palisade_engine::error::{OpenError, ReadError};
use palisade_engine::{
    Engine, EngineConfig, Offset, Partition, PartitionId, PartitionName, Read, StoredBatch,
};
use palisade_engine_simulation::{PowerLoss, SimulatedMachine, SimulatedRuntime};
use palisade_tests::simulated::open_simulated;
pub(crate) use palisade_tests::simulated::seed_range;

use crate::model::{Found, FoundBatch, Model};

/// The memory of one shard.
const ARENA_BYTES: usize = 16 << 20;

/// Small, so that a short run rolls often.
const SEGMENT_BYTES: u64 = 128 << 10;

/// The size of one read, which is less than a segment.
const READ_BYTES: usize = 32 << 10;

/// Where the engine lives on the simulated device.
pub(crate) const DATA_DIRECTORY: &str = "/data";

/// How many other partitions of the same shard append beside the one that is checked against the
/// model.
pub(crate) const NEIGHBOURS: usize = 2;

/// The record that the neighbours keep appending.
pub(crate) const NEIGHBOURS_RECORD: &[u8] = b"a neighbour's";

/// Small, so that the journal wraps around.
const JOURNAL_BYTES: u64 = 256 << 10;

/// In a world whose seed has this bit, the partitions have rows and start packed.
pub(crate) const PACKED: u64 = 1 << 40;

/// The seeds of [`seed_range`], each of which also runs packed.
pub(crate) fn seeds(ordinary: Range<u64>) -> impl Iterator<Item = u64> {
    seed_range(ordinary).flat_map(|seed| [seed, seed ^ PACKED])
}

/// How a run crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Crash {
    /// The process is killed. Its writes in flight may still land.
    Kill,
    /// The machine loses power.
    PowerLoss,
    /// The process is killed, and the machine loses power shortly afterwards.
    KillThenPowerLoss,
}

/// An open engine and its partition.
#[derive(Clone, Debug)]
pub(crate) struct Opened {
    pub(crate) engine: Engine,
    pub(crate) partition: Partition,
}

impl Opened {
    /// How many frames the journals of all shards have written in this run.
    pub(crate) fn journal_frames(&self) -> u64 {
        self.engine.metrics().shards.iter().map(|shard| shard.journal_frames).sum()
    }
}

/// A simulated machine with an engine's directory, and what that directory must hold.
pub(crate) struct World {
    pub(crate) runtime: SimulatedRuntime,
    pub(crate) machine: SimulatedMachine,
    pub(crate) model: Rc<RefCell<Model>>,
    pub(crate) random: RefCell<fastrand::Rng>,
    seed: u64,
    shards: usize,
    runs: Cell<u64>,
    /// The partition, once its creation was acknowledged. It must never disappear afterwards.
    created: Cell<Option<PartitionId>>,
    /// The acknowledged or served end offset of each neighbour.
    pub(crate) neighbours: [Rc<Cell<u64>>; NEIGHBOURS],
}

impl World {
    pub(crate) fn new(seed: u64) -> World {
        let runtime = SimulatedRuntime::new(seed);
        let machine = SimulatedMachine::alone(&runtime);
        let mut random = runtime.fork_random();
        World {
            machine,
            model: Rc::default(),
            shards: random.usize(1..=2),
            random: RefCell::new(random),
            runtime,
            seed,
            runs: Cell::new(0),
            created: Cell::new(None),
            neighbours: Default::default(),
        }
    }

    pub(crate) fn seed(&self) -> u64 {
        self.seed
    }

    /// Opens the engine and its partition, creating it if its creation never was acknowledged.
    pub(crate) async fn open(&self) -> Result<Opened, OpenError> {
        let engine = self.open_engine().await?;
        let name = partition_name();
        if let Some(created) = self.created.get() {
            let found = engine.find(&name).map(|partition| partition.id());
            assert_eq!(found, Some(created), "an acknowledged partition: {:?}", engine.report());
        }
        let partition = engine.open_partition(&name).await.expect("the partition opens");
        self.created.set(Some(partition.id()));
        Ok(Opened { engine, partition })
    }

    async fn open_engine(&self) -> Result<Engine, OpenError> {
        let environments: Vec<_> =
            (0..self.shards).map(|_| self.machine.environment(ARENA_BYTES)).collect();
        let mut config = self.config();
        if self.seed & PACKED != 0 {
            config.rules = config.rules.packing_few_partitions();
        }
        open_simulated(environments, config).await
    }

    /// Crashes the run.
    pub(crate) fn crash(&self, crash: Crash) {
        match crash {
            Crash::Kill => self.machine.kill_process(),
            Crash::PowerLoss => self.machine.lose_power(PowerLoss::Random),
            Crash::KillThenPowerLoss => {
                self.machine.kill_process();
                let delay = self.random.borrow_mut().u64(0..200);
                self.runtime.run_for(std::time::Duration::from_micros(delay));
                self.machine.lose_power(PowerLoss::Random);
            }
        }
    }

    pub(crate) fn draw_crash(&self) -> Crash {
        match self.random.borrow_mut().u8(..3) {
            0 => Crash::Kill,
            1 => Crash::PowerLoss,
            _ => Crash::KillThenPowerLoss,
        }
    }

    /// Opens after a crash and checks the log. Recovery itself may crash a few times first.
    pub(crate) fn recover(&self) -> Opened {
        for _ in 0..3 {
            let storage = self.machine.storage();
            if self.random.borrow_mut().bool() {
                let ahead = self.random.borrow_mut().u64(1..60);
                storage.crash_at(storage.operations() + ahead);
            }
            if let Some(opened) = self.run(self.open_and_check()) {
                storage.cancel_crash();
                return opened;
            }
            self.crash(self.draw_crash());
        }
        self.run(self.open_and_check()).expect("no crash was planned")
    }

    /// Runs `future` to its end, or to the planned crash.
    pub(crate) fn run<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        let crashed = self.machine.storage().crashed();
        let future = Box::pin(future);
        match self.runtime.block_on(select(crashed, future)) {
            Either::Left(_) => None,
            Either::Right((output, _)) => Some(output),
        }
    }

    /// Opens while faults are injected, and checks the log if it is readable. Returns `None` if a
    /// fault prevented the open.
    pub(crate) async fn try_open(&self) -> Option<Opened> {
        let engine = self.open_engine().await.ok()?;
        let partition = engine.find(&partition_name())?;
        match read_all(&partition).await {
            Ok(found) => self.check_found(&found),
            Err(error) => assert!(matches!(error, ReadError::Disk(_)), "{error}"),
        }
        Some(Opened { engine, partition })
    }

    /// Opens and reads the whole log, so that all of it counts as served.
    async fn open_and_check(&self) -> Opened {
        let opened = self.open().await.expect("a crash never keeps an engine from opening");
        let set_aside = &opened.engine.report().set_aside;
        assert!(set_aside.is_empty(), "seed {}: {set_aside:?}", self.seed);
        self.check(&opened.partition).await;
        self.check_neighbours(&opened.engine).await;
        opened
    }

    /// A partition on the shard of the one that is checked.
    pub(crate) fn neighbour(&self, number: usize) -> PartitionName {
        format!("stream/{}", (number + 1) * self.shards).parse().expect("a name")
    }

    async fn check_neighbours(&self, engine: &Engine) {
        for (number, known_end) in self.neighbours.iter().enumerate() {
            let Some(partition) = engine.find(&self.neighbour(number)) else {
                assert_eq!(known_end.get(), 0, "seed {}: neighbour {number} is gone", self.seed);
                continue;
            };
            let found = read_all(&partition).await.expect("nothing is damaged");
            let end = found.committed;
            let known = known_end.replace(found.committed);
            assert!(
                end >= known,
                "seed {}: neighbour {number} ends at {end}, not {known}",
                self.seed
            );
            let mut records = found.batches.iter().flat_map(|batch| &batch.records);
            assert!(records.all(|record| record == NEIGHBOURS_RECORD));
        }
    }

    /// Reads and checks the whole log, and adopts it in the model.
    pub(crate) async fn check(&self, partition: &Partition) {
        let found = read_all(partition).await.expect("nothing is damaged");
        self.check_found(&found);
    }

    /// Checks a log that was read with no append in flight, and adopts it in the model.
    pub(crate) fn check_found(&self, found: &Found) {
        let mut model = self.model.borrow_mut();
        self.expect(&model, found);
        model.settle(found);
    }

    fn expect(&self, model: &Model, found: &Found) {
        if let Err(violation) = model.check(found) {
            let batches: Vec<_> = found
                .batches
                .iter()
                .map(|batch| {
                    let sizes: Vec<usize> = batch.records.iter().map(Bytes::len).collect();
                    (batch.base_offset, sizes, batch.epoch >> 32)
                })
                .collect();
            panic!(
                "seed {}: {violation:?}; log {}..{}, batches {batches:?}; {}",
                self.seed,
                found.log_start,
                found.committed,
                model.summary()
            );
        }
    }

    fn config(&self) -> EngineConfig {
        let run = self.runs.get();
        self.runs.set(run + 1);
        let mut config = EngineConfig::new(DATA_DIRECTORY);
        config.arena_bytes = ARENA_BYTES;
        config.seed = Some(self.seed.wrapping_mul(1 << 16).wrapping_add(run));
        config.settings.segment_bytes = SEGMENT_BYTES;
        config.settings.first_segment_bytes = SEGMENT_BYTES / 2;
        // Small, so that reads reach the disk.
        config.limits.tail_bytes_max = 64 << 10;
        config.limits.journal_bytes = JOURNAL_BYTES;
        config
    }
}

impl Drop for World {
    /// Kills the remaining tasks, which would otherwise keep the runtime and its memory alive.
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.machine.kill_process();
        }
    }
}

fn partition_name() -> PartitionName {
    "stream/0".parse().expect("a name")
}

/// Reads everything from log start to the committed end.
pub(crate) async fn read_all(partition: &Partition) -> Result<Found, ReadError> {
    let log_start = partition.watermarks().log_start;
    let mut found = Found { log_start: log_start.0, ..Found::default() };
    let mut from = log_start;
    loop {
        let answer = partition.read(Read { bytes_max: READ_BYTES, ..Read::from(from) }).await?;
        for batch in answer.batches.iter().map(StoredBatch::whole) {
            found.batches.push(FoundBatch {
                base_offset: batch.base_offset().0,
                epoch: batch.epoch().packed(),
                append_time: batch.append_time().0,
                records: batch.iter().map(|(_, record)| Bytes::copy_from_slice(record)).collect(),
            });
        }
        found.committed = answer.watermarks.committed.0;
        if answer.next_offset >= answer.watermarks.committed {
            return Ok(found);
        }
        assert!(answer.next_offset > from, "a read that does not advance at {from}");
        from = answer.next_offset;
    }
}

/// The batch boundaries, where a truncation is possible.
pub(crate) fn boundaries(found: &Found) -> Vec<Offset> {
    found.batches.iter().map(|batch| Offset(batch.base_offset)).collect()
}
