//! The harness that the benchmarks share: workloads, alternating comparisons, and result tables.
//!
//! The benchmarks themselves are in `benches/`.

pub mod disk_load;
pub mod executor;
pub mod figure;
pub mod instructions;
pub mod load;
pub mod machine;
pub mod placement;
pub mod ratio;
pub mod scratch;

pub use palisade_raw_ring as raw_ring;
pub use palisade_raw_ring::stopwatch;
