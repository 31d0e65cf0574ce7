//! Commits changes to a table. The changes that arrive during one commit share the next.
//!
//! An incarnation never appends to its predecessor's files, which a killed process may still write
//! to. It begins with a snapshot in new files, as it does after any failed commit.

use std::cell::{Cell, OnceCell, Ref, RefCell, RefMut};
use std::path::PathBuf;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::table::TableVersion;
use palisade_engine_io::disk::{DiskError, DiskFile, OpenMode};
use tokio::sync::{Mutex, Notify};

use super::end_mark::EndMark;
use super::files::TableFiles;
use super::state::{TableChange, TableState};
use crate::parts::files::disk_account::{DiskAccount, Pressure};
use crate::parts::files::file_io::FileIo;
use crate::parts::files::layout::ShardDirectory;
use crate::parts::files::listing::Listing;

/// The result of one commit, for all who wait for it.
#[derive(Default)]
struct Outcome {
    result: OnceCell<Result<(), DiskError>>,
    done: Notify,
}

/// The table of one shard. Its files are created with the first commit.
pub(crate) struct Table {
    io: FileIo,
    directory: ShardDirectory,
    /// What is durable. A change is applied after its commit.
    state: RefCell<TableState>,
    /// The newest generation that may be on disk.
    version: Cell<TableVersion>,
    /// `None` if the next commit must begin with a snapshot.
    files: Mutex<Option<TableFiles>>,
    /// The index of a copy on disk that has nothing which the other lacks.
    spare_copy: Cell<Option<usize>>,
    /// The end mark on disk, if it is known.
    end_mark: Cell<Option<EndMark>>,
    queued: RefCell<(Vec<TableChange>, Rc<Outcome>)>,
    is_committing: Cell<bool>,
    space: Rc<DiskAccount>,
}

impl Table {
    /// Returns an empty table with the random id `table`.
    pub(crate) fn new(
        io: FileIo,
        space: Rc<DiskAccount>,
        directory: ShardDirectory,
        table: u64,
    ) -> Rc<Table> {
        let ShardDirectory { shard, shards, .. } = directory;
        Rc::new(Table {
            io,
            state: RefCell::new(TableState::new(directory.clone())),
            directory,
            version: Cell::new(TableVersion { table, generation: 0, shard, shards }),
            files: Mutex::new(None),
            spare_copy: Cell::new(None),
            end_mark: Cell::new(None),
            queued: RefCell::default(),
            is_committing: Cell::new(false),
            space,
        })
    }

    /// Sets the content before the first commit. `found` is the version that is on disk.
    pub(crate) fn restore(
        &self,
        state: TableState,
        found: Option<TableVersion>,
        spare_copy: Option<usize>,
    ) {
        self.spare_copy.set(spare_copy);
        self.state.replace(state);
        self.version.set(found.unwrap_or(self.version.get()));
        self.claim_space();
    }

    /// Keeps appends from taking the space of a snapshot. By the time that commits have used up
    /// that much, one old copy is large enough to make room for the snapshot.
    fn claim_space(&self) {
        self.space.set_table_bytes(TableFiles::needed_bytes(&self.state()));
    }

    /// Spares the first commit a search for the end mark, if `listing` has exactly one.
    pub(crate) fn adopt_end_mark(&self, listing: &Listing) {
        if let [mark] = EndMark::all_in(listing)[..] {
            self.end_mark.set(Some(mark));
        }
    }

    pub(crate) fn directory(&self) -> &ShardDirectory {
        &self.directory
    }

    /// Returns whether the table's files may exist.
    pub(crate) fn exists(&self) -> bool {
        self.version.get().generation > 0
    }

