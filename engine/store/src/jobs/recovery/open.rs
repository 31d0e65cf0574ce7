//! Finds and opens partitions. A clean partition opens without reading its data. An
//! unclean one is scanned from its last checkpoint, and its tail is fsynced and checkpointed before
//! it is served.
//!
//! No append ever goes to a crashed incarnation's files, because its writes may still be in flight.
//! The next append starts a new segment with a new random id.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use palisade_engine_format::id::{PartitionId, PartitionIndex, StreamId};
use palisade_engine_format::{Checkpoint, IDENTITY};
use palisade_engine_io::disk::{Disk, DiskError, DiskOperation, Listed, OpenMode};

use super::error::{OpenLogError, failed};
use super::found::{FoundDirectory, FoundPartition, name_of};
use super::recover::{Recovered, recover};
use crate::jobs::repair::file_audit::audit_segments;
use crate::log::recovery_report::{Recovery, SetAside, SetAsideReason};
use crate::log::row_writer::RowWriter;
use crate::log::segment_set::orphans::{Removal, remove_or_set_aside};
use crate::log::{OpenedLog, StoredLog};
use crate::parts::files::listing::Listing;
use crate::parts::files::streams::CHECKPOINT;
use crate::parts::files::streams::{
    PartitionDirectory, STREAMS, StreamDirectory, empty_link, empty_tombstone, list_streams,
    unless_missing,
};
use crate::parts::segment::segment_id_of_name;
use crate::store::Store;
use crate::upgrade::checkpoint_file::decode_checkpoint_file;

/// The partition directories inspected in one disk request. The overhead of a request is about that
/// of inspecting one directory.
const DIRECTORIES_PER_INSPECTION: usize = 32;

/// The number of such requests in flight, to keep the device busy.
const INSPECTIONS_AT_ONCE: usize = 16;

/// From this many partitions on, one file system sync is faster than two fsyncs per partition. It
/// also waits for other programs' dirty data, so it is avoided for a few partitions.
const SYNCED_TOGETHER_MIN: usize = 64;

/// One shard's partitions.
#[derive(Debug, Default)]
pub struct FoundStreams {
    pub partitions: Vec<FoundPartition>,
    /// Deleted partitions of streams that still have others.
    pub deleted: Vec<PartitionId>,
    /// The streams whose directories have no partition.
    pub empty_streams: Vec<StreamId>,
    /// The partitions whose files are gone, each with the highest loss generation that it may have
    /// promised. In a standalone engine they are also in `partitions`, and fail to open.
    pub missing: BTreeMap<PartitionId, u64>,
    /// Whether a partition was ever created in the data directory.
    pub had_streams: bool,
}

/// A log, what its recovery did, and the files that were set aside.
type Opened = (OpenedLog, Option<Recovery>, Vec<SetAside>);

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
pub fn find_partitions<'a>(
    store: &'a Rc<Store>,
    is_ours: &'a dyn Fn(&PartitionId) -> bool,
) -> LocalBoxFuture<'a, Result<FoundStreams, OpenLogError>> {
    Box::pin(async move {
        let mut found = find_directories(store, &is_ours).await?;
        store.open_table(&mut found).await?;
        Box::pin(store.import(&mut found, is_ours)).await?;
        found.partitions.retain_mut(|partition| {
            let Some(loss_generation) = partition.check_missing() else { return true };
            found.missing.insert(partition.id, loss_generation);
            // An offline partition keeps its name, so that no empty one takes its place.
            store.env.is_standalone()
        });
        let mut unsynced: Vec<_> =
            found.partitions.iter_mut().filter(|it| !it.directory.is_synced).collect();
        if unsynced.len() >= SYNCED_TOGETHER_MIN {
            sync_together(store, &mut unsynced).await;
        }
        if store.packs.table.exists() {
            store.packs.publish();
            store.tick.start(store);
        }
        Ok(found)
    })
}

async fn find_directories(
    store: &Store,
    is_ours: impl Fn(&PartitionId) -> bool,
) -> Result<FoundStreams, OpenLogError> {
    let disk = &store.env.disk;
    let Some(layout) = list_streams(disk, &store.env.directory).await? else {
        return Ok(FoundStreams::default());
    };
    for error in layout.broken_links {
        if store.env.is_standalone() {
            return Err(error.into());
        }
        // A cluster node learns from its tables which partitions are missing.
        tracing::error!(%error, "cannot access a stream's directory");
    }
    // A killed process may have created these entries without an fsync. Make them durable before
    // relying on them.
    disk.sync_directory(&store.env.directory.join(STREAMS)).await?;
    let mut found = FoundStreams { had_streams: true, ..FoundStreams::default() };
    let mut directories = Vec::new();
    for stream in layout.streams {
        unless_missing(disk.sync_directory(&stream.path).await)?;
        if let Err(error) = finish_deletions(store, &stream, &is_ours).await {
            tracing::warn!(%error,
                "cannot remove a deleted partition's files; the next open will retry");
        }
        found.deleted.extend(stream.tombstones.iter().map(|it| it.id).filter(&is_ours));
        let first = PartitionId { stream: stream.id, index: PartitionIndex(0) };
        if stream.partitions.is_empty() && is_ours(&first) {
            found.empty_streams.push(stream.id);
        }
        directories.extend(stream.partitions.into_iter().filter(|it| is_ours(&it.id)));
    }
    directories.sort_by_key(|directory| directory.id);
    let inspections =
        directories.chunks(DIRECTORIES_PER_INSPECTION).map(|some| inspect_directories(store, some));
    let inspections = stream::iter(inspections).buffered(INSPECTIONS_AT_ONCE);
    let partitions: Vec<Vec<FoundPartition>> = inspections.try_collect().await?;
    found.partitions = partitions.into_iter().flatten().collect();
    Ok(found)
}

