//! The streams that are being restored with their original append times.
//!
//! Append times never decrease along a log, so an epoch's marker with the current time would give
//! that time to every record that is restored after it.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use palisade_engine_format::WallTime;
use palisade_engine_format::id::StreamId;
use palisade_engine_io::clock::Clock;

/// The earliest time that is not [`WallTime::UNKNOWN`].
const EARLIEST: WallTime = WallTime(1);

#[derive(Debug, Default)]
pub(crate) struct BackdatedStreams(Mutex<BTreeSet<StreamId>>);

impl BackdatedStreams {
    pub(crate) fn set(&self, stream: StreamId, is_backdated: bool) {
        let mut streams = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if is_backdated {
            streams.insert(stream)
        } else {
            streams.remove(&stream)
        };
    }

    /// Returns the time for a new marker, which the sequencer raises to the log's last time.
    pub(crate) fn marker_time(&self, stream: StreamId, clock: &dyn Clock) -> WallTime {
        let streams = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if streams.contains(&stream) { EARLIEST } else { clock.wall() }
    }
}
