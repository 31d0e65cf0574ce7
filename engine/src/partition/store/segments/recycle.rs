//! Keeps the files of segments that a trim, retention or a cut has removed, and writes the next segments over them:
//! their blocks are written already, so nothing has to be filled with zeros. Source: ADR-0013.
//!
//! A file comes here once the checkpoint without its segment is durable, if this run made it: a killed run may
//! still be writing into its own. It is written again once nobody reads it or has it mapped.

use super::recycled_files::{RecycledFile, does_suit, has_room};
use crate::format::{ClosedSegment, SegmentHeader, SegmentState};
use crate::id::SegmentId;
use crate::io::disk::{Disk, DiskError, DiskFile, OpenMode};
use crate::partition::log::{LogContext, PartitionLog};
use crate::segment::{
    MakeError, OpenSegmentError, open_segment, recycled_path, reuse_segment, segment_path,
};

impl<D: Disk> LogContext<D> {
    /// Removes every recycled file of the shard: the disk is short of room. Returns their bytes.
    pub(in crate::partition::store) async fn release_recycled(&self) -> u64 {
        let mut released_bytes = 0;
        for log in self.members.all() {
            released_bytes += log.release_recycled().await;
        }
        released_bytes
    }

    fn add_recycled(&self, bytes: u64) {
        self.counters.recycled_bytes.add(bytes);
    }

    fn drop_recycled(&self, bytes: u64) {
        let held_bytes = self.counters.recycled_bytes.get();
        assert!(held_bytes >= bytes, "what is dropped was added");
        self.counters.recycled_bytes.set(held_bytes - bytes);
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Keeps those of the files that may be written again; returns the segments whose files are to be removed. The
    /// checkpoint without all of them is durable.
    pub(super) async fn recycle(&self, removed: &[ClosedSegment]) -> Vec<SegmentId> {
        let mut left = Vec::new();
        let mut renamed = Vec::new();
        for closed in removed {
            self.files.read_segments.forget(closed.segment);
            match self.set_free(closed).await {
                Ok(Some(file)) => renamed.push(file),
                Ok(None) => left.push(closed.segment),
                Err(error) => {
                    tracing::warn!(%error, "a segment's file was not kept for the next one");
                    left.push(closed.segment);
                }
            }
        }
        if renamed.is_empty() {
            return left;
        }
        // Before the header is written over: under its segment's name the file would be taken for a foreign one.
        match self.context.disk.sync_directory(&self.directory).await {
            Ok(()) => self.files.recycled.extend(renamed),
            Err(error) => {
                tracing::warn!(%error, "recycled files are left to the next open");
                self.context.drop_recycled(renamed.iter().map(|file| file.bytes).sum());
            }
        }
        left
    }

    /// Gives a segment's file the name of a recycled one; `None` if it is not to be kept.
    async fn set_free(&self, closed: &ClosedSegment) -> Result<Option<RecycledFile>, DiskError> {
        let was_made = self.files.recycled.forget_made(closed.segment);
        if !was_made || closed.state != SegmentState::Healthy {
            return Ok(None);
        }
        let disk = &self.context.disk;
        let file = loop {
            let opened =
                open_segment(disk, &self.directory, self.id, closed.segment, OpenMode::Read);
            match opened.await {
                Ok((file, _)) => break file,
                Err(OpenSegmentError::ArenaFull { .. }) => {
                    self.context.memory.wait_for_memory().await;
                }
                Err(OpenSegmentError::Disk(error)) => return Err(error),
                // Whoever removes it sets it aside.
                Err(_) => return Ok(None),
            }
        };
        let bytes = file.length().await?;
        drop(file);
        let held_bytes = self.context.counters.recycled_bytes.get();
        let is_worth = does_suit(bytes, self.wanted_segment().due_bytes)
            && has_room(held_bytes, bytes, self.context.limits.recycled_bytes_max);
        if !is_worth {
            return Ok(None);
        }
        self.context.add_recycled(bytes);
        let from = segment_path(&self.directory, closed.segment);
        let to = recycled_path(&self.directory, closed.segment);
        if let Err(error) = disk.rename(&from, &to).await {
            self.context.drop_recycled(bytes);
            return Err(error);
        }
        Ok(Some(RecycledFile { former: closed.segment, bytes }))
    }

    /// Makes the segment of `header` out of a recycled file; `None` if there is none for it.
    pub(super) async fn make_of_recycled(
        &self,
        header: &SegmentHeader,
    ) -> Result<Option<D::File>, MakeError> {
        if !self.files.recycled.has_files() {
            return Ok(None);
        }
        // A rename would replace whatever has the name.
        let path = segment_path(&self.directory, header.segment);
        match self.context.disk.open(&path, OpenMode::Read).await {
            Err(error) if error.is_missing() => {}
            taken => return taken.map(|_| None).map_err(MakeError::Disk),
        }
        let is_free = |former| !self.files.read_segments.is_in_use(former);
        let Some(file) = self.files.recycled.take(header.file_bytes, is_free) else {
            return Ok(None);
        };
        self.context.drop_recycled(file.bytes);
        let from = recycled_path(&self.directory, file.former);
        let made = reuse_segment(&self.context.disk, &self.directory, &from, header).await?;
        self.context.counters.recycled_segments.add(1);
        Ok(Some(made))
    }

    /// Removes the recycled files. Returns their bytes.
    pub(in crate::partition::store) async fn release_recycled(&self) -> u64 {
        let mut released_bytes = 0;
        let files = self.files.recycled.take_all();
        for file in files {
            self.context.drop_recycled(file.bytes);
            let path = recycled_path(&self.directory, file.former);
            match self.context.disk.remove(&path).await {
                Ok(()) => released_bytes += file.bytes,
                Err(error) => tracing::warn!(%error, "a recycled file is left to the next open"),
            }
        }
        released_bytes
    }
}
