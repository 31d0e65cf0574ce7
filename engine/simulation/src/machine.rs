//! A simulated machine: its device, clocks and address, and the process that runs on it.
//!
//! A kill or a power cut affects all of them together, as on a real machine.

use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use crate::clock::SimulatedClock;
use crate::disk::SimulatedDisk;
use crate::file_content::PowerLoss;
use crate::network::SimulatedNetwork;
use crate::runtime::{Scheduler, SimulatedRuntime, TaskGroup};
use crate::storage::SimulatedStorage;
use crate::transport::SimulatedTransport;
use palisade_engine_io::arena::Arena;
use palisade_engine_io::environment::Environment;

/// A machine that runs one process at a time. `Clone` shares it.
#[derive(Clone, Debug)]
pub struct SimulatedMachine {
    machine: Rc<Machine>,
}

#[derive(Debug)]
struct Machine {
    scheduler: Rc<Scheduler>,
    network: SimulatedNetwork,
    host: IpAddr,
    storage: SimulatedStorage,
    clock: SimulatedClock,
    group: RefCell<TaskGroup>,
    is_down: Cell<bool>,
}

impl SimulatedMachine {
    /// Creates a machine with an empty device, at address `host` on `network`.
    #[must_use]
    pub fn new(
        runtime: &SimulatedRuntime,
        network: &SimulatedNetwork,
        host: IpAddr,
    ) -> SimulatedMachine {
        SimulatedMachine {
            machine: Rc::new(Machine {
                scheduler: runtime.scheduler(),
                network: network.clone(),
                host,
                storage: SimulatedStorage::new(runtime),
                clock: SimulatedClock::new(runtime),
                group: RefCell::new(runtime.group()),
                is_down: Cell::new(false),
            }),
        }
    }

    /// Creates a machine on its own network, at 10.0.0.1.
    #[must_use]
    pub fn alone(runtime: &SimulatedRuntime) -> SimulatedMachine {
        SimulatedMachine::new(runtime, &SimulatedNetwork::new(runtime), [10, 0, 0, 1].into())
    }

    /// Returns the environment for one thread of the running process, with an arena of
    /// `arena_bytes`.
    ///
    /// This boots a machine that has lost power. Each call models one more thread of the same
    /// process.
    #[must_use]
    pub fn environment(
        &self,
        arena_bytes: usize,
    ) -> Environment<SimulatedDisk, SimulatedTransport> {
        if self.machine.is_down.replace(false) {
            self.machine.clock.reboot();
            self.machine.network.start(self.machine.host);
        }
        Environment {
            disk: self.machine.storage.disk(Arena::new(arena_bytes)),
            transport: self.machine.network.transport(self.machine.host),
            runtime: Rc::new(self.group()),
            clock: Arc::new(self.machine.clock.clone()),
        }
    }

    /// Kills the process. Its tasks, connections and arenas are dropped, its completed writes stay,
    /// and its writes in flight may land later. The next [`environment`](Self::environment) belongs
    /// to a new process.
    pub fn kill_process(&self) {
        // The network goes first. Dropping the tasks would close their connections cleanly, which a
        // killed process does not do.
        self.machine.network.kill_process(self.machine.host);
        self.end_process();
        self.machine.storage.kill_process();
    }

    /// Cuts the power. `loss` selects which unsynced state the device keeps.
    pub fn lose_power(&self, loss: PowerLoss) {
        self.machine.network.lose_power(self.machine.host);
        self.end_process();
        self.machine.storage.lose_power(loss);
        self.machine.is_down.set(true);
    }

    /// The device.
    #[must_use]
    pub fn storage(&self) -> &SimulatedStorage {
        &self.machine.storage
    }

    /// The clocks.
    #[must_use]
    pub fn clock(&self) -> &SimulatedClock {
        &self.machine.clock
    }

    /// The network the machine is on.
    #[must_use]
    pub fn network(&self) -> &SimulatedNetwork {
        &self.machine.network
    }

    /// The address.
    #[must_use]
    pub fn host(&self) -> IpAddr {
        self.machine.host
    }

    /// Returns the task group of the running process, for spawning, pausing and resuming.
    #[must_use]
    pub fn group(&self) -> TaskGroup {
        self.machine.group.borrow().clone()
    }

    /// Returns a machine at the same address whose device is a snapshot of this one's. It models a
    /// backup, and may run once this machine's process has ended.
    #[must_use]
    pub fn snapshot(&self, runtime: &SimulatedRuntime) -> SimulatedMachine {
        SimulatedMachine {
            machine: Rc::new(Machine {
                scheduler: runtime.scheduler(),
                network: self.machine.network.clone(),
                host: self.machine.host,
                storage: self.machine.storage.snapshot(),
                clock: SimulatedClock::new(runtime),
                group: RefCell::new(runtime.group()),
                is_down: Cell::new(false),
            }),
        }
    }

