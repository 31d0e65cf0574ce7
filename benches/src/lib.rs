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
pub mod verdict;

pub use palisade_raw_ring as raw_ring;
pub use palisade_raw_ring::stopwatch;

/// Returns a command for one of the workspace's binaries, which `benches/goals` builds.
///
/// # Panics
///
/// The benchmark does not run from Cargo's target directory.
#[must_use]
pub fn built_program(name: &str) -> std::process::Command {
    let own = std::env::current_exe().expect("the benchmark has a path");
    std::process::Command::new(own.ancestors().nth(2).expect("it is in `deps`").join(name))
}