/// Finishes the interrupted deletions in a stream that belong to this shard.
async fn finish_deletions(
    store: &Store,
    stream: &StreamDirectory,
    is_ours: impl Fn(&PartitionId) -> bool,
) -> Result<(), DiskError> {
    for tombstone in stream.tombstones.iter().filter(|tombstone| is_ours(&tombstone.id)) {
        empty_tombstone(&store.env.disk, &tombstone.path).await?;
    }
    Ok(())
}

/// Reads the checkpoint of one partition that is known to exist.
pub(crate) async fn find_partition(
    store: &Store,
    id: PartitionId,
    path: &Path,
) -> Result<FoundPartition, OpenLogError> {
    let directory = PartitionDirectory { id, path: path.to_owned(), is_link: false };
    let found = inspect_directories(store, &[directory]).await?.pop();
    if let Some(row) = store.row_of(&id) {
        let found = found.filter(|found| {
            found.directory.exists() || !row.closed.iter().all(|it| it.is_packed())
        });
        let mut found = FoundPartition::of_row(store, row, found);
        found.check_missing();
        return Ok(found);
    }
    let missing = ErrorKind::NotFound.into();
    Ok(found.ok_or_else(|| {
        DiskError::new(DiskOperation::Open, &path.join(CHECKPOINT), None, missing)
    })?)
}

fn inspect_directories<'a>(
    store: &'a Store,
    directories: &'a [PartitionDirectory],
) -> LocalBoxFuture<'a, Result<Vec<FoundPartition>, OpenLogError>> {
    Box::pin(async move {
        let paths: Vec<_> = directories.iter().map(|directory| directory.path.clone()).collect();
        let list = async || require_descriptors(store.env.disk.list_all(paths.clone()).await?);
        let listings = store.env.with_file_descriptor(list).await?;
        let mut found = Vec::with_capacity(listings.len());
        for (directory, entries) in directories.iter().zip(listings) {
            let PartitionDirectory { id, path, is_link } = directory;
            let entries = match entries {
                Ok(entries) => entries,
                Err(error) => {
                    found.push(FoundPartition::unreadable(*id, path, error));
                    continue;
                }
            };
            let is_partition =
                |name: &str| name == CHECKPOINT || segment_id_of_name(name).is_some();
            if !entries.iter().any(|entry| is_partition(&entry.name)) {
                // The engine creates no symbolic links, so this is not an interrupted creation.
                if *is_link {
                    found.push(FoundPartition::unreadable(*id, path, empty_link(path)));
                }
                continue;
            }
            let file = path.join(CHECKPOINT);
            let content = if entries.iter().any(|entry| entry.name == CHECKPOINT) {
                let read = async || store.env.disk.read_file(&file).await;
                match store.env.with_file_descriptor(read).await {
                    Err(error) if error.is_out_of_files() => return Err(error.into()),
                    content => content,
                }
            } else {
                Err(DiskError::new(DiskOperation::Read, &file, None, ErrorKind::NotFound.into()))
            };
            let checkpoint =
                decode_checkpoint_file(path, content).map(|it| (RowWriter::of_row(&it), it));
            if let Err(newer @ OpenLogError::Newer { .. }) = checkpoint {
                return Err(newer);
            }
            found.push(FoundPartition::in_directory(*id, path, entries, checkpoint));
        }
        Ok(found)
    })
}

/// Fails if any listing ran out of file descriptors, because that says nothing about its partition.
fn require_descriptors(listings: Vec<Listed>) -> Result<Vec<Listed>, DiskError> {
    let check = |listed: Listed| match listed {
        Err(error) if error.is_out_of_files() => Err(error),
        listed => Ok(listed),
    };
    listings.into_iter().map(check).collect()
}

