//! Recycles the files of trimmed or truncated segments as next segments. Their blocks are already
//! written, so they need no zero-fill. Source: `docs/STORAGE.md#segment-allocation`.
//!
//! A file enters the pool once a durable checkpoint has dropped its segment, and only if this
//! incarnation created it: a killed process may still have writes in flight to its files. It is
//! reused once no reader or memory map pins it.
//!
//! A pool for the whole shard would need syncs of two directories, and leave one partition's bytes
//! in another's file. Reuse after a clean restart would be safe, but needs a new checkpoint field.

use palisade_engine_format::id::SegmentId;
use palisade_engine_format::{ClosedSegment, SegmentHeader, SegmentState};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode};

use super::recycled_files::{RecycledFile, fits_in_pool, is_suitable_size};
use crate::log::StoredLog;
use crate::parts::segment::{
    MakeError, OpenSegmentError, open_segment, recycled_path, reuse_segment, segment_path,
};
use crate::store::Store;

impl Store {
    /// Empties all recycling pools of the shard to free disk space. Returns the bytes freed.
    pub(crate) async fn release_recycled(&self) -> u64 {
        let mut released_bytes = self.bulk_files.release_recycled(self).await;
        for log in self.members.all() {
            let bytes = log.release_recycled().await;
            // The file system frees the space only once the unlinks are durable.
            if bytes > 0
                && let Err(error) = self.env.disk.sync_directory(&log.directory).await
            {
                tracing::warn!(%error, "the space of recycled files may be freed late");
            }
            released_bytes += bytes;
        }
        released_bytes
    }

    pub(crate) fn add_recycled(&self, bytes: u64) {
        self.env.counters.recycled_bytes.add(bytes);
    }

    pub(crate) fn drop_recycled(&self, bytes: u64) {
        let held_bytes = self.env.counters.recycled_bytes.get();
        assert!(held_bytes >= bytes, "the pool's size includes this file");
        self.env.counters.recycled_bytes.set(held_bytes - bytes);
    }
}

impl StoredLog {
    /// Moves reusable files into the pool, and returns the segments whose files must be deleted
    /// instead. A durable checkpoint has already dropped all of them.
    pub(super) async fn recycle(&self, removed: &[ClosedSegment]) -> Vec<SegmentId> {
        let disk = &self.store.env.disk;
        let failures = disk.failed_syncs().count();
        let mut left = Vec::new();
        let mut renamed = Vec::new();
        for closed in removed {
            self.files.read_segments.forget(closed.segment);
            match self.move_to_pool(closed).await {
                Ok(Some(file)) => renamed.push(file),
                Ok(None) => left.push(closed.segment),
                Err(error) => {
                    tracing::warn!(%error, "cannot recycle a segment's file");
                    left.push(closed.segment);
                }
            }
        }
        if renamed.is_empty() {
            return left;
        }
        // The rename must be durable before the header is overwritten. Under its old name, the file
        // would look foreign.
        let synced = async {
            disk.sync_directory(&self.directory).await?;
            disk.failed_syncs().check_names_since(failures, &self.directory).await
        };
        match synced.await {
            Ok(()) => self.files.recycled.extend(renamed),
            Err(error) => {
                tracing::warn!(%error,
                    "cannot fsync the directory; the next open will delete the recycled files");
                self.store.drop_recycled(renamed.iter().map(|file| file.bytes).sum());
            }
        }
        left
    }

    /// Renames a segment's file into the pool. Returns `None` if it should be deleted instead.
    async fn move_to_pool(
        &self,
        closed: &ClosedSegment,
    ) -> Result<Option<RecycledFile>, DiskError> {
        let was_created = self.files.recycled.forget_created(closed.segment);
        if !was_created || closed.state != SegmentState::Healthy {
            return Ok(None);
        }
        let disk = &self.store.env.disk;
        let file = loop {
            let opened =
                open_segment(disk, &self.directory, self.id, closed.segment, OpenMode::Read);
            match opened.await {
                Ok((file, _)) => break file,
                Err(OpenSegmentError::ArenaFull { bytes }) => {
                    self.store.memory.wait_for_memory(bytes).await;
                }
                Err(OpenSegmentError::Disk(error)) => return Err(error),
                // The deletion path moves a file with a bad header to `set-aside/`.
                Err(_) => return Ok(None),
            }
        };
        let bytes = file.length().await?;
        drop(file);
        let pack_bytes = self.store.journal.borrow().bulk.recycled.bytes();
        let held_bytes = self.store.env.counters.recycled_bytes.get() - pack_bytes;
        let is_worth = is_suitable_size(bytes, self.plan_segment().planned_bytes)
            && fits_in_pool(held_bytes, bytes, self.store.env.limits.recycled_bytes_max);
        if !is_worth {
            return Ok(None);
        }
        self.store.add_recycled(bytes);
        let from = segment_path(&self.directory, closed.segment);
        let to = recycled_path(&self.directory, closed.segment);
        if let Err(error) = disk.rename(&from, &to).await {
            self.store.drop_recycled(bytes);
            return Err(error);
        }
        Ok(Some(RecycledFile { former: closed.segment, bytes }))
    }

    /// Creates the segment of `header` from a recycled file. Returns `None` if the pool has no
    /// suitable file.
    pub(super) async fn create_from_recycled(
        &self,
        header: &SegmentHeader,
    ) -> Result<Option<AnyFile>, MakeError> {
        if !self.files.has_recycled() {
            return Ok(None);
        }
        // Check that the name is free, because a rename would replace an existing file.
        let path = segment_path(&self.directory, header.segment);
        match self.store.env.disk.open(&path, OpenMode::Read).await {
            Err(error) if error.is_missing() => {}
            taken => return taken.map(|_| None).map_err(MakeError::Disk),
        }
        let is_free = |former| !self.files.read_segments.is_in_use(former);
        let Some(file) = self.files.recycled.take(header.file_bytes, is_free) else {
            return Ok(None);
        };
        self.store.drop_recycled(file.bytes);
        let from = recycled_path(&self.directory, file.former);
        let reused = reuse_segment(&self.store.env.disk, &self.directory, &from, header).await?;
        self.store.env.counters.recycled_segments.add(1);
        Ok(Some(reused))
    }

    /// Deletes the files in the pool. Returns the bytes freed.
    pub(crate) async fn release_recycled(&self) -> u64 {
        let mut released_bytes = 0;
        let files =
            if self.files.has_recycled() { self.files.recycled.take_all() } else { Vec::new() };
        for file in files {
            self.store.drop_recycled(file.bytes);
            let path = recycled_path(&self.directory, file.former);
            match self.store.env.disk.remove(&path).await {
                Ok(()) => released_bytes += file.bytes,
                Err(error) => tracing::warn!(%error,
                    "cannot delete a recycled file; the next open will retry"),
            }
        }
        released_bytes
    }
}
