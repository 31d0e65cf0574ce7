//! The clock seam: monotonic readings for leases, and wall time for append timestamps.

use std::time::Duration;

#[doc(inline)]
pub use palisade_engine_format::{ClockReading, WallTime};

/// A source of time, shared by every thread of an engine. Reading it must not cost a system call.
pub trait Clock: Send + Sync + std::fmt::Debug + 'static {
    /// Reads both lease clocks. The result is never cached.
    fn now(&self) -> ClockReading;

    /// Reads a very cheap, coarse clock, which advances in ticks of a few milliseconds and stops in
    /// suspend. Use it only to check that very little time has passed.
    fn tick(&self) -> Duration;

    /// Reads wall time. It may jump in either direction, so safety must never depend on it.
    fn wall(&self) -> WallTime;

    /// Returns whether records may expire by [`wall`](Self::wall).
    ///
    /// A clock that is checked against other clocks returns `false` until they have confirmed it.
    /// Retention by age is paused until then.
    fn is_wall_trusted(&self) -> bool {
        true
    }
}