    fn end_process(&self) {
        let next = self.machine.scheduler.clone().new_group();
        let group = self.machine.group.replace(next);
        group.kill();
    }
}

/// Returns an environment on a new standalone machine, for tests that need no crash.
#[must_use]
pub fn environment(
    runtime: &SimulatedRuntime,
    arena_bytes: usize,
) -> Environment<SimulatedDisk, SimulatedTransport> {
    SimulatedMachine::alone(runtime).environment(arena_bytes)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use super::*;
    use palisade_engine_io::clock::Clock;
    use palisade_engine_io::disk::{Disk, OpenMode};
    use palisade_engine_io::transport::{Connection, Listener, Transport};

    #[test]
    fn killed_process_stops_and_the_next_one_finds_its_files() {
        let runtime = SimulatedRuntime::new(1);
        let machine = SimulatedMachine::alone(&runtime);
        let environment = machine.environment(1 << 20);
        let first = environment.clone();
        let ticks = Rc::new(Cell::new(0));
        let seen = ticks.clone();
        environment.runtime.spawn(Box::pin(async move {
            first.disk.open(Path::new("/file"), OpenMode::CreateNew).await.unwrap();
            loop {
                seen.set(seen.get() + 1);
                first.runtime.sleep(Duration::from_secs(1)).await;
            }
        }));
        runtime.run_for(Duration::from_millis(10_500));

        machine.kill_process();
        runtime.run_for(Duration::from_secs(10));
        let next = machine.environment(1 << 20);
        let reopened = runtime.block_on(next.disk.open(Path::new("/file"), OpenMode::Read));

        assert_eq!(ticks.get(), 11);
        assert!(reopened.is_ok());
        assert_eq!(machine.group().tasks(), 0);
    }

    #[test]
    fn machine_without_power_boots_with_new_lease_clocks_and_the_old_wall() {
        let runtime = SimulatedRuntime::new(1);
        let machine = SimulatedMachine::alone(&runtime);
        let wall = machine.clock().wall();
        runtime.run_for(Duration::from_secs(60));

        machine.lose_power(PowerLoss::Random);
        let environment = machine.environment(1 << 20);

        assert_eq!(environment.clock.now().boottime, Duration::ZERO);
        assert_eq!(environment.clock.now().monotonic_raw, Duration::ZERO);
        assert_eq!(environment.clock.wall().0 - wall.0, 60_000_000);
    }
    /// Returns what a peer observes on its connection within a second after `end` stops the other
    /// process.
    fn observed_by_peer(seed: u64, end: impl FnOnce(&SimulatedMachine)) -> Option<&'static str> {
        let runtime = SimulatedRuntime::new(seed);
        let network = SimulatedNetwork::new(&runtime);
        let [one, other] =
            [1, 2].map(|host| SimulatedMachine::new(&runtime, &network, [10, 0, 0, host].into()));
        let listening = one.environment(1 << 20);
        let heard = Rc::new(Cell::new(None));
        let hears = heard.clone();
        listening.runtime.spawn(Box::pin(async move {
            let address = ([10, 0, 0, 1], 7).into();
            let listener = listening.transport.listen(address).await.unwrap();
            let connection = listener.accept().await.unwrap();
            hears.set(Some(match connection.receive().await {
                Ok(None) => "an end",
                Ok(Some(_)) => "a frame",
                Err(_) => "a reset",
            }));
        }));
        let dialling = other.environment(1 << 20);
        dialling.runtime.clone().spawn(Box::pin(async move {
            dialling.runtime.sleep(Duration::from_millis(1)).await;
            let address = ([10, 0, 0, 1], 7).into();
            let _connection = dialling.transport.connect(address).await.unwrap();
            std::future::pending::<()>().await;
        }));
        runtime.run_for(Duration::from_secs(1));

        end(&other);
        drop(other.environment(1 << 20));
        runtime.run_for(Duration::from_secs(1));

        heard.get()
    }

    #[test]
    fn kill_closes_or_resets_connections_and_a_power_cut_is_silent() {
        let killed: std::collections::BTreeSet<_> =
            (0..40).map(|seed| observed_by_peer(seed, SimulatedMachine::kill_process)).collect();
        assert_eq!(killed, [Some("a reset"), Some("an end")].into());

        for seed in 0..10 {
            let cut = observed_by_peer(seed, |machine| machine.lose_power(PowerLoss::Random));
            assert_eq!(cut, None, "seed {seed}");
        }
    }
}
