//! The digests of the metadata that a voter has applied recently.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::raft::Digests;

/// The recent digests in the order of their indexes, which strictly increase.
#[derive(Debug, Default)]
pub(crate) struct DigestLog(Mutex<Recorded>);

#[derive(Debug, Default)]
struct Recorded {
    digests: Digests,
    index_last: u64,
}

impl DigestLog {
    /// Returns the index of the newest digest, or 0 if there is none.
    pub(crate) fn index_last(&self) -> u64 {
        self.lock().index_last
    }

    pub(crate) fn record(&self, index: u64, digest: u64) {
        let mut recorded = self.lock();
        assert!(index > recorded.index_last, "digests are recorded in the order of the log");
        recorded.index_last = index;
        recorded.digests.note(index, digest);
    }

    pub(crate) fn recent(&self) -> Digests {
        self.lock().digests.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Recorded> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "in the order of the log")]
    fn index_cannot_be_recorded_twice() {
        let log = DigestLog::default();
        log.record(5, 1);

        log.record(log.index_last(), 2);
    }
}
