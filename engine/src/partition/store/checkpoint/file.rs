//! Where a partition's checkpoint is stored: in a row of the shard's table, or in a file with two
//! slots that hold the same state. When the state outgrows a slot, a larger file replaces it.

use std::path::{Path, PathBuf};

use crate::format::{
    Checkpoint, FormatError, PlacedSlot, SlotWrite, SlotsError, believe_slots, place_checkpoint,
};
use crate::id::{Offset, PartitionName, Position};
use crate::io::disk::{Disk, DiskError, DiskFile, OpenMode, WriteMode};
use crate::journal::ReplayError;
use crate::partition::api::open_report::{SetAside, SetAsideReason};
use crate::partition::context::ShardContext;
use crate::partition::store::layout::partition_directory;
use crate::resources::ShardMember;
use crate::shared::{Row, SharedError, TableChange};

/// The name of the checkpoint file.
pub(crate) const CHECKPOINT: &str = "checkpoint";

/// The size of one write when a file is replaced.
const CHUNK_BYTES: usize = 64 << 10;

/// Why a partition could not be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum OpenLogError {
    /// The partition stays offline and its files are left untouched. The rest of the engine opens.
    #[error("{}: the partition is offline", .0.path.display())]
    SetAside(SetAside),
    /// A newer release wrote the checkpoint. The engine does not open.
    #[error("{}: {source}", path.display())]
    Newer { path: PathBuf, source: FormatError },
    /// A newer release wrote to the segments or the journal. The engine does not open.
    #[error("{}: {source}", path.display())]
    NewerData { path: PathBuf, source: FormatError },
    /// A promise batch is unreadable, so promises may be lost. The engine does not open.
    #[error("{}: {source}", path.display())]
    Promises { path: PathBuf, source: FormatError },
    /// A replica list is unreadable, so a missing replica could go unnoticed. The engine does not
    /// open.
    #[error("{}: {source}", path.display())]
    ReplicaList { path: PathBuf, source: FormatError },
    /// A table is unreadable, or a pack that must be copied. The engine does not open.
    #[error("{}: {source}", path.display())]
    Shared { path: PathBuf, source: FormatError },
    /// An I/O error that affects all partitions. The engine does not open.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl From<ReplayError> for OpenLogError {
    fn from(error: ReplayError) -> OpenLogError {
        match error {
            ReplayError::Disk(error) => OpenLogError::Disk(error),
            ReplayError::Newer { path, source } => OpenLogError::NewerData { path, source },
        }
    }
}

impl From<SharedError> for OpenLogError {
    fn from(error: SharedError) -> OpenLogError {
        match error {
            SharedError::Disk(error) => OpenLogError::Disk(error),
            SharedError::Invalid { path, source, .. } => OpenLogError::Shared { path, source },
        }
    }
}

impl OpenLogError {
    pub(crate) fn set_aside(path: &Path, reason: SetAsideReason) -> OpenLogError {
        OpenLogError::SetAside(SetAside { path: path.to_owned(), partition: None, reason })
    }

