//! The directory layout under `streams/`: lists, creates and deletes partition directories.
//!
//! The engine and the offline tools both use this listing, so they agree. Symbolic links are
//! followed, and a broken one is always reported.

use std::io;
use std::path::{Path, PathBuf};

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{PartitionId, PartitionIndex, StreamId};
use palisade_engine_io::AnyDisk;
use palisade_engine_io::disk::{Disk, DiskError, DiskOperation};

/// The subdirectory of the data directory that holds all streams.
pub const STREAMS: &str = "streams";

/// The name of the checkpoint file that a partition had in release 0.1.0.
pub const CHECKPOINT: &str = "checkpoint";

/// The suffix of a deleted partition's directory. The emptied directory is a tombstone: it stays
/// while the stream has other partitions, so that the id is never reused.
const DELETED: &str = ".deleted";

/// How often to retry creating a stream's directory while other shards keep removing it.
const CREATE_ATTEMPTS_MAX: usize = 8;

/// The contents of `streams/`.
#[derive(Debug, Default)]
pub struct Layout {
    pub streams: Vec<StreamDirectory>,
    /// Stream entries that are symbolic links and lead to no partition, for example to an unmounted
    /// disk.
    pub broken_links: Vec<DiskError>,
}

/// The directory of one stream id.
#[derive(Debug)]
pub struct StreamDirectory {
    pub(crate) id: StreamId,
    pub(crate) path: PathBuf,
    pub partitions: Vec<PartitionDirectory>,
    pub(crate) tombstones: Vec<PartitionDirectory>,
}

/// The directory of one partition.
#[derive(Debug)]
pub struct PartitionDirectory {
    pub id: PartitionId,
    pub path: PathBuf,
    /// Whether the entry is not itself a directory: a symbolic link, or a plain file whose listing
    /// will fail.
    pub is_link: bool,
}

/// Lists the streams of a data directory, ignoring unrelated names. Returns `None` if it has never
/// had a stream.
pub fn list_streams<'a>(
    disk: &'a AnyDisk,
    data_directory: &'a Path,
) -> LocalBoxFuture<'a, Result<Option<Layout>, DiskError>> {
    Box::pin(async move {
        let root = data_directory.join(STREAMS);
        let entries = match disk.list(&root).await {
            Err(error) if error.is_missing() => {
                let beside = disk.list(data_directory).await?;
                let is_link =
                    beside.iter().any(|entry| entry.name == STREAMS && !entry.is_directory);
                return if is_link { Err(broken_link(&root, &error.source)) } else { Ok(None) };
            }
            entries => entries?,
        };
        let mut layout = Layout::default();
        for entry in entries {
            let Some(id) = stream_of(&entry.name) else { continue };
            let path = root.join(&entry.name);
            let is_link = !entry.is_directory;
            match list_stream(disk, id, &path).await {
                Ok(stream) if is_link && stream.partitions.len() + stream.tombstones.len() == 0 => {
                    layout.broken_links.push(empty_link(&path));
                }
                Ok(stream) => layout.streams.push(stream),
                // A plain file holds no stream.
                Err(error) if error.source.kind() == io::ErrorKind::NotADirectory => {}
                Err(error) if is_link && !error.is_out_of_files() => {
                    layout.broken_links.push(broken_link(&path, &error.source));
                }
                // Another shard removed the directory because it had no partitions.
                Err(error) if error.is_missing() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Some(layout))
    })
}

async fn list_stream(
    disk: &AnyDisk,
    stream: StreamId,
    path: &Path,
) -> Result<StreamDirectory, DiskError> {
    let mut partitions = Vec::new();
    let mut tombstones = Vec::new();
    for entry in disk.list(path).await? {
        let (index, list) = match entry.name.strip_suffix(DELETED) {
            Some(index) => (index, &mut tombstones),
            None => (entry.name.as_str(), &mut partitions),
        };
        let Ok(index) = index.parse() else { continue };
        let id = PartitionId { stream, index: PartitionIndex(index) };
        let path = path.join(&entry.name);
        let is_link = !entry.is_directory;
        list.push(PartitionDirectory { id, path, is_link });
    }
    Ok(StreamDirectory { id: stream, path: path.to_owned(), partitions, tombstones })
}

fn stream_of(name: &str) -> Option<StreamId> {
    (name.len() == 32).then(|| u128::from_str_radix(name, 16).ok().map(StreamId)).flatten()
}

