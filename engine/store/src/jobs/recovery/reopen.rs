//! Reopens a closed or stopped partition while its shard keeps running. The old log is treated like
//! a killed process: the new log is recovered from the files, and never appends to a segment whose
//! write may have failed.

use std::io::ErrorKind;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::Checkpoint;
use palisade_engine_io::disk::{Disk, DiskError, OpenMode};

use super::error::OpenLogError;
use super::open::find_partition;
use crate::listener::LogSummary;
use crate::log::checkpoint::CheckpointIntent;
use crate::log::row_writer::RowWriter;
use crate::log::state::StoredState;
use crate::log::{OpenedLog, StoredLog};
use crate::parts::segment::segment_path;

impl StoredLog {
    /// Recovers a new log from the files of this closed or stopped one, and passes it to `attach`.
    /// After an error, the new log must be dropped, and this one is as usable as before. After a
    /// success, this one is closed and never touches the files again.
    pub fn reopen<'a>(
        self: &'a Rc<Self>,
        attach: &'a mut dyn FnMut(OpenedLog),
    ) -> LocalBoxFuture<'a, Result<(), OpenLogError>> {
        Box::pin(async move {
            assert!(self.has_ended(), "only a log that has ended is reopened");
            // Wakes any task that is creating a file. It sees that the log has ended and removes
            // the file.
            self.progress.notify_waiters();
            let _files = self.files.repairs.lock_files().await;
            let _change = self.change().await;
            self.wait_for_rolls().await;
            self.finish_draining().await?;
            let _additions = self.store.packs.lock_additions().await;
            let mut checkpoints = self.files.checkpoints.lock().await;
            self.release_recycled().await;
            self.wait_for_frames().await;
            let recovered = self.recover_successor(&mut checkpoints, attach).await;
            for fault in self.store.recoverer.forget_replays().await {
                tracing::warn!(path = %fault.path.display(), positions = ?fault.positions,
                "{}", fault.kind);
            }
            recovered?;
            // Close this log without a write, so that changes still queued for it do nothing.
            self.lifecycle.close();
            self.files.abandon();
            self.files.close_readers();
            self.release_files();
            Ok(())
        })
    }

    /// Waits until a closed log's entries are packed, which a full disk may have prevented at its
    /// close. Recovering them from the journal instead would freeze it for the whole shard.
    async fn finish_draining(&self) -> Result<(), DiskError> {
        let failures = self.flush_failures();
        let is_draining =
            |state: &StoredState| state.needs_journal() && !self.lifecycle.is_stopped();
        while is_draining(&self.state.borrow()) {
            self.request_flush(failures).map_err(|error| error.duplicate())?;
            self.progress.notified().await;
        }
        Ok(())
    }

    /// Waits for the journal's frames in flight, if recovery has to read the journal. In that case
    /// this log's stop has frozen it, so no new frames follow.
    async fn wait_for_frames(&self) {
        self.store.submit_open_frame();
        while !self.state.borrow().journaled.is_empty()
            && self.store.journal.borrow().oldest_submitted().is_some()
        {
            self.store.journal.frame_completed.notified().await;
        }
    }

    async fn recover_successor(
        &self,
        checkpoints: &mut RowWriter,
        attach: &mut dyn FnMut(OpenedLog),
    ) -> Result<(), OpenLogError> {
        self.replace_lost_segment().await?;
        let mut found = find_partition(&self.store, self.id, &self.directory).await?;
        if let Some(checkpoint) = found.checkpoint_mut() {
            self.amend(checkpoint, self.summary(None)?);
        }
        Box::pin(self.store.recover_row(&mut found)).await?;
        // From here on the row may have more than this log knows.
        checkpoints.retire();
        let (opened, recovery, _logged) = StoredLog::open(self.store.clone(), found).await?;
        let log = opened.stored.clone();
        attach(opened);
        let is_on_disk = self.files.is_clean() && !self.lifecycle.is_stopped();
        if !is_on_disk {
            // A recovery at open skips its checkpoint if the disk is full, and the next open
            // repeats it. A reopen cannot do that, because the running shard deletes the journal
            // and the promise batches that the old checkpoint needs.
            log.write_checkpoint(CheckpointIntent::default()).await?;
        }
        let log_end = log.offsets.end();
        let durable = self.offsets.durable().end;
        if recovery.is_some() && log_end < durable {
            tracing::error!(partition = %self.id, %log_end, %durable,
                "the device has lost records that had been durable");
        }
        tracing::info!(partition = %self.id, %log_end, "the partition was reopened");
        Ok(())
    }

    /// Puts an empty file in the place of a deleted segment that has stopped the log, if other
    /// replicas have its records. Without its only file, the whole replica would count as missing.
    async fn replace_lost_segment(&self) -> Result<(), DiskError> {
        let active = self.state.borrow().segments.active().map(|it| it.writer.segment());
        let Some(path) = active.map(|it| segment_path(&self.directory, it)) else { return Ok(()) };
        let is_lost = self.lifecycle.stopped().is_some_and(|it| it.is_missing() && it.path == path);
        if !is_lost || self.summary(None)?.descriptor.is_none_or(|it| it.set.ack_quorum == 1) {
            return Ok(());
        }
        match self.store.env.disk.open(&path, OpenMode::CreateNew).await {
            Err(error) if error.source.kind() != ErrorKind::AlreadyExists => Err(error),
            _ => Ok(()),
        }
    }

    /// Updates the checkpoint from disk with state that only the old log has in memory.
    fn amend(&self, checkpoint: &mut Checkpoint, summary: LogSummary) {
        // A torn last write is the write that failed, not later corruption.
        checkpoint.boot = None;
        if self.state.borrow().journaled.is_empty() {
            // The segments hold everything, and other partitions may still be writing to the
            // journal.
            checkpoint.journal = None;
        }
        if summary.promise > checkpoint.promise {
            checkpoint.promise = summary.promise;
            checkpoint.descriptor = summary.descriptor;
        }
        checkpoint.doubt.is_halted |= summary.suspect_flags.is_halted;
    }
}
