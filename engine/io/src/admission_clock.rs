//! A cached reading of the lease clocks for admission, refreshed once per clock tick.
//!
//! Reading both clocks costs more than the rest of the gate. A stale reading is safe at admission,
//! because the gate is checked again with a fresh reading before the acknowledgement. Never use
//! this clock for acknowledgements or reads.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::ClockReading;

use crate::clock::Clock;

/// A reading of the lease clocks that is at most one tick old, not counting time in which the
/// machine was suspended.
#[derive(Debug)]
pub struct AdmissionClock {
    clock: Arc<dyn Clock>,
    /// The tick of the last reading, and that reading.
    last: Cell<Option<(Duration, ClockReading)>>,
}

impl AdmissionClock {
    /// Creates a cache of `clock`'s readings.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> AdmissionClock {
        AdmissionClock { clock, last: Cell::new(None) }
    }

    /// Returns the reading taken by the first call in the current tick.
    #[must_use]
    pub fn now(&self) -> ClockReading {
        let tick = self.clock.tick();
        match self.last.get() {
            Some((then, reading)) if then == tick => reading,
            _ => {
                let reading = self.clock.now();
                self.last.set(Some((tick, reading)));
                reading
            }
        }
    }
}
