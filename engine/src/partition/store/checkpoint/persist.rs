//! Makes the state of a log durable: its promise, suspect flags, settings and watermarks.
//!
//! These methods are the boundary. Their callers do not know which file holds the state.

use super::snapshot::CheckpointIntent;
use crate::format::Descriptor;
use crate::id::{Epoch, PartitionId};
use crate::io::disk::{Disk, DiskError};
use crate::partition::api::change::ChangeError;
use crate::partition::log::{LogContext, PartitionLog};
use crate::partition::store::layout::{delete_partition_directory, unless_missing};
use crate::shared::TableChange;

impl PartitionLog {
    /// Makes the current state durable. An error other than a lack of space or descriptors stops
    /// the log.
    pub(crate) async fn persist_state(&self) -> Result<(), ChangeError> {
        self.checkpoint_change(CheckpointIntent::default()).await
    }

    /// Makes a promise durable and records it.
    pub(crate) async fn persist_promise(
        &self,
        epoch: Epoch,
        descriptor: Descriptor,
    ) -> Result<(), ChangeError> {
        let intent =
            CheckpointIntent { promise: Some((epoch, descriptor)), ..CheckpointIntent::default() };
        // Boxed, or the future of each of thousands of promises would include this one's size.
        Box::pin(self.checkpoint_change(intent)).await
    }

    /// Like [`persist_promise`](Self::persist_promise), but the caller decides whether an error
    /// stops the log.
    pub(crate) async fn write_promise(
        &self,
        epoch: Epoch,
        descriptor: Descriptor,
    ) -> Result<(), DiskError> {
        self.write_checkpoint(CheckpointIntent {
            promise: Some((epoch, descriptor)),
            ..CheckpointIntent::default()
        })
        .await
    }

    /// Makes the promise durable before the first write of an epoch, and marks a starting log's
    /// checkpoint as not clean.
    pub(crate) async fn persist_start(
        &self,
        promise: Option<(Epoch, Descriptor)>,
        is_starting: bool,
    ) -> Result<(), DiskError> {
        if is_starting || promise.is_some() {
            let written = Box::pin(
                self.write_checkpoint(CheckpointIntent { promise, ..CheckpointIntent::default() }),
            )
            .await;
            if let Err(error) = written {
                if is_starting && self.state.borrow().store.segments.next().is_none() {
                    let left_over = self.state.borrow_mut().store.segments.demote_empty_active();
                    assert!(left_over.is_none(), "there was no next segment");
                }
                return Err(error);
            }
        }
        Ok(())
    }

    /// Makes durable that the replica has caught up on the tail that it had lost.
    pub(crate) async fn persist_cleared_tail(&self) -> Result<(), ChangeError> {
        self.checkpoint_change(CheckpointIntent {
            clears_lost_tail: true,
            ..CheckpointIntent::default()
        })
        .await
    }

    /// Marks a drained and closed log clean, so that the next open needs no recovery.
    pub(crate) async fn persist_close(&self) -> Result<(), ChangeError> {
        if !self.files.is_clean() {
            self.checkpoint_change(CheckpointIntent {
                is_closing: true,
                ..CheckpointIntent::default()
            })
            .await?;
        }
        self.state.borrow_mut().store.segments.set_next(None);
        Ok(())
    }

    /// Removes the data of a closed log, once no background task changes its files.
    pub(crate) async fn delete_files(&self) -> Result<(), ChangeError> {
        // Wakes any task that is creating a file. It sees that the log is closed and removes the
        // file.
        self.progress.notify_waiters();
        let _files = self.files.repairs.lock_files().await;
        let _changing = self.changing.lock().await;
        self.wait_for_rolls().await;
        // A full disk may have kept the log from draining.
        self.state
            .borrow_mut()
            .store
            .journaled
            .abandon(&mut self.context.store.journal.borrow_mut().frames);
        if let Err(error) = self.delete_row_and_directory().await {
            return Err(self.failed(error).await);
        }
        Ok(())
    }

    async fn delete_row_and_directory(&self) -> Result<(), DiskError> {
        let mut row = self.files.checkpoints.lock().await;
        let table = &self.context.store.shared.table;
        // A partition that a full disk has kept from being imported is only its directory.
        if table.state().knows(&self.id) {
            match self.context.delete_row(self.id).await {
                // After a crash in between, the partition is missing and can be deleted again.
                Err(error) if error.is_full() && self.files.has_directory() => {
                    self.delete_directory().await?;
                    self.context.delete_row(self.id).await?;
                }
                deleted => deleted?,
            }
        }
        row.retire();
        self.delete_directory().await
    }

    async fn delete_directory(&self) -> Result<(), DiskError> {
        let context = &self.context;
        if !self.files.has_directory() {
            // An earlier incarnation may have left an empty one.
            if let Err(error) = unless_missing(context.disk.remove_directory(&self.directory).await)
            {
                tracing::warn!(%error, "cannot remove a deleted partition's directory");
            }
            return Ok(());
        }
        let delete = async || delete_partition_directory(&context.disk, &self.directory).await;
        context.with_file_descriptor(delete).await
    }
}

impl LogContext {
    /// Durably deletes a partition from the table.
    pub(crate) async fn delete_row(&self, partition: PartitionId) -> Result<(), DiskError> {
        self.store.note_drop();
        self.store.shared.table.commit([TableChange::Deleted(partition)]).await
    }
}
