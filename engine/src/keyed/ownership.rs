//! Checks that the writer of keyed state still owns its epoch, and remembers when the ack quorum
//! was last reachable. All times are monotonic.

use std::cell::Cell;
use std::time::Duration;

use palisade_engine_format::id::Epoch;
use palisade_engine_store::ReadError;

use super::error::StateError;
use crate::handles::Partition;
use crate::partition::{Appended, Freshness, Read};

/// The quorum counts as reachable for this long after it has answered, so that a busy queue needs
/// no extra round trips.
const REACHABLE_FOR: Duration = Duration::from_millis(100);
/// A commit that has taken this long was held up by an outage, unless the previous one was as slow.
/// A queue on a disk that is always slow must still deliver.
const OUTAGE_AFTER: Duration = Duration::from_secs(3);
const RETRY_AFTER: Duration = Duration::from_millis(50);

pub(crate) struct Ownership {
    partition: Partition,
    /// The epoch in which the state was loaded, or `Epoch::NONE` in a standalone engine.
    epoch: Epoch,
    /// The end of the time in which the quorum counts as reachable, or `None` during an outage.
    reachable_end: Cell<Option<Duration>>,
    /// The latest time that is known to belong to an outage.
    outage_end: Cell<Duration>,
    was_commit_slow: Cell<bool>,
}

impl Ownership {
    pub(super) fn of(partition: Partition) -> Result<Self, StateError> {
        let epoch = partition.state_epoch().ok_or(StateError::NotOwner)?;
        let reachable_end = Cell::new(Some(Duration::ZERO));
        let outage_end = Cell::default();
        Ok(Ownership {
            partition,
            epoch,
            reachable_end,
            outage_end,
            was_commit_slow: Cell::new(false),
        })
    }

    pub(super) fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub(crate) fn is_standalone(&self) -> bool {
        self.epoch == Epoch::NONE
    }

    pub(super) fn now(&self) -> Duration {
        self.partition.clock().now().monotonic_raw
    }

    /// Checks an entry that was submitted at `asked`. This node may have lost the partition and
    /// regained it, and replay then skips the entry.
    pub(super) fn check_commit(
        &self,
        appended: Appended,
        asked: Duration,
    ) -> Result<(), StateError> {
        if self.is_standalone() {
            return Ok(());
        }
        self.note_answer(asked);
        let is_slow = self.now() > asked + OUTAGE_AFTER;
        if !self.was_commit_slow.replace(is_slow) && is_slow {
            self.outage_end.set(self.now());
        }
        if self.epoch == appended.epoch { Ok(()) } else { Err(StateError::NotOwner) }
    }

    /// Checks a reply that follows no write. [`Freshness::Latest`] proves that no other owner had
    /// changed the state when this call began.
    pub(super) async fn check_read(&self, freshness: Freshness) -> Result<(), StateError> {
        if self.is_standalone() {
            return if self.partition.is_closed() { Err(StateError::Closed) } else { Ok(()) };
        }
        let confirmed = match freshness {
            Freshness::Known => Ok(()),
            Freshness::Latest => as_confirmation(self.partition.bounds(Freshness::Latest).await),
        };
        self.read_fenced(Freshness::Known).await.and(confirmed)
    }

    /// Checks that a write for a request that was made at `asked` is likely to commit while its
    /// caller still waits.
    pub(crate) async fn check_quorum(&self, asked: Duration) -> Result<(), StateError> {
        self.check_no_outage_since(asked)?;
        let now = self.now();
        if self.is_standalone() || self.reachable_end.get().is_some_and(|end| now < end) {
            return Ok(());
        }
        if let Err(error) = self.read_fenced(Freshness::Latest).await {
            self.reachable_end.set(None);
            self.outage_end.set(self.now());
            return Err(error);
        }
        self.note_answer(now);
        self.check_no_outage_since(asked)
    }

    /// Fails for a request that has waited through an outage, because its caller may have given up.
    pub(crate) fn check_no_outage_since(&self, asked: Duration) -> Result<(), StateError> {
        if asked < self.outage_end.get() {
            Err(ReadError::NotConfirmed { retry_after: RETRY_AFTER }.into())
        } else {
            Ok(())
        }
    }

    fn note_answer(&self, asked: Duration) {
        let now = self.now();
        let was_unreachable = self.reachable_end.replace(Some(now + REACHABLE_FOR)).is_none();
        // An answer that is not prompt has waited for the end of the outage.
        if was_unreachable && now > asked + REACHABLE_FOR {
            self.outage_end.set(now);
        }
    }

    async fn read_fenced(&self, freshness: Freshness) -> Result<(), StateError> {
        let end = Read::from(self.partition.watermarks().committed);
        let read = Read { bytes_max: 1, freshness, ..end };
        as_confirmation(self.partition.read_as_owner(self.epoch, read).await)
    }
}

fn as_confirmation<T>(answer: Result<T, ReadError>) -> Result<(), StateError> {
    match answer {
        Err(ReadError::NotOwner) => Err(StateError::NotOwner),
        answer => Ok(answer.map(drop)?),
    }
}
