//! A partition as it was found on disk, before it is opened: its checkpoint and its directory.

use std::path::{Path, PathBuf};

use palisade_engine_format::Checkpoint;
use palisade_engine_format::id::{PartitionId, PartitionName, SegmentId};
use palisade_engine_io::disk::{DirectoryEntry, Disk, DiskError, DiskOperation};

use super::error::{OpenLogError, failed};
use crate::log::recovery_report::Recovery;
use crate::log::row_writer::RowWriter;
use crate::parts::files::streams::{CHECKPOINT, partition_directory, unless_missing};
use crate::parts::segment::{is_recycled_name, segment_id_of_name, segment_path};
use crate::store::Store;

/// A row of the table, or a partition directory with a checkpoint or segments.
#[derive(Debug)]
pub struct FoundPartition {
    pub id: PartitionId,
    pub(super) directory: FoundDirectory,
    pub(super) checkpoint: Result<(RowWriter, Checkpoint), OpenLogError>,
    /// The checkpoint is a row of the table, and not a file that has yet to be imported.
    pub(super) has_row: bool,
    /// The report, if the partition was recovered together with the other packed ones.
    pub(super) recovery: Option<Recovery>,
}

impl FoundPartition {
    pub(super) fn in_directory(
        id: PartitionId,
        path: &Path,
        entries: Vec<DirectoryEntry>,
        checkpoint: Result<(RowWriter, Checkpoint), OpenLogError>,
    ) -> FoundPartition {
        let directory = FoundDirectory { path: path.to_owned(), entries, is_synced: false };
        FoundPartition { id, directory, checkpoint, has_row: false, recovery: None }
    }

    pub(super) fn unreadable(id: PartitionId, path: &Path, error: DiskError) -> FoundPartition {
        FoundPartition::in_directory(id, path, Vec::new(), Err(failed(path, error)))
    }

    /// The partition of a row, with what was found in its directory. It is offline if the two
    /// [conflict](Self::conflicts_with).
    pub(super) fn of_row(
        store: &Store,
        row: Checkpoint,
        found: Option<FoundPartition>,
    ) -> FoundPartition {
        let id = row.partition;
        let writer = RowWriter::of_row(&row);
        let Some(mut found) = found else {
            let path = partition_directory(&store.env.directory, &id);
            let directory = FoundDirectory { path, entries: Vec::new(), is_synced: true };
            return FoundPartition {
                id,
                directory,
                checkpoint: Ok((writer, row)),
                has_row: true,
                recovery: None,
            };
        };
        if !found.conflicts_with(&row) {
            return FoundPartition { checkpoint: Ok((writer, row)), has_row: true, ..found };
        }
        let text = "the shard's table has another state of this partition; move the file away";
        let path = found.path().join(CHECKPOINT);
        let source = std::io::Error::other(text);
        let conflict =
            failed(found.path(), DiskError::new(DiskOperation::Open, &path, None, source));
        found.checkpoint = Err(found.checkpoint.err().unwrap_or(conflict).of(name_of(&row)));
        found
    }

    /// Returns whether the directory is unreadable, or has a checkpoint file that `row` was not
    /// imported from. Someone has then put other files there, and opening would delete them.
    pub(super) fn conflicts_with(&self, row: &Checkpoint) -> bool {
        // The last write of a killed process may have landed after the import read the file.
        // Nothing was acknowledged on the strength of that write.
        let imported = row.sequence..=row.sequence.saturating_add(1);
        let is_imported = self.file_checkpoint().is_some_and(|it| imported.contains(&it.sequence));
        !self.directory.exists() || (self.has_checkpoint_file() && !is_imported)
    }

    pub(super) fn path(&self) -> &Path {
        &self.directory.path
    }

    /// The checkpoint that the partition will be opened from, if it is valid.
    pub(super) fn checkpoint_mut(&mut self) -> Option<&mut Checkpoint> {
        self.checkpoint.as_mut().ok().map(|(_, checkpoint)| checkpoint)
    }

    /// The checkpoint, if it is a row of the table.
    pub(crate) fn row(&self) -> Option<&Checkpoint> {
        let (_, checkpoint) = self.checkpoint.as_ref().ok()?;
        self.has_row.then_some(checkpoint)
    }

    /// Returns whether the partition has a row and no files.
    pub fn is_only_a_row(&self) -> bool {
        !self.directory.exists() && self.row().is_some_and(|row| !row.has_segment_files())
    }

