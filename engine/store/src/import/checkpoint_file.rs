//! The checkpoint file in a partition's directory.

use std::path::Path;

use palisade_engine_format::{Checkpoint, SlotsError, believe_slots};
use palisade_engine_io::disk::{Disk, DiskError};

use crate::files::streams::{partition_directory, unless_missing};
use crate::recovery::error::{OpenLogError, failed};
use crate::recovery::report::SetAsideReason;
use crate::store::Store;
use crate::table::state::{Row, TableChange};

/// The name of the checkpoint file.
pub const CHECKPOINT: &str = "checkpoint";

/// Decodes the newest valid checkpoint from the content of the file in `directory`. It may not be
/// durable yet.
pub(crate) fn decode_checkpoint_file(
    directory: &Path,
    content: Result<Vec<u8>, DiskError>,
) -> Result<Checkpoint, OpenLogError> {
    let path = directory.join(CHECKPOINT);
    let bytes = content.map_err(|error| failed(directory, error))?;
    match believe_slots(&bytes) {
        Ok(believed) => {
            if let Some(damaged) = believed.damaged {
                tracing::warn!(path = %path.display(), %damaged,
                    "one slot of the checkpoint is torn or damaged; using the other one");
            }
            Ok(believed.checkpoint)
        }
        Err(SlotsError::Newer { newer }) => Err(OpenLogError::Newer { path, source: newer }),
        Err(error) => Err(OpenLogError::set_aside(directory, SetAsideReason::BadCheckpoint(error))),
    }
}

/// Imports the file of one partition, for which the disk had no space at the open.
pub(crate) async fn import_late(store: &Store, checkpoint: &Checkpoint) -> Result<(), DiskError> {
    let row = TableChange::Row(checkpoint.partition, Row::of(checkpoint));
    store.packs.table.commit([row]).await?;
    let directory = partition_directory(&store.env.directory, &checkpoint.partition);
    unless_missing(store.env.disk.remove(&directory.join(CHECKPOINT)).await)?;
    // The row must not change while a power cut can bring the file back.
    store.env.with_file_descriptor(async || store.env.disk.sync_directory(&directory).await).await
}
