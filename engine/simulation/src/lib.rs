//! The engine's disk, transport, runtime and clock in simulation: one thread, virtual time, and
//! faults chosen by a seed.
//!
//! Nothing here reads a real clock, starts a thread or touches a file. The same seed gives the same
//! run, provided that the code under test never depends on a randomised iteration order, such as
//! that of `HashMap`.
//!
//! This crate is a part of `palisade-testkit`, and has no stable API of its own.
#![forbid(unsafe_code)]

pub mod clock;
mod directories;
pub mod disk;
mod disk_state;
pub mod faults;
mod file_content;
#[cfg(test)]
mod io_tests;
mod latency;
pub mod machine;
pub mod network;
mod request;
pub mod runtime;
pub mod storage;
pub mod transport;

pub use clock::{SimulatedClock, SimulatedClockKind};
pub use disk::{SimulatedDisk, SimulatedFile};
pub use faults::{Fault, FaultKind};
pub use file_content::PowerLoss;
pub use machine::{SimulatedMachine, environment};
pub use network::SimulatedNetwork;
pub use runtime::{SimulatedRuntime, TaskGroup};
pub use storage::SimulatedStorage;
pub use transport::{SimulatedConnection, SimulatedListener, SimulatedTransport};
