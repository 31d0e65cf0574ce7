//! The seam between the sidecar and its host: sockets, files, threads, clocks and random values.
//!
//! Each function calls the system, unless the test kit has made a [`SimulatedHost`] current on this
//! thread. That needs the feature `simulation`. Tokio's timers and `fastrand` need no seam, because
//! the kit pauses the former and seeds the latter.

#![expect(missing_docs, clippy::missing_errors_doc, reason = "internal to the sidecar")]

pub mod clock;
pub mod files;
mod hash;
pub mod net;
mod system_files;
pub mod task;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;

#[cfg(feature = "simulation")]
use palisade_engine::io::Environment;
use palisade_engine::io::clock::Clock;
use palisade_engine::io::runtime::LocalFuture;
#[cfg(feature = "simulation")]
use palisade_engine_simulation::{SimulatedDisk, SimulatedTransport};
use uuid::Uuid;

use self::files::FileSystem;
pub use self::hash::{HashMap, HashSet, HashState};
use self::net::{SimulatedListener, SimulatedSocket};

pub type HostFuture<T> = Pin<Box<dyn Future<Output = T> + Send + Sync>>;

/// One process on a simulated machine.
pub trait SimulatedHost {
    fn clock(&self) -> &dyn Clock;
    fn boot_id(&self) -> Vec<u8>;
    fn random(&self) -> u128;
    fn files(&self) -> Rc<dyn FileSystem>;
    /// Takes as long as one call to the disk.
    fn wait_for_disk(&self) -> HostFuture<()>;
    fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn SimulatedListener>>;
    fn connect(&self, address: SocketAddr) -> HostFuture<io::Result<Box<dyn SimulatedSocket>>>;
    /// Runs `main` in place of a thread.
    fn spawn(&self, main: LocalFuture<()>);
    /// The environment of one shard.
    #[cfg(feature = "simulation")]
    fn environment(&self, arena_bytes: usize) -> Environment<SimulatedDisk, SimulatedTransport>;
}

#[cfg(feature = "simulation")]
thread_local! {
    static CURRENT: std::cell::RefCell<Option<Rc<dyn SimulatedHost>>> =
        const { std::cell::RefCell::new(None) };
}

/// Makes `host` current until the result is dropped.
#[cfg(feature = "simulation")]
#[must_use]
pub fn enter(host: Rc<dyn SimulatedHost>) -> impl Sized {
    struct Entered(Option<Rc<dyn SimulatedHost>>);
    impl Drop for Entered {
        fn drop(&mut self) {
            drop(CURRENT.replace(self.0.take()));
        }
    }
    Entered(CURRENT.replace(Some(host)))
}

#[inline]
pub fn simulated() -> Option<Rc<dyn SimulatedHost>> {
    #[cfg(feature = "simulation")]
    return CURRENT.try_with(|current| current.borrow().clone()).ok().flatten();
    #[cfg(not(feature = "simulation"))]
    None
}

pub fn files() -> Rc<dyn FileSystem> {
    match simulated() {
        Some(host) => host.files(),
        None => Rc::new(system_files::SystemFiles),
    }
}

pub fn random_uuid() -> Uuid {
    match simulated() {
        Some(host) => uuid::Builder::from_random_bytes(host.random().to_le_bytes()).into_uuid(),
        None => Uuid::new_v4(),
    }
}

/// Bytes that change with every boot of the machine.
pub fn boot_id() -> io::Result<Vec<u8>> {
    match simulated() {
        Some(host) => Ok(host.boot_id()),
        None => std::fs::read("/proc/sys/kernel/random/boot_id"),
    }
}
