//! The Raft log, the vote and the committed index, in one redb file.
//!
//! Entries, votes, truncations and purges are synced before openraft is told that they are done.
//! The committed index is not synced: a stale value is still a lower bound, and a new leader
//! commits a barrier before it serves.
//!
//! Synced commits are two-phase. After a one-phase commit, redb would mistake corruption for a torn
//! write and silently fall back to the previous commit.

use std::fmt::Debug;
use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{LogId, LogState, OptionalSend, RaftLogReader, StorageError, StorageIOError, Vote};
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::files::Mode;
use palisade_sidecar_metadata::host::task::spawn_blocking;
use palisade_sidecar_metadata::state::{self, DecodeError, encode};
use redb::{
    Database, Durability, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::commit_mark::CommitMark;
use super::log_file;
use super::snapshot_coverage::SnapshotCoverage;
use super::state_machine::StateMachine;
use super::types::{RaftId, TypeConfig};

/// Maps each index to its entry, which starts with a version byte.
const LOG: TableDefinition<u64, &[u8]> = TableDefinition::new("log");
/// Single values by name.
const STATE: TableDefinition<&str, &[u8]> = TableDefinition::new("state");
const VOTE: &str = "vote";
const COMMITTED: &str = "committed";
const PURGED: &str = "purged";
/// The number of synced commits, as a little-endian `u64`; see [`CommitMark`].
const COMMITS: &str = "commits";

/// The size limit of one read for replication. A read always returns at least one entry.
const READ_BYTES_TARGET: usize = 512 << 10;
/// The number of purged entries that one transaction removes. Appends wait for the transaction.
const REMOVE_BATCH_ENTRIES: usize = 64;
/// The size of redb's page cache.
const CACHE_BYTES: usize = 32 << 20;

type Entry = openraft::Entry<TypeConfig>;

/// An error from the log store.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreError {
    #[error("the log store is closed")]
    Closed,
    #[error("the log store failed: {source}")]
    Database { source: Box<redb::Error> },
    #[error("an entry of the log does not decode: {source}")]
    Decode { source: DecodeError },
    #[error("it has lost commits: it has {found}, and this voter had made {noted}")]
    RolledBack { found: u64, noted: u64 },
    #[error("the snapshot that replaces the log could not be written")]
    NoSnapshot,
    #[error("a store task ended early: {source}")]
    Task { source: tokio::task::JoinError },
}

impl<E: Into<redb::Error>> From<E> for StoreError {
    fn from(error: E) -> StoreError {
        StoreError::Database { source: Box::new(error.into()) }
    }
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, StoreError> {
    state::decode(bytes).map_err(|source| StoreError::Decode { source })
}

impl StoreError {
    /// Returns whether the file is corrupt or has been rolled back.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            StoreError::Database { source } => matches!(**source, redb::Error::Corrupted(_)),
            StoreError::RolledBack { .. } => true,
            _ => false,
        }
    }
}

/// A handle to the store. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    database: Arc<RwLock<Option<Database>>>,
    /// Running average of the time a synced append takes, in microseconds.
    sync_us: Arc<AtomicU64>,
    /// The first index after the purged entries. Entries below it are being removed, and are never
    /// read.
    first: Arc<AtomicU64>,
    /// Limits purges to what a durable snapshot covers. `None` means no limit.
    coverage: Option<SnapshotCoverage>,
    /// Locked while a purge waits for the snapshot that replaces the log. It becomes `false` if
    /// that snapshot could not be written.
    purging: Arc<tokio::sync::Mutex<bool>>,
    /// The last vote that was stored or read.
    vote: Arc<Mutex<Option<Vote<RaftId>>>>,
    /// `None` if the database is not backed by a file.
    mark: Option<Arc<CommitMark>>,
}

fn commits_in(state: &impl ReadableTable<&'static str, &'static [u8]>) -> Result<u64, StoreError> {
    let Some(count) = state.get(COMMITS)? else { return Ok(0) };
    let malformed = redb::Error::Corrupted("the commit count is truncated".to_owned());
    Ok(u64::from_le_bytes(*count.value().first_chunk().ok_or(malformed)?))
}

