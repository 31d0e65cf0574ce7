//! Tests the Raft log on a simulated disk that loses some unsynced writes: openraft's storage suite
//! with a power loss after every change, and a power loss at every single write.

use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::storage::{LogFlushed, RaftLogStorage, RaftLogStorageExt as _};
use openraft::testing::{StoreBuilder, Suite};
use openraft::{LogId, LogState, OptionalSend, RaftLogReader, StorageError, Vote};
use redb::{Database, StorageBackend};
use tempfile::TempDir;

use super::log_store::{LogStore, StoreError};
use super::state_machine::StateMachine;
use super::store_tests::{entry, id, scratch};
use super::types::{RaftId, TypeConfig};

type Entry = openraft::Entry<TypeConfig>;

/// The unit that the disk writes atomically.
const SECTOR_BYTES: usize = 512;

#[derive(Clone, Debug)]
enum Change {
    Write { at: usize, bytes: Vec<u8> },
    Length(usize),
}

impl Change {
    fn apply(&self, file: &mut Vec<u8>) {
        match self {
            Change::Write { at, bytes } => {
                let end = at + bytes.len();
                file.resize(file.len().max(end), 0);
                file[*at..end].copy_from_slice(bytes);
            }
            Change::Length(length) => file.resize(*length, 0),
        }
    }
}

#[derive(Debug)]
struct Medium {
    /// The content that reads return.
    now: Vec<u8>,
    durable: Vec<u8>,
    unsynced: Vec<Change>,
    /// The number of writes, resizes and syncs so far.
    changes: u64,
    /// The power fails before the change with this number.
    cut_at: u64,
    random: fastrand::Rng,
}

impl Medium {
    fn count(&mut self) -> io::Result<()> {
        self.changes += 1;
        if self.changes >= self.cut_at {
            return Err(io::Error::other("the power has failed"));
        }
        Ok(())
    }

    fn change(&mut self, change: Change) -> io::Result<()> {
        self.count()?;
        change.apply(&mut self.now);
        self.unsynced.push(change);
        Ok(())
    }
}

/// A file on the simulated disk. Clones refer to the same file.
#[derive(Clone, Debug)]
struct SimulatedFile(Arc<Mutex<Medium>>);

impl SimulatedFile {
    fn new(seed: u64) -> SimulatedFile {
        SimulatedFile(Arc::new(Mutex::new(Medium {
            now: Vec::new(),
            durable: Vec::new(),
            unsynced: Vec::new(),
            changes: 0,
            cut_at: u64::MAX,
            random: fastrand::Rng::with_seed(seed),
        })))
    }

    fn medium(&self) -> MutexGuard<'_, Medium> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn cut_power(&self) {
        self.medium().cut_at = 0;
    }

    /// Keeps the synced content and a random subset of the unsynced sectors.
    fn restore_power(&self) {
        let medium = &mut *self.medium();
        for change in std::mem::take(&mut medium.unsynced) {
            match change {
                Change::Write { at, bytes } => {
                    for (number, sector) in bytes.chunks(SECTOR_BYTES).enumerate() {
                        if medium.random.bool() {
                            let at = at + number * SECTOR_BYTES;
                            Change::Write { at, bytes: sector.to_vec() }.apply(&mut medium.durable);
                        }
                    }
                }
                Change::Length(_) if medium.random.bool() => change.apply(&mut medium.durable),
                Change::Length(_) => {}
            }
        }
        medium.now.clone_from(&medium.durable);
        medium.cut_at = u64::MAX;
    }

    fn open(&self) -> Result<LogStore, StoreError> {
        LogStore::on(Database::builder().create_with_backend(self.clone())?)
    }
}

impl StorageBackend for SimulatedFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.medium().now.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let at = usize::try_from(offset).unwrap();
        let medium = self.medium();
        let found = medium.now.get(at..at + out.len());
        out.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.medium().change(Change::Length(usize::try_from(length).unwrap()))
    }

    fn sync_data(&self) -> io::Result<()> {
        let medium = &mut *self.medium();
        medium.count()?;
        medium.unsynced.clear();
        medium.durable.clone_from(&medium.now);
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let at = usize::try_from(offset).unwrap();
        self.medium().change(Change::Write { at, bytes: bytes.to_vec() })
    }
}

/// A log whose machine loses power after every change.
#[derive(Clone, Debug)]
struct CrashingLog {
    file: SimulatedFile,
    store: Arc<Mutex<LogStore>>,
}

impl CrashingLog {
    fn new() -> CrashingLog {
        let file = SimulatedFile::new(1);
        let store = Arc::new(Mutex::new(file.open().unwrap()));
        CrashingLog { file, store }
    }

    fn store(&self) -> LogStore {
        self.store.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn lose_power(&self) {
        self.file.cut_power();
        let mut store = self.store.lock().unwrap_or_else(PoisonError::into_inner);
        store.close();
        self.file.restore_power();
        *store = self.file.open().unwrap();
    }
}

impl RaftLogReader<TypeConfig> for CrashingLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError<RaftId>> {
        self.store().try_get_log_entries(range).await
    }
}

