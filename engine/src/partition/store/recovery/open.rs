//! Finds, creates and opens partitions. A clean one is opened without reading its data; any other is walked from
//! its last checkpoint, its tail synced before it is served, and closed by one checkpoint.
//!
//! After a crash nothing more is ever written into a file of the run that crashed, because writes of that run
//! may still be on their way; the next append begins a new segment under a new random id.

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
    PartitionDirectory, STREAMS, StreamDirectory, empty_link, empty_tombstone, list_streams,
    make_partition_directory, partition_directory, remove_stream, unless_missing,
};
use crate::partition::store::segments::orphans::{Removal, remove_or_set_aside};
use crate::segment::{is_recycled_name, segment_id_of_name, segment_path};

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

impl FoundPartition {
    /// The checkpoint that the partition will be opened from, if one can be believed.
    pub(crate) fn checkpoint_mut(&mut self) -> Option<&mut Checkpoint> {
        self.checkpoint.as_mut().ok().map(|(_, checkpoint)| checkpoint)
    }

    fn unreadable(id: PartitionId, path: &Path, error: DiskError) -> FoundPartition {
        let directory =
            FoundDirectory { path: path.to_owned(), entries: Vec::new(), is_synced: false };
        FoundPartition { id, directory, checkpoint: Err(failed(path, error)) }
    }
}

/// What a shard finds of its own under `streams/`.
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
/// What a newer release wrote is refused here, before the first partition is changed. So is a
/// broken symbolic link in the place of a standalone stream: nobody knows which names it hides.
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
        // The list of copies tells a node which partitions it lacks.
        tracing::error!(%error, "a stream cannot be reached");
    }
    // A process that was killed may have made these names and not made them durable; from here on they count.
    disk.sync_directory(&context.directory.join(STREAMS)).await?;
    let (mut directories, mut deleted) = (Vec::new(), Vec::new());
    for stream in layout.streams {
        unless_missing(disk.sync_directory(&stream.path).await)?;
        if let Err(error) = finish_deletions(context, &stream, &is_ours).await {
            tracing::warn!(%error, "files of a deleted partition are left to the next open");
        }
        if !stream.partitions.is_empty() {
            deleted.extend(stream.tombstones.iter().map(|it| it.id).filter(&is_ours));
        }
        directories.extend(stream.partitions.into_iter().filter(|it| is_ours(&it.id)));
    }
    directories.sort_by_key(|directory| directory.id);
    let looks = directories.chunks(LOOKED_AT_TOGETHER).map(|some| look_at(context, some));
    let looks = stream::iter(looks).buffered(LOOKS_AT_ONCE);
    let found: Vec<Vec<FoundPartition>> = looks.try_collect().await?;
    let mut partitions: Vec<_> = found.into_iter().flatten().collect();
    if partitions.len() >= SYNCED_TOGETHER_MIN {
        sync_together(context, &mut partitions).await;
    }
    Ok(FoundStreams { partitions, deleted, had_streams: true })
}

/// Removes what deletions have left of a stream, as far as that is this shard's part.
async fn finish_deletions<D: Disk>(
    context: &LogContext<D>,
    stream: &StreamDirectory,
    is_ours: impl Fn(&PartitionId) -> bool,
) -> Result<(), DiskError> {
    // A link stays: another shard that is listing it right now would find it broken.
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
    let found = look_at(context, &[directory]).await?.pop();
    let missing = std::io::ErrorKind::NotFound.into();
    Ok(found.ok_or_else(|| {
        DiskError::new(DiskOperation::Open, &path.join(CHECKPOINT), None, missing)
    })?)
}

async fn look_at<D: Disk>(
    context: &LogContext<D>,
    directories: &[PartitionDirectory],
) -> Result<Vec<FoundPartition>, OpenLogError> {
    let paths: Vec<_> = directories.iter().map(|directory| directory.path.clone()).collect();
    let look = async || all_seen(context.disk.look_into(paths.clone(), CHECKPOINT).await?);
    let looks = context.with_descriptor(look).await?;
    let mut found = Vec::with_capacity(looks.len());
    for (directory, DirectoryLook { entries, content }) in directories.iter().zip(looks) {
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
            // The engine makes no links, so this is not a creation that was cut short.
            if *is_link {
                found.push(FoundPartition::unreadable(*id, path, empty_link(path)));
            }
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
        if !error.is_declined_sync() {
            tracing::warn!(%error, "partitions are synced one by one");
        }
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
            match context.store.cleaner.remove(self.path.join(&entry.name)).await {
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
        make_partition_directory(disk, &context.directory, &spec.id).await?;
        let mut store = CheckpointStore::new(&directory);
        let mut checkpoint = first_checkpoint(&spec, store.next_sequence());
        if let Some(FirstPromise { epoch, descriptor }) = promise {
            checkpoint.loss_generation = descriptor.loss_generation;
            checkpoint.promise = epoch;
            checkpoint.descriptor = Some(descriptor);
        }
        if let Err(error) = store.write(&context, &checkpoint).await {
            // An empty directory would look like a partition that has lost its checkpoint.
            if let Err(error) = disk.remove_directory(&directory).await {
                tracing::debug!(%error, "the directory of a failed creation stays for the next attempt");
            }
            return Err(error);
        }
        // From the inside out: a name is durable only with all the names above it.
        let sync = async || {
            for changed in [&stream, &streams, &context.directory] {
                context.with_descriptor(async || disk.sync_directory(changed).await).await?;
            }
            Ok(())
        };
        context.store.syncs.sync_new(&directory.join(CHECKPOINT), sync).await?;
        Ok(PartitionLog::from_checkpoint(context, directory, checkpoint, store))
    }

    /// Opens a partition that has been found.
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
        let is_raised = context.store.ledgers.raise_promise(&mut checkpoint);
        if checkpoint.clean && is_whole {
            let mut unnamed = found.unnamed(&checkpoint);
            if is_raised || !unnamed.is_empty() {
                // Into a new file: one that a killed process still writes into the old one may name them.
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
    /// Tells whether the journals and promises of earlier runs are needed again, because a partition could not be written, or may
    /// be lost with a sync that failed.
    pub(crate) fn has_unstored(&self) -> bool {
        self.store.has_unsaved_recovery() || !self.may_sync_later()
    }
}
