//! Reads the clocks for the controller, which never reads one itself.

use palisade_engine::io::clock::Clock as _;
use palisade_sidecar_metadata::host::clock::HostClock;

use crate::controller::Reading;

impl Reading {
    /// Reads both clocks.
    #[must_use]
    pub fn now() -> Reading {
        let now = HostClock.now();
        Reading::new(now.boottime, now.monotonic_raw)
    }
}
