//! The ownership of a data directory: the exclusive lock, and the identity file that keeps out
//! engines of another mode, cluster or node.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use palisade_engine_format::id::{BLOCK_BYTES, NodeId, Position, StorageId};
use palisade_engine_format::{DirectoryMode, FormatError, IDENTITY, Identity};
use palisade_engine_io::AnyDisk;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, DiskOperation, OpenMode, WriteMode};
use palisade_engine_store::{Layout, SHARED, SHARED_IS_GONE, STREAMS, check_upgrade_space};

use super::Engine;
use super::config::EngineConfig;
use super::open_error::OpenError;

/// An exclusive lock that keeps other engines out of the data directory until it is dropped.
#[derive(Debug)]
pub(super) struct Lock {
    identity: LockedFile,
}

/// A locked file that is explicitly unlocked when it is dropped.
///
/// Closing the file is not enough: a child process holds a duplicate of the descriptor between
/// `fork` and `exec`, which would keep the lock.
#[derive(Debug)]
pub struct LockedFile(
    /// The file that holds the lock.
    pub File,
);

impl Drop for LockedFile {
    fn drop(&mut self) {
        if let Err(error) = self.0.unlock() {
            tracing::debug!(%error, "unlock failed; the lock is released when its file closes");
        }
    }
}

impl Lock {
    /// Creates the directory if needed, and locks it.
    pub(super) fn take(directory: &Path) -> Result<Lock, OpenError> {
        make_directory(directory)?;
        let path = directory.join(IDENTITY);
        let identity = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(|source| disk_error(DiskOperation::Open, &path, source))?;
        match rustix::fs::flock(&identity, rustix::fs::FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Lock { identity: LockedFile(identity) }),
            Err(rustix::io::Errno::WOULDBLOCK) => {
                Err(OpenError::Locked { path: directory.to_owned() })
            }
            Err(error) => Err(disk_error(DiskOperation::Open, &path, error.into()).into()),
        }
    }
}

impl Engine {
    /// Durably changes the storage id of a closed data directory from `from` to `to`.
    ///
    /// A coordinator calls this for a directory that was restored from a backup. Such a directory
    /// has lost records and promises, so it must not act as the replicas that it used to hold. It
    /// keeps its records, and counts again in each replica set that names the new id. The call is
    /// idempotent, and does nothing to a directory that no engine has opened.
    ///
    /// # Errors
    ///
    /// - [`OpenError::Locked`]: an engine has the directory open; close it first.
    /// - [`OpenError::OtherStorage`]: the directory has neither id.
    /// - Any other variant: the identity file cannot be read or written.
    pub fn change_storage_id(
        directory: &Path,
        from: StorageId,
        to: StorageId,
    ) -> Result<(), OpenError> {
        let lock = Lock::take(directory)?;
        let path = directory.join(IDENTITY);
        let bytes = std::fs::read(&path);
        let bytes = bytes.map_err(|source| disk_error(DiskOperation::Read, &path, source))?;
        if bytes.iter().all(|byte| *byte == 0) {
            return Ok(());
        }
        let found = decode(&path, &bytes)?;
        if found.storage != from && found.storage != to {
            let path = directory.to_owned();
            return Err(OpenError::OtherStorage { path, found: found.storage, expected: from });
        }
        // Only bytes in the first sector change, so a power cut leaves either the old or the new
        // id.
        let file = &lock.identity.0;
        let changed = Identity { storage: to, ..found };
        let has_tables = Identity::announces_shared(&bytes);
        let block = if has_tables { changed.encode_shared() } else { changed.encode() };
        let written = file.write_all_at(&block, 0);
        let synced = written.and_then(|()| file.sync_all());
        Ok(synced.map_err(|source| disk_error(DiskOperation::Write, &path, source))?)
    }
}

