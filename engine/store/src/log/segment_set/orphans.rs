//! Deletes segment files that no checkpoint names, and moves those that may belong to something
//! else to `set-aside/`.

use std::path::Path;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{BLOCK_BYTES, PartitionId, Position, SegmentId};
use palisade_engine_format::{FormatError, SegmentHeader};
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode};

use crate::log::recovery_report::{SetAside, SetAsideReason};
use crate::parts::segment::segment_path;
use crate::store::Store;

/// The subdirectory of the data directory for orphaned and damaged files, which the engine never
/// deletes.
pub const SET_ASIDE: &str = "set-aside";

/// When a file is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Removal {
    /// Before the call returns, because the space is needed.
    Now,
    /// In the background.
    Later,
}

/// Deletes a segment file that no checkpoint names. If its header is invalid or foreign, moves it
/// to `set-aside/` instead (scenario L24).
pub(crate) fn remove_or_set_aside<'a>(
    store: &'a Store,
    directory: &'a Path,
    partition: PartitionId,
    segment: SegmentId,
    removal: Removal,
) -> LocalBoxFuture<'a, Result<Option<SetAside>, DiskError>> {
    Box::pin(async move {
        let disk = &store.env.disk;
        let path = segment_path(directory, segment);
        let head = match read_head(store, &path).await {
            Err(error) if error.is_missing() => return Ok(None),
            head => head?,
        };
        let Some(reason) = reason_to_keep(head.as_slice(), partition, segment) else {
            match removal {
                Removal::Now => disk.remove(&path).await?,
                Removal::Later => store.cleaner.remove(path).await?,
            }
            return Ok(None);
        };
        let aside = store.env.directory.join(SET_ASIDE);
        disk.create_directory(&aside).await?;
        let kept =
            aside.join(format!("{}-{}-{segment}.segment", partition.stream, partition.index));
        disk.rename(&path, &kept).await?;
        store.env.with_file_descriptor(async || disk.sync_directory(&aside).await).await?;
        tracing::error!(from = %path.display(), to = %kept.display(), ?reason,
        "an orphaned segment file was set aside");
        Ok(Some(SetAside { path: kept, partition: None, reason }))
    })
}

async fn read_head(store: &Store, path: &Path) -> Result<Extent, DiskError> {
    let open = async || store.env.disk.open(path, OpenMode::Read).await;
    let file = store.env.with_file_descriptor(open).await?;
    let two_blocks = store.memory.allocate_waiting(2 * BLOCK_BYTES).await;
    file.read(two_blocks, Position::ZERO).await
}

/// Returns why a file that starts with `head` must not be deleted, or `None` if it is the expected
/// segment. It uses a single read, because a killed process may still be writing the header, and
/// two reads could disagree.
fn reason_to_keep(
    head: &[u8],
    partition: PartitionId,
    segment: SegmentId,
) -> Option<SetAsideReason> {
    match SegmentHeader::decode(&head[..head.len().min(BLOCK_BYTES)]) {
        Ok(found) if found.partition == partition && found.segment == segment => None,
        Ok(_) => Some(SetAsideReason::UnknownFile),
        // The header is written first, so a file that starts with zeros never held any records.
        Err(FormatError::Magic { found: 0, .. } | FormatError::Truncated { .. })
            if head.iter().all(|byte| *byte == 0) =>
        {
            None
        }
        Err(source) => Some(SetAsideReason::BadSegmentHeader(source)),
    }
}