impl RaftLogStorage<TypeConfig> for CrashingLog {
    type LogReader = CrashingLog;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError<RaftId>> {
        self.store().get_log_state().await
    }

    async fn get_log_reader(&mut self) -> CrashingLog {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<RaftId>) -> Result<(), StorageError<RaftId>> {
        self.store().save_vote(vote).await?;
        self.lose_power();
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<RaftId>>, StorageError<RaftId>> {
        self.store().read_vote().await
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
        let entries: Vec<_> = entries.into_iter().collect();
        self.store().append(entries, callback).await?;
        self.lose_power();
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId<RaftId>) -> Result<(), StorageError<RaftId>> {
        self.store().truncate(log_id).await?;
        self.lose_power();
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId<RaftId>) -> Result<(), StorageError<RaftId>> {
        self.store().purge(log_id).await?;
        self.lose_power();
        Ok(())
    }
}

struct Machines;

impl StoreBuilder<TypeConfig, CrashingLog, StateMachine, TempDir> for Machines {
    async fn build(&self) -> Result<(TempDir, CrashingLog, StateMachine), StorageError<RaftId>> {
        let directory = scratch();
        let machine = StateMachine::open(directory.path().to_owned()).unwrap();
        Ok((directory, CrashingLog::new(), machine))
    }
}

#[test]
fn the_storage_suite_passes_with_a_power_cut_after_every_change() {
    Suite::test_all(Machines).unwrap();
}

/// The content of a log: its vote, the last purged index, and the indexes of its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct LogContent {
    vote: Option<Vote<RaftId>>,
    purged: Option<u64>,
    entries: Vec<u64>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Vote(u64),
    Append { from: u64, to: u64 },
    Truncate(u64),
    Purge(u64),
}

const STEPS: [Step; 9] = [
    Step::Vote(1),
    Step::Append { from: 0, to: 3 },
    Step::Append { from: 3, to: 40 },
    Step::Truncate(30),
    Step::Vote(2),
    Step::Append { from: 30, to: 33 },
    Step::Purge(9),
    Step::Append { from: 33, to: 34 },
    Step::Vote(3),
];

impl Step {
    async fn take(self, log: &mut LogStore) -> Result<(), StorageError<RaftId>> {
        match self {
            Step::Vote(term) => log.save_vote(&Vote::new(term, 1)).await,
            Step::Append { from, to } => log.blocking_append((from..to).map(entry)).await,
            Step::Truncate(index) => log.truncate(id(index)).await,
            Step::Purge(index) => log.purge(id(index)).await,
        }
    }

    fn note(self, found: &mut LogContent) {
        match self {
            Step::Vote(term) => found.vote = Some(Vote::new(term, 1)),
            Step::Append { from, to } => found.entries.extend(from..to),
            Step::Truncate(index) => found.entries.retain(|entry| *entry < index),
            Step::Purge(index) => {
                found.purged = Some(index);
                found.entries.retain(|entry| *entry > index);
            }
        }
    }
}

async fn read_content(log: &mut LogStore) -> LogContent {
    let state = log.get_log_state().await.unwrap();
    let entries = log.try_get_log_entries(..).await.unwrap();
    LogContent {
        vote: log.read_vote().await.unwrap(),
        purged: state.last_purged_log_id.map(|purged| purged.index),
        entries: entries.iter().map(|entry| entry.log_id.index).collect(),
    }
}

/// Runs all steps, with a power loss before change number `cut_at`. Returns the number of changes.
async fn run_until(cut_at: u64) -> u64 {
    let file = SimulatedFile::new(cut_at);
    // The real file gets its name only after it has been fully created.
    file.open().unwrap().close();
    let made = file.medium().changes;
    file.medium().cut_at = made.saturating_add(cut_at);
    let mut before = LogContent::default();
    let mut after = LogContent::default();
    if let Ok(mut log) = file.open() {
        for step in STEPS {
            step.note(&mut after);
            if step.take(&mut log).await.is_err() {
                break;
            }
            before.clone_from(&after);
        }
        file.cut_power();
        log.close();
    }
    let changes = file.medium().changes - made;
    file.restore_power();

    let mut log = file.open().unwrap();
    let found = read_content(&mut log).await;
    assert!(found == before || found == after, "{found:?} is neither {before:?} nor {after:?}");
    let next = found.entries.last().or(found.purged.as_ref()).map_or(0, |last| last + 1);
    log.blocking_append([entry(next)]).await.unwrap();
    assert_eq!(read_content(&mut log).await.entries.last(), Some(&next));
    changes
}

#[tokio::test]
async fn acknowledged_changes_survive_a_power_cut_at_every_write() {
    let changes = run_until(u64::MAX).await;
    for cut_at in 1..=changes {
        run_until(cut_at).await;
    }
}