fn make_directory(directory: &Path) -> Result<(), OpenError> {
    let not_a_directory = |source: io::Error| OpenError::NotADirectory {
        path: directory.to_owned(),
        source: Arc::new(source),
    };
    match std::fs::create_dir_all(directory) {
        Ok(()) => Ok(()),
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::AlreadyExists | io::ErrorKind::NotADirectory
            ) =>
        {
            Err(not_a_directory(error))
        }
        Err(error) => Err(disk_error(DiskOperation::CreateDirectory, directory, error).into()),
    }
}

fn disk_error(operation: DiskOperation, path: &Path, source: io::Error) -> DiskError {
    DiskError { operation, path: path.to_owned(), position: None, source }
}

/// Reads the directory's identity and checks it against `config`, or writes the identity of a new
/// directory.
pub(super) async fn claim(
    disk: &AnyDisk,
    config: &EngineConfig,
    new_storage: StorageId,
) -> Result<Identity, OpenError> {
    let directory = &config.data_directory;
    if !config.must_exist {
        disk.create_directory(directory).await?;
    }
    let path = directory.join(IDENTITY);
    let file = match disk.open(&path, OpenMode::Write).await {
        Err(error) if error.is_missing() && config.must_exist => {
            return Err(OpenError::Missing { path: directory.clone() });
        }
        Err(error) if error.is_missing() => disk.open(&path, OpenMode::CreateNew).await?,
        opened => opened?,
    };
    let mut block = allocate_block(disk, &path)?;
    let mut found = Vec::new();
    if file.length().await? > 0 {
        block = file.read(block, Position::ZERO).await?;
        found = block.as_slice().to_vec();
        block = allocate_block(disk, &path)?;
    }
    // A crash during initialisation leaves an empty or zeroed identity file, and no streams.
    let is_new = found.iter().all(|byte| *byte == 0) && !has_streams(disk, directory).await?;
    let identity = if is_new {
        let identity = new_identity(config, new_storage);
        block.as_mut_slice().copy_from_slice(&identity.encode());
        file.write(block.freeze(), Position::ZERO, WriteMode::Durable).await?;
        identity
    } else {
        let identity = decode(&path, &found)?;
        check(identity, config)?;
        if Identity::announces_shared(&found) {
            require_shared(disk, directory).await?;
        } else {
            check_upgrade_space(disk, directory, config.shards).await?;
        }
        identity
    };
    // Sync an existing identity too: a killed process may have written it without an fsync.
    file.sync().await?;
    disk.sync_directory(directory).await?;
    sync_names_above(disk, directory).await?;
    Ok(identity)
}

fn decode(path: &Path, bytes: &[u8]) -> Result<Identity, OpenError> {
    let path = path.to_owned();
    Identity::decode(bytes).map_err(|source| match source {
        FormatError::NewerVersion { .. } => OpenError::NewerVersion { path, source },
        source => OpenError::BadIdentity { path, source },
    })
}

/// Fails if the tables are gone, because all partitions and their promises would be gone unnoticed.
async fn require_shared(disk: &AnyDisk, directory: &Path) -> Result<(), DiskError> {
    let path = directory.join(SHARED);
    let entries = match disk.list(&path).await {
        Err(error) if error.is_missing() => Vec::new(),
        listed => listed?,
    };
    if entries.iter().any(|entry| Layout::parse(&entry.name).is_some()) {
        return Ok(());
    }
    let source = io::Error::new(io::ErrorKind::NotFound, SHARED_IS_GONE);
    Err(disk_error(DiskOperation::List, &path, source))
}

