//! The directories under `streams/`: which of them are partitions, and how they are made and
//! removed. The engine and the offline tools both list them here, so they agree. Symbolic links are
//! followed, and never skipped in silence.

use std::io;
use std::path::{Path, PathBuf};

use crate::id::{PartitionId, PartitionIndex, StreamId};
use crate::io::disk::{Disk, DiskError, DiskOperation};
use crate::shard::{CopyListError, listed_copies};

/// The directory of all streams in the data directory.
pub(crate) const STREAMS: &str = "streams";

/// What the name of a partition's directory ends in once the partition is deleted. The emptied
/// directory is a tombstone: it stays while the stream has other partitions, so that no later run
/// uses the id again.
const DELETED: &str = ".deleted";

/// How often a stream's directory is made if other shards keep removing it.
const MAKING_ATTEMPTS_MAX: usize = 8;

/// What lies under `streams/`.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    pub(crate) streams: Vec<StreamDirectory>,
    /// Symbolic links in the place of a stream that lead to no partition, for example to a disk
    /// that is not mounted.
    pub(crate) broken_links: Vec<DiskError>,
}

/// The directory of one stream id.
#[derive(Debug)]
pub(crate) struct StreamDirectory {
    pub(crate) id: StreamId,
    pub(crate) path: PathBuf,
    pub(crate) is_link: bool,
    pub(crate) partitions: Vec<PartitionDirectory>,
    pub(crate) tombstones: Vec<PartitionDirectory>,
}

/// The directory of one partition.
#[derive(Debug)]
pub(crate) struct PartitionDirectory {
    pub(crate) id: PartitionId,
    pub(crate) path: PathBuf,
    /// Whether the name is not a directory itself: a symbolic link, or a file that will fail to be
    /// listed.
    pub(crate) is_link: bool,
}