    /// Adds the partition's name to the error.
    pub(crate) fn of(self, name: PartitionName) -> OpenLogError {
        match self {
            OpenLogError::SetAside(set_aside) => {
                OpenLogError::SetAside(SetAside { partition: Some(name), ..set_aside })
            }
            error => error,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// A file of this size. With 0, the next checkpoint goes to a new file.
    File(u64),
    Table,
    /// The row was deleted or belongs to a reopened log, and must not be written again.
    Retired,
}

/// Writes one partition's checkpoints and tracks their sequence number.
#[derive(Debug)]
pub(crate) struct CheckpointStore {
    /// The sequence number of the last checkpoint written.
    sequence: u64,
    /// The committed offset in that checkpoint.
    committed: Offset,
    place: Place,
}

impl CheckpointStore {
    /// Creates the store of a partition that has no checkpoint yet.
    pub(crate) fn new(is_in_table: bool) -> CheckpointStore {
        let place = if is_in_table { Place::Table } else { Place::File(0) };
        CheckpointStore { sequence: 0, committed: Offset::ZERO, place }
    }

    /// Creates the store of a partition that has `row` in the table.
    pub(crate) fn of_row(row: &Checkpoint) -> CheckpointStore {
        CheckpointStore { sequence: row.sequence, committed: row.committed, place: Place::Table }
    }

    pub(crate) fn is_in_table(&self) -> bool {
        !matches!(self.place, Place::File(_))
    }

    /// Makes all further writes of a row do nothing.
    pub(crate) fn retire(&mut self) {
        if self.place == Place::Table {
            self.place = Place::Retired;
        }
    }

    /// Reads the newest valid checkpoint. It may not be durable: fsync the file before acting on
    /// it.
    pub(crate) async fn load<D: Disk, L: ShardMember>(
        context: &ShardContext<D, L>,
        directory: &Path,
    ) -> Result<(CheckpointStore, Checkpoint), OpenLogError> {
        let content = context.disk.read_file(&directory.join(CHECKPOINT)).await;
        CheckpointStore::decode_newest(directory, content)
    }

    /// Decodes the newest valid checkpoint from the file's content.
    pub(crate) fn decode_newest(
        directory: &Path,
        content: Result<Vec<u8>, DiskError>,
    ) -> Result<(CheckpointStore, Checkpoint), OpenLogError> {
        let path = directory.join(CHECKPOINT);
        let bytes = content.map_err(|error| failed(directory, error))?;
        match believe_slots(&bytes) {
            Ok(believed) => {
                if let Some(damaged) = believed.damaged {
                    tracing::warn!(path = %path.display(), %damaged,
                        "one slot of the checkpoint is torn or damaged; using the other one");
                }
                let store = CheckpointStore {
                    sequence: believed.checkpoint.sequence,
                    committed: believed.checkpoint.committed,
                    // An incarnation's first checkpoint goes to a new file. A killed process may
                    // still have a write in flight to this file, and the file's name may not be
                    // durable.
                    place: Place::File(0),
                };
                Ok((store, believed.checkpoint))
            }
            Err(SlotsError::Newer { newer }) => Err(OpenLogError::Newer { path, source: newer }),
            Err(error) => {
                Err(OpenLogError::set_aside(directory, SetAsideReason::BadCheckpoint(error)))
            }
        }
    }

    /// The sequence number of the next checkpoint.
    pub(crate) fn next_sequence(&self) -> u64 {
        self.sequence + 1
    }

    /// The committed offset that a restart would start with.
    pub(crate) fn committed(&self) -> Offset {
        self.committed
    }

    /// Makes the next checkpoint go to a new file, even if it fits in the current one.
    pub(crate) fn start_new_file(&mut self) {
        if let Place::File(file_bytes) = &mut self.place {
            *file_bytes = 0;
        }
    }

    /// Durably writes a checkpoint twice, so that later damage in one place cannot expose an older
    /// state. After an error, either the old or the new checkpoint may be on disk.
    pub(crate) async fn write<D: Disk, L: ShardMember>(
        &mut self,
        context: &ShardContext<D, L>,
        checkpoint: &Checkpoint,
    ) -> Result<(), DiskError> {
        assert!(checkpoint.sequence == self.next_sequence());
        match self.place {
            Place::Retired => return Ok(()),
            Place::Table => {
                let row = TableChange::Row(checkpoint.partition, Row::of(checkpoint));
                self.sequence += 1;
                context.store.shared.table.commit([row]).await?;
            }
            // Boxed, or the future of each of thousands of rows would include this one's size.
            Place::File(bytes) => Box::pin(self.write_file(context, checkpoint, bytes)).await?,
        }
        self.committed = checkpoint.committed;
        context.counters.checkpoints.add(1);
        Ok(())
    }

    async fn write_file<D: Disk, L: ShardMember>(
        &mut self,
        context: &ShardContext<D, L>,
        checkpoint: &Checkpoint,
        file_bytes: u64,
    ) -> Result<(), DiskError> {
        let path = partition_directory(&context.directory, &checkpoint.partition).join(CHECKPOINT);
        match place_checkpoint(checkpoint, file_bytes) {
            SlotWrite::InPlace { slots } => {
                let open = async || context.disk.open(&path, OpenMode::Write).await;
                let file = context.with_file_descriptor(open).await?;
                for PlacedSlot { position, bytes } in slots {
                    let mut extent = context.memory.allocate_waiting(bytes.len()).await;
                    extent.as_mut_slice().copy_from_slice(&bytes);
                    file.write(extent.freeze(), position, WriteMode::Durable).await?;
                    self.sequence += 1;
                }
            }
            SlotWrite::NewFile { bytes } => {
                // The rename may take effect even if the write reports an error, so the next
                // checkpoint needs a higher sequence number.
                self.sequence += 2;
                self.start_new_file();
                replace_file(context, &path, &bytes).await?;
                self.place = Place::File(bytes.len() as u64);
            }
        }
        Ok(())
    }
}

async fn write_chunks<D: Disk, L: ShardMember>(
    context: &ShardContext<D, L>,
    file: &D::File,
    bytes: &[u8],
) -> Result<(), DiskError> {
    let mut position = Position::ZERO;
    for chunk in bytes.chunks(CHUNK_BYTES) {
        let mut extent = context.memory.allocate_waiting(chunk.len()).await;
        extent.as_mut_slice().copy_from_slice(chunk);
        file.write(extent.freeze(), position, WriteMode::Written).await?;
        position = position.plus(chunk.len() as u64);
    }
    Ok(())
}

/// Atomically and durably replaces a file: writes a `.new` file, fsyncs it, renames it and fsyncs
/// the directory.
pub(crate) async fn replace_file<D: Disk, L: ShardMember>(
    context: &ShardContext<D, L>,
    path: &Path,
    bytes: &[u8],
) -> Result<(), DiskError> {
    let aside = path.with_extension("new");
    let disk = &context.disk;
    match disk.remove(&aside).await {
        Err(error) if !error.is_missing() => return Err(error),
        _ => {}
    }
    let open = async || disk.open(&aside, OpenMode::CreateNew).await;
    let file = context.with_file_descriptor(open).await?;
    let write = async || {
        write_chunks(context, &file, bytes).await?;
        context.store.syncs.sync_file(&file).await
    };
    disk.failed_syncs().repeat_if_any_fails(&aside, write).await?;
    // Frees a descriptor for the directory fsync.
    drop(file);
    disk.rename(&aside, path).await?;
    let directory = path.parent().expect("a file has a parent directory");
    let sync = async || disk.sync_directory(directory).await;
    context.store.syncs.sync_new(path, async || context.with_file_descriptor(sync).await).await
}

/// Converts an I/O error on one partition: that partition goes offline and the others open. A lack
/// of file descriptors fails the whole open.
pub(crate) fn failed(directory: &Path, error: DiskError) -> OpenLogError {
    if error.is_out_of_files() {
        return OpenLogError::Disk(error);
    }
    OpenLogError::set_aside(directory, SetAsideReason::Disk(std::sync::Arc::new(error)))
}
