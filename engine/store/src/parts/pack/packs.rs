//! A shard's packs: the table that names them, and their files.

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::rc::Rc;

use palisade_engine_format::pack::PackId;
use palisade_engine_io::disk::{Disk, DiskError};
use tokio::sync::{Mutex, MutexGuard};

use super::reader::PackReader;
use super::writer::NewPack;
use crate::environment::ShardEnv;
use crate::parts::files::layout::ShardDirectory;
use crate::parts::table::state::TableChange;
use crate::parts::table::writer::Table;

/// The storage that the partitions of one shard share.
pub(crate) struct Packs {
    pub(super) env: Rc<ShardEnv>,
    pub(crate) table: Rc<Table>,
    pub(crate) reader: PackReader,
    additions: Mutex<()>,
    next_sequence: Cell<u64>,
    /// An offline partition still needs the uncovered packs.
    has_unrecovered: Cell<bool>,
    /// Pack files that the table in memory does not name, but the one on disk might.
    orphans: RefCell<Vec<PathBuf>>,
}

impl Packs {
    /// `table` is the random id of a new table.
    pub(crate) fn new(env: Rc<ShardEnv>, directory: ShardDirectory, table: u64) -> Rc<Packs> {
        Rc::new(Packs {
            table: Table::new(env.file_io(), env.space.clone(), directory, table),
            reader: PackReader::new(env.file_io()),
            additions: Mutex::default(),
            next_sequence: Cell::new(1),
            has_unrecovered: Cell::new(false),
            orphans: RefCell::default(),
            env,
        })
    }

    /// Keeps other tasks from adding a pack with new records.
    pub(crate) async fn lock_additions(&self) -> MutexGuard<'_, ()> {
        self.additions.lock().await
    }

    pub(crate) fn publish(&self) {
        let state = self.table.state();
        self.env.counters.packs.set(state.packs().len() as u64);
        self.env.counters.pack_garbage_bytes.set(state.packs().garbage_bytes());
        self.env.counters.pack_bytes.set(state.packs().data_bytes());
    }

    /// Names the next pack with new records. The caller holds the lock on additions.
    pub(crate) fn new_pack(&self) -> NewPack {
        let id = PackId(self.env.new_id());
        let sequence = self.next_sequence();
        self.use_sequence(sequence);
        NewPack::in_directory(self.table.directory(), id, sequence)
    }

    /// The sequence of the next pack.
    pub(crate) fn next_sequence(&self) -> u64 {
        self.next_sequence.get()
    }

    /// Records that a pack or a row has used `sequence`.
    pub(crate) fn use_sequence(&self, sequence: u64) {
        self.next_sequence.set(self.next_sequence.get().max(sequence.saturating_add(1)));
    }

    pub(crate) fn note_unrecovered(&self) {
        self.has_unrecovered.set(true);
    }

    pub(crate) fn has_unrecovered(&self) -> bool {
        self.has_unrecovered.get()
    }

    pub(crate) fn add_orphan(&self, path: PathBuf) {
        self.orphans.borrow_mut().push(path);
    }

    pub(crate) fn take_orphans(&self) -> Vec<PathBuf> {
        self.orphans.take()
    }

    /// Commits changes to the list of packs. `new` is the file of a pack that they add.
    pub(crate) async fn commit(
        &self,
        changes: Vec<TableChange>,
        new: Option<PathBuf>,
    ) -> Result<(), DiskError> {
        // Only a commit that begins after a failed one proves that the failed one is gone.
        let orphans = self.take_orphans();
        if let Err(error) = self.table.commit(changes).await {
            self.orphans.borrow_mut().extend(orphans.into_iter().chain(new));
            return Err(error);
        }
        self.remove_files(orphans).await;
        Ok(())
    }

    /// Deletes pack files that no table on disk names.
    pub(crate) async fn remove_files(&self, paths: Vec<PathBuf>) {
        let io = &self.reader.io;
        for path in &paths {
            if let Err(error) = io.remove(path).await {
                tracing::warn!(%error, "cannot delete an obsolete pack; the next open will retry");
            }
        }
        // The file system frees the space only once the unlinks are durable.
        if !paths.is_empty()
            && let Err(error) = io.disk.sync_directory(&self.table.directory().path).await
        {
            tracing::warn!(%error, "the space of deleted packs may be freed late");
        }
    }

    /// Closes the files, once no job uses them.
    pub(crate) async fn close(&self) {
        self.table.close().await;
        self.reader.close_all();
    }
}