/// Creates the file under a temporary name, because a half-created file would never open again.
fn create(path: &Path) -> Result<(), StoreError> {
    let files = host::files();
    let temporary = path.with_extension("new");
    // Discard the remains of an earlier attempt.
    if files.exists(&temporary).map_err(redb::StorageError::from)? {
        files.remove(&temporary).map_err(redb::StorageError::from)?;
    }
    // The log has the hashes of the users' tokens. redb fills an empty file.
    drop(files.open(&temporary, Mode::CreatePrivate).map_err(redb::StorageError::from)?);
    LogStore::on(log_file::create(&temporary)?)?.close();
    files.rename(&temporary, path).map_err(redb::StorageError::from)?;
    let synced = files.sync_directory(path.parent().expect("a file has a parent directory"));
    Ok(synced.map_err(redb::StorageError::from)?)
}

impl LogStore {
    /// Opens or creates the file. An existing file is verified in full, because a voter that has
    /// voted must not mistake a damaged log for an empty or an intact one.
    pub(crate) fn open(path: &Path) -> Result<LogStore, StoreError> {
        let opened = CommitMark::open(&path.with_extension("commits"));
        let (mark, noted) = opened.map_err(redb::StorageError::from)?;
        if !host::files().exists(path).map_err(redb::StorageError::from)? {
            if noted > 0 {
                return Err(StoreError::RolledBack { found: 0, noted });
            }
            create(path)?;
        }
        let mut opening = Database::builder();
        opening.set_cache_size(CACHE_BYTES).set_check_integrity_on_open(true);
        let database = log_file::open(&opening, path)?;
        let found = commits_in(&database.begin_read()?.open_table(STATE)?)?;
        if found < noted {
            return Err(StoreError::RolledBack { found, noted });
        }
        Ok(LogStore { mark: Some(Arc::new(mark)), ..LogStore::on(database)? })
    }

    /// Makes purges wait until a durable snapshot of `machine` covers the purged entries.
    pub(crate) fn with_purge_limit(self, machine: &StateMachine) -> LogStore {
        LogStore { coverage: Some(machine.coverage()), ..self }
    }

    /// Creates the store on an open database with any backend.
    pub(super) fn on(database: Database) -> Result<LogStore, StoreError> {
        let mut transaction = database.begin_write()?;
        transaction.set_two_phase_commit(true);
        let purged = {
            let mut log = transaction.open_table(LOG)?;
            let state = transaction.open_table(STATE)?;
            let purged = state.get(PURGED)?;
            let purged = purged.map(|bytes| decode::<LogId<RaftId>>(bytes.value())).transpose()?;
            let first = purged.map_or(0, |purged| purged.index + 1);
            // The process may have stopped before it removed all purged entries.
            log.retain_in(..first, |_, _| false)?;
            first
        };
        transaction.commit()?;
        let database = Arc::new(RwLock::new(Some(database)));
        let first = Arc::new(purged.into());
        let purging = Arc::new(true.into());
        let sync_us = Arc::default();
        let coverage = None;
        let vote = Arc::default();
        Ok(LogStore { database, sync_us, first, coverage, purging, vote, mark: None })
    }

    /// Returns the first index after the purged entries.
    pub(crate) fn first_index(&self) -> u64 {
        self.first.load(Ordering::Acquire)
    }

    /// Returns the moving average of the time of a synced append, or zero before the first.
    pub(crate) fn sync_time(&self) -> Duration {
        Duration::from_micros(self.sync_us.load(Ordering::Relaxed))
    }

