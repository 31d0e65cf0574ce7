//! Finds, creates and opens partitions. A clean one is opened without reading its data; any other is walked from
//! its last checkpoint, its tail synced before it is served, and closed by one checkpoint.
//!
//! After a crash nothing more is ever written into a file of the run that crashed, because writes of that run
//! may still be on their way; the next append begins a new segment under a new random id.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use futures_util::stream::{self, StreamExt, TryStreamExt};

use super::checkpoint_store::{CHECKPOINT, CheckpointStore, OpenLogError};
use super::context::LogContext;
use super::log::{PartitionLog, PartitionSpec};
use super::promise_request::FirstPromise;
use super::recovery::{Recovered, recover};
use super::set_aside::{Recovery, Removal, SetAside, SetAsideReason, remove_or_set_aside};
use crate::format::{Checkpoint, Doubt};
use crate::id::{Epoch, Offset, PartitionId, PartitionIndex, PartitionName, SegmentId, StreamId};
use crate::io::disk::{
    DirectoryEntry, DirectoryLook, Disk, DiskError, DiskFile, DiskOperation, OpenMode,
};
use crate::segment::{is_recycled_name, segment_id_of_name, segment_path};

/// The directory of all streams in the data directory.
pub(crate) const STREAMS: &str = "streams";

/// What the name of a partition's directory ends in once the partition is deleted and its files may be left.
const DELETED: &str = ".deleted";

/// Partitions looked at in one go: each go costs the shard as much as one of them.
const LOOKED_AT_TOGETHER: usize = 32;

/// Such looks at the same time, so that the device has something to do.
const LOOKS_AT_ONCE: usize = 16;

/// From so many partitions on, one sync of the file system takes less than two syncs of each. It waits for what other
/// programs have written there, so a few partitions do without.
const SYNCED_TOGETHER_MIN: usize = 64;

/// A partition that has a checkpoint, or data without one, as it was found. Nothing has been done about it yet.
#[derive(Debug)]
pub(crate) struct FoundPartition {
    pub(crate) id: PartitionId,
    directory: FoundDirectory,
    checkpoint: Result<(CheckpointStore, Checkpoint), OpenLogError>,
}

#[derive(Debug)]
struct FoundDirectory {
    path: PathBuf,
    entries: Vec<DirectoryEntry>,
    /// Whether names and checkpoint are durable: a killed process may have changed them and not synced them.
    is_synced: bool,
}

/// Finds the partitions of a data directory for which `is_ours` holds, and reads their checkpoints.
///
/// A directory with neither checkpoint nor segment is a creation that a crash cut short; one that has lost its
/// checkpoint is found, and set aside when it is opened.
///
/// # Errors
///
/// What a newer release wrote is refused here, before the first partition is changed.
pub(crate) async fn find_partitions<D: Disk>(
    context: &LogContext<D>,
    is_ours: impl Fn(&PartitionId) -> bool,
) -> Result<Vec<FoundPartition>, OpenLogError> {
    let disk = &context.disk;
    let root = context.directory.join(STREAMS);
    let streams = match disk.list(&root).await {
        Err(error) if error.is_missing() => return Ok(Vec::new()),
        streams => streams?,
    };
    // A process that was killed may have made these names and not made them durable; from here on they count.
    disk.sync_directory(&root).await?;
    let mut directories = Vec::new();
    for stream in streams.iter().filter(|entry| entry.is_directory) {
        let Some(stream_id) = stream_of(&stream.name) else { continue };
        let directory = root.join(&stream.name);
        disk.sync_directory(&directory).await?;
        for index in disk.list(&directory).await? {
            let (name, is_deleted) = match index.name.strip_suffix(DELETED) {
                Some(name) => (name, true),
                None => (index.name.as_str(), false),
            };
            let Ok(number) = name.parse() else { continue };
            let id = PartitionId { stream: stream_id, index: PartitionIndex(number) };
            let path = directory.join(&index.name);
            match is_deleted {
                _ if !is_ours(&id) => {}
                false => directories.push((id, path)),
                true => {
                    if let Err(error) = remove_deleted(disk, &path).await {
                        tracing::warn!(%error, "files of a deleted partition are left to the next open");
                    }
                }
            }
        }
    }
    directories.sort_by_key(|(id, _)| *id);
    let looks = directories.chunks(LOOKED_AT_TOGETHER).map(|some| look_at(context, some));
    let looks = stream::iter(looks).buffered(LOOKS_AT_ONCE);
    let found: Vec<Vec<FoundPartition>> = looks.try_collect().await?;
    let mut found: Vec<_> = found.into_iter().flatten().collect();
    if found.len() >= SYNCED_TOGETHER_MIN {
        sync_together(context, &mut found).await;
    }
    Ok(found)
}

