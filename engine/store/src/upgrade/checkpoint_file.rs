//! The checkpoint file in a partition's directory.

use std::path::Path;

use palisade_engine_format::{Checkpoint, SlotsError, believe_slots};
use palisade_engine_io::disk::DiskError;

use crate::jobs::recovery::error::{OpenLogError, failed};
use crate::log::recovery_report::SetAsideReason;
use crate::parts::files::streams::CHECKPOINT;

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
