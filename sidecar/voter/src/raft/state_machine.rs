//! openraft's state machine interface: applies entries to the view, and builds and installs
//! snapshots.

use std::io::Cursor;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use openraft::storage::RaftStateMachine;
use openraft::{
    EntryPayload, LogId, OptionalSend, RaftSnapshotBuilder, Snapshot, StorageError, StorageIOError,
    StoredMembership,
};
use palisade_sidecar_metadata::host::task::spawn_blocking;
use palisade_sidecar_metadata::state::View;
use tokio::sync::watch;

use super::deletions::{LoggedDeletion, RecentDeletions};
use super::history::Authors;
use super::snapshot::{self, Meta, SnapshotError, SnapshotFile};
use super::snapshot_coverage::SnapshotCoverage;
use super::types::{Applied, RaftId, TypeConfig, VoterNode};

/// The view at each multiple of this index is kept until the next, so that voters can compare it.
const CHECKPOINT_ENTRIES: u64 = 256;

/// A handle to the state machine. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct StateMachine {
    directory: Arc<PathBuf>,
    /// Locked while entries are applied. Readers use `published` and never wait for this lock.
    machine: Arc<Mutex<Machine>>,
    published: Arc<RwLock<Arc<View>>>,
    /// The leaders that wrote the applied entries.
    authors: Arc<Mutex<Authors>>,
    checkpoint: Arc<Mutex<Arc<View>>>,
    deletions: Arc<Mutex<RecentDeletions>>,
    applied: Arc<watch::Sender<u64>>,
    /// The log index of the newest applied membership.
    membership_index: Arc<AtomicU64>,
    coverage: SnapshotCoverage,
}

#[derive(Debug)]
pub(crate) struct Machine {
    /// Shared with readers once published, so `apply` copies whatever it changes.
    view: Arc<View>,
    last_applied: Option<LogId<RaftId>>,
    membership: StoredMembership<RaftId, VoterNode>,
    snapshot: Option<(Meta, SnapshotFile)>,
}

impl StateMachine {
    /// Starts from the directory's newest snapshot. openraft then replays the log after it.
    pub(crate) fn open(directory: PathBuf) -> Result<StateMachine, SnapshotError> {
        let machine = match snapshot::load(&directory)? {
            None => Machine {
                view: Arc::default(),
                last_applied: None,
                membership: StoredMembership::default(),
                snapshot: None,
            },
            Some((meta, view, file)) => Machine {
                view: Arc::new(view),
                last_applied: meta.last_log_id,
                membership: meta.last_membership.clone(),
                snapshot: Some((meta, file)),
            },
        };
        Ok(StateMachine::on(directory, machine))
    }

    /// Creates a detached state machine with the content of a snapshot file.
    pub(crate) fn detached(view: View, meta: &Meta) -> StateMachine {
        let machine = Machine {
            view: Arc::new(view),
            last_applied: meta.last_log_id,
            membership: meta.last_membership.clone(),
            snapshot: None,
        };
        StateMachine::on(PathBuf::new(), machine)
    }

    fn on(directory: PathBuf, machine: Machine) -> StateMachine {
        let (applied, _) = watch::channel(machine.view.index);
        let kept = machine.snapshot.as_ref().and_then(|(meta, _)| meta.last_log_id);
        StateMachine {
            membership_index: Arc::new(machine.membership_index().into()),
            coverage: SnapshotCoverage::new(kept.map(|last| last.index)),
            directory: Arc::new(directory),
            published: Arc::new(RwLock::new(Arc::clone(&machine.view))),
            authors: Arc::new(Mutex::new(Authors::beginning_at(machine.last_applied))),
            checkpoint: Arc::default(),
            deletions: Arc::default(),
            machine: Arc::new(Mutex::new(machine)),
            applied: Arc::new(applied),
        }
    }