async fn look_at<D: Disk>(
    context: &LogContext<D>,
    directories: &[(PartitionId, PathBuf)],
) -> Result<Vec<FoundPartition>, OpenLogError> {
    let paths: Vec<_> = directories.iter().map(|(_, path)| path.clone()).collect();
    let look = async || all_seen(context.disk.look_into(paths.clone(), CHECKPOINT).await?);
    let looks = context.with_descriptor(look).await?;
    let mut found = Vec::with_capacity(looks.len());
    for ((id, path), DirectoryLook { entries, content }) in directories.iter().zip(looks) {
        let entries = match entries {
            Ok(entries) => entries,
            Err(error) => {
                let directory =
                    FoundDirectory { path: path.clone(), entries: Vec::new(), is_synced: false };
                found.push(FoundPartition {
                    id: *id,
                    directory,
                    checkpoint: Err(failed(path, error)),
                });
                continue;
            }
        };
        let is_partition = |name: &str| name == CHECKPOINT || segment_id_of_name(name).is_some();
        if !entries.iter().any(|entry| is_partition(&entry.name)) {
            continue;
        }
        let checkpoint = CheckpointStore::believe(path, content);
        if let Err(newer @ OpenLogError::Newer { .. }) = checkpoint {
            return Err(newer);
        }
        let directory = FoundDirectory { path: path.clone(), entries, is_synced: false };
        found.push(FoundPartition { id: *id, directory, checkpoint });
    }
    Ok(found)
}

/// Fails where a look found no file descriptor: that is no news of its partition.
fn all_seen(looks: Vec<DirectoryLook>) -> Result<Vec<DirectoryLook>, DiskError> {
    let is_blind = |look: &DirectoryLook| {
        look.entries.as_ref().is_err_and(DiskError::is_out_of_files)
            || look.content.as_ref().is_err_and(DiskError::is_out_of_files)
    };
    if !looks.iter().any(is_blind) {
        return Ok(looks);
    }
    let errors = looks.into_iter().flat_map(|look| [look.entries.err(), look.content.err()]);
    Err(errors.flatten().find(DiskError::is_out_of_files).expect("one of them has it"))
}

/// Makes durable what was read of all partitions. Where that fails each is synced by itself, which tells whose fault it is.
async fn sync_together<D: Disk>(context: &LogContext<D>, found: &mut [FoundPartition]) {
    // Some directories may be mounted from elsewhere.
    let mut file_systems = BTreeMap::new();
    for found in found.iter().filter(|found| found.checkpoint.is_ok()) {
        let directory = &found.directory;
        let checkpoint = directory.entries.iter().find(|entry| entry.name == CHECKPOINT);
        let path = || directory.path.join(CHECKPOINT);
        file_systems.entry(checkpoint.map(|entry| entry.file_system)).or_insert_with(path);
    }
    if let Err(error) = context.disk.sync_all(file_systems.into_values().collect()).await {
        tracing::warn!(%error, "partitions are synced one by one");
        return;
    }
    found.iter_mut().for_each(|found| found.directory.is_synced = true);
}

