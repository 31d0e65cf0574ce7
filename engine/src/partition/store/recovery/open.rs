//! Finds, creates and opens partitions. A clean partition opens without reading its data. An
//! unclean one is scanned from its last checkpoint, and its tail is fsynced and checkpointed before
//! it is served.
//!
//! No append ever goes to a crashed incarnation's files, because its writes may still be in flight.
//! The next append starts a new segment with a new random id.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use futures_util::stream;
use futures_util::stream::{StreamExt, TryStreamExt};

use super::recover::{Recovered, recover};
use crate::format::{Checkpoint, Doubt};
use crate::id::{Epoch, Offset, PartitionId, PartitionIndex, PartitionName, SegmentId};
use crate::io::disk::{
    DirectoryEntry, DirectoryLook, Disk, DiskError, DiskFile, DiskOperation, OpenMode,
};
use crate::partition::api::open_report::{Recovery, SetAside, SetAsideReason};
use crate::partition::api::promise::FirstPromise;
use crate::partition::api::settings::PartitionSpec;
use crate::partition::log::{LogContext, PartitionLog};
use crate::partition::store::checkpoint::file::failed;
use crate::partition::store::checkpoint::file::{CHECKPOINT, CheckpointStore, OpenLogError};
use crate::partition::store::layout::{
    PartitionDirectory, STREAMS, StreamDirectory, create_partition_directory, empty_link,
    empty_tombstone, list_streams, partition_directory, remove_stream, unless_missing,
};
use crate::partition::store::segments::orphans::{Removal, remove_or_set_aside};
use crate::segment::{is_recycled_name, segment_id_of_name, segment_path};

/// The partition directories inspected in one disk request. The overhead of a request is about that
/// of inspecting one directory.
const DIRECTORIES_PER_INSPECTION: usize = 32;

/// The number of such requests in flight, to keep the device busy.
const INSPECTIONS_AT_ONCE: usize = 16;

/// From this many partitions on, one file system sync is faster than two fsyncs per partition. It
/// also waits for other programs' dirty data, so it is avoided for a few partitions.
const SYNCED_TOGETHER_MIN: usize = 64;

/// A partition directory with a checkpoint or segments, as found on disk and not yet opened.
#[derive(Debug)]
pub(crate) struct FoundPartition {
    pub(crate) id: PartitionId,
    directory: FoundDirectory,
    checkpoint: Result<(CheckpointStore, Checkpoint), OpenLogError>,
}

impl FoundPartition {
    /// The checkpoint that the partition will be opened from, if it is valid.
    pub(crate) fn checkpoint_mut(&mut self) -> Option<&mut Checkpoint> {
        self.checkpoint.as_mut().ok().map(|(_, checkpoint)| checkpoint)
    }

    fn unreadable(id: PartitionId, path: &Path, error: DiskError) -> FoundPartition {
        let directory =
            FoundDirectory { path: path.to_owned(), entries: Vec::new(), is_synced: false };
        FoundPartition { id, directory, checkpoint: Err(failed(path, error)) }
    }
}

/// One shard's share of `streams/`.
#[derive(Debug, Default)]
pub(crate) struct FoundStreams {
    pub(crate) partitions: Vec<FoundPartition>,
    /// Deleted partitions of streams that still have others.
    pub(crate) deleted: Vec<PartitionId>,
    /// Whether a partition was ever created in the data directory.
    pub(crate) had_streams: bool,
}

#[derive(Debug)]
struct FoundDirectory {
    path: PathBuf,
    entries: Vec<DirectoryEntry>,
    /// Whether the directory and the checkpoint have been fsynced. A killed process may have left
    /// them dirty.
    is_synced: bool,
}

/// Finds the partitions of a data directory that match `is_ours`, and reads their checkpoints.
///
/// A directory with neither checkpoint nor segment is an interrupted creation, and is skipped. A
/// partition that has lost its checkpoint is returned, and goes offline when it is opened.
///
/// # Errors
///
/// Fails before any partition is changed if a newer release wrote a checkpoint. A standalone engine
/// also fails on a stream's broken symbolic link, because it cannot know which names the link
/// hides.
pub(crate) async fn find_partitions<D: Disk>(
    context: &LogContext<D>,
    is_ours: impl Fn(&PartitionId) -> bool,
) -> Result<FoundStreams, OpenLogError> {
    let disk = &context.disk;
    let Some(layout) = list_streams(disk, &context.directory).await? else {
        return Ok(FoundStreams::default());
    };
    for error in layout.broken_links {
        if context.is_standalone() {
            return Err(error.into());
        }
        // A cluster node learns from its replica lists which partitions are missing.
        tracing::error!(%error, "cannot access a stream's directory");
    }
    // A killed process may have created these entries without an fsync. Make them durable before
    // relying on them.
    disk.sync_directory(&context.directory.join(STREAMS)).await?;
    let (mut directories, mut deleted) = (Vec::new(), Vec::new());
    for stream in layout.streams {
        unless_missing(disk.sync_directory(&stream.path).await)?;
        if let Err(error) = finish_deletions(context, &stream, &is_ours).await {
            tracing::warn!(%error,
                "cannot remove a deleted partition's files; the next open will retry");
        }
        if !stream.partitions.is_empty() {
            deleted.extend(stream.tombstones.iter().map(|it| it.id).filter(&is_ours));
        }
        directories.extend(stream.partitions.into_iter().filter(|it| is_ours(&it.id)));
    }
    directories.sort_by_key(|directory| directory.id);
    let inspections = directories
        .chunks(DIRECTORIES_PER_INSPECTION)
        .map(|some| inspect_directories(context, some));
    let inspections = stream::iter(inspections).buffered(INSPECTIONS_AT_ONCE);
    let found: Vec<Vec<FoundPartition>> = inspections.try_collect().await?;
    let mut partitions: Vec<_> = found.into_iter().flatten().collect();
    if partitions.len() >= SYNCED_TOGETHER_MIN {
        sync_together(context, &mut partitions).await;
    }
    Ok(FoundStreams { partitions, deleted, had_streams: true })
}