/// The error for a symbolic link to a directory without partition files, most likely an empty mount
/// point.
pub(crate) fn empty_link(path: &Path) -> DiskError {
    broken_link(path, &"its target holds no partition")
}

fn broken_link(path: &Path, cause: &dyn std::fmt::Display) -> DiskError {
    let text = format!(
        "this symbolic link is broken: {cause}; mount or restore its target, or remove the link to \
         continue without its records"
    );
    DiskError::new(DiskOperation::List, path, None, io::Error::other(text))
}

fn stream_directory(data_directory: &Path, stream: StreamId) -> PathBuf {
    data_directory.join(STREAMS).join(stream.to_string())
}

/// Returns the directory of a partition.
pub fn partition_directory(data_directory: &Path, id: &PartitionId) -> PathBuf {
    // Every partition keeps its path, so it is built without spare capacity.
    let relative = format!("{STREAMS}/{}/{}", id.stream, id.index);
    let mut path = PathBuf::with_capacity(data_directory.as_os_str().len() + 1 + relative.len());
    path.extend([data_directory, Path::new(&relative)]);
    path
}

/// Creates a partition's directory and its parents, without fsyncing them.
pub(crate) async fn create_partition_directory(
    disk: &AnyDisk,
    data_directory: &Path,
    id: &PartitionId,
) -> Result<(), DiskError> {
    disk.create_directory(&data_directory.join(STREAMS)).await?;
    let mut attempts = 1;
    loop {
        disk.create_directory(&stream_directory(data_directory, id.stream)).await?;
        match disk.create_directory(&partition_directory(data_directory, id)).await {
            // Another shard has just deleted the last partition of the stream.
            Err(error) if error.is_missing() && attempts < CREATE_ATTEMPTS_MAX => attempts += 1,
            created => return created,
        }
    }
}

/// Renames a partition's directory to its tombstone and empties it. The partition is deleted once
/// the rename is durable. Needs no free disk space, and can be retried after an error.
pub(crate) async fn delete_partition_directory(
    disk: &AnyDisk,
    directory: &Path,
) -> Result<(), DiskError> {
    let mut tombstone = directory.as_os_str().to_owned();
    tombstone.push(DELETED);
    let tombstone = PathBuf::from(tombstone);
    // An earlier partition with this id, or an earlier attempt, may have left a tombstone.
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

/// Deletes the files in a tombstone. A tombstone that is a symbolic link is replaced by a
/// directory, because its target may be reused.
pub(crate) fn empty_tombstone<'a>(
    disk: &'a AnyDisk,
    path: &'a Path,
) -> LocalBoxFuture<'a, Result<(), DiskError>> {
    Box::pin(async move {
        let entries = match disk.list(path).await {
            Err(error) if error.is_missing() => Vec::new(),
            entries => entries?,
        };
        for entry in &entries {
            unless_missing(disk.remove(&path.join(&entry.name)).await)?;
        }
        if !entries.is_empty() {
            // The file system frees the space only once the unlinks are durable.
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
    })
}

/// Removes a stream's directory and its tombstones, unless it has a partition's directory. The
/// caller ensures that the engine has no partition of the stream, not even a missing one.
pub fn remove_stream<'a>(
    disk: &'a AnyDisk,
    data_directory: &'a Path,
    stream: StreamId,
) -> LocalBoxFuture<'a, Result<(), DiskError>> {
    Box::pin(async move {
        let path = stream_directory(data_directory, stream);
        let found = match list_stream(disk, stream, &path).await {
            Err(error) if error.is_missing() => return Ok(()),
            found => found?,
        };
        if !found.partitions.is_empty() {
            return Ok(());
        }
        for tombstone in &found.tombstones {
            empty_tombstone(disk, &tombstone.path).await?;
        }
        match disk.remove_directory(&path).await {
            // Remove only the link. If its target were emptied first, a crash would leave a link
            // that looks broken.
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
            // The directory holds unrelated files, or a partition that was just created.
            Err(error) if error.source.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
            removed => unless_missing(removed),
        }
    })
}

/// Ignores a "not found" error. Shards share a stream's directory, so another shard may have
/// removed it.
pub(crate) fn unless_missing(outcome: Result<(), DiskError>) -> Result<(), DiskError> {
    outcome.or_else(|error| if error.is_missing() { Ok(()) } else { Err(error) })
}

fn parent_of(directory: &Path) -> &Path {
    directory.parent().expect("a partition is in its stream's directory")
}
