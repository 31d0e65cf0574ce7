//! Measures what the device can do without a log on top of it.
//!
//! `palisade bench --raw` and the benchmarks compare the engine with a [`RawRing`], and label the
//! result with the [`Host`]. This is a separate crate so that the command line does not have to
//! build the rest of the benchmark harness.

mod cpu_time;
mod disk_usage;
mod host;
mod ring;
pub mod stopwatch;

pub use cpu_time::{MachineTicks, process_cpu_time, steal_line};
pub use disk_usage::{DeviceCounter, disk_bytes};
pub use host::Host;
pub use ring::{DEPTH_MAX, RawFile, RawOperation, RawRing, RawRun, RawWork, fill_with_noise};