/// Finishes the interrupted deletions in a stream that belong to this shard.
async fn finish_deletions<D: Disk>(
    context: &LogContext<D>,
    stream: &StreamDirectory,
    is_ours: impl Fn(&PartitionId) -> bool,
) -> Result<(), DiskError> {
    // Keep a symbolic link: another shard that is listing it now would report it as broken.
    if stream.partitions.is_empty() && !stream.is_link {
        if is_ours(&PartitionId { stream: stream.id, index: PartitionIndex(0) }) {
            remove_stream(&context.disk, &context.directory, stream.id).await?;
        }
        return Ok(());
    }
    for tombstone in stream.tombstones.iter().filter(|tombstone| is_ours(&tombstone.id)) {
        empty_tombstone(&context.disk, &tombstone.path).await?;
    }
    Ok(())
}

/// Reads the checkpoint of one partition that is known to exist.
pub(crate) async fn find_partition<D: Disk>(
    context: &LogContext<D>,
    id: PartitionId,
    path: &Path,
) -> Result<FoundPartition, OpenLogError> {
    let directory = PartitionDirectory { id, path: path.to_owned(), is_link: false };
    let found = inspect_directories(context, &[directory]).await?.pop();
    let missing = std::io::ErrorKind::NotFound.into();
    Ok(found.ok_or_else(|| {
        DiskError::new(DiskOperation::Open, &path.join(CHECKPOINT), None, missing)
    })?)
}

async fn inspect_directories<D: Disk>(
    context: &LogContext<D>,
    directories: &[PartitionDirectory],
) -> Result<Vec<FoundPartition>, OpenLogError> {
    let paths: Vec<_> = directories.iter().map(|directory| directory.path.clone()).collect();
    let inspection =
        async || require_descriptors(context.disk.look_into(paths.clone(), CHECKPOINT).await?);
    let inspections = context.with_file_descriptor(inspection).await?;
    let mut found = Vec::with_capacity(inspections.len());
    for (directory, DirectoryLook { entries, content }) in directories.iter().zip(inspections) {
        let PartitionDirectory { id, path, is_link } = directory;
        let entries = match entries {
            Ok(entries) => entries,
            Err(error) => {
                found.push(FoundPartition::unreadable(*id, path, error));
                continue;
            }
        };
        let is_partition = |name: &str| name == CHECKPOINT || segment_id_of_name(name).is_some();
        if !entries.iter().any(|entry| is_partition(&entry.name)) {
            // The engine creates no symbolic links, so this is not an interrupted creation.
            if *is_link {
                found.push(FoundPartition::unreadable(*id, path, empty_link(path)));
            }
            continue;
        }
        let checkpoint = CheckpointStore::decode_newest(path, content);
        if let Err(newer @ OpenLogError::Newer { .. }) = checkpoint {
            return Err(newer);
        }
        let directory = FoundDirectory { path: path.clone(), entries, is_synced: false };
        found.push(FoundPartition { id: *id, directory, checkpoint });
    }
    Ok(found)
}

/// Fails if any inspection ran out of file descriptors, because that says nothing about its
/// partition.
fn require_descriptors(inspections: Vec<DirectoryLook>) -> Result<Vec<DirectoryLook>, DiskError> {
    let lacks_descriptor = |inspection: &DirectoryLook| {
        inspection.entries.as_ref().is_err_and(DiskError::is_out_of_files)
            || inspection.content.as_ref().is_err_and(DiskError::is_out_of_files)
    };
    if !inspections.iter().any(lacks_descriptor) {
        return Ok(inspections);
    }
    let errors = inspections
        .into_iter()
        .flat_map(|inspection| [inspection.entries.err(), inspection.content.err()]);
    Err(errors
        .flatten()
        .find(DiskError::is_out_of_files)
        .expect("one inspection ran out of descriptors"))
}