impl FoundDirectory {
    /// Makes what was read durable: a promise or a cut must not be forgotten again once it was acted upon.
    async fn sync<D: Disk>(&self, context: &LogContext<D>) -> Result<(), DiskError> {
        if self.is_synced {
            return Ok(());
        }
        let checkpoint = self.path.join(CHECKPOINT);
        let open = async || context.disk.open(&checkpoint, OpenMode::Read).await;
        context.with_descriptor(open).await?.sync().await?;
        let sync = async || context.disk.sync_directory(&self.path).await;
        context.with_descriptor(sync).await
    }

    /// Removes files that waited to become segments: the run that ended may still write into them.
    async fn remove_recycled<D: Disk>(&self, context: &LogContext<D>) -> Result<(), DiskError> {
        for entry in self.entries.iter().filter(|entry| is_recycled_name(&entry.name)) {
            match context.clear(self.path.join(&entry.name)).await {
                Err(error) if !error.is_missing() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// The segments that the checkpoint does not name: they were dropped, and their files could not be removed then.
    fn unnamed(&self, checkpoint: &Checkpoint) -> Vec<SegmentId> {
        let segments = self.entries.iter().filter_map(|entry| segment_id_of_name(&entry.name));
        segments.filter(|segment| !checkpoint.names(*segment)).collect()
    }

    /// Tells whether the active segment's file is as long as it was: a clean log may have been cut by hand since.
    fn is_whole(&self, checkpoint: &Checkpoint) -> Result<bool, DiskError> {
        let Some(active) = &checkpoint.active else { return Ok(true) };
        let path = segment_path(&self.path, active.segment);
        let file = self.entries.iter().find(|entry| path.ends_with(&entry.name));
        let missing = || std::io::ErrorKind::NotFound.into();
        let file =
            file.ok_or_else(|| DiskError::new(DiskOperation::Open, &path, None, missing()))?;
        Ok(file.length_bytes >= active.durable.position.0)
    }
}

/// Where the files of a partition lie.
pub(crate) fn partition_directory(data_directory: &Path, id: &PartitionId) -> PathBuf {
    data_directory.join(STREAMS).join(id.stream.to_string()).join(id.index.to_string())
}

/// Where the files of a deleted partition lie until they are removed.
pub(super) fn deleted_path(directory: &Path) -> PathBuf {
    let mut path = directory.as_os_str().to_owned();
    path.push(DELETED);
    path.into()
}

/// Tells whether a partition's directory is one of those.
pub(crate) fn is_deleted(directory: &Path) -> bool {
    directory.to_string_lossy().ends_with(DELETED)
}

/// Removes the files of a deleted partition, if any are left.
pub(super) async fn remove_deleted<D: Disk>(disk: &D, path: &Path) -> Result<(), DiskError> {
    let entries = match disk.list(path).await {
        Err(error) if error.is_missing() => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        match disk.remove(&path.join(&entry.name)).await {
            // It was on its way out already.
            Err(error) if error.is_missing() => {}
            removed => removed?,
        }
    }
    disk.remove_directory(path).await?;
    disk.sync_directory(path.parent().expect("it lies in its stream's")).await
}

fn stream_of(name: &str) -> Option<StreamId> {
    (name.len() == 32).then(|| u128::from_str_radix(name, 16).ok().map(StreamId)).flatten()
}

impl<D: Disk> PartitionLog<D> {
    /// Creates a partition. It exists once this returns, whatever happens then.
    pub(crate) async fn create(
        context: Rc<LogContext<D>>,
        spec: PartitionSpec,
        promise: Option<FirstPromise>,
    ) -> Result<Rc<PartitionLog<D>>, DiskError> {
        let disk = &context.disk;
        let streams = context.directory.join(STREAMS);
        let directory = partition_directory(&context.directory, &spec.id);
        let stream = directory.parent().expect("it lies in its stream's").to_owned();
        for made in [&streams, &stream, &directory] {
            disk.create_directory(made).await?;
        }
        let mut store = CheckpointStore::new(&directory);
        let mut checkpoint = first_checkpoint(&spec, store.next_sequence());
        if let Some(FirstPromise { epoch, descriptor }) = promise {
            checkpoint.loss_generation = descriptor.loss_generation;
            checkpoint.promise = epoch;
            checkpoint.descriptor = Some(descriptor);
        }
        store.write(&context, &checkpoint).await?;
        // From the inside out: a name is durable only with all the names above it.
        let sync = async || {
            for changed in [&stream, &streams, &context.directory] {
                disk.sync_directory(changed).await?;
            }
            Ok(())
        };
        context.sync_new(&directory.join(CHECKPOINT), sync).await?;
        Ok(PartitionLog::from_checkpoint(context, directory, checkpoint, store))
    }

    /// Opens a partition that has been found .
    pub(crate) async fn open(
        context: Rc<LogContext<D>>,
        found: FoundPartition,
    ) -> Result<(Rc<PartitionLog<D>>, Option<Recovery>, Vec<SetAside>), OpenLogError> {
        let FoundPartition { id, directory: found, checkpoint } = found;
        let directory = found.path.clone();
        let (mut store, mut checkpoint) = checkpoint?;
        if checkpoint.partition != id {
            return Err(OpenLogError::set_aside(&directory, SetAsideReason::UnknownFile));
        }
        let (stream, index) = (checkpoint.stream_name.clone(), checkpoint.partition.index);
        let name = PartitionName { stream, index };
        let failed = |error| failed(&directory, error).of(name.clone());
        found.sync(&context).await.map_err(failed)?;
        found.remove_recycled(&context).await.map_err(failed)?;
        let is_whole = found.is_whole(&checkpoint).map_err(failed)?;
        let is_raised = context.raise_promise(&mut checkpoint);
        if checkpoint.clean && is_whole {
            let mut unnamed = found.unnamed(&checkpoint);
            if is_raised || !unnamed.is_empty() {
                // Into a new file: one that a killed process still writes into the old one may name them.
                checkpoint.sequence = store.next_sequence();
                match store.write(&context, &checkpoint).await {
                    Err(error) if error.is_full() => {
                        if is_raised {
                            context.note_unstored();
                        }
                        unnamed.clear();
                    }
                    written => written.map_err(failed)?,
                }
            }
            let mut set_aside = Vec::new();
            for segment in unnamed {
                let aside =
                    remove_or_set_aside(&context, &directory, id, segment, Removal::Later).await;
                set_aside.extend(aside.map_err(failed)?);
            }
            let log = PartitionLog::from_checkpoint(context, directory, checkpoint, store);
            log.publish_segments(&log.state.borrow());
            return Ok((log, None, set_aside));
        }
        match recover(&context, &directory, checkpoint, &mut store).await {
            Ok(Recovered { checkpoint, recovery, set_aside }) => {
                let log = PartitionLog::from_checkpoint(context, directory, checkpoint, store);
                log.publish_segments(&log.state.borrow());
                Ok((log, Some(recovery), set_aside))
            }
            Err(error) => Err(error.of(name)),
        }
    }
}

/// The device failed on one partition: the others open all the same. Without file descriptors none does.
pub(super) fn failed(directory: &Path, error: DiskError) -> OpenLogError {
    if error.is_out_of_files() {
        return OpenLogError::Disk(error);
    }
    OpenLogError::set_aside(directory, SetAsideReason::Disk(std::sync::Arc::new(error)))
}

fn first_checkpoint(spec: &PartitionSpec, sequence: u64) -> Checkpoint {
    Checkpoint {
        sequence,
        partition: spec.id,
        stream_name: spec.name.stream.clone(),
        clean: true,
        log_start: Offset::ZERO,
        next_offset: Offset::ZERO,
        committed: Offset::ZERO,
        promise: Epoch::NONE,
        descriptor: None,
        loss_generation: 0,
        epochs: Vec::new(),
        producers: Vec::new(),
        closed: Vec::new(),
        quarantined: Vec::new(),
        active: None,
        next: None,
        settings: spec.settings.bounded().to_stored(),
        journal: None,
        doubt: Doubt::default(),
        committed_generation: 0,
        boot: None,
    }
}
