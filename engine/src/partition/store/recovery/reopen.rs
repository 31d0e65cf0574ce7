//! Reopens a closed or stopped partition while its shard keeps running. The old log is treated like
//! a killed process: the new log is recovered from the files, and never appends to a segment whose
//! write may have failed.

use std::rc::Rc;
use std::time::Duration;

use super::open::find_partition;
use crate::format::Checkpoint;
use crate::io::disk::DiskError;
use crate::partition::fencing::role::StepDown;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::checkpoint::row_writer::RowWriter;
use crate::partition::store::checkpoint::snapshot::CheckpointIntent;
use crate::partition::store::open_error::OpenLogError;

/// The polling interval while a frozen journal's last frames are in flight.
const FRAMES_RETRY_AFTER: Duration = Duration::from_millis(1);

impl PartitionLog {
    /// Recovers a new log from the files of this closed or stopped one. After an error, this log is
    /// as usable as before. After a success, it never touches the files again.
    pub(crate) async fn reopen(self: &Rc<Self>) -> Result<Rc<PartitionLog>, OpenLogError> {
        assert!(self.has_ended(), "only a log that has ended is reopened");
        // Wakes any task that is creating a file. It sees that the log has ended and removes the
        // file.
        self.progress.notify_waiters();
        let _files = self.files.repairs.lock_files().await;
        let _changing = self.changing.lock().await;
        self.wait_for_rolls().await;
        self.finish_draining().await?;
        let _flush = self.context.store.shared.lock_flush().await;
        let mut checkpoints = self.files.checkpoints.lock().await;
        self.release_recycled().await;
        self.wait_for_frames().await;
        let recovered = self.recover_successor(&mut checkpoints).await;
        for fault in self.context.forget_replays().await {
            tracing::warn!(path = %fault.path.display(), positions = ?fault.positions,
                "{}", fault.kind);
        }
        let log = recovered?;
        self.close_for_successor(&log);
        Ok(log)
    }

    /// Waits until a closed log's entries are packed, which a full disk may have prevented at its
    /// close. Recovering them from the journal instead would freeze it for the whole shard.
    async fn finish_draining(&self) -> Result<(), DiskError> {
        let failures = self.flush_failures();
        let is_draining =
            |state: &LogState| state.store.needs_journal() && !state.lifecycle.is_stopped();
        while is_draining(&self.state.borrow()) {
            self.request_flush(failures).map_err(|error| error.duplicate())?;
            self.progress.notified().await;
        }
        Ok(())
    }

    /// Waits for the journal's frames in flight, if recovery has to read the journal. In that case
    /// this log's stop has frozen it, so no new frames follow.
    async fn wait_for_frames(&self) {
        self.context.submit_open_frame();
        while !self.state.borrow().store.journaled.is_empty()
            && self.context.store.journal.borrow().oldest_submitted().is_some()
        {
            self.context.runtime.sleep(FRAMES_RETRY_AFTER).await;
        }
    }

    async fn recover_successor(
        &self,
        checkpoints: &mut RowWriter,
    ) -> Result<Rc<PartitionLog>, OpenLogError> {
        let mut found = find_partition(&self.context, self.id, &self.directory).await?;
        if let Some(checkpoint) = found.checkpoint_mut() {
            self.state.borrow().amend(checkpoint);
        }
        Box::pin(self.context.recover_row(&mut found)).await?;
        // From here on the row may have more than this log knows.
        checkpoints.retire();
        let (log, recovery, _logged) = PartitionLog::open(self.context.clone(), found).await?;
        let is_on_disk = self.files.is_clean() && !self.state.borrow().lifecycle.is_stopped();
        if !is_on_disk {
            // A recovery at open skips its checkpoint if the disk is full, and the next open
            // repeats it. A reopen cannot do that, because the running shard deletes the journal
            // and the promise batches that the old checkpoint needs.
            log.write_checkpoint(CheckpointIntent::default()).await?;
        }
        let log_end = log.state.borrow().sequencer.watermarks().log_end;
        let durable = self.state.borrow().sequencer.watermarks().durable;
        if recovery.is_some() && log_end < durable {
            tracing::error!(partition = %self.id, %log_end, %durable,
                "the device has lost records that had been durable");
        }
        tracing::info!(partition = %self.id, %log_end, "the partition was reopened");
        Ok(log)
    }

    /// Closes this log without writing anything, so that changes still queued for it do nothing.
    fn close_for_successor(&self, successor: &PartitionLog) {
        self.state.borrow_mut().lifecycle.close();
        self.step_down(&StepDown::Closed);
        self.files.abandon();
        successor.status.revoke(self.status.revoked());
        successor.status.truncation_watches.adopt(&self.status.truncation_watches);
        self.status.set_closed();
        self.files.read_segments.clear();
        self.release_files();
        self.tail_moved.notify_waiters();
    }
}

impl LogState {
    /// Updates the checkpoint from disk with state that only the old log has in memory.
    fn amend(&self, checkpoint: &mut Checkpoint) {
        // A torn last write is the write that failed, not later corruption.
        checkpoint.boot = None;
        if self.store.journaled.is_empty() {
            // The segments hold everything, and other partitions may still be writing to the
            // journal.
            checkpoint.journal = None;
        }
        if self.fence.promised() > checkpoint.promise {
            checkpoint.promise = self.fence.promised();
            checkpoint.descriptor = self.fence.descriptor().cloned();
        }
        checkpoint.doubt.is_halted |= self.fence.suspect_flags().is_halted;
    }
}
