//! Lists the contents of a data directory from its identity, checkpoint files and tables alone.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use palisade_engine_format::id::{BLOCK_BYTES, PartitionId, PartitionName, Position};
use palisade_engine_format::{
    BelievedCheckpoint, DirectoryMode, IDENTITY, Identity, SlotsError, believe_slots,
};
use palisade_engine_io::AnyDisk;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, DiskOperation, OpenMode};
use palisade_engine_io::runtime::Runtime;
use palisade_engine_store::{CHECKPOINT, FileIo, list_streams};

use super::tables::Tables;
use super::task::{OfflineError, Task};

/// The contents of a data directory, according to its checkpoints.
#[derive(Debug)]
pub struct DirectoryContents {
    /// The cluster, node and storage id that the directory belongs to.
    pub identity: Identity,
    /// The partitions, sorted by name. Those with an unreadable checkpoint come last.
    pub partitions: Vec<PartitionContents>,
}

impl DirectoryContents {
    /// Returns the id of the partition with this name, or with this id written as a name.
    /// `directory` is the path for error messages.
    ///
    /// # Errors
    ///
    /// [`OfflineError::UnknownPartition`], [`OfflineError::AmbiguousName`], or
    /// [`OfflineError::Checkpoint`] if the partition may be in an unreadable table.
    #[expect(clippy::missing_panics_doc, reason = "only a readable checkpoint is found")]
    pub fn id_of(
        &self,
        directory: &Path,
        name: &PartitionName,
    ) -> Result<PartitionId, OfflineError> {
        let found = find(self, directory, name)?.checkpoint.as_ref();
        Ok(found.expect("a partition with a name has a checkpoint").checkpoint.partition)
    }
}

/// One partition in a data directory.
#[derive(Debug)]
pub struct PartitionContents {
    /// The partition's directory. A partition without segment files may have none.
    pub path: PathBuf,
    /// The decoded checkpoint, or why it is unreadable. The field is hidden because it exposes the
    /// on-disk format.
    #[doc(hidden)]
    pub checkpoint: Result<BelievedCheckpoint, CheckpointError>,
}

/// An error from reading a partition's checkpoint.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckpointError {
    /// Neither slot of the checkpoint is valid.
    #[error(transparent)]
    Slots(#[from] SlotsError),
    /// The table of a whole shard is unreadable. The entry stands for all its partitions, and its
    /// path is the table's.
    #[error("{reason}")]
    Table {
        /// The error message.
        reason: String,
    },
    /// A disk operation failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl PartitionContents {
    /// Returns the partition's name, if its checkpoint is readable.
    #[must_use]
    pub fn name(&self) -> Option<PartitionName> {
        let checkpoint = &self.checkpoint.as_ref().ok()?.checkpoint;
        Some(PartitionName {
            stream: checkpoint.stream_name.clone(),
            index: checkpoint.partition.index,
        })
    }

    /// Returns the error of an entry that stands for an unreadable table.
    fn table_error(&self) -> Option<OfflineError> {
        let Err(CheckpointError::Table { reason }) = &self.checkpoint else { return None };
        Some(OfflineError::Checkpoint { path: self.path.clone(), reason: reason.clone() })
    }

    /// Returns the path of the checkpoint file. A partition with a row in a table has none.
    #[must_use]
    pub fn checkpoint_path(&self) -> PathBuf {
        match self.checkpoint {
            Err(CheckpointError::Table { .. }) => self.path.clone(),
            _ => self.path.join(CHECKPOINT),
        }
    }
}

pub(super) struct Inspect;

impl Task for Inspect {
    type Output = DirectoryContents;

    async fn run(
        self,
        disk: AnyDisk,
        runtime: Rc<dyn Runtime>,
        directory: &Path,
    ) -> Result<DirectoryContents, OfflineError> {
        Ok(contents_of(&disk, &runtime, directory).await?.0)
    }
}

