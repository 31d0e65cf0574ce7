//! Makes the state of a log durable: its promise, suspect flags, settings and watermarks.
//!
//! These methods are the boundary. Their callers do not know which file holds the state.

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::Descriptor;
use palisade_engine_format::compaction::CompactionState;
use palisade_engine_format::id::{Epoch, PartitionId};
use palisade_engine_io::disk::{Disk, DiskError};

use super::snapshot::CheckpointIntent;
use super::state::TableChange;
use crate::error::ChangeError;
use crate::files::streams::{delete_partition_directory, unless_missing};
use crate::log::StoredLog;
use crate::store::Store;

impl StoredLog {
    /// Makes the current state durable. An error other than a lack of space or descriptors stops
    /// the log.
    pub async fn persist_state(&self) -> Result<(), ChangeError> {
        self.checkpoint_change(CheckpointIntent::default()).await
    }

    /// Durably changes the compaction state. The caller holds `changing`.
    pub async fn persist_compaction(
        &self,
        change: impl FnOnce(&mut CompactionState),
    ) -> Result<(), ChangeError> {
        self.lifecycle.check_open()?;
        match self.changed_compaction(change) {
            None => Ok(()),
            compaction => {
                self.checkpoint_change(CheckpointIntent {
                    compaction,
                    ..CheckpointIntent::default()
                })
                .await
            }
        }
    }

    /// Makes a promise durable and records it.
    pub async fn persist_promise(
        &self,
        epoch: Epoch,
        descriptor: Descriptor,
    ) -> Result<(), ChangeError> {
        let intent =
            CheckpointIntent { promise: Some((epoch, descriptor)), ..CheckpointIntent::default() };
        self.checkpoint_change(intent).await
    }

    /// Like [`persist_promise`](Self::persist_promise), but the caller decides whether an error
    /// stops the log.
    pub async fn write_promise(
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

    /// Makes durable that the replica has caught up on the tail that it had lost.
    pub async fn persist_cleared_tail(&self) -> Result<(), ChangeError> {
        self.checkpoint_change(CheckpointIntent {
            clears_lost_tail: true,
            ..CheckpointIntent::default()
        })
        .await
    }

    /// Returns whether the log is closed, and has nothing left to write.
    pub fn is_closed_cleanly(&self) -> bool {
        self.lifecycle.is_closed() && self.files.is_clean()
    }

    /// Rejects all further requests, and frees the caches.
    pub fn mark_closed(&self) {
        self.lifecycle.close();
        self.restart_cache();
        self.files.close_readers();
    }

    /// Marks a drained and closed log clean, so that the next open needs no recovery.
    pub async fn persist_close(&self) -> Result<(), ChangeError> {
        if !self.files.is_clean() {
            self.checkpoint_change(CheckpointIntent {
                is_closing: true,
                ..CheckpointIntent::default()
            })
            .await?;
        }
        self.state.borrow_mut().segments.set_next(None);
        Ok(())
    }

    /// Removes the data of a closed log, once no background task changes its files.
    pub fn delete_files(&self) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move {
            // Wakes any task that is creating a file. It sees that the log is closed and removes
            // the file.
            self.progress.notify_waiters();
            let _files = self.files.repairs.lock_files().await;
            let _changing = self.changing.lock().await;
            self.wait_for_rolls().await;
            // A full disk may have kept the log from draining.
            self.state.borrow_mut().journaled.abandon(&mut self.store.journal.borrow_mut().frames);
            if let Err(error) = self.delete_row_and_directory().await {
                return Err(self.failed(error).await);
            }
            Ok(())
        })
    }

    async fn delete_row_and_directory(&self) -> Result<(), DiskError> {
        let mut row = self.files.checkpoints.lock().await;
        let table = &self.store.shared.table;
        // A partition that a full disk has kept from being imported is only its directory.
        if table.state().knows(&self.id) {
            match self.store.delete_row(self.id).await {
                // After a crash in between, the partition is missing and can be deleted again.
                Err(error) if error.is_full() && self.files.has_directory() => {
                    self.delete_directory().await?;
                    self.store.delete_row(self.id).await?;
                }
                deleted => deleted?,
            }
        }
        row.retire();
        self.delete_directory().await
    }

    async fn delete_directory(&self) -> Result<(), DiskError> {
        let store = &self.store;
        if !self.files.has_directory() {
            // An earlier incarnation may have left an empty one.
            if let Err(error) = unless_missing(store.disk.remove_directory(&self.directory).await) {
                tracing::warn!(%error, "cannot remove a deleted partition's directory");
            }
            return Ok(());
        }
        let delete = async || delete_partition_directory(&store.disk, &self.directory).await;
        store.with_file_descriptor(delete).await
    }
}

impl Store {
    /// Durably deletes a partition from the table.
    pub async fn delete_row(&self, partition: PartitionId) -> Result<(), DiskError> {
        self.note_drop();
        self.shared.table.commit([TableChange::Deleted(partition)]).await
    }
}