    /// The checkpoint, if it is a file of this partition.
    pub(crate) fn file_checkpoint(&self) -> Option<&Checkpoint> {
        let (_, checkpoint) = self.checkpoint.as_ref().ok()?;
        (!self.has_row && checkpoint.partition == self.id).then_some(checkpoint)
    }

    pub(super) fn has_checkpoint_file(&self) -> bool {
        self.directory.entries.iter().any(|entry| entry.name == CHECKPOINT)
    }

    /// Returns whether the directory has a checkpoint file that the row has replaced.
    pub(crate) fn has_imported_file(&self) -> bool {
        self.row().is_some() && self.has_checkpoint_file()
    }

    /// Removes that file. Opening the partition fsyncs its directory before the row can change.
    pub(crate) async fn remove_imported_file(&self, store: &Store) -> Result<(), DiskError> {
        unless_missing(store.env.disk.remove(&self.path().join(CHECKPOINT)).await)
    }

    /// If the row names segment files and the directory has none, takes the partition offline and
    /// returns its loss generation.
    pub(super) fn check_missing(&mut self) -> Option<u64> {
        let row = self.row().filter(|row| !self.directory.exists() && row.has_segment_files())?;
        let loss_generation = row.loss_generation;
        let text = "the partition's files are missing; put them back, or delete the partition";
        let source = std::io::Error::new(std::io::ErrorKind::NotFound, text);
        self.take_offline(DiskError::new(DiskOperation::Open, self.path(), None, source));
        Some(loss_generation)
    }

    /// Records that the table has the checkpoint of this partition's file, if that is valid.
    pub(crate) fn note_imported(&mut self) {
        self.has_row |= self.file_checkpoint().is_some();
    }

    pub(super) fn note_recovered(&mut self, recovery: Recovery) {
        self.recovery = Some(recovery);
    }

    pub(super) fn take_offline(&mut self, error: DiskError) {
        if let Ok((_, checkpoint)) = &self.checkpoint {
            self.checkpoint = Err(failed(self.path(), error).of(name_of(checkpoint)));
        }
    }
}

pub(super) fn name_of(checkpoint: &Checkpoint) -> PartitionName {
    PartitionName { stream: checkpoint.stream_name.clone(), index: checkpoint.partition.index }
}

#[derive(Debug)]
pub(super) struct FoundDirectory {
    pub(super) path: PathBuf,
    /// Empty if the partition has no directory, or it cannot be listed.
    pub(super) entries: Vec<DirectoryEntry>,
    /// Whether the directory has been fsynced. A killed process may have left it dirty.
    pub(super) is_synced: bool,
}

impl FoundDirectory {
    pub(super) fn exists(&self) -> bool {
        !self.entries.is_empty()
    }

    /// Fsyncs the directory, so that a power cut brings no removed file back.
    pub(super) async fn sync(&self, store: &Store) -> Result<(), DiskError> {
        if self.is_synced {
            return Ok(());
        }
        let sync = async || store.env.disk.sync_directory(&self.path).await;
        store.env.with_file_descriptor(sync).await
    }

    /// Deletes the files in the recycling pool, because the previous incarnation may still have
    /// writes in flight to them.
    pub(super) async fn remove_recycled(&self, store: &Store) -> Result<(), DiskError> {
        for entry in self.entries.iter().filter(|entry| is_recycled_name(&entry.name)) {
            match store.cleaner.remove(self.path.join(&entry.name)).await {
                Err(error) if !error.is_missing() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// The segments that the checkpoint does not name: they were dropped, but their files were not
    /// deleted.
    pub(super) fn unnamed(&self, checkpoint: &Checkpoint) -> Vec<SegmentId> {
        let segments = self.entries.iter().filter_map(|entry| segment_id_of_name(&entry.name));
        segments.filter(|segment| !checkpoint.names(*segment)).collect()
    }

    /// Returns whether the active segment's file still covers its durable end. Something else may
    /// have truncated it since the clean close.
    pub(super) fn is_whole(&self, checkpoint: &Checkpoint) -> Result<bool, DiskError> {
        let Some(active) = checkpoint.active.filter(|it| !it.is_packed()) else { return Ok(true) };
        let path = segment_path(&self.path, active.segment);
        let file = self.entries.iter().find(|entry| path.ends_with(&entry.name));
        let missing = || std::io::ErrorKind::NotFound.into();
        let file =
            file.ok_or_else(|| DiskError::new(DiskOperation::Open, &path, None, missing()))?;
        Ok(file.length_bytes >= active.durable.position.0)
    }
}
