//! The lease clocks as admissions read them: one reading serves until the next tick.
//!
//! Reading both clocks costs more than all else the gate does. At admission an old reading is safe: what it lets in too
//! late is not acknowledged, because that asks again with a fresh one. Never use it there, nor for reads.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use crate::io::clock::{Clock, ClockReading};

/// A reading of the lease clocks that is at most a tick old, not counting time in which the machine was suspended.
#[derive(Debug)]
pub struct AdmissionClock {
    clock: Arc<dyn Clock>,
    /// The tick in which the clocks were last read, and what they said.
    last: Cell<Option<(Duration, ClockReading)>>,
}

impl AdmissionClock {
    /// Reads `clock` when that is due.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> AdmissionClock {
        AdmissionClock { clock, last: Cell::new(None) }
    }

    /// What the clocks said at the first call in this tick.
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::simulated::{SimulatedClock, SimulatedRuntime};

    #[test]
    fn reading_serves_until_the_next_tick() {
        let runtime = SimulatedRuntime::new(1);
        let clock = SimulatedClock::new(&runtime);
        let admission = AdmissionClock::new(Arc::new(clock.clone()));
        let first = admission.now();

        runtime.run_for(Duration::from_millis(3));
        assert_eq!(admission.now(), first);
        runtime.run_for(Duration::from_millis(1));

        assert_eq!(admission.now(), clock.now());
        assert_ne!(admission.now(), first);
    }
}