    /// Returns the stored vote: the newest leader or candidate that this voter has accepted.
    pub(crate) fn vote(&self) -> Option<Vote<RaftId>> {
        *self.vote.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stops a voter that was leader when it shut down from resuming its term, which openraft would
    /// do at once. If its directory was restored or copied, it would write different entries under
    /// log ids that the followers already have.
    pub(crate) async fn resign(&mut self, id: RaftId) -> Result<(), StorageError<RaftId>> {
        let Some(vote) = self.read_vote().await? else { return Ok(()) };
        let term = vote.leader_id().term;
        if vote != Vote::new_committed(term, id) {
            return Ok(());
        }
        self.save_vote(&Vote::new(term, id)).await
    }

    fn note_vote(&self, vote: Option<Vote<RaftId>>) {
        *self.vote.lock().unwrap_or_else(PoisonError::into_inner) = vote;
    }

    /// Closes the file after running operations end. Later calls fail with [`StoreError::Closed`].
    pub(crate) fn close(&self) {
        self.database.write().unwrap_or_else(PoisonError::into_inner).take();
    }

    /// Runs `work` on the blocking thread pool.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Database) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let database = Arc::clone(&self.database);
        spawn_blocking(move || {
            let database = database.read().unwrap_or_else(PoisonError::into_inner);
            work(database.as_ref().ok_or(StoreError::Closed)?)
        })
        .await
        .map_err(|source| StoreError::Task { source })?
    }

    /// Makes a change and syncs it.
    async fn commit(
        &self,
        change: impl FnOnce(&WriteTransaction) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<(), StoreError> {
        let mark = self.mark.clone();
        self.run(move |database| {
            let mut transaction = database.begin_write()?;
            transaction.set_durability(Durability::Immediate)?;
            transaction.set_two_phase_commit(true);
            change(&transaction)?;
            let mut state = transaction.open_table(STATE)?;
            let count = commits_in(&state)? + 1;
            state.insert(COMMITS, count.to_le_bytes().as_slice())?;
            drop(state);
            transaction.commit()?;
            let noted = mark.map_or(Ok(()), |mark| mark.write(count));
            Ok(noted.map_err(redb::StorageError::from)?)
        })
        .await
    }

    async fn put<T: Serialize>(&self, key: &'static str, value: &T) -> Result<(), StoreError> {
        let bytes = encode(value);
        self.commit(move |transaction| {
            transaction.open_table(STATE)?.insert(key, bytes.as_slice())?;
            Ok(())
        })
        .await
    }

    async fn get<T: DeserializeOwned + Send + 'static>(
        &self,
        key: &'static str,
    ) -> Result<Option<T>, StoreError> {
        self.run(move |database| {
            let table = database.begin_read()?.open_table(STATE)?;
            let value = table.get(key)?;
            value.map(|bytes| decode(bytes.value())).transpose()
        })
        .await
    }

    async fn read(
        &self,
        range: (Bound<u64>, Bound<u64>),
        bytes_target: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        let first = self.first.load(Ordering::Acquire);
        self.run(move |database| {
            let table = database.begin_read()?.open_table(LOG)?;
            let mut entries = Vec::new();
            let mut bytes = 0;
            for item in table.range::<u64>(range)? {
                let (index, value) = item?;
                if index.value() < first {
                    continue;
                }
                bytes += value.value().len();
                if bytes > bytes_target && !entries.is_empty() {
                    break;
                }
                entries.push(decode(value.value())?);
            }
            Ok(entries)
        })
        .await
    }

    /// Removes one batch of entries below `first`, and returns whether there were any.
    async fn remove_purged(&self) -> Result<bool, StoreError> {
        let first = self.first.load(Ordering::Acquire);
        self.run(move |database| {
            let mut transaction = database.begin_write()?;
            // If a crash loses this removal, the next start repeats it.
            transaction.set_durability(Durability::None)?;
            let found = {
                let mut table = transaction.open_table(LOG)?;
                let purged = table.range(..first)?.take(REMOVE_BATCH_ENTRIES);
                let purged = purged.map(|item| Ok(item?.0.value()));
                let purged: Vec<u64> = purged.collect::<Result<_, StoreError>>()?;
                for index in &purged {
                    table.remove(index)?;
                }
                !purged.is_empty()
            };
            transaction.commit()?;
            Ok(found)
        })
        .await
    }

