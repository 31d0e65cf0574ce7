//! The streams that are being restored, and so are closed to clients.
//!
//! The list is kept in the [state file](crate::agent::directory::state_file) `restoring`, so the
//! streams stay closed on a node that restarts and reaches no voter.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use palisade_sidecar_metadata::host::task::spawn_blocking;
use palisade_sidecar_metadata::wire::data::DataError;
use palisade_sidecar_metadata::wire::session::MetadataPoint;
use serde::{Deserialize, Serialize};

use crate::agent::directory::state_file;
use crate::agent::sync::lock;

const MAGIC: &[u8; 8] = b"PALREST1";
const VERSION: u8 = 1;
const FILE_NAME: &str = "restoring";

#[derive(Debug, Default)]
pub(crate) struct RestoringStreams {
    path: PathBuf,
    /// Saves every append the lock while nothing is restored.
    has_any: AtomicBool,
    list: Mutex<List>,
    /// The content of the file.
    stored: tokio::sync::Mutex<List>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct List {
    at: MetadataPoint,
    closed: BTreeSet<u128>,
    /// The streams that were closed when the metadata was lost, and that the recovered metadata has
    /// not closed since. Only the nodes know that these are incomplete.
    interrupted: BTreeSet<u128>,
}

impl List {
    /// Takes a leader's list, unless a newer one is known.
    fn replace(&mut self, at: MetadataPoint, closed: BTreeSet<u128>) {
        if at < self.at {
            return;
        }
        if at.lineage != self.at.lineage {
            self.interrupted.append(&mut self.closed);
        }
        self.interrupted.retain(|stream| !closed.contains(stream));
        self.closed = closed;
        self.at = at;
    }
}

impl RestoringStreams {
    /// Reads the file. This blocks.
    pub(crate) fn load(directory: &Path) -> RestoringStreams {
        let path = directory.join(FILE_NAME);
        let found = state_file::load(&path, MAGIC, VERSION).unwrap_or_else(|error| {
            let path = path.display();
            tracing::warn!(%path, %error, "cannot read which streams are being restored");
            None
        });
        let list: List = found.unwrap_or_default();
        RestoringStreams {
            path,
            has_any: AtomicBool::new(!list.closed.is_empty()),
            stored: list.clone().into(),
            list: list.into(),
        }
    }

    /// Takes a leader's list, and stores it if it has changed. After a failed write, the next list
    /// is stored in any case.
    pub(crate) async fn replace(&self, at: MetadataPoint, streams: Vec<u128>) {
        let list = {
            let mut list = lock(&self.list);
            list.replace(at, streams.into_iter().collect());
            self.has_any.store(!list.closed.is_empty(), Ordering::Release);
            list.clone()
        };
        let mut stored = self.stored.lock().await;
        let is_stored = stored.closed == list.closed
            && stored.interrupted == list.interrupted
            && (list.closed.is_empty() || stored.at.lineage == list.at.lineage);
        if is_stored {
            return;
        }
        let path = self.path.clone();
        let content = state_file::encode(VERSION, &list);
        let storing = spawn_blocking(move || state_file::replace(&path, MAGIC, &content));
        match storing.await.unwrap_or_else(|error| Err(error.into())) {
            Ok(()) => *stored = list,
            Err(error) => tracing::warn!(%error, "cannot store which streams are being restored"),
        }
    }

    pub(crate) fn contains(&self, stream: u128) -> bool {
        self.has_any.load(Ordering::Acquire) && lock(&self.list).closed.contains(&stream)
    }

    /// Returns the streams whose restore this node has not seen end.
    pub(crate) fn unfinished(&self) -> Vec<u128> {
        let list = lock(&self.list);
        list.closed.union(&list.interrupted).copied().collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    fn at(lineage: u64, index: u64) -> MetadataPoint {
        MetadataPoint { lineage, index }
    }

    #[tokio::test]
    async fn stream_stays_closed_through_a_restart_until_a_newer_list_opens_it() {
        let directory = tempfile::tempdir().unwrap();
        RestoringStreams::load(directory.path()).replace(at(0, 5), vec![7]).await;

        let restarted = RestoringStreams::load(directory.path());
        restarted.replace(at(0, 4), Vec::new()).await;
        assert!(restarted.check_open(7).is_err());

        restarted.replace(at(0, 6), Vec::new()).await;
        assert_eq!(RestoringStreams::load(directory.path()).unfinished(), Vec::<u128>::new());
    }

    #[tokio::test]
    async fn restore_that_recovered_metadata_does_not_know_stays_unfinished() {
        let directory = tempfile::tempdir().unwrap();
        let streams = RestoringStreams::load(directory.path());
        streams.replace(at(0, 5), vec![7, 8]).await;

        streams.replace(at(1, 2), vec![8]).await;
        streams.replace(at(1, 3), Vec::new()).await;

        assert_eq!(RestoringStreams::load(directory.path()).unfinished(), [7]);
    }
}
