//! The two open files of one generation of a table.

use std::cell::RefCell;

use futures_util::future::join;
use palisade_engine_format::id::{BLOCK_BYTES, Position};
use palisade_engine_format::table::{Commit, TableEntry, TableVersion};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode};

use super::end_mark::EndMark;
use super::state::TableState;
use crate::parts::files::file_io::FileIo;
use crate::parts::files::layout::ShardDirectory;

/// The step in which the files are extended with zeros, of which at least half a step is kept.
/// Commits overwrite them, so that trims and deletions still work on a full disk.
const SLACK_BYTES: u64 = 256 << 10;

/// The steps in which the zeros grow on a nearly full disk.
const SMALL_STEP_BYTES: u64 = 16 << 10;

/// The most rows in one commit of a snapshot.
const SNAPSHOT_ROWS_MAX: usize = 1024;

/// A new snapshot is due when the later commits are twice the size of the last one, plus this.
const GROWTH_BYTES_MIN: u64 = 1 << 20;

/// On a nearly full disk, obsolete commits keep space from appends. A snapshot is then due when they
/// are half the size of the last one, plus this.
const SMALL_GROWTH_BYTES_MIN: u64 = SLACK_BYTES;

pub(super) struct TableFiles {
    files: [AnyFile; 2],
    version: TableVersion,
    end: Position,
    /// The end of the blocks that both files have.
    allocated_end: Position,
    snapshot_bytes: u64,
    /// No snapshot is due before this end, because one has failed.
    postponed_until: Position,
}

impl TableFiles {
    /// Writes and syncs a snapshot under temporary names. `state` must not change meanwhile.
    pub(super) async fn prepare(
        io: &FileIo,
        directory: &ShardDirectory,
        version: TableVersion,
        state: &RefCell<TableState>,
    ) -> Result<TableFiles, DiskError> {
        let paths = directory.table_paths().map(|path| path.with_extension("new"));
        let write = async || {
            let create = async |path| {
                io.remove(path).await?;
                io.open(path, OpenMode::CreateNew).await
            };
            let files = [create(&paths[0]).await?, create(&paths[1]).await?];
            let (end, allocated_end, snapshot_bytes, postponed_until) = Default::default();
            let mut table =
                TableFiles { files, version, end, allocated_end, snapshot_bytes, postponed_until };
            table.write_snapshot(io, state).await?;
            table.reserve(io, 0, false).await?;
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
        io: &FileIo,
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
        self.snapshot_bytes = self.end.0;
        Ok(())
    }

    /// Makes the prepared files the table. After an error, either generation may be current.
    pub(super) async fn install(
        mut self,
        io: &FileIo,
        directory: &ShardDirectory,
    ) -> Result<TableFiles, DiskError> {
        let failures = io.disk.failed_syncs().count();
        for (file, path) in self.files.iter_mut().zip(directory.table_paths()) {
            io.disk.rename(file.path(), &path).await?;
            // Errors report the path that a file was opened with.
            *file = io.open(&path, OpenMode::Write).await?;
        }
        io.sync_directory(&directory.path).await?;
        io.disk.failed_syncs().check_names_since(failures, &directory.path).await?;
        Ok(self)
    }

    /// The disk space with which `prepare` is sure to succeed.
    pub(super) fn needed_bytes(state: &TableState) -> u64 {
        let commits = state.row_count() / SNAPSHOT_ROWS_MAX + 1;
        2 * ((state.snapshot_bytes_max() + 2 * commits * BLOCK_BYTES) as u64 + SMALL_STEP_BYTES)
    }

    pub(super) fn end(&self) -> EndMark {
        EndMark { generation: self.version.generation, position: self.end }
    }

    pub(super) fn is_snapshot_due(&self, is_space_short: bool) -> bool {
        let due_bytes = if is_space_short {
            self.snapshot_bytes / 2 * 3 + SMALL_GROWTH_BYTES_MIN
        } else {
            self.snapshot_bytes * 3 + GROWTH_BYTES_MIN
        };
        self.end >= Position(due_bytes).max(self.postponed_until)
    }

    /// Continues with these files for a while, because a snapshot could not be written.
    pub(super) fn postpone_snapshot(&mut self) {
        self.postponed_until = self.end.plus(SLACK_BYTES);
    }

    /// Encodes the next commit.
    pub(super) fn encode(&self, entries: Vec<TableEntry<'_>>, is_partial: bool) -> Vec<u8> {
        Commit { version: self.version, position: self.end, is_partial, entries }.encode()
    }

    /// Ensures that the files have the blocks for a commit of `bytes`. An error leaves the table
    /// unchanged. When space is short, a whole step could take what a rewrite of a pack needs.
    pub(super) async fn reserve(
        &mut self,
        io: &FileIo,
        bytes: usize,
        is_space_short: bool,
    ) -> Result<(), DiskError> {
        let needed_end = self.end.plus(bytes as u64);
        let mut step_bytes = if is_space_short {
            (bytes as u64).next_power_of_two().clamp(SMALL_STEP_BYTES, SLACK_BYTES)
        } else {
            SLACK_BYTES
        };
        while needed_end.plus(SLACK_BYTES / 2) > self.allocated_end {
            // Whole steps, so that a restart on a full disk takes no more space than it frees.
            let end = Position((self.allocated_end.0 + 1).next_multiple_of(step_bytes));
            let zeros = vec![0; usize::try_from(end.0 - self.allocated_end.0).expect("one step")];
            match self.write(io, self.allocated_end, &zeros).await {
                Ok(()) => self.allocated_end = end,
                Err(error) if error.is_full() && step_bytes > SMALL_STEP_BYTES => {
                    // One copy may have taken the space that both need.
                    self.truncate(self.allocated_end).await?;
                    step_bytes = SMALL_STEP_BYTES;
                }
                Err(error) if error.is_full() && needed_end <= self.allocated_end => break,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Durably appends an encoded commit. After an error the files must not be used again. The
    /// commit may then count or not, except that it never counts after a lack of space.
    pub(super) async fn append(&mut self, io: &FileIo, commit: &[u8]) -> Result<(), DiskError> {
        let write = async || {
            self.write(io, self.end, commit).await?;
            self.sync().await
        };
        match io.disk.failed_syncs().repeat_if_any_fails(self.files[0].path(), write).await {
            Ok(()) => self.end = self.end.plus(commit.len() as u64),
            // The partitions go on after this error, so a refused truncation must stay refused.
            Err(error) if error.is_full() => return self.roll_back().await.and(Err(error)),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Durably removes whatever follows the last commit. Its error is never a lack of space.
    async fn roll_back(&self) -> Result<(), DiskError> {
        self.truncate(self.end).await.and(self.sync().await).map_err(|error| {
            let text = format!("cannot take back a failed commit: {}", error.source);
            DiskError { source: std::io::Error::other(text), ..error }
        })
    }

    async fn truncate(&self, end: Position) -> Result<(), DiskError> {
        self.files[0].set_length(end.0).await?;
        self.files[1].set_length(end.0).await
    }

    async fn write(&self, io: &FileIo, at: Position, bytes: &[u8]) -> Result<(), DiskError> {
        let [one, other] = &self.files;
        let (one, other) = join(io.write(one, at, bytes), io.write(other, at, bytes)).await;
        one.and(other)
    }

    async fn sync(&self) -> Result<(), DiskError> {
        let (one, other) = join(self.files[0].sync(), self.files[1].sync()).await;
        one.and(other)
    }
}