    async fn write_entries(&self, entries: Vec<(u64, Vec<u8>)>) -> Result<(), StoreError> {
        let began = Instant::now();
        let written = self.commit(move |transaction| {
            let mut table = transaction.open_table(LOG)?;
            for (index, bytes) in &entries {
                table.insert(index, bytes.as_slice())?;
            }
            Ok(())
        });
        written.await?;
        let took = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
        let average = match self.sync_us.load(Ordering::Relaxed) {
            0 => took,
            // The newest sample has a weight of 1/8. A lost update between two appends is harmless.
            average => average - average / 8 + took / 8,
        };
        self.sync_us.store(average, Ordering::Relaxed);
        Ok(())
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError<RaftId>> {
        let range = (range.start_bound().cloned(), range.end_bound().cloned());
        Ok(self.read(range, usize::MAX).await.map_err(|e| StorageIOError::read_logs(&e))?)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, StorageError<RaftId>> {
        let range = (Bound::Included(start), Bound::Excluded(end));
        Ok(self.read(range, READ_BYTES_TARGET).await.map_err(|e| StorageIOError::read_logs(&e))?)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError<RaftId>> {
        let last = self.run(|database| {
            let table = database.begin_read()?.open_table(LOG)?;
            let last = table.last()?;
            let entry = last.map(|(_, value)| decode::<Entry>(value.value())).transpose()?;
            Ok(entry.map(|entry| entry.log_id))
        });
        let last = last.await.map_err(|e| StorageIOError::read_logs(&e))?;
        let last_purged_log_id: Option<LogId<RaftId>> =
            self.get(PURGED).await.map_err(|e| StorageIOError::read_logs(&e))?;
        // A purged entry may not have been removed yet.
        let last = last.filter(|last| last.index >= self.first.load(Ordering::Acquire));
        Ok(LogState { last_purged_log_id, last_log_id: last.or(last_purged_log_id) })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<RaftId>) -> Result<(), StorageError<RaftId>> {
        let saved = self.put(VOTE, vote).await;
        saved.map_err(|e| StorageIOError::write_vote(&e))?;
        self.note_vote(Some(*vote));
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<RaftId>>, StorageError<RaftId>> {
        let vote = self.get(VOTE).await.map_err(|e| StorageIOError::read_vote(&e))?;
        self.note_vote(vote);
        Ok(vote)
    }

    async fn save_committed(
        &mut self,
        committed: Option<LogId<RaftId>>,
    ) -> Result<(), StorageError<RaftId>> {
        let bytes = encode(&committed);
        let saved = self.run(move |database| {
            let mut transaction = database.begin_write()?;
            transaction.set_durability(Durability::None)?;
            transaction.open_table(STATE)?.insert(COMMITTED, bytes.as_slice())?;
            Ok(transaction.commit()?)
        });
        Ok(saved.await.map_err(|e| StorageIOError::write(&e))?)
    }

    async fn read_committed(&mut self) -> Result<Option<LogId<RaftId>>, StorageError<RaftId>> {
        let committed = self.get::<Option<LogId<RaftId>>>(COMMITTED).await;
        Ok(committed.map_err(|e| StorageIOError::read(&e))?.flatten())
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<TypeConfig>,
    ) -> Result<(), StorageError<RaftId>>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let encoded = entries.into_iter().map(|entry| (entry.log_id.index, encode(&entry)));
        let encoded = encoded.collect();
        // The entries may follow a gap that only the pending snapshot fills.
        let is_intact = *self.purging.lock().await;
        let written =
            if is_intact { self.write_entries(encoded).await } else { Err(StoreError::NoSnapshot) };
        match written {
            Ok(()) => {
                callback.log_io_completed(Ok(()));
                Ok(())
            }
            Err(error) => {
                let failed: StorageError<RaftId> = StorageIOError::write_logs(&error).into();
                callback.log_io_completed(Err(std::io::Error::other(error)));
                Err(failed)
            }
        }
    }

    async fn truncate(&mut self, log_id: LogId<RaftId>) -> Result<(), StorageError<RaftId>> {
        let cut = self.commit(move |transaction| {
            Ok(transaction.open_table(LOG)?.retain_in(log_id.index.., |_, _| false)?)
        });
        Ok(cut.await.map_err(|e| StorageIOError::write_logs(&e))?)
    }

    /// Only records the purge durably, and removes the entries in the background. The Raft core
    /// sends no heartbeats until this returns, and removing thousands of entries takes too long. If
    /// the snapshot is still being written, appends wait for it, but the core does not.
    async fn purge(&mut self, log_id: LogId<RaftId>) -> Result<(), StorageError<RaftId>> {
        let Some(coverage) =
            self.coverage.clone().filter(|coverage| !coverage.covers(log_id.index))
        else {
            return Ok(self
                .purge_through(log_id)
                .await
                .map_err(|e| StorageIOError::write_logs(&e))?);
        };
        let mut is_intact = Arc::clone(&self.purging).lock_owned().await;
        let store = self.clone();
        tokio::spawn(async move {
            let purged = if coverage.wait_until_covered(log_id.index).await {
                store.purge_through(log_id).await
            } else {
                Err(StoreError::NoSnapshot)
            };
            if let Err(error) = purged {
                // The next append reports the failure to the Raft core.
                tracing::error!(%error, "could not purge the log after a snapshot");
                *is_intact = false;
            }
        });
        Ok(())
    }
}

impl LogStore {
    /// Durably records that the log starts after `log_id`, and removes the earlier entries in the
    /// background.
    async fn purge_through(&self, log_id: LogId<RaftId>) -> Result<(), StoreError> {
        self.put(PURGED, &log_id).await?;
        self.first.fetch_max(log_id.index + 1, Ordering::AcqRel);
        let store = self.clone();
        tokio::spawn(async move {
            loop {
                match store.remove_purged().await {
                    Ok(true) => {}
                    Ok(false) | Err(StoreError::Closed) => return,
                    // The next append reports a failed store to the Raft core.
                    Err(error) => return tracing::error!(%error, "could not remove purged entries"),
                }
            }
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use openraft::storage::RaftLogStorageExt as _;

    use super::*;
    use crate::raft::store_tests::{entry, scratch};

    // The file is copied while the store is open, as a killed process would leave it. The test
    // flips one bit in the last entry, and each bit of the byte by which redb chooses between its
    // last two commits.
    #[tokio::test]
    async fn a_log_that_was_not_closed_never_opens_without_its_last_commit() {
        let directory = scratch();
        let path = directory.path().join("log.redb");
        let mut log = LogStore::open(&path).unwrap();
        log.blocking_append((0..5).map(entry)).await.unwrap();
        log.blocking_append([entry(5)]).await.unwrap();
        let whole = std::fs::read(&path).unwrap();
        log.close();
        let last = encode(&entry(5));
        let in_entry = whole.windows(last.len()).rposition(|bytes| bytes == last).unwrap();
        let flips = (0..8).map(|bit| (9, 1u8 << bit)).chain([(in_entry + 4, 1)]);
        let mut refused = Vec::new();

        for (position, bit) in flips {
            let mut flipped = whole.clone();
            flipped[position] ^= bit;
            std::fs::write(&path, flipped).unwrap();
            match LogStore::open(&path) {
                Ok(mut log) => {
                    let entries = log.try_get_log_entries(..).await.unwrap();
                    assert_eq!(entries.len(), 6, "bit {bit} at {position}");
                    log.close();
                }
                Err(error) => refused.push((position, error.is_damage())),
            }
        }

        assert!(refused.contains(&(in_entry + 4, true)), "{refused:?}");
    }

    #[tokio::test]
    async fn a_log_file_from_a_backup_is_refused() {
        let directory = scratch();
        let path = directory.path().join("log.redb");
        let mut log = LogStore::open(&path).unwrap();
        log.blocking_append([entry(0)]).await.unwrap();
        let backup = std::fs::read(&path).unwrap();
        log.save_vote(&Vote::new(3, 2)).await.unwrap();
        log.close();

        std::fs::write(&path, backup).unwrap();

        let error = LogStore::open(&path).unwrap_err();
        assert!(matches!(error, StoreError::RolledBack { found: 1, noted: 2 }), "{error}");
    }

    #[tokio::test]
    async fn only_the_former_leader_resigns_at_start() {
        let directory = scratch();
        let mut log = LogStore::open(&directory.path().join("log.redb")).unwrap();
        log.save_vote(&Vote::new_committed(3, 2)).await.unwrap();

        log.resign(1).await.unwrap();
        assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new_committed(3, 2)));
        log.resign(2).await.unwrap();
        assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new(3, 2)));
    }
}
