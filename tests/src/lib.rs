//! The harness shared by the scenario, simulation and end-to-end tests.
//!
//! A [`World`] is a machine with one data directory, either simulated or real. A scenario written
//! against the trait runs on both.
#![expect(clippy::missing_panics_doc, reason = "a harness fails its test by panicking")]

pub mod child;
pub mod cluster;
pub mod keyed_log;
pub mod layout;
pub mod log;
pub mod mutations;
pub mod neighbours;
pub mod real;
pub mod rows;
pub mod simulated;
pub mod slow_partitions;
pub mod workload;
pub mod world;

pub use child::Child;
pub use cluster::Cluster;
pub use keyed_log::KeyedLog;
pub use layout::{GroupSpan, SegmentFile, segment_files};
pub use log::{Damage, ReadLog, read_log};
pub use neighbours::Neighbours;
pub use palisade_test_host::sweep::Sweep;
pub use palisade_test_host::{mounted, skipped};
pub use real::RealWorld;
pub use simulated::{Crash, FailureContext, SimulatedWorld, crash_everywhere, crash_in};
pub use slow_partitions::SlowPartitions;
pub use workload::{Workload, batch};
pub use world::World;