/// Syncs the ancestors of `directory`. The directory and some of its ancestors may have just been
/// created.
async fn sync_names_above(disk: &AnyDisk, directory: &Path) -> Result<(), DiskError> {
    for above in directory.ancestors().skip(1) {
        // The last ancestor of a relative path is the working directory.
        let above = if above.as_os_str().is_empty() { Path::new(".") } else { above };
        match disk.sync_directory(above).await {
            Ok(()) => {}
            // This process cannot have created anything in a directory that it may not read or that
            // is on a read-only file system, and most likely nothing above it either.
            Err(error) if error.is_declined_sync() => {
                tracing::debug!(%error, "cannot sync a parent directory; assuming it is durable");
                return Ok(());
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn allocate_block(
    disk: &AnyDisk,
    path: &Path,
) -> Result<palisade_engine_io::arena::Extent, OpenError> {
    disk.arena().allocate(BLOCK_BYTES).ok_or_else(|| {
        disk_error(DiskOperation::Open, path, io::ErrorKind::OutOfMemory.into()).into()
    })
}

async fn has_streams(disk: &AnyDisk, directory: &Path) -> Result<bool, DiskError> {
    let entries = disk.list(directory).await?;
    Ok(entries.iter().any(|entry| entry.name == STREAMS || entry.name == SHARED))
}

fn new_identity(config: &EngineConfig, storage: StorageId) -> Identity {
    match config.coordinator {
        None => Identity { mode: DirectoryMode::Standalone, node: NodeId::STANDALONE, storage },
        Some(coordinator) => Identity {
            mode: DirectoryMode::Cluster { cluster: coordinator.cluster },
            node: coordinator.node,
            storage,
        },
    }
}

fn check(found: Identity, config: &EngineConfig) -> Result<(), OpenError> {
    let path = config.data_directory.clone();
    if let Some(expected) = config.storage.filter(|expected| *expected != found.storage) {
        return Err(OpenError::OtherStorage { path, found: found.storage, expected });
    }
    match (found.mode, config.coordinator) {
        (DirectoryMode::Standalone, None) => Ok(()),
        (DirectoryMode::Standalone, Some(_)) => {
            Err(OpenError::OtherMode { path, is_cluster: false })
        }
        (DirectoryMode::Cluster { .. }, None) => {
            Err(OpenError::OtherMode { path, is_cluster: true })
        }
        (DirectoryMode::Cluster { cluster }, Some(coordinator)) => {
            if cluster == coordinator.cluster && found.node == coordinator.node {
                return Ok(());
            }
            Err(OpenError::OtherCluster {
                path,
                found_cluster: cluster,
                found_node: found.node.get(),
                cluster: coordinator.cluster,
                node: coordinator.node.get(),
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closed_directory_takes_a_new_storage_id_once() {
        let scratch = tempfile::tempdir_in(".").unwrap();
        let open = |storage| {
            let builder = Engine::builder(scratch.path()).shards(1).storage(StorageId(storage));
            builder.io(crate::handles::IoChoice::Blocking).open()
        };
        let change =
            |from, to| Engine::change_storage_id(scratch.path(), StorageId(from), StorageId(to));
        let engine = open(1).unwrap();
        assert!(matches!(change(1, 2), Err(OpenError::Locked { .. })));
        drop(engine);

        change(1, 2).unwrap();
        change(1, 2).unwrap();

        assert!(matches!(change(1, 3), Err(OpenError::OtherStorage { .. })));
        assert!(matches!(open(1), Err(OpenError::OtherStorage { .. })));
        assert_eq!(open(2).unwrap().storage(), StorageId(2));
    }

    // Like squashfs and erofs, procfs does not support fsync on its directories.
    #[test]
    fn ancestors_that_do_not_support_fsync_are_skipped() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let arena = palisade_engine_io::arena::Arena::map(BLOCK_BYTES).unwrap();
        let disk = AnyDisk::new(palisade_engine_io::blocking::BlockingDisk::new(arena));

        let synced = runtime.block_on(sync_names_above(&disk, Path::new("/proc/self/cwd/data")));

        synced.unwrap();
        assert_eq!(disk.failed_syncs().count(), 0);
    }

    #[test]
    fn duplicated_descriptor_does_not_keep_the_lock() {
        let scratch = tempfile::tempdir_in(".").unwrap();
        let open = || File::create(scratch.path().join("lock")).unwrap();
        let held = LockedFile(open());
        held.0.try_lock().unwrap();
        let _duplicate = held.0.try_clone().unwrap();
        assert!(open().try_lock().is_err());

        drop(held);

        open().try_lock().unwrap();
    }
}
