//! The streams that are being restored, and so are closed to clients.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use palisade_sidecar_metadata::wire::data::DataError;
use palisade_sidecar_metadata::wire::session::MetadataPoint;

use crate::agent::sync::lock;

#[derive(Debug, Default)]
pub(crate) struct RestoringStreams {
    /// Saves every append the lock while nothing is restored.
    has_any: AtomicBool,
    streams: Mutex<(MetadataPoint, BTreeSet<u128>)>,
}

impl RestoringStreams {
    /// Takes a leader's list, unless a newer one is known.
    pub(crate) fn replace(&self, at: MetadataPoint, streams: Vec<u128>) {
        let mut known = lock(&self.streams);
        if known.0 <= at {
            self.has_any.store(!streams.is_empty(), Ordering::Release);
            *known = (at, streams.into_iter().collect());
        }
    }

    pub(crate) fn contains(&self, stream: u128) -> bool {
        self.has_any.load(Ordering::Acquire) && lock(&self.streams).1.contains(&stream)
    }

    /// Refuses a client of a stream that is being restored. Clients retry after this error.
    pub(crate) fn check_open(&self, stream: u128) -> Result<(), DataError> {
        if self.contains(stream) {
            let reason = "the stream is being restored from a backup".to_owned();
            return Err(DataError::Unavailable { reason });
        }
        Ok(())
    }
}
