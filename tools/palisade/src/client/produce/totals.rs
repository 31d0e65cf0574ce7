//! What the writers of `palisade produce` have achieved, and why they have stopped.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use palisade_sidecar::client::{ClientError, DataError};
use serde::Serialize;
use tokio::sync::watch;

/// The totals of one partition.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Sent {
    pub(super) partition: u32,
    pub(super) records: u64,
    /// Records that an earlier attempt by the same producer had already appended.
    #[serde(skip)]
    pub(super) repeated: u64,
    pub(super) next_offset: Option<u64>,
    /// The last batch got no response.
    #[serde(skip)]
    pub(super) is_unanswered: bool,
}

/// The reason why some of the input was not appended.
#[derive(Clone, Default)]
pub(super) struct Failure {
    /// The first error, or `None` if a signal interrupted the command.
    pub(super) error: Option<ClientError>,
    /// At least one batch has an unknown outcome.
    pub(super) is_outcome_unknown: bool,
}

/// The writers share this, so that their totals survive if a task fails or is aborted.
#[derive(Default)]
pub(super) struct Totals {
    sent: Mutex<BTreeMap<u32, Sent>>,
    failure: watch::Sender<Option<Failure>>,
}

impl Totals {
    pub(super) fn update(&self, partition: u32, change: impl FnOnce(&mut Sent)) {
        // The totals are consistent after every update, so a poisoned lock is safe to use.
        let mut sent = self.sent.lock().unwrap_or_else(PoisonError::into_inner);
        change(sent.entry(partition).or_insert(Sent { partition, ..Sent::default() }));
    }

    /// Returns the totals of the partitions `used`, and of any other that got a batch.
    pub(super) fn sent(&self, used: &[u32]) -> Vec<Sent> {
        let sent = self.sent.lock().unwrap_or_else(PoisonError::into_inner);
        let untouched = used.iter().filter(|partition| !sent.contains_key(partition));
        let untouched = untouched.map(|&partition| Sent { partition, ..Sent::default() });
        let mut all: Vec<Sent> = untouched.chain(sent.values().copied()).collect();
        all.sort_unstable_by_key(|sent| sent.partition);
        all
    }

    /// Stops all writers because of an error.
    pub(super) fn fail(&self, error: ClientError) {
        let is_unknown =
            matches!(error, ClientError::Unknown { .. } | ClientError::Data(DataError::Unknown));
        self.stop(|failure| {
            failure.error.get_or_insert(error);
            failure.is_outcome_unknown |= is_unknown;
        });
    }

    /// Stops all writers because of a signal.
    pub(super) fn interrupt(&self) {
        self.stop(|_failure| {});
    }

    /// Records that batches in flight were abandoned.
    pub(super) fn abandon(&self) {
        self.stop(|failure| failure.is_outcome_unknown = true);
    }

    fn stop(&self, describe: impl FnOnce(&mut Failure)) {
        self.failure.send_modify(|failure| describe(failure.get_or_insert_default()));
    }

    pub(super) fn failure(&self) -> Option<Failure> {
        self.failure.borrow().clone()
    }

    /// Resolves once the writers must take no further batch.
    pub(super) async fn stopped(&self) {
        drop(self.failure.subscribe().wait_for(Option::is_some).await);
    }
}
