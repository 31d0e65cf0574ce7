//! [`Deletions`]: the deleted streams that this node knows of, and how far it has carried out each
//! deletion: it is ordered, then fenced, and then finished.
//!
//! The list is kept in the [state file](crate::agent::directory::state_file) `deleted`. Without it,
//! a peer that has missed a deletion would create a replica here again (`PROTOCOL.md` 38).

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use palisade_engine::id::StreamId;
use palisade_sidecar_metadata::host::task::spawn_blocking;
use palisade_sidecar_metadata::wire::session::health::LISTED_DELETIONS_MAX;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use crate::agent::directory::state_file;
use crate::agent::sync::lock;

const MAGIC: &[u8; 8] = b"PALDELE1";
const VERSION: u8 = 1;
const FILE_NAME: &str = "deleted";
/// How many deleted streams are remembered. Each deletion writes the whole list, at most 300 kB.
const REMEMBERED_MAX: usize = 16_384;
/// How long further health reports list a step of a deletion. A voter that misses them asks again.
const LISTED_FOR: Duration = Duration::from_millis(50);

/// When the replicas of fenced streams are deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Removal {
    /// After a pause, so that many deletions share their durable writes.
    #[default]
    Batched,
    /// A voter waits for it.
    AtOnce,
}

/// The streams that have recently reached one step of their deletion, oldest first.
#[derive(Debug, Default)]
struct Recent(VecDeque<(u128, Instant)>);

impl Recent {
    fn add(&mut self, streams: &BTreeSet<u128>) {
        let now = Instant::now();
        self.0.extend(streams.iter().map(|stream| (*stream, now)));
        self.0.drain(..self.0.len().saturating_sub(LISTED_DELETIONS_MAX));
    }

    /// Each stream is listed at least once, however late the report is.
    fn list(&mut self) -> Vec<Uuid> {
        let listed = self.0.iter().map(|(stream, _)| Uuid::from_u128(*stream)).collect();
        self.0.retain(|(_, at)| at.elapsed() < LISTED_FOR);
        listed
    }
}

/// The deletions of one node. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deletions {
    state: Arc<Mutex<State>>,
    ordered: Arc<Notify>,
    changed: Arc<Notify>,
}

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct List {
    /// The lineage of the metadata that the last session had.
    lineage: u64,
    /// Oldest first.
    streams: VecDeque<u128>,
}

#[derive(Debug, Default)]
struct State {
    list: List,
    /// The streams of `list`.
    deleted: BTreeSet<u128>,
    /// Whether the file differs from `list`.
    has_unstored_change: bool,
    /// The streams whose epochs are yet to be ended.
    unfenced: BTreeSet<u128>,
    /// The streams that this node no longer serves, and of which it may still have replicas.
    fenced: BTreeSet<u128>,
    /// Those of `fenced` whose replicas are to be deleted next.
    pending: BTreeSet<u128>,
    removal: Removal,
    /// Whether the replicas of the streams that were taken last are still being deleted.
    is_deleting: bool,
    recently_fenced: Recent,
    recently_finished: Recent,
}

impl Deletions {
    /// Reads the file. Call it before any other method.
    pub(crate) async fn load(&self, directory: &Path) {
        let path = directory.join(FILE_NAME);
        let reading = spawn_blocking(move || state_file::load::<List>(&path, MAGIC, VERSION));
        match reading.await.unwrap_or_else(|error| Err(error.into())) {
            Ok(Some(list)) => {
                let deleted = list.streams.iter().copied().collect();
                *lock(&self.state) = State { list, deleted, ..State::default() };
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "cannot read which streams were deleted"),
        }
    }

    /// Makes the list durable, if it has changed.
    pub(super) async fn store(&self, directory: &Path) -> io::Result<()> {
        let list = {
            let state = lock(&self.state);
            state.has_unstored_change.then(|| state.list.clone())
        };
        let Some(list) = list else { return Ok(()) };
        let path = directory.join(FILE_NAME);
        let content = state_file::encode(VERSION, &list);
        spawn_blocking(move || state_file::replace(&path, MAGIC, &content)).await??;
        let mut state = lock(&self.state);
        state.has_unstored_change = state.list != list;
        Ok(())
    }

    /// Schedules the deletion of streams that have a committed tombstone.
    pub(crate) fn order(&self, streams: impl IntoIterator<Item = u128>) {
        let mut state = lock(&self.state);
        for stream in streams {
            if state.fenced.contains(&stream) {
                // The order is repeated, so somebody waits.
                state.pending.insert(stream);
                state.removal = Removal::AtOnce;
                self.changed.notify_one();
            } else {
                state.unfenced.insert(stream);
                self.ordered.notify_one();
            }
            if state.deleted.insert(stream) {
                state.list.streams.push_back(stream);
                state.has_unstored_change = true;
            }
            if state.list.streams.len() > REMEMBERED_MAX
                && let Some(oldest) = state.list.streams.pop_front()
            {
                state.deleted.remove(&oldest);
            }
        }
    }

    /// Waits for an order, and lets `fence` end the epochs of its streams.
    pub(super) async fn fence_next(&self, fence: impl FnOnce(&BTreeSet<u128>) -> Removal) {
        self.ordered.notified().await;
        let streams = std::mem::take(&mut lock(&self.state).unfenced);
        let removal = fence(&streams);
        let mut state = lock(&self.state);
        state.removal = state.removal.max(removal);
        state.recently_fenced.add(&streams);
        state.fenced.extend(&streams);
        state.pending.extend(streams);
        self.changed.notify_one();
    }

