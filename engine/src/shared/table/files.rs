//! The two open files of one generation of a table.

use std::cell::RefCell;

use futures_util::future::join;

use super::state::TableState;
use crate::format::table::{Commit, TableEntry, TableVersion};
use crate::id::Position;
use crate::io::disk::{Disk, DiskError, DiskFile, OpenMode};
use crate::shared::{FileIo, ShardDirectory};

/// The zeros after the last commit. Commits overwrite them, so that trims and deletions still work
/// on a full disk.
const SLACK_BYTES: usize = 256 << 10;

/// The most rows in one commit of a snapshot.
const SNAPSHOT_ROWS_MAX: usize = 1024;

/// A new snapshot is due when the later commits are twice the size of the last one, plus this.
const GROWTH_BYTES_MIN: u64 = 1 << 20;

pub(super) struct TableFiles<D: Disk> {
    files: [D::File; 2],
    version: TableVersion,
    end: Position,
    /// The end of the blocks that both files have.
    allocated_end: Position,
    snapshot_due_at: Position,
}

impl<D: Disk> TableFiles<D> {
    /// Writes and syncs a snapshot under temporary names. `state` must not change meanwhile.
    pub(super) async fn prepare(
        io: &FileIo<D>,
        directory: &ShardDirectory,
        version: TableVersion,
        state: &RefCell<TableState>,
    ) -> Result<TableFiles<D>, DiskError> {
        let paths = directory.table_paths().map(|path| path.with_extension("new"));
        let write = async || {
            let create = async |path| {
                io.remove(path).await?;
                io.open(path, OpenMode::CreateNew).await
            };
            let files = [create(&paths[0]).await?, create(&paths[1]).await?];
            let (end, allocated_end, snapshot_due_at) = Default::default();
            let mut table = TableFiles { files, version, end, allocated_end, snapshot_due_at };
            table.write_snapshot(io, state).await?;
            table.reserve(io, 0).await?;
            table.sync().await?;
            Ok(table)
        };
        let prepared = io.disk.failed_syncs().repeat_if_any_fails(&paths[0], write).await;
        for path in paths.iter().filter(|_| prepared.is_err()) {
            if let Err(error) = io.remove(path).await {
                tracing::warn!(%error, "cannot delete an unfinished copy of a table");
            }
        }
        prepared
    }

    async fn write_snapshot(
        &mut self,
        io: &FileIo<D>,
        state: &RefCell<TableState>,
    ) -> Result<(), DiskError> {
        let mut after = None;
        while self.end == Position::ZERO || after.is_some() {
            let commit = {
                let state = state.borrow();
                let (entries, last) = state.snapshot_part(after, SNAPSHOT_ROWS_MAX);
                after = last;
                self.encode(entries, after.is_some())
            };
            self.write(io, self.end, &commit).await?;
            self.end = self.end.plus(commit.len() as u64);
        }
        self.allocated_end = self.end;
        self.snapshot_due_at = Position(3 * self.end.0 + GROWTH_BYTES_MIN);
        Ok(())
    }

    /// Makes the prepared files the table. After an error, either generation may be current.
    pub(super) async fn install(
        mut self,
        io: &FileIo<D>,
        directory: &ShardDirectory,
    ) -> Result<TableFiles<D>, DiskError> {
        for (file, path) in self.files.iter_mut().zip(directory.table_paths()) {
            io.disk.rename(file.path(), &path).await?;
            // Errors report the path that a file was opened with.
            *file = io.open(&path, OpenMode::Write).await?;
        }
        io.sync_directory(&directory.path).await?;
        Ok(self)
    }

    pub(super) fn is_snapshot_due(&self) -> bool {
        self.end >= self.snapshot_due_at
    }

    /// Continues with these files for a while, because a snapshot could not be written.
    pub(super) fn postpone_snapshot(&mut self) {
        self.snapshot_due_at = self.end.plus(GROWTH_BYTES_MIN);
    }

    /// Encodes the next commit.
    pub(super) fn encode(&self, entries: Vec<TableEntry<'_>>, is_partial: bool) -> Vec<u8> {
        Commit { version: self.version, position: self.end, is_partial, entries }.encode()
    }

    /// Ensures that the files have the blocks for a commit of `bytes`. An error leaves the table
    /// unchanged.
    pub(super) async fn reserve(&mut self, io: &FileIo<D>, bytes: usize) -> Result<(), DiskError> {
        let needed_end = self.end.plus(bytes as u64);
        while needed_end.plus(SLACK_BYTES as u64 / 2) > self.allocated_end {
            match self.write(io, self.allocated_end, &vec![0; SLACK_BYTES]).await {
                Ok(()) => self.allocated_end = self.allocated_end.plus(SLACK_BYTES as u64),
                Err(error) if error.is_full() && needed_end <= self.allocated_end => break,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Durably appends an encoded commit. After an error it may or may not count, and the files
    /// must not be used again.
    pub(super) async fn append(&mut self, io: &FileIo<D>, commit: &[u8]) -> Result<(), DiskError> {
        let write = async || {
            self.write(io, self.end, commit).await?;
            self.sync().await
        };
        io.disk.failed_syncs().repeat_if_any_fails(self.files[0].path(), write).await?;
        self.end = self.end.plus(commit.len() as u64);
        Ok(())
    }

    async fn write(&self, io: &FileIo<D>, at: Position, bytes: &[u8]) -> Result<(), DiskError> {
        let [one, other] = &self.files;
        let (one, other) = join(io.write(one, at, bytes), io.write(other, at, bytes)).await;
        one.and(other)
    }

    async fn sync(&self) -> Result<(), DiskError> {
        let (one, other) = join(self.files[0].sync(), self.files[1].sync()).await;
        one.and(other)
    }
}
