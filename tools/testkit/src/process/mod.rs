//! A process on a simulated machine. It is the sidecar's host while its tasks run.

mod executor;
mod files;
pub(crate) mod seeded;
mod socket;
#[cfg(test)]
mod tests;

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::rc::{Rc, Weak};

use futures_util::FutureExt as _;
use palisade_engine_io::Environment;
use palisade_engine_io::clock::Clock;
use palisade_engine_io::disk::Disk as _;
use palisade_engine_io::runtime::{LocalFuture, Runtime as _};
use palisade_engine_io::transport::Transport as _;
use palisade_engine_simulation::{PowerLoss, SimulatedDisk, SimulatedMachine, SimulatedTransport};
use palisade_sidecar_metadata::host::files::FileSystem;
use palisade_sidecar_metadata::host::net::{SimulatedListener, SimulatedSocket};
use palisade_sidecar_metadata::host::{HostFuture, SimulatedHost};

use self::executor::Executor;
use self::files::Files;
use self::socket::{Listener, Socket, io_error};

/// Dropping it kills the process.
pub(crate) struct Process(Rc<Host>);

struct Host {
    machine: SimulatedMachine,
    executor: Executor,
    disk: SimulatedDisk,
    transport: SimulatedTransport,
    files: Rc<Files>,
}

impl Process {
    /// A machine runs one process at a time.
    pub(crate) fn start(
        machine: &SimulatedMachine,
        name: &str,
        main: impl Future<Output = ()> + 'static,
    ) -> Process {
        let Environment { disk, transport, .. } = machine.environment(files::ARENA_BYTES);
        let span = tracing::error_span!(parent: None, "process", name);
        let host = Rc::new_cyclic(|host: &Weak<Host>| Host {
            machine: machine.clone(),
            executor: Executor::start(machine.group(), machine.clock().clone(), host.clone(), span),
            files: Rc::new(Files::new(disk.clone(), machine.storage().clone())),
            disk,
            transport,
        });
        host.spawn(Box::pin(main));
        Process(host)
    }

    pub(crate) fn lose_power(self, loss: PowerLoss) {
        self.0.files.disconnect();
        self.0.executor.kill(|| self.0.machine.lose_power(loss));
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.0.files.disconnect();
        self.0.executor.kill(|| self.0.machine.kill_process());
    }
}

impl SimulatedHost for Host {
    fn clock(&self) -> &dyn Clock {
        self.machine.clock()
    }

    fn boot_id(&self) -> Vec<u8> {
        format!("{:?}", self.disk.boot()).into_bytes()
    }

    fn random(&self) -> u128 {
        fastrand::u128(..)
    }

    fn files(&self) -> Rc<dyn FileSystem> {
        self.files.clone()
    }

    fn wait_for_disk(&self) -> HostFuture<()> {
        let disk = self.disk.clone();
        // Only the call's duration matters.
        self.executor.input().wait_for(async move { drop(disk.space(Path::new("/")).await) })
    }

    fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn SimulatedListener>> {
        let listener = self.transport.listen(address).now_or_never().expect("the process is alive");
        Ok(Listener::boxed(listener.map_err(io_error)?, self.executor.input().clone()))
    }

    fn connect(&self, address: SocketAddr) -> HostFuture<io::Result<Box<dyn SimulatedSocket>>> {
        let transport = self.transport.clone();
        let input = self.executor.input().clone();
        self.executor.input().wait_for(async move {
            Ok(Socket::boxed(transport.connect(address).await.map_err(io_error)?, input))
        })
    }

    fn spawn(&self, main: LocalFuture<()>) {
        self.executor.spawn(main);
    }

    fn environment(&self, arena_bytes: usize) -> Environment<SimulatedDisk, SimulatedTransport> {
        Environment {
            runtime: Rc::new(self.executor.clone()),
            ..self.machine.environment(arena_bytes)
        }
    }
}
