//! Tests a broker that is built on Palisade, under faults and in virtual time.
//!
//! You supply a function that runs your broker, and a [`Client`]. A [`Simulation`] runs them with
//! real voters on simulated machines, injects each kind of [`Fault`], and checks what the clients
//! have seen. One build and one seed give one history. `docs/TESTKIT.md` has a complete test.
//!
//! The build needs `--cfg tokio_unstable` in its `rustflags`, because tokio cannot be seeded
//! otherwise.

#![deny(unsafe_code)]
#![warn(missing_docs)]

mod client;
mod cluster;
mod confinement;
mod fault;
mod fault_mix;
mod io;
mod machine;
mod member;
mod panics;
mod process;
mod report;
mod run;
mod seeds;
mod shrink;
mod simulation;
mod voter;
mod workload;
mod world;

pub use client::{Client, Outcome};
pub use cluster::Cluster;
pub use fault::Fault;
pub use io::open_engine;
pub use member::Member;
pub use palisade_sidecar::net::{Listener, Socket};
pub use report::{Check, Failure, Report, Violation};
pub use simulation::Simulation;

/// Any error of a broker, a client or a script.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
