//! Upgrades the files of release 0.1.0 (format 1) that the tables have replaced. Nothing writes
//! such files any more. A shard imports its files before it opens any partition.

pub(crate) mod checkpoint_file;
pub(crate) mod promise_batches;
pub(crate) mod replica_lists;
pub(crate) mod rows;

use std::io;
use std::path::Path;

use palisade_engine_io::AnyDisk;
use palisade_engine_io::disk::{Disk, DiskError, DiskOperation};

use crate::jobs::recovery::error::OpenLogError;
use crate::parts::files::streams::{CHECKPOINT, list_streams};

/// The most that both copies of a shard's table take besides their rows, with their directories.
const EMPTY_TABLE_BYTES: u64 = 1 << 20;

/// Refuses a directory of format 1 whose tables would not fit on the disk. It changes nothing, so
/// release 0.1.0 can still open the directory and free the space.
pub async fn check_upgrade_space(
    disk: &AnyDisk,
    directory: &Path,
    shards: usize,
) -> Result<(), OpenLogError> {
    // A file has two slots, and a row is stored twice.
    let mut row_bytes = 0;
    let streams = list_streams(disk, directory).await?.unwrap_or_default().streams;
    for partition in streams.iter().flat_map(|stream| &stream.partitions) {
        // The open reports a directory that cannot be listed, and imports nothing from it.
        let entries = disk.list(&partition.path).await.unwrap_or_default();
        let file = entries.iter().find(|entry| entry.name == CHECKPOINT);
        row_bytes += file.map_or(0, |file| file.length_bytes);
    }
    if row_bytes == 0 {
        return Ok(());
    }
    let needed = row_bytes + shards as u64 * EMPTY_TABLE_BYTES;
    if disk.space(directory).await?.available_bytes >= needed {
        return Ok(());
    }
    Err(lack_of_space(directory, needed))
}

fn lack_of_space(directory: &Path, needed_bytes: u64) -> OpenLogError {
    let text = format!("the upgrade from format 1 needs {needed_bytes} free bytes");
    let source = io::Error::new(io::ErrorKind::StorageFull, text);
    DiskError::new(DiskOperation::Write, directory, None, source).into()
}
