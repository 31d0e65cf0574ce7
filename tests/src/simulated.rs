//! A simulated machine, and a sweep that crashes it at every disk operation.

use std::cell::Cell;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, LocalBoxFuture, select};
use palisade_engine::error::OpenError;
use palisade_engine::id::{BLOCK_BYTES, Position};
use palisade_engine::io::Environment;
use palisade_engine::io::arena::Arena;
use palisade_engine::io::disk::{Disk, DiskError, DiskFile, OpenMode};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{Engine, EngineConfig};
use palisade_engine_format::rules::Rules;
use palisade_engine_simulation::{
    PowerLoss, SimulatedDisk, SimulatedMachine, SimulatedRuntime, SimulatedStorage,
    SimulatedTransport,
};

use crate::Sweep;
use crate::world::{World, small_segments};

/// The data directory on every simulated machine.
pub const DIRECTORY: &str = "/data";

/// [`Engine::open_on`] for simulated machines. The future is boxed, so that the simulated engine is
/// compiled here and not again in each test binary.
#[inline(never)]
#[must_use]
pub fn open_simulated(
    environments: Vec<Environment<SimulatedDisk, SimulatedTransport>>,
    config: EngineConfig,
) -> LocalBoxFuture<'static, Result<Engine, OpenError>> {
    Box::pin(Engine::open_on(environments, config))
}

const ARENA_BYTES: usize = 8 << 20;

/// The virtual time after which a test counts as hung.
const TIMEOUT: Duration = Duration::from_secs(600);

/// How a machine goes down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// The process is killed; its writes in flight may land later.
    Kill,
    /// Power fails, and all unsynced writes are lost.
    LoseUnsynced,
    /// Power fails, and each unsynced write is kept, torn or lost.
    Mixed,
}

impl Crash {
    /// All kinds.
    pub const ALL: [Crash; 3] = [Crash::Kill, Crash::LoseUnsynced, Crash::Mixed];
}

/// A simulated machine with one data directory.
#[derive(Debug)]
pub struct SimulatedWorld {
    seed: u64,
    runtime: SimulatedRuntime,
    machine: SimulatedMachine,
    runs: Cell<u64>,
    rules: Cell<Rules>,
}

impl SimulatedWorld {
    /// Creates an empty machine. The seed determines the whole run.
    #[must_use]
    pub fn new(seed: u64) -> SimulatedWorld {
        let runtime = SimulatedRuntime::new(seed);
        let machine = SimulatedMachine::alone(&runtime);
        SimulatedWorld { seed, runtime, machine, runs: Cell::new(0), rules: Cell::default() }
    }

    /// Sets the safety rules of the engines that are opened from now on.
    pub fn set_rules(&self, rules: Rules) {
        self.rules.set(rules);
    }

    /// The machine.
    #[must_use]
    pub fn machine(&self) -> &SimulatedMachine {
        &self.machine
    }

    /// The machine's disk.
    #[must_use]
    pub fn storage(&self) -> &SimulatedStorage {
        self.machine.storage()
    }

    /// The simulated runtime.
    #[must_use]
    pub fn runtime(&self) -> &SimulatedRuntime {
        &self.runtime
    }

    /// Opens the engine from inside a running simulation. A planned crash may freeze the disk
    /// before the open completes.
    pub async fn run_open(&self) -> Engine {
        let config = self.next_config();
        let environment = self.machine.environment(config.arena_bytes);
        open_simulated(vec![environment], config).await.expect("the engine opens")
    }

    fn next_config(&self) -> EngineConfig {
        let mut config = EngineConfig::new(DIRECTORY);
        config.arena_bytes = ARENA_BYTES;
        self.runs.set(self.runs.get() + 1);
        // Segment ids derive from the seed, and must never repeat.
        config.seed = Some(self.seed.wrapping_mul(1_000) + self.runs.get());
        config.settings = small_segments();
        config.rules = self.rules.get();
        config
    }

    /// Runs `work` until it completes or the planned crash happens. Returns whether it crashed.
    pub fn run_to_crash(&self, work: impl Future<Output = ()>) -> bool {
        let crashed = self.storage().crashed();
        if self.run(async { matches!(select(crashed, pin!(work)).await, Either::Left(_)) }) {
            true
        } else {
            self.storage().cancel_crash();
            false
        }
    }

    /// Crashes the machine.
    pub fn crash(&self, crash: Crash) {
        match crash {
            Crash::Kill => self.machine.kill_process(),
            Crash::LoseUnsynced => self.machine.lose_power(PowerLoss::LoseUnsynced),
            Crash::Mixed => self.machine.lose_power(PowerLoss::Mixed),
        }
    }
}

impl Drop for SimulatedWorld {
    /// Kills the remaining tasks, which would otherwise keep the runtime and its memory alive.
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.machine.kill_process();
        }
    }
}

