//! Saves records to `set-aside/` before a replica drops them after an unclean election. They may
//! have been acknowledged, and no other replica may have them (`PROTOCOL.md` 34). The drop never
//! proceeds before the file is durable. The engine never reads or deletes the file.
//!
//! | bytes | content |
//! |---|---|
//! | any | the record batches as the log stores them, back to back, without markers |
//! | below 4096 | zeros to the end of the block |

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{BLOCK_BYTES, Offset, PartitionName, Position, StreamId};
use palisade_engine_format::{ClosedSegment, LogPoint};
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode, WriteMode};
use palisade_engine_io::{AnyDisk, AnyFile};

use super::orphans::SET_ASIDE;
use crate::error::{ChangeError, ReadError};
use crate::limits::LIMIT_RETRY_AFTER;
use crate::log::StoredLog;
use crate::log::change::Drained;
use crate::log::lifecycle::NoSpace;
use crate::store::Store;

/// The size of one read or write.
const CHUNK_BYTES: usize = 64 << 10;
const _: () = assert!(CHUNK_BYTES.is_multiple_of(BLOCK_BYTES));

/// The backoff after a failure. Callers retry at once, and each failure is logged.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

/// Returns the file name `<stream>.<index>.<first offset>.<tag>.records`. The tag distinguishes
/// logs with the same name, and is stable if a crash makes the replica save the same records again.
fn file_name(name: &PartitionName, stream: StreamId, start: Offset, last: LogPoint) -> String {
    let mut tag = crc32fast::Hasher::new();
    tag.update(&stream.0.to_le_bytes());
    tag.update(&last.epoch.packed().to_le_bytes());
    tag.update(&last.end.0.to_le_bytes());
    format!("{}.{}.{}.{:08x}.records", name.stream, name.index, start.0, tag.finalize())
}

/// Parses the partition and the first offset from the name of a file of saved records.
pub fn parse_kept_name(file_name: &str) -> Option<(PartitionName, Offset)> {
    let (rest, _tag) = file_name.strip_suffix(".records")?.rsplit_once('.')?;
    let (rest, start) = rest.rsplit_once('.')?;
    let (stream, index) = rest.rsplit_once('.')?;
    Some((format!("{stream}/{index}").parse().ok()?, Offset(start.parse().ok()?)))
}

/// Estimates the bytes of the records from `start` on, assuming that the records in a segment have
/// equal size.
fn bytes_from(closed: &[ClosedSegment], start: Offset) -> u64 {
    let share = |segment: &ClosedSegment| {
        let records = (segment.end_offset.0 - segment.base_offset.0).max(1);
        let wanted = segment.end_offset.0.saturating_sub(start.max(segment.base_offset).0);
        segment.end_position.0.div_ceil(records).saturating_mul(wanted)
    };
    closed.iter().map(share).sum()
}

/// Why the records were not saved. The log is unchanged.
#[derive(Debug, thiserror::Error)]
enum SaveError {
    #[error(
        "the disk has {} bytes free, but the records need about {}",.0.available_bytes,.0.needed_bytes
    )]
    NoSpace(NoSpace),
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl StoredLog {
    /// Saves the records from `from` on, which are all in closed segments.
    pub(crate) fn save_dropped_records<'a>(
        self: &'a Rc<Self>,
        _: &Drained<'_>,
        from: Offset,
    ) -> LocalBoxFuture<'a, Result<(), ChangeError>> {
        Box::pin(async move {
            let offsets = from.max(self.offsets.start())..self.offsets.end();
            let last = self.offsets.durable();
            if offsets.is_empty() {
                return Ok(());
            }
            let name = file_name(&self.name, self.id.stream, offsets.start, last);
            let path = self.store.env.directory.join(SET_ASIDE).join(name);
            let partition = &self.name;
            let Range { start, end } = offsets.clone();
            let error = match Box::pin(self.copy_records(offsets, &path)).await {
                Ok(()) => {
                    tracing::error!(%partition, %start, %end, path = %path.display(),
                    "an unclean election is dropping records that may have been acknowledged; \
                     they are saved in set-aside/, and `palisade log kept` prints them");
                    return Ok(());
                }
                Err(SaveError::Read(ReadError::Closed)) => return Err(ChangeError::Closed),
                Err(error) => error,
            };
            tracing::error!(%partition, %start, %end, %error,
            "cannot save records to set-aside/; until that succeeds, the replica keeps its log \
             and follows no owner");
            self.store.env.runtime.sleep(FAILURE_PAUSE).await;
            Err(match error {
                SaveError::NoSpace(no_space) => no_space.into(),
                SaveError::Disk(error) => self.failed(error).await,
                SaveError::Read(_) => ChangeError::Busy { retry_after: LIMIT_RETRY_AFTER },
            })
        })
    }

    /// Atomically and durably writes the records to `path`.
    async fn copy_records(
        self: &Rc<Self>,
        offsets: Range<Offset>,
        path: &Path,
    ) -> Result<(), SaveError> {
        // Check first: a write that failed halfway would have used up the other partitions' last
        // free space.
        let needed_bytes = bytes_from(self.state.borrow().segments.closed(), offsets.start);
        let space = self.measure_space(needed_bytes).await;
        if space.available_bytes < needed_bytes {
            return Err(SaveError::NoSpace(space));
        }
        let mut writer = SavedRecordsWriter::create(&self.store, path).await?;
        let copied = match self.read_into(offsets, &mut writer).await {
            Ok(()) => writer.finish().await.map_err(SaveError::from),
            unread => unread,
        };
        if copied.is_err() {
            remove_if_there(&self.store.env.disk, &path.with_extension("new")).await?;
        }
        copied
    }

    async fn read_into(
        self: &Rc<Self>,
        Range { start: mut from, end }: Range<Offset>,
        writer: &mut SavedRecordsWriter<'_>,
    ) -> Result<(), SaveError> {
        while from < end {
            if self.store.env.is_closing() {
                return Err(ReadError::Closed.into());
            }
            let before = from;
            match self.read_for_replica(from, CHUNK_BYTES).await {
                Ok(batches) => {
                    for batch in batches.into_iter().filter(|batch| !batch.is_marker()) {
                        writer.pending.extend_from_slice(batch.bytes());
                        from = batch.next_offset();
                    }
                }
                Err(ReadError::Corrupt { offsets, .. }) => {
                    tracing::error!(partition = %self.name,
                        start = %offsets.start, end = %offsets.end,
                        "cannot save damaged records to set-aside/");
                    from = offsets.end;
                }
                Err(error) => return Err(error.into()),
            }
            if from <= before {
                return Err(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER }.into());
            }
            writer.write_whole_blocks().await?;
        }
        Ok(())
    }
}