    pub(crate) fn state(&self) -> Ref<'_, TableState> {
        self.state.borrow()
    }

    /// For changes that need not be durable, or that a snapshot is about to make durable. A row may
    /// change this way only before the first commit, because patches refer to it.
    pub(crate) fn state_mut(&self) -> RefMut<'_, TableState> {
        self.state.borrow_mut()
    }

    /// Makes `changes` durable, all or none, and applies them. After an error they are not applied,
    /// but unless the disk was full, a crash before the next commit may leave them on disk.
    pub(crate) async fn commit(
        self: &Rc<Self>,
        changes: impl IntoIterator<Item = TableChange>,
    ) -> Result<(), DiskError> {
        let outcome = {
            let (queued, outcome) = &mut *self.queued.borrow_mut();
            queued.extend(changes);
            outcome.clone()
        };
        if !self.is_committing.replace(true) {
            self.start_committing();
        }
        outcome.done.notified().await;
        let result = outcome.result.get().expect("the commit has ended");
        result.as_ref().copied().map_err(DiskError::duplicate)
    }

    /// Commits on its own task, so that a cancelled caller does not interrupt it. If this were
    /// inlined, the task would be compiled once for each caller.
    #[inline(never)]
    fn start_committing(self: &Rc<Self>) {
        self.io.runtime.spawn(Box::pin(self.clone().commit_queued()));
    }

    async fn commit_queued(self: Rc<Self>) {
        loop {
            // Let the tasks that the last commit woke queue their next changes.
            self.io.runtime.busy_turn().await;
            let mut files = self.files.lock().await;
            let (changes, outcome) = self.queued.take();
            if Rc::strong_count(&outcome) == 1 && changes.is_empty() {
                return self.is_committing.set(false);
            }
            let result = self.append(&mut files, &changes).await;
            if result.is_ok() {
                self.mark_end(files.as_ref()).await;
                changes.into_iter().for_each(|change| self.state_mut().apply(change));
                self.claim_space();
            }
            outcome.result.get_or_init(|| result);
            outcome.done.notify_waiters();
        }
    }

    fn mark_end<'a>(&'a self, files: Option<&'a TableFiles>) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(end) = files.map(TableFiles::end) else { return };
            match end.write(&self.io, &self.directory, self.end_mark.take()).await {
                Ok(()) => self.end_mark.set(Some(end)),
                Err(error) => {
                    tracing::warn!(%error, "cannot mark the end of a table; the next commit will")
                }
            }
        })
    }

    async fn append(
        &self,
        files: &mut Option<TableFiles>,
        changes: &[TableChange],
    ) -> Result<(), DiskError> {
        let is_space_short = self.space.pressure() != Pressure::None;
        if files.as_ref().is_some_and(|files| files.is_snapshot_due(is_space_short))
            && let Err(error) = self.replace(files).await
        {
            match files.as_mut().filter(|_| error.is_full() || error.is_out_of_files()) {
                Some(files) => files.postpone_snapshot(),
                None => return Err(error),
            }
        }
        let patches = self.state().patches(changes);
        let commit = loop {
            let is_new = files.is_none();
            if is_new {
                self.replace_making_room(files).await?;
            }
            let open = files.as_mut().expect("the table has files");
            let entries =
                changes.iter().zip(&patches).map(|(it, patch)| it.as_entry(patch.as_deref()));
            let commit = open.encode(entries.collect(), false);
            match open.reserve(&self.io, commit.len(), is_space_short).await {
                Ok(()) => break commit,
                // Most of the files is obsolete commits, whose space a snapshot frees.
                Err(error) if error.is_full() && !is_new && self.room().await?.is_some() => {
                    *files = None;
                }
                Err(error) => return Err(error),
            }
        };
        let appended = files.as_mut().expect("the table has files").append(&self.io, &commit).await;
        files.take_if(|_| appended.is_err());
        appended
    }

    /// Writes the table again if a copy has been deleted or truncated. `earlier` may be outdated;
    /// it only saves holding up the commits for a listing.
    pub(crate) async fn restore_lost_copies(&self, earlier: &Listing) -> Result<(), DiskError> {
        let mut files = self.files.lock().await;
        let Some(end) = files.as_ref().map(TableFiles::end) else { return Ok(()) };
        let directory = &self.directory.path;
        let paths = self.directory.table_paths();
        let lacks = |listing: &Listing| paths.iter().any(|it| listing.lacks(it, end.position.0));
        if lacks(earlier) && lacks(&Listing::read(&self.io.disk, directory).await?) {
            tracing::error!(directory = %directory.display(),
                "a copy of the table was deleted or truncated; writing the table again");
            self.spare_copy.set(None);
            self.replace(&mut files).await?;
            self.end_mark.set(None);
            self.mark_end(files.as_ref()).await;
        }
        Ok(())
    }

    /// Writes the state to new files.
    pub(crate) async fn write_snapshot(&self) -> Result<(), DiskError> {
        let mut files = self.files.lock().await;
        self.replace_making_room(&mut files).await?;
        self.mark_end(files.as_ref()).await;
        Ok(())
    }

    /// Writes a snapshot. On a full disk it takes the space of one old copy, or no trim could ever
    /// be committed.
    fn replace_making_room<'a>(
        &'a self,
        files: &'a mut Option<TableFiles>,
    ) -> LocalBoxFuture<'a, Result<(), DiskError>> {
        Box::pin(async move {
            let error = match self.replace(files).await {
                Err(error) if error.is_full() => error,
                replaced => return replaced,
            };
            let Some(spare) = self.room().await? else { return Err(error) };
            self.sync_found().await?;
            self.spare_copy.set(None);
            self.io.remove(&spare).await?;
            // The file system frees the space only once the unlink is durable.
            self.io.sync_directory(&self.directory.path).await?;
            self.replace(files).await
        })
    }

    /// Returns the spare copy, if a snapshot fits in its space.
    async fn room(&self) -> Result<Option<PathBuf>, DiskError> {
        let Some(spare) = self.spare_copy.get() else { return Ok(None) };
        let path = self.directory.table_paths()[spare].clone();
        let length_bytes = match self.io.open(&path, OpenMode::Read).await {
            Err(error) if error.is_missing() => 0,
            file => file?.length().await?,
        };
        Ok((length_bytes >= TableFiles::needed_bytes(&self.state())).then_some(path))
    }

    fn replace<'a>(
        &'a self,
        files: &'a mut Option<TableFiles>,
    ) -> LocalBoxFuture<'a, Result<(), DiskError>> {
        Box::pin(async move {
            if !self.exists() {
                self.directory.create(&self.io).await?;
            }
            let old = self.version.get();
            let version = TableVersion { generation: old.generation + 1, ..old };
            let prepared =
                TableFiles::prepare(&self.io, &self.directory, version, &self.state).await?;
            self.version.set(version);
            self.spare_copy.set(None);
            *files = None;
            let installed = prepared.install(&self.io, &self.directory).await?;
            self.spare_copy.set(Some(1));
            self.directory.mark_used(&self.io).await?;
            *files = Some(installed);
            Ok(())
        })
    }

    /// Makes the files of an earlier incarnation durable, for want of space for a snapshot.
    pub(crate) async fn sync_found(&self) -> Result<(), DiskError> {
        for path in self.directory.table_paths() {
            match self.io.open(&path, OpenMode::Read).await {
                Err(error) if error.is_missing() => {}
                file => file?.sync().await?,
            }
        }
        self.io.sync_directory(&self.directory.path).await
    }

    /// Waits for the commit in progress, and closes the files.
    pub(crate) async fn close(&self) {
        self.files.lock().await.take();
    }
}