impl World for SimulatedWorld {
    fn open_as(&self, change: impl FnOnce(&mut EngineConfig)) -> Result<Engine, OpenError> {
        let mut config = self.next_config();
        change(&mut config);
        self.run(open_simulated(vec![self.machine.environment(config.arena_bytes)], config))
    }

    fn run<F: Future>(&self, work: F) -> F::Output {
        self.runtime.block_on(async {
            match select(pin!(work), self.runtime.sleep(TIMEOUT)).await {
                Either::Left((output, _)) => output,
                Either::Right(_) => panic!("seed {}: timed out after {TIMEOUT:?}", self.seed),
            }
        })
    }

    fn kill(&self, engine: Engine) {
        self.machine.kill_process();
        drop(engine);
        // Let late writes land, so that the next process sees files that no longer change.
        self.runtime.run_for(Duration::from_secs(1));
    }

    fn files(&self) -> Vec<PathBuf> {
        self.storage().files(Path::new(DIRECTORY))
    }

    fn read_file(&self, path: &Path) -> Vec<u8> {
        self.storage().read_file(path).expect("the file exists")
    }

    fn overwrite(&self, path: &Path, position: u64, bytes: &[u8]) {
        self.storage().corrupt(path, Position(position), bytes).expect("the file exists");
    }

    fn set_length(&self, path: &Path, length_bytes: u64) {
        self.storage().cut(path, length_bytes).expect("the file exists");
    }

    fn create_file(&self, path: &Path, bytes: &[u8]) {
        let disk = self.storage().disk(Arena::map(BLOCK_BYTES).expect("one block can be mapped"));
        let directories: Vec<_> = path.ancestors().skip(1).collect();
        let created: Result<(), DiskError> = self.run(async {
            for directory in directories.iter().rev().skip(1) {
                disk.create_directory(directory).await?;
            }
            let file = disk.open(path, OpenMode::CreateNew).await?;
            file.set_length(bytes.len() as u64).await?;
            file.sync().await?;
            for directory in &directories {
                disk.sync_directory(directory).await?;
            }
            Ok(())
        });
        created.expect("the file is new");
        self.overwrite(path, 0, bytes);
    }

    fn remove_tree(&self, path: &Path) {
        let elsewhere = format!("/removed-{}", self.runs.replace(self.runs.get() + 1));
        self.storage().move_away(path, Path::new(&elsewhere)).expect("the directory exists");
    }
}

/// Prints the name of the current run if the test panics.
#[derive(Debug)]
pub struct FailureContext(String);

impl FailureContext {
    /// Names the run until dropped.
    #[must_use]
    pub fn new(name: String) -> FailureContext {
        FailureContext(name)
    }
}

impl Drop for FailureContext {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("failed in the run with {}", self.0);
        }
    }
}

/// Runs `scenario` with a crash at each of its disk operations, or at a [sample](Sweep) of them.
///
/// `scenario` receives a new machine, the number of the operation to crash at (counted from its
/// call to [`crash_in`]), and the kind of crash. It returns whether the crash happened. The sweep
/// ends at the first run without a crash.
pub fn crash_everywhere(scenario: impl Fn(&SimulatedWorld, u64, Crash) -> bool) {
    crash_in_sweep(Sweep::chosen(), scenario);
}

/// Like [`crash_everywhere`], for a test that chooses the sweep because it needs every operation.
pub fn crash_in_sweep(sweep: Sweep, scenario: impl Fn(&SimulatedWorld, u64, Crash) -> bool) {
    for (phase, crash) in (0..).zip(Crash::ALL) {
        let crashes = sweep.operations(phase).take_while(|&operation| {
            let name = format!("seed {operation}, {crash:?} at operation {operation}");
            let _name = FailureContext::new(name);
            scenario(&SimulatedWorld::new(operation), operation, crash)
        });
        assert!(crashes.count() > 0, "{crash:?}: the first operation was never reached");
    }
}

/// Plans a crash `operation` disk operations from now.
pub fn crash_in(world: &SimulatedWorld, operation: u64) {
    world.storage().crash_at(world.storage().operations() + operation);
}

/// Overrides the default seeds with one seed (`7`) or a range (`100..200`).
const SEED_VARIABLE: &str = "PALISADE_SIMULATION_SEED";

/// The seeds to run: those given, unless the environment names others.
#[must_use]
pub fn seed_range(ordinary: std::ops::Range<u64>) -> std::ops::Range<u64> {
    let number = |text: &str| text.trim().parse::<u64>().expect("a seed is a number");
    std::env::var(SEED_VARIABLE).map_or(ordinary, |text| match text.split_once("..") {
        Some((start, end)) => number(start)..number(end),
        None => number(&text)..number(&text) + 1,
    })
}