pub(super) async fn contents_of(
    disk: &AnyDisk,
    runtime: &Rc<dyn Runtime>,
    directory: &Path,
) -> Result<(DirectoryContents, Tables), OfflineError> {
    let path = directory.join(IDENTITY);
    let identity = read_file(disk, &path).await?;
    let has_tables = Identity::announces_shared(&identity);
    let identity =
        Identity::decode(&identity).map_err(|source| OfflineError::Identity { path, source })?;
    let layout = list_streams(disk, directory).await?.unwrap_or_default();
    let (tables, mut partitions) =
        Tables::load(FileIo::new(disk, runtime, None), directory, has_tables).await?;
    let lacks_table = partitions.iter().any(|it| it.table_error().is_some());
    let directories = layout.streams.into_iter().flat_map(|stream| stream.partitions);
    for found in directories.filter(|found| !tables.has_row(&found.id)) {
        let checkpoint = match read_file(disk, &found.path.join(CHECKPOINT)).await {
            Ok(slots) => believe_slots(&slots).map_err(CheckpointError::from),
            Err(error) if error.is_missing() && tables.deleted.contains(&found.path) => continue,
            // Its row is probably in that table, and its files are intact.
            Err(error) if error.is_missing() && lacks_table => continue,
            Err(error) if error.is_missing() && !found.is_link => {
                believe_slots(&[]).map_err(Into::into)
            }
            Err(error) => Err(error.into()),
        };
        partitions.push(PartitionContents { path: found.path, checkpoint });
    }
    for error in layout.broken_links {
        partitions
            .push(PartitionContents { path: error.path.clone(), checkpoint: Err(error.into()) });
    }
    partitions.sort_by_cached_key(|it| (it.name().is_none(), it.name(), it.path.clone()));
    Ok((DirectoryContents { identity, partitions }, tables))
}

/// Finds a partition by its name, or by its id written as a name.
///
/// A cluster node can hold several partitions with one name after a stream was deleted and created
/// again; the one with the highest promise is returned. In a standalone directory an ambiguous name
/// is an error.
pub(super) fn find<'a>(
    contents: &'a DirectoryContents,
    directory: &Path,
    name: &PartitionName,
) -> Result<&'a PartitionContents, OfflineError> {
    let duplicates_of = duplicates_of(contents, name);
    if !duplicates_of.is_empty() {
        return Err(OfflineError::AmbiguousName { name: name.clone(), paths: duplicates_of });
    }
    let promise_of = |partition: &&PartitionContents| {
        let checkpoint = &partition.checkpoint.as_ref().ok()?.checkpoint;
        let is_meant = partition.name().as_ref() == Some(name)
            || checkpoint.partition.to_string() == name.to_string();
        is_meant.then_some(checkpoint.promise)
    };
    let found = contents.partitions.iter().filter(|partition| promise_of(partition).is_some());
    found.max_by_key(promise_of).ok_or_else(|| {
        let unknown =
            || OfflineError::UnknownPartition { path: directory.to_owned(), name: name.clone() };
        contents.partitions.iter().find_map(PartitionContents::table_error).unwrap_or_else(unknown)
    })
}

/// Returns the directories of the partitions that share `name` in a standalone directory. The list
/// is empty if the name is unambiguous.
pub(super) fn duplicates_of(contents: &DirectoryContents, name: &PartitionName) -> Vec<PathBuf> {
    let partitions = &contents.partitions;
    let first = partitions.partition_point(|it| it.name().is_some_and(|other| other < *name));
    let named = partitions[first..].iter().take_while(|it| it.name().as_ref() == Some(name));
    let paths: Vec<_> = named.map(|partition| partition.path.clone()).collect();
    let is_refused = contents.identity.mode == DirectoryMode::Standalone && paths.len() > 1;
    if is_refused { paths } else { Vec::new() }
}

/// Reads a whole small file, in chunks that fit the arena.
async fn read_file(disk: &AnyDisk, path: &Path) -> Result<Vec<u8>, DiskError> {
    const CHUNK_BYTES: usize = 1 << 20;
    let file = disk.open(path, OpenMode::Read).await?;
    let mut bytes = Vec::new();
    loop {
        let buffer = disk.arena().allocate(CHUNK_BYTES).ok_or_else(|| DiskError {
            operation: DiskOperation::Read,
            path: path.to_owned(),
            position: None,
            source: std::io::ErrorKind::OutOfMemory.into(),
        })?;
        let chunk = file.read(buffer, Position(bytes.len() as u64)).await?;
        bytes.extend_from_slice(chunk.as_slice());
        if chunk.len() < CHUNK_BYTES || !bytes.len().is_multiple_of(BLOCK_BYTES) {
            return Ok(bytes);
        }
    }
}