    /// Returns the view after the last fully applied batch. It never waits for a batch in progress.
    pub(crate) fn view(&self) -> Arc<View> {
        Arc::clone(&self.published.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the leaders that wrote the recently applied entries.
    pub(crate) fn authors(&self) -> Authors {
        self.authors.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the view at the last multiple of [`CHECKPOINT_ENTRIES`], or an empty view before the
    /// first.
    pub(crate) fn checkpoint(&self) -> Arc<View> {
        Arc::clone(&self.checkpoint.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the recent deletions. A deletion is listed before its view is published.
    pub(crate) fn deletions(&self) -> MutexGuard<'_, RecentDeletions> {
        self.deletions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the log index of the newest applied membership, or 0 if there is none.
    pub(crate) fn membership_index(&self) -> u64 {
        self.membership_index.load(Ordering::Acquire)
    }

    /// Returns a handle to the last index that a durable snapshot covers.
    pub(super) fn coverage(&self) -> SnapshotCoverage {
        self.coverage.clone()
    }

    /// Encodes a snapshot of the current view.
    pub(crate) fn encode_now(&self) -> Vec<u8> {
        let (meta, view) = self.lock().describe();
        snapshot::encode(&meta, &view)
    }

    /// Subscribes to the applied index.
    pub(crate) fn applied(&self) -> watch::Receiver<u64> {
        self.applied.subscribe()
    }

    /// Blocks `apply` while the guard is held, as a huge entry would.
    #[cfg(feature = "testing")]
    pub(crate) fn stall(&self) -> MutexGuard<'_, Machine> {
        self.lock()
    }

    fn apply_all(&self, entries: Vec<openraft::Entry<TypeConfig>>) -> Vec<Applied> {
        let mut machine = self.lock();
        let apply = |entry: openraft::Entry<TypeConfig>| {
            let id = entry.log_id;
            let deletions = match &entry.payload {
                EntryPayload::Normal(change) => {
                    LoggedDeletion::proposed(id.index, &change.proposals, &machine.view)
                }
                EntryPayload::Blank | EntryPayload::Membership(_) => Vec::new(),
            };
            let applied = machine.apply(entry);
            for deletion in deletions {
                self.deletions().record(deletion, &machine.view);
            }
            self.authors.lock().unwrap_or_else(PoisonError::into_inner).note(id);
            if id.index.is_multiple_of(CHECKPOINT_ENTRIES) {
                let mut checkpoint = self.checkpoint.lock().unwrap_or_else(PoisonError::into_inner);
                let before = std::mem::replace(&mut *checkpoint, Arc::clone(&machine.view));
                // Release the lock first, because freeing the old view is slow.
                drop((checkpoint, before));
            }
            applied
        };
        let applied = entries.into_iter().map(apply).collect();
        self.publish(&machine);
        applied
    }

    fn publish(&self, machine: &Machine) {
        let mut published = self.published.write().unwrap_or_else(PoisonError::into_inner);
        let before = std::mem::replace(&mut *published, Arc::clone(&machine.view));
        drop(published);
        // Freeing the old view is slow, so do it outside the lock.
        drop(before);
        self.membership_index.store(machine.membership_index(), Ordering::Release);
        self.applied.send_replace(machine.view.index);
    }

    fn lock(&self) -> MutexGuard<'_, Machine> {
        // A panic in `apply` is a bug and ends openraft's worker, but reading stays possible.
        self.machine.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Machine {
    fn membership_index(&self) -> u64 {
        self.membership.log_id().map_or(0, |id| id.index)
    }

    /// Returns the snapshot metadata and the view.
    fn describe(&self) -> (Meta, Arc<View>) {
        let (index, term) = self.last_applied.map_or((0, 0), |id| (id.index, id.leader_id.term));
        let meta = Meta {
            last_log_id: self.last_applied,
            last_membership: self.membership.clone(),
            snapshot_id: format!("{term}-{index}"),
        };
        (meta, Arc::clone(&self.view))
    }

    fn apply(&mut self, entry: openraft::Entry<TypeConfig>) -> Applied {
        let index = entry.log_id.index;
        let view = Arc::make_mut(&mut self.view);
        let outcomes = match entry.payload {
            EntryPayload::Blank => view.apply(index, &[]),
            EntryPayload::Normal(change) => view.apply(index, &change.proposals),
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership);
                view.apply(index, &[])
            }
        };
        self.last_applied = Some(entry.log_id);
        Applied { outcomes }
    }
}

impl Machine {
    fn note_snapshot(&mut self, meta: Meta, file: SnapshotFile) {
        let newest = self.snapshot.as_ref().map(|(newest, _)| newest.last_log_id);
        if newest.is_none_or(|newest| newest <= meta.last_log_id) {
            self.snapshot = Some((meta, file));
        }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId<RaftId>>, StoredMembership<RaftId, VoterNode>), StorageError<RaftId>>
    {
        let machine = self.lock();
        Ok((machine.last_applied, machine.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Applied>, StorageError<RaftId>>
    where
        I: IntoIterator<Item = openraft::Entry<TypeConfig>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        // Stay off the runtime's worker threads: they handle heartbeats and leases, and one entry
        // may create 100,000 partitions.
        let machine = self.clone();
        let entries = entries.into_iter().collect();
        let applied = blocking(move || Ok(machine.apply_all(entries))).await;
        Ok(applied.map_err(|error| StorageIOError::write_state_machine(&error))?)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let (meta, view) = self.lock().describe();
        SnapshotBuilder { machine: self.clone(), view, meta }
    }

    async fn begin_receiving_snapshot(
        &mut self,
    ) -> Result<Box<Cursor<Vec<u8>>>, StorageError<RaftId>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &Meta,
        received: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StorageError<RaftId>> {
        let directory = Arc::clone(&self.directory);
        let announced = meta.clone();
        let installed = blocking(move || {
            let bytes = received.into_inner();
            let (found, view) = snapshot::decode(&bytes)?;
            if found.last_log_id != announced.last_log_id {
                return Err(SnapshotError::OtherSnapshot);
            }
            let file = snapshot::store(&directory, &found, &bytes)?;
            Ok((view, file))
        });
        let refused = |error| {
            self.coverage.fail();
            StorageIOError::write_snapshot(Some(meta.signature()), &error)
        };
        let (view, file) = installed.await.map_err(refused)?;
        self.coverage.extend_to(meta.last_log_id.map(|last| last.index));
        let mut machine = self.lock();
        machine.view = Arc::new(view);
        machine.last_applied = meta.last_log_id;
        *self.authors.lock().unwrap_or_else(PoisonError::into_inner) =
            Authors::beginning_at(meta.last_log_id);
        machine.membership = meta.last_membership.clone();
        machine.snapshot = Some((meta.clone(), file));
        self.publish(&machine);
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<Snapshot<TypeConfig>>, StorageError<RaftId>> {
        let Some((meta, file)) = self.lock().snapshot.clone() else { return Ok(None) };
        let read = blocking(move || {
            let bytes = file.read()?;
            let damaged =
                |error| SnapshotError::Damaged { path: file.path.clone(), source: Box::new(error) };
            snapshot::decode(&bytes).map_err(damaged)?;
            Ok(bytes)
        });
        let refused = |error| StorageIOError::read_snapshot(Some(meta.signature()), &error);
        let bytes = read.await.map_err(refused)?;
        Ok(Some(Snapshot { meta, snapshot: Box::new(Cursor::new(bytes)) }))
    }
}

/// The view at one index, which is written as a snapshot while later entries are applied.
#[derive(Debug)]
pub(crate) struct SnapshotBuilder {
    machine: StateMachine,
    view: Arc<View>,
    meta: Meta,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>, StorageError<RaftId>> {
        let machine = self.machine.clone();
        let meta = self.meta.clone();
        let view = Arc::clone(&self.view);
        // Lock the machine on the blocking thread too, because `apply` may be holding the lock.
        let written = blocking(move || {
            let bytes = snapshot::encode(&meta, &view);
            let file = snapshot::store(&machine.directory, &meta, &bytes)?;
            machine.coverage.extend_to(meta.last_log_id.map(|last| last.index));
            machine.lock().note_snapshot(meta, file);
            Ok(bytes)
        });
        let refused = |error| StorageIOError::write_snapshot(Some(self.meta.signature()), &error);
        let bytes = written.await.map_err(refused)?;
        Ok(Snapshot { meta: self.meta.clone(), snapshot: Box::new(Cursor::new(bytes)) })
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, SnapshotError> + Send + 'static,
) -> Result<T, SnapshotError> {
    spawn_blocking(work).await?
}