    /// Forgets the deleted streams after a metadata recovery, which may have brought them back.
    /// Returns whether there were any.
    pub(crate) fn begin_session(&self, lineage: u64) -> bool {
        let mut state = lock(&self.state);
        let before = std::mem::replace(&mut state.list.lineage, lineage);
        if before == lineage {
            return false;
        }
        let had_any = !state.deleted.is_empty();
        // A list without a lineage has only the deletions that arrived before this session.
        if before == 0 {
            if had_any {
                state.has_unstored_change = true;
                self.changed.notify_one();
            }
            return false;
        }
        // Even an empty list is stored, or a restart would take this lineage for a recovery.
        let list = List { lineage, streams: VecDeque::new() };
        let removal = Removal::AtOnce;
        *state = State { list, has_unstored_change: true, removal, ..State::default() };
        self.changed.notify_one();
        had_any
    }

    pub(crate) fn is_deleted(&self, stream: u128) -> bool {
        lock(&self.state).deleted.contains(&stream)
    }

    /// Returns the streams that the engine's gate has to refuse.
    pub(crate) fn streams(&self) -> BTreeSet<StreamId> {
        lock(&self.state).deleted.iter().copied().map(StreamId).collect()
    }

    pub(super) fn is_deleting(&self) -> bool {
        lock(&self.state).is_deleting
    }

    /// Waits for a change, and then for up to `batching` more. Returns the streams whose replicas
    /// are to be deleted. Call [`finish`](Self::finish) next.
    pub(super) async fn take_due(&self, batching: Duration) -> BTreeSet<u128> {
        self.changed.notified().await;
        let until = Instant::now() + batching;
        while lock(&self.state).removal == Removal::Batched
            && timeout_at(until, self.changed.notified()).await.is_ok()
        {}
        let mut state = lock(&self.state);
        state.removal = Removal::Batched;
        state.is_deleting = true;
        std::mem::take(&mut state.pending)
    }

    /// Records the streams that were taken, are in the file, and have no replica here.
    pub(super) fn finish(&self, streams: &BTreeSet<u128>) {
        let mut state = lock(&self.state);
        state.is_deleting = false;
        state.pending.retain(|stream| !streams.contains(stream));
        state.fenced.retain(|stream| !streams.contains(stream));
        state.recently_finished.add(streams);
    }

    /// Returns the fenced and the finished deletions, for a health report.
    pub(crate) fn confirmed(&self) -> (Vec<Uuid>, Vec<Uuid>) {
        let mut state = lock(&self.state);
        (state.recently_fenced.list(), state.recently_finished.list())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BATCHING: Duration = Duration::from_millis(500);

    async fn restart(deletions: &Deletions, directory: &Path) -> Deletions {
        deletions.store(directory).await.unwrap();
        let restarted = Deletions::default();
        restarted.load(directory).await;
        restarted
    }

    #[tokio::test]
    async fn stream_stays_deleted_through_a_restart_until_the_metadata_is_recovered() {
        let directory = tempfile::tempdir().unwrap();
        let deletions = Deletions::default();
        deletions.begin_session(3);
        deletions.order([7]);

        let restarted = restart(&deletions, directory.path()).await;
        assert!(!restarted.begin_session(3));
        assert_eq!(restarted.streams(), BTreeSet::from([StreamId(7)]));

        assert!(restarted.begin_session(4));
        assert!(!restart(&restarted, directory.path()).await.is_deleted(7));
    }

    #[tokio::test]
    async fn deletion_between_a_restart_and_its_first_session_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let deletions = Deletions::default();
        deletions.begin_session(3);
        let restarted = restart(&deletions, directory.path()).await;

        restarted.order([7]);

        assert!(!restarted.begin_session(3));
        assert!(restarted.is_deleted(7));
    }

    #[test]
    fn oldest_deletion_is_forgotten_at_the_limit() {
        let deletions = Deletions::default();

        deletions.order(0..=REMEMBERED_MAX as u128);

        assert!(!deletions.is_deleted(0));
        assert!(deletions.is_deleted(1));
    }

    #[tokio::test(start_paused = true)]
    async fn deletion_is_confirmed_as_fenced_and_then_as_finished() {
        let [one, two] = [1, 2].map(Uuid::from_u128);
        let deletions = Deletions::default();
        deletions.order([1, 2]);
        assert_eq!(deletions.confirmed(), (vec![], vec![]));

        deletions.fence_next(|_| Removal::Batched).await;
        assert_eq!(deletions.take_due(BATCHING).await, BTreeSet::from([1, 2]));
        assert_eq!(deletions.confirmed(), (vec![one, two], vec![]));

        deletions.finish(&BTreeSet::from([2]));
        assert_eq!(deletions.confirmed(), (vec![], vec![two]));
    }

    #[tokio::test(start_paused = true)]
    async fn removal_waits_for_more_deletions_unless_a_voter_waits_for_it() {
        let deletions = Deletions::default();
        let wait_of = async |stream, removal, is_repeated: bool| {
            deletions.order([stream]);
            deletions.fence_next(|_| removal).await;
            deletions.order(is_repeated.then_some(stream));
            let began = Instant::now();
            assert_eq!(deletions.take_due(BATCHING).await, BTreeSet::from([stream]));
            began.elapsed()
        };

        assert_eq!(wait_of(1, Removal::AtOnce, false).await, Duration::ZERO);
        assert_eq!(wait_of(2, Removal::Batched, false).await, BATCHING);
        assert_eq!(wait_of(3, Removal::Batched, true).await, Duration::ZERO);
    }
}