/// Lists the streams of a data directory; `None` if it never had one. Names that are not ours are
/// ignored.
pub(crate) async fn list_streams<D: Disk>(
    disk: &D,
    data_directory: &Path,
) -> Result<Option<Layout>, DiskError> {
    let root = data_directory.join(STREAMS);
    let entries = match disk.list(&root).await {
        Err(error) if error.is_missing() => {
            let beside = disk.list(data_directory).await?;
            let is_link = beside.iter().any(|entry| entry.name == STREAMS && !entry.is_directory);
            return if is_link { Err(broken_link(&root, &error.source)) } else { Ok(None) };
        }
        entries => entries?,
    };
    let mut layout = Layout::default();
    for entry in entries {
        let Some(id) = stream_of(&entry.name) else { continue };
        let (path, is_link) = (root.join(&entry.name), !entry.is_directory);
        match list_stream(disk, id, &path, is_link).await {
            Ok(stream) if is_link && stream.partitions.len() + stream.tombstones.len() == 0 => {
                layout.broken_links.push(empty_link(&path));
            }
            Ok(stream) => layout.streams.push(stream),
            // A plain file holds no stream.
            Err(error) if error.source.kind() == io::ErrorKind::NotADirectory => {}
            Err(error) if is_link && !error.is_out_of_files() => {
                layout.broken_links.push(broken_link(&path, &error.source));
            }
            // Another shard has removed it because it held no partition.
            Err(error) if error.is_missing() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(Some(layout))
}

async fn list_stream<D: Disk>(
    disk: &D,
    stream: StreamId,
    path: &Path,
    is_link: bool,
) -> Result<StreamDirectory, DiskError> {
    let (mut partitions, mut tombstones) = (Vec::new(), Vec::new());
    for entry in disk.list(path).await? {
        let (index, list) = match entry.name.strip_suffix(DELETED) {
            Some(index) => (index, &mut tombstones),
            None => (entry.name.as_str(), &mut partitions),
        };
        let Ok(index) = index.parse() else { continue };
        let id = PartitionId { stream, index: PartitionIndex(index) };
        let (path, is_link) = (path.join(&entry.name), !entry.is_directory);
        list.push(PartitionDirectory { id, path, is_link });
    }
    Ok(StreamDirectory { id: stream, path: path.to_owned(), is_link, partitions, tombstones })
}

fn stream_of(name: &str) -> Option<StreamId> {
    (name.len() == 32).then(|| u128::from_str_radix(name, 16).ok().map(StreamId)).flatten()
}

/// The error for a symbolic link to a directory that has none of our files: most likely a bare
/// mount point.
pub(crate) fn empty_link(path: &Path) -> DiskError {
    broken_link(path, &"its target holds no partition")
}

fn broken_link(path: &Path, cause: &dyn std::fmt::Display) -> DiskError {
    let text = format!(
        "this symbolic link is broken: {cause}; mount or restore its target, or remove the link to go on without \
         its records"
    );
    DiskError::new(DiskOperation::List, path, None, io::Error::other(text))
}

fn stream_directory(data_directory: &Path, stream: StreamId) -> PathBuf {
    data_directory.join(STREAMS).join(stream.to_string())
}

/// Where the files of a partition lie.
pub(crate) fn partition_directory(data_directory: &Path, id: &PartitionId) -> PathBuf {
    stream_directory(data_directory, id.stream).join(id.index.to_string())
}

/// Makes the directory of a partition and those above it. None of them is durable yet.
pub(crate) async fn make_partition_directory<D: Disk>(
    disk: &D,
    data_directory: &Path,
    id: &PartitionId,
) -> Result<(), DiskError> {
    disk.create_directory(&data_directory.join(STREAMS)).await?;
    let mut attempts = 1;
    loop {
        disk.create_directory(&stream_directory(data_directory, id.stream)).await?;
        match disk.create_directory(&partition_directory(data_directory, id)).await {
            // Another shard has just deleted the last partition of the stream.
            Err(error) if error.is_missing() && attempts < MAKING_ATTEMPTS_MAX => attempts += 1,
            made => return made,
        }
    }
}

/// Turns the directory of a partition into its tombstone. The partition is gone once the new name
/// is durable. This needs no room on the disk, and may be called again after an error.
pub(crate) async fn delete_partition_directory<D: Disk>(
    disk: &D,
    directory: &Path,
) -> Result<(), DiskError> {
    let mut tombstone = directory.as_os_str().to_owned();
    tombstone.push(DELETED);
    let tombstone = PathBuf::from(tombstone);
    // Left by an earlier partition of this id, or by an earlier attempt.
    empty_tombstone(disk, &tombstone).await?;
    unless_missing(disk.remove_directory(&tombstone).await)?;
    match disk.rename(directory, &tombstone).await {
        Err(error) if error.is_missing() => {
            unless_missing(disk.create_directory(&tombstone).await)?
        }
        renamed => renamed?,
    }
    unless_missing(disk.sync_directory(parent_of(directory)).await)?;
    empty_tombstone(disk, &tombstone).await
}

/// Removes the files that a deleted partition has left. A symbolic link is replaced by a directory:
/// its target may be used for something else later.
pub(crate) async fn empty_tombstone<D: Disk>(disk: &D, path: &Path) -> Result<(), DiskError> {
    let entries = match disk.list(path).await {
        Err(error) if error.is_missing() => Vec::new(),
        entries => entries?,
    };
    for entry in &entries {
        unless_missing(disk.remove(&path.join(&entry.name)).await)?;
    }
    if !entries.is_empty() {
        // A file system gives room back once the names are durably gone.
        unless_missing(disk.sync_directory(path).await)?;
    }
    match disk.remove(path).await {
        Ok(()) => {
            disk.create_directory(path).await?;
            disk.sync_directory(parent_of(path)).await
        }
        Err(error) if error.source.kind() == io::ErrorKind::IsADirectory => Ok(()),
        failed => unless_missing(failed),
    }
}

/// Removes the directory of a stream id with its tombstones, unless it holds or misses a partition.
/// The caller makes sure that the engine never chooses this stream id again.
pub(crate) async fn remove_stream<D: Disk>(
    disk: &D,
    data_directory: &Path,
    stream: StreamId,
) -> Result<(), DiskError> {
    let path = stream_directory(data_directory, stream);
    let found = match list_stream(disk, stream, &path, false).await {
        Err(error) if error.is_missing() => return Ok(()),
        found => found?,
    };
    // Without a tombstone it was emptied by an earlier release's deletion, or its partitions were
    // lost.
    if !found.partitions.is_empty()
        || found.tombstones.is_empty() && may_miss_copy(disk, data_directory, stream).await?
    {
        return Ok(());
    }
    for tombstone in &found.tombstones {
        empty_tombstone(disk, &tombstone.path).await?;
    }
    match disk.remove_directory(&path).await {
        // Only the link goes. Were its target emptied first, a crash would leave a link that looks
        // broken.
        Err(error) if error.source.kind() == io::ErrorKind::NotADirectory => {
            return unless_missing(disk.remove(&path).await);
        }
        Err(error) if error.source.kind() == io::ErrorKind::DirectoryNotEmpty => {}
        removed => return unless_missing(removed),
    }
    for tombstone in &found.tombstones {
        unless_missing(disk.remove_directory(&tombstone.path).await)?;
    }
    match disk.remove_directory(&path).await {
        // It holds files that are not ours, or a partition that has just been created.
        Err(error) if error.source.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => unless_missing(removed),
    }
}

/// Tells whether a node's lists of copies may name a partition of `stream`. An operator brings a
/// missing copy back into the directory of its stream, so that directory stays.
async fn may_miss_copy<D: Disk>(
    disk: &D,
    data_directory: &Path,
    stream: StreamId,
) -> Result<bool, DiskError> {
    match listed_copies(disk, data_directory).await {
        Ok(copies) => Ok(copies.keys().any(|id| id.stream == stream)),
        Err(CopyListError::Unreadable { .. }) => Ok(true),
        Err(CopyListError::Disk(error)) => Err(error),
    }
}

/// Accepts that a name is gone already: shards share the directory of a stream.
pub(crate) fn unless_missing(outcome: Result<(), DiskError>) -> Result<(), DiskError> {
    outcome.or_else(|error| if error.is_missing() { Ok(()) } else { Err(error) })
}

fn parent_of(directory: &Path) -> &Path {
    directory.parent().expect("a partition lies in the directory of its stream")
}