/// Makes the directories of all partitions durable with one sync per file system.
/// If that fails, each partition is fsynced on open, which attributes the error.
async fn sync_together(store: &Store, found: &mut [&mut FoundPartition]) {
    // Some directories may be on other file systems.
    let mut file_systems = BTreeMap::new();
    for found in found.iter().filter(|found| found.checkpoint.is_ok()) {
        let directory = &found.directory;
        // The import has removed the checkpoint file.
        let file = directory.entries.iter().find(|entry| entry.name != CHECKPOINT);
        let path =
            || file.map_or(store.env.directory.join(IDENTITY), |it| directory.path.join(&it.name));
        file_systems.entry(file.map(|entry| entry.file_system)).or_insert_with(path);
    }
    if let Err(error) = store.env.disk.sync_all(file_systems.into_values().collect()).await {
        if !error.is_declined_sync() {
            tracing::warn!(%error, "the shared sync failed; syncing partitions individually");
        }
        return;
    }
    found.iter_mut().for_each(|found| found.directory.is_synced = true);
}

impl StoredLog {
    /// Opens a partition, and recovers it unless it was closed cleanly.
    pub fn open(
        store: Rc<Store>,
        found: FoundPartition,
    ) -> LocalBoxFuture<'static, Result<Opened, OpenLogError>> {
        Box::pin(async move {
            let is_only_a_row = found.is_only_a_row();
            let FoundPartition { id, directory, checkpoint, has_row, recovery } = found;
            let (mut writer, mut checkpoint) = checkpoint?;
            if !has_row || checkpoint.partition != id {
                return Err(OpenLogError::set_aside(&directory.path, SetAsideReason::UnknownFile));
            }
            let is_raised = store.recoverer.found_promises.raise_promise(&mut checkpoint);
            let closed_files: Vec<_> =
                checkpoint.closed.iter().filter(|it| !it.is_packed()).copied().collect();
            let (checkpoint, scanned, set_aside) = if is_only_a_row && !is_raised {
                (checkpoint, None, Vec::new())
            } else {
                let name = name_of(&checkpoint);
                // Boxed, because most of 100,000 partitions do not need this future.
                let opened =
                    Box::pin(open_files(&store, &directory, checkpoint, &mut writer, is_raised));
                opened.await.map_err(|error| error.of(name))?
            };
            if let Err(error) = checkpoint.check_end() {
                let reason = SetAsideReason::Inconsistent(error);
                return Err(
                    OpenLogError::set_aside(&directory.path, reason).of(name_of(&checkpoint))
                );
            }
            let has_directory = directory.exists();
            let log = StoredLog::from_checkpoint(
                store,
                directory.path,
                has_directory,
                checkpoint,
                writer,
            );
            audit_segments(&log.stored, &closed_files, &Listing::of(directory.entries));
            Ok((log, recovery.or(scanned), set_aside))
        })
    }
}

/// Checks a partition's directory against its checkpoint, and recovers its segment files if needed.
/// `is_raised` means that the checkpoint on disk lacks the promise.
async fn open_files(
    store: &Store,
    found: &FoundDirectory,
    mut checkpoint: Checkpoint,
    writer: &mut RowWriter,
    is_raised: bool,
) -> Result<(Checkpoint, Option<Recovery>, Vec<SetAside>), OpenLogError> {
    let directory = &found.path;
    let failed = |error| failed(directory, error);
    found.sync(store).await.map_err(failed)?;
    found.remove_recycled(store).await.map_err(failed)?;
    let is_whole = match found.is_whole(&checkpoint) {
        // An empty file takes its place. Recovery reports the lost tail, and the owner sends it
        // again.
        Err(missing) if checkpoint.descriptor.as_ref().is_some_and(|it| it.set.ack_quorum > 1) => {
            let create = async || store.env.disk.open(&missing.path, OpenMode::CreateNew).await;
            store.env.with_file_descriptor(create).await.map(|_| false)
        }
        is_whole => is_whole,
    };
    if !is_whole.map_err(failed)? || !checkpoint.clean {
        let Recovered { checkpoint, recovery, set_aside } =
            recover(store, directory, checkpoint, writer).await?;
        return Ok((checkpoint, Some(recovery), set_aside));
    }
    let mut unnamed = found.unnamed(&checkpoint);
    if is_raised || !unnamed.is_empty() {
        // On a full disk the open could not replace the files that hold the checkpoint, and a
        // killed process's late write to them could still name these segments.
        checkpoint.sequence = writer.next_sequence();
        match writer.write(store, &checkpoint).await {
            Err(error) if error.is_full() => {
                if is_raised {
                    store.recoverer.note_unsaved();
                }
                unnamed.clear();
            }
            written => written.map_err(failed)?,
        }
    }
    let mut set_aside = Vec::new();
    for segment in unnamed {
        let partition = checkpoint.partition;
        let aside = remove_or_set_aside(store, directory, partition, segment, Removal::Later).await;
        set_aside.extend(aside.map_err(failed)?);
    }
    Ok((checkpoint, None, set_aside))
}

impl Store {
    /// Returns whether the journals and promise batches of earlier incarnations must be kept: a
    /// partition's checkpoint could not be written, or may have been lost in a failed fsync.
    pub fn keeps_old_journals(&self) -> bool {
        self.recoverer.has_unsaved() || !self.may_sync_later()
    }
}
