//! The file of a partition's checkpoints: two slots that carry the same state, replaced by a larger file when full.

use std::path::{Path, PathBuf};

use crate::format::{
    Checkpoint, FormatError, PlacedSlot, SlotWrite, SlotsError, believe_slots, place_checkpoint,
};
use crate::id::{Offset, PartitionName, Position};
use crate::io::disk::{Disk, DiskError, DiskFile, OpenMode, WriteMode};
use crate::journal::ReplayError;
use crate::partition::api::open_report::{SetAside, SetAsideReason};
use crate::partition::context::ShardContext;
use crate::resources::ShardMember;

/// The name of the checkpoint's file.
pub(crate) const CHECKPOINT: &str = "checkpoint";

/// What one read or write of a checkpoint file moves.
const PIECE_BYTES: usize = 64 << 10;

/// Why a partition was not opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum OpenLogError {
    /// It is left as it is, and the rest of the engine opens.
    #[error("{}: set aside", .0.path.display())]
    SetAside(SetAside),
    /// A newer release wrote it: the engine does not open.
    #[error("{}: {source}", path.display())]
    Newer { path: PathBuf, source: FormatError },
    /// A newer release wrote into its segments: the engine does not open.
    #[error("{}: {source}", path.display())]
    NewerData { path: PathBuf, source: FormatError },
    /// What partitions have promised is unknown: the engine does not open.
    #[error("{}: {source}", path.display())]
    Promises { path: PathBuf, source: FormatError },
    /// Which copies this storage had is unknown: the engine does not open.
    #[error("{}: {source}", path.display())]
    Copies { path: PathBuf, source: FormatError },
    /// The disk failed on something all partitions share.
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

impl OpenLogError {
    pub(crate) fn set_aside(path: &Path, reason: SetAsideReason) -> OpenLogError {
        OpenLogError::SetAside(SetAside { path: path.to_owned(), partition: None, reason })
    }

    /// The same, now that the partition's name is known.
    pub(crate) fn of(self, name: PartitionName) -> OpenLogError {
        match self {
            OpenLogError::SetAside(set_aside) => {
                OpenLogError::SetAside(SetAside { partition: Some(name), ..set_aside })
            }
            error => error,
        }
    }
}

/// Where the next checkpoint goes.
#[derive(Debug)]
pub(crate) struct CheckpointStore {
    directory: PathBuf,
    /// Of the last checkpoint that was written whole.
    sequence: u64,
    /// The committed offset in that checkpoint.
    committed: Offset,
    file_bytes: u64,
}

impl CheckpointStore {
    /// The store of a partition that has no checkpoint yet.
    pub(crate) fn new(directory: &Path) -> CheckpointStore {
        CheckpointStore {
            directory: directory.to_owned(),
            sequence: 0,
            committed: Offset::ZERO,
            file_bytes: 0,
        }
    }

    /// Reads the checkpoint to be believed. It may not be durable: sync its file before anything is done about it.
    pub(crate) async fn load<D: Disk, L: ShardMember>(
        context: &ShardContext<D, L>,
        directory: &Path,
    ) -> Result<(CheckpointStore, Checkpoint), OpenLogError> {
        let content = context.disk.read_file(&directory.join(CHECKPOINT)).await;
        CheckpointStore::believe(directory, content)
    }

    /// The same from what has been read of the file.
    pub(crate) fn believe(
        directory: &Path,
        content: Result<Vec<u8>, DiskError>,
    ) -> Result<(CheckpointStore, Checkpoint), OpenLogError> {
        let path = directory.join(CHECKPOINT);
        let bytes = content.map_err(|error| failed(directory, error))?;
        match believe_slots(&bytes) {
            Ok(believed) => {
                if let Some(damaged) = believed.damaged {
                    tracing::warn!(path = %path.display(), %damaged,
                        "one slot of the checkpoint is torn or damaged; the other one is believed");
                }
                let store = CheckpointStore {
                    directory: directory.to_owned(),
                    sequence: believed.checkpoint.sequence,
                    committed: believed.checkpoint.committed,
                    // The first checkpoint of a run goes into a new file: a write of a killed process may
                    // still be on its way into this one, and its name may not be durable.
                    file_bytes: 0,
                };
                Ok((store, believed.checkpoint))
            }
            Err(SlotsError::Newer { newer }) => Err(OpenLogError::Newer { path, source: newer }),
            Err(error) => {
                Err(OpenLogError::set_aside(directory, SetAsideReason::BadCheckpoint(error)))
            }
        }
    }

