//! The machine of a run. Only a simulated one crashes, fills its disk and counts its writes.

use std::cell::RefCell;
use std::time::Duration;

use palisade_engine::blocking::LocalEngine;
use palisade_engine::error::OpenError;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{Engine, EngineConfig, blocking};
use palisade_engine_simulation::SimulatedClockKind::{Boottime, MonotonicRaw, Wall};
use palisade_tests::real::TIMEOUT;
use palisade_tests::simulated::{DIRECTORY, open_simulated};
use palisade_tests::world::small_segments;
use palisade_tests::{RealWorld, SimulatedWorld, World};

use super::plan::Limits;

/// The longest pause on a real machine. The checks that need longer ones are only simulated.
const REAL_PAUSE_MAX: Duration = Duration::from_millis(10);

/// Retention may ignore the wall clock for this long after a boot.
pub(super) const CLOCK_TRUSTED_AFTER: Duration = Duration::from_hours(1);

pub(super) enum Machine {
    Simulated(SimulatedWorld),
    Real(RealWorld),
    /// A real machine whose engine runs on the test's thread. It is dropped before its directory.
    Local(RefCell<Option<LocalEngine>>, RealWorld),
}

impl Machine {
    pub(super) fn simulated(seed: u64) -> Machine {
        let machine = Machine::Simulated(SimulatedWorld::new(seed));
        machine.skip(CLOCK_TRUSTED_AFTER);
        machine
    }

    pub(super) fn real() -> Machine {
        Machine::Real(RealWorld::new(env!("CARGO_TARGET_TMPDIR")))
    }

    pub(super) fn local() -> Machine {
        Machine::Local(RefCell::default(), RealWorld::new(env!("CARGO_TARGET_TMPDIR")))
    }

    pub(super) fn simulation(&self) -> Option<&SimulatedWorld> {
        match self {
            Machine::Simulated(world) => Some(world),
            Machine::Real(_) | Machine::Local(..) => None,
        }
    }

    /// Runs `work`, and returns `None` if a planned crash interrupts it.
    pub(super) fn run<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let work = Box::pin(work);
        match self {
            Machine::Local(engine, _) if engine.borrow().is_some() => {
                let in_time = blocking::wait(async { tokio::time::timeout(TIMEOUT, work).await });
                Some(in_time.expect("the work completes before the timeout"))
            }
            Machine::Real(world) | Machine::Local(_, world) => Some(world.run(work)),
            Machine::Simulated(world) => world.run(async {
                tokio::select! {
                    biased;
                    () = world.storage().crashed() => None,
                    output = work => Some(output),
                }
            }),
        }
    }

    pub(super) fn open(&self, limits: Limits, seed: u64) -> Option<Result<Engine, OpenError>> {
        let world = match self {
            Machine::Real(world) => return Some(world.open_as(|config| limits.apply(config))),
            Machine::Local(engine, world) => {
                drop(engine.take());
                let mut config = RealWorld::config(&world.directory());
                limits.apply(&mut config);
                let opened = LocalEngine::with_config(config);
                return Some(opened.map(|it| engine.borrow_mut().insert(it).as_async().clone()));
            }
            Machine::Simulated(world) => world,
        };
        let mut config = EngineConfig::new(DIRECTORY);
        (config.seed, config.settings) = (Some(seed), small_segments());
        limits.apply(&mut config);
        let environment = |_| world.machine().environment(config.arena_bytes);
        self.run(open_simulated((0..limits.shards).map(environment).collect(), config))
    }

    /// Moves the simulated clocks forward, which is much cheaper than a long pause.
    pub(super) fn skip(&self, duration: Duration) {
        if let Machine::Simulated(world) = self {
            for kind in [Boottime, MonotonicRaw, Wall] {
                world.machine().clock().jump(kind, duration);
            }
        }
    }

    pub(super) async fn pause(&self, duration: Duration) {
        match self {
            Machine::Simulated(world) => world.runtime().sleep(duration).await,
            Machine::Real(_) | Machine::Local(..) => {
                tokio::time::sleep(duration.min(REAL_PAUSE_MAX)).await
            }
        }
    }
}
