//! Opens a closed or stopped partition again while its shard runs. The old log is treated like a
//! killed process: the new one is recovered from the files, and never appends to a segment whose
//! write may have failed.

use std::rc::Rc;
use std::time::Duration;

use super::open::find_partition;
use crate::format::Checkpoint;
use crate::io::disk::Disk;
use crate::partition::fencing::role::StepDown;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::checkpoint::file::OpenLogError;
use crate::partition::store::checkpoint::snapshot::Intent;

/// How often a frozen journal is asked whether its last frames have landed.
const FRAMES_RETRY_AFTER: Duration = Duration::from_millis(1);

impl<D: Disk> PartitionLog<D> {
    /// Returns a new log on the files of this one, which has ended. After an error this one is as
    /// usable as it was; after a success it never touches the files again.
    pub(crate) async fn reopen(self: &Rc<Self>) -> Result<Rc<PartitionLog<D>>, OpenLogError> {
        assert!(self.has_ended(), "only a log that has ended is reopened");
        // A task that makes a file notices that the log has ended, and removes the file.
        self.progress.notify_waiters();
        let _files = self.files.repairs.lock_files().await;
        let _changing = self.changing.lock().await;
        self.wait_for_rolls().await;
        let mut checkpoints = self.files.checkpoints.lock().await;
        // Recovery replaces the file, even if the reopening then fails.
        checkpoints.start_new_file();
        self.release_recycled().await;
        self.wait_for_frames().await;
        let recovered = self.recover_successor().await;
        for fault in self.context.forget_replays().await {
            tracing::warn!(path = %fault.path.display(), positions = ?fault.positions, "{}", fault.kind);
        }
        let log = recovered?;
        self.give_way_to(&log);
        Ok(log)
    }

    /// Waits until the journal no longer changes, if recovery has to read it. The stop of this log
    /// has frozen it then.
    async fn wait_for_frames(&self) {
        while !self.state.borrow().store.journaled.is_empty()
            && self.context.store.journal.borrow().oldest_submitted().is_some()
        {
            self.context.runtime.sleep(FRAMES_RETRY_AFTER).await;
        }
    }

    async fn recover_successor(&self) -> Result<Rc<PartitionLog<D>>, OpenLogError> {
        let mut found = find_partition(&self.context, self.id, &self.directory).await?;
        if let Some(checkpoint) = found.checkpoint_mut() {
            self.state.borrow().amend(checkpoint);
        }
        let (log, recovery, _logged) = PartitionLog::open(self.context.clone(), found).await?;
        let is_on_disk = self.files.is_clean() && !self.state.borrow().lifecycle.is_stopped();
        if !is_on_disk {
            // A recovery goes on without its checkpoint if the disk is full, and the next open
            // repeats it. This one cannot: the running shard removes the journal and the shared
            // promises that the old checkpoint needs.
            log.write_checkpoint(Intent::default()).await?;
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

    /// Closes this log without a write, so that changes which still wait for it find nothing to do.
    fn give_way_to(&self, successor: &PartitionLog<D>) {
        self.state.borrow_mut().lifecycle.close();
        self.step_down(&StepDown::Closed);
        self.files.abandon();
        successor.status.take_back(self.status.taken_back());
        successor.status.cuts.adopt(&self.status.cuts);
        self.status.set_closed();
        self.files.read_segments.clear();
        self.release_files();
        self.tail_moved.notify_waiters();
    }
}

impl<D: Disk> LogState<D> {
    /// Adds to the checkpoint on disk what only the memory of the old log knows.
    fn amend(&self, checkpoint: &mut Checkpoint) {
        // A write that is not whole is the one that failed, not damage that came later.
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
        checkpoint.doubt.is_halted |= self.fence.doubt().is_halted;
    }
}