/// Writes a file of saved records. Its name ends in `.new` until it is complete.
struct SavedRecordsWriter<'a> {
    store: &'a Store,
    path: PathBuf,
    file: AnyFile,
    position: Position,
    /// The unwritten bytes, which belong at `position`.
    pending: Vec<u8>,
    /// The count of failed syncs before the first write.
    failed_syncs: u64,
}

impl<'a> SavedRecordsWriter<'a> {
    async fn create(store: &'a Store, path: &Path) -> Result<Self, DiskError> {
        let disk = &store.env.disk;
        let unfinished = path.with_extension("new");
        disk.create_directory(&store.env.directory.join(SET_ASIDE)).await?;
        remove_if_there(disk, &unfinished).await?;
        let open = async || disk.open(&unfinished, OpenMode::CreateNew).await;
        let file = store.env.with_file_descriptor(open).await?;
        let path = path.to_owned();
        let position = Position::ZERO;
        let failed_syncs = disk.failed_syncs().count();
        Ok(SavedRecordsWriter { store, path, file, position, pending: Vec::new(), failed_syncs })
    }

    async fn write_whole_blocks(&mut self) -> Result<(), DiskError> {
        let whole_bytes = self.pending.len() / BLOCK_BYTES * BLOCK_BYTES;
        for chunk in self.pending[..whole_bytes].chunks(CHUNK_BYTES) {
            let mut extent = self.store.memory.allocate_waiting(chunk.len()).await;
            extent.as_mut_slice().copy_from_slice(chunk);
            self.file.write(extent.freeze(), self.position, WriteMode::Written).await?;
            self.position = self.position.plus(chunk.len() as u64);
        }
        self.pending.drain(..whole_bytes);
        Ok(())
    }

    async fn finish(mut self) -> Result<(), DiskError> {
        self.pending.resize(self.pending.len().next_multiple_of(BLOCK_BYTES), 0);
        self.write_whole_blocks().await?;
        self.file.sync().await?;
        self.store.env.disk.failed_syncs().check_since(self.failed_syncs, &self.path).await?;
        let SavedRecordsWriter { store, path, file, .. } = self;
        drop(file);
        store.env.disk.rename(&path.with_extension("new"), &path).await?;
        // Fsync the file's directory entry, and that of its directory, which may be new.
        for directory in path.ancestors().skip(1).take(2) {
            store
                .env
                .with_file_descriptor(async || store.env.disk.sync_directory(directory).await)
                .await?;
        }
        Ok(())
    }
}

async fn remove_if_there(disk: &AnyDisk, path: &Path) -> Result<(), DiskError> {
    match disk.remove(path).await {
        Err(error) if error.is_missing() => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_name_fits_a_file_name_and_is_read_back() {
        let name: PartitionName = format!("a.1.{}/{}", "x".repeat(196), u32::MAX).parse().unwrap();

        let file = file_name(&name, StreamId(7), Offset(u64::MAX), LogPoint::START);

        assert!(file.len() <= 255, "{}", file.len());
        assert_eq!(parse_kept_name(&file), Some((name, Offset(u64::MAX))));
        assert_eq!(parse_kept_name("orders.0.80.0badcafe.new"), None);
    }
}