    /// The number the next checkpoint must carry.
    pub(crate) fn next_sequence(&self) -> u64 {
        self.sequence + 1
    }

    /// The committed offset that the next run would start with.
    pub(crate) fn committed(&self) -> Offset {
        self.committed
    }

    /// Has the next checkpoint go to a new file, whatever room the present one has.
    pub(crate) fn start_new_file(&mut self) {
        self.file_bytes = 0;
    }

    /// Makes a checkpoint durable, in both slots: one that is damaged later must leave the same state in the
    /// other, never an older one. After an error the one before it may still stand.
    pub(crate) async fn write<D: Disk, L: ShardMember>(
        &mut self,
        context: &ShardContext<D, L>,
        checkpoint: &Checkpoint,
    ) -> Result<(), DiskError> {
        assert!(checkpoint.sequence == self.next_sequence());
        let path = self.directory.join(CHECKPOINT);
        match place_checkpoint(checkpoint, self.file_bytes) {
            SlotWrite::InPlace { slots } => {
                let open = async || context.disk.open(&path, OpenMode::Write).await;
                let file = context.with_descriptor(open).await?;
                for PlacedSlot { position, bytes } in slots {
                    let mut extent = context.memory.allocate_waiting(bytes.len()).await;
                    extent.as_mut_slice().copy_from_slice(&bytes);
                    file.write(extent.freeze(), position, WriteMode::Durable).await?;
                    self.sequence += 1;
                }
            }
            SlotWrite::NewFile { bytes } => {
                // It may take the name and fail all the same: the next one has to outrank it.
                self.sequence += 2;
                self.start_new_file();
                replace_file(context, &path, &bytes).await?;
                self.file_bytes = bytes.len() as u64;
            }
        }
        self.committed = checkpoint.committed;
        context.counters.checkpoints.add(1);
        Ok(())
    }
}

async fn write_pieces<D: Disk, L: ShardMember>(
    context: &ShardContext<D, L>,
    file: &D::File,
    bytes: &[u8],
) -> Result<(), DiskError> {
    let mut position = Position::ZERO;
    for piece in bytes.chunks(PIECE_BYTES) {
        let mut extent = context.memory.allocate_waiting(piece.len()).await;
        extent.as_mut_slice().copy_from_slice(piece);
        file.write(extent.freeze(), position, WriteMode::Written).await?;
        position = position.plus(piece.len() as u64);
    }
    Ok(())
}

/// Makes a file durable under its name, whole or not at all. Until then its name ends in `.new`.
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
    let file = context.with_descriptor(open).await?;
    let failed_syncs = || disk.failed_syncs().count();
    let before = failed_syncs();
    write_pieces(context, &file, bytes).await?;
    context.store.syncs.sync_file(&file).await?;
    if failed_syncs() != before {
        // That sync may have found nothing to do.
        write_pieces(context, &file, bytes).await?;
        file.sync().await?;
    }
    // The sync of the directory may need its descriptor.
    drop(file);
    disk.rename(&aside, path).await?;
    let directory = path.parent().expect("a file lies in a directory");
    let sync = async || disk.sync_directory(directory).await;
    context.store.syncs.sync_new(path, async || context.with_descriptor(sync).await).await
}

/// The device failed on one partition: the others open all the same. Without file descriptors none does.
pub(crate) fn failed(directory: &Path, error: DiskError) -> OpenLogError {
    if error.is_out_of_files() {
        return OpenLogError::Disk(error);
    }
    OpenLogError::set_aside(directory, SetAsideReason::Disk(std::sync::Arc::new(error)))
}
