//! What every bench here shares: the raw ring to compare with, the machine's description, and ratios with their spread.
//!
//! Nothing here measures the engine itself; the files under `benches/` do, through its public API.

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