/// Makes the checkpoints and directories of all partitions durable with one sync per file system.
/// If that fails, each partition is fsynced on open, which attributes the error.
async fn sync_together<D: Disk>(context: &LogContext<D>, found: &mut [FoundPartition]) {
    // Some directories may be on other file systems.
    let mut file_systems = BTreeMap::new();
    for found in found.iter().filter(|found| found.checkpoint.is_ok()) {
        let directory = &found.directory;
        let checkpoint = directory.entries.iter().find(|entry| entry.name == CHECKPOINT);
        let path = || directory.path.join(CHECKPOINT);
        file_systems.entry(checkpoint.map(|entry| entry.file_system)).or_insert_with(path);
    }
    if let Err(error) = context.disk.sync_all(file_systems.into_values().collect()).await {
        if !error.is_declined_sync() {
            tracing::warn!(%error, "the shared sync failed; syncing partitions individually");
        }
        return;
    }
    found.iter_mut().for_each(|found| found.directory.is_synced = true);
}

impl FoundDirectory {
    /// Fsyncs the checkpoint and the directory, so that a promise or truncation that is acted on
    /// cannot be lost.
    async fn sync<D: Disk>(&self, context: &LogContext<D>) -> Result<(), DiskError> {
        if self.is_synced {
            return Ok(());
        }
        let checkpoint = self.path.join(CHECKPOINT);
        let open = async || context.disk.open(&checkpoint, OpenMode::Read).await;
        context.with_file_descriptor(open).await?.sync().await?;
        let sync = async || context.disk.sync_directory(&self.path).await;
        context.with_file_descriptor(sync).await
    }

    /// Deletes the files in the recycling pool, because the previous incarnation may still have
    /// writes in flight to them.
    async fn remove_recycled<D: Disk>(&self, context: &LogContext<D>) -> Result<(), DiskError> {
        for entry in self.entries.iter().filter(|entry| is_recycled_name(&entry.name)) {
            match context.store.cleaner.remove(self.path.join(&entry.name)).await {
                Err(error) if !error.is_missing() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// The segments that the checkpoint does not name: they were dropped, but their files were not
    /// deleted.
    fn unnamed(&self, checkpoint: &Checkpoint) -> Vec<SegmentId> {
        let segments = self.entries.iter().filter_map(|entry| segment_id_of_name(&entry.name));
        segments.filter(|segment| !checkpoint.names(*segment)).collect()
    }

    /// Returns whether the active segment's file still covers its durable end. Something else may
    /// have truncated it since the clean close.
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

impl<D: Disk> PartitionLog<D> {
    /// Durably creates a partition, optionally with its first promise.
    pub(crate) async fn create(
        context: Rc<LogContext<D>>,
        spec: PartitionSpec,
        promise: Option<FirstPromise>,
    ) -> Result<Rc<PartitionLog<D>>, DiskError> {
        let disk = &context.disk;
        let streams = context.directory.join(STREAMS);
        let directory = partition_directory(&context.directory, &spec.id);
        let stream =
            directory.parent().expect("a partition is in its stream's directory").to_owned();
        create_partition_directory(disk, &context.directory, &spec.id).await?;
        let mut store = CheckpointStore::new(&directory);
        let mut checkpoint = first_checkpoint(&spec, store.next_sequence());
        if let Some(FirstPromise { epoch, descriptor }) = promise {
            checkpoint.loss_generation = descriptor.loss_generation;
            checkpoint.promise = epoch;
            checkpoint.descriptor = Some(descriptor);
        }
        if let Err(error) = store.write(&context, &checkpoint).await {
            // Do not leave an empty directory, which could be mistaken for a partition without its
            // checkpoint.
            if let Err(error) = disk.remove_directory(&directory).await {
                tracing::debug!(%error, "cannot remove the directory after a failed creation");
            }
            return Err(error);
        }
        // Fsync from the inside out: an entry is durable only if all its parent entries are.
        let sync = async || {
            for changed in [&stream, &streams, &context.directory] {
                context.with_file_descriptor(async || disk.sync_directory(changed).await).await?;
            }
            Ok(())
        };
        context.store.syncs.sync_new(&directory.join(CHECKPOINT), sync).await?;
        Ok(PartitionLog::from_checkpoint(context, directory, checkpoint, store))
    }

    /// Opens a partition, and recovers it unless it was closed cleanly.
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
        let is_raised = context.store.promise_batches.raise_promise(&mut checkpoint);
        if checkpoint.clean && is_whole {
            let mut unnamed = found.unnamed(&checkpoint);
            if is_raised || !unnamed.is_empty() {
                // This writes a new file. A killed process's late write to the old file could still
                // name these segments.
                checkpoint.sequence = store.next_sequence();
                match store.write(&context, &checkpoint).await {
                    Err(error) if error.is_full() => {
                        if is_raised {
                            context.store.note_unsaved_recovery();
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

impl<D: Disk> LogContext<D> {
    /// Returns whether the journals and promise batches of earlier incarnations must be kept: a
    /// partition's checkpoint could not be written, or may have been lost in a failed fsync.
    pub(crate) fn keeps_old_journals(&self) -> bool {
        self.store.has_unsaved_recovery() || !self.may_sync_later()
    }
}
