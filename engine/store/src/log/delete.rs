//! Deletes the row and the files of a log.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::PartitionId;
use palisade_engine_io::disk::{Disk, DiskError};

use crate::error::ChangeError;
use crate::log::StoredLog;
use crate::parts::files::streams::{delete_partition_directory, unless_missing};
use crate::parts::table::state::TableChange;
use crate::store::Store;

impl StoredLog {
    /// Runs `close`, and then removes the log's data. The deletion takes effect when the row is
    /// deleted.
    pub async fn delete<T>(
        self: &Rc<Self>,
        close: impl AsyncFnOnce() -> Result<T, ChangeError>,
    ) -> Result<(), ChangeError> {
        // A task that waits for disk space gives up, because the close would wait for it.
        self.lifecycle.set_deleting(true);
        self.progress.notify_waiters();
        match close().await {
            // A full disk is no obstacle: the closing checkpoint is not needed, and the deletion
            // frees space.
            Ok(_)
            | Err(
                ChangeError::Closed | ChangeError::Stopped { .. } | ChangeError::DiskFull { .. },
            ) => self.delete_files().await,
            Err(error) => Err(error),
        }
    }

    /// Removes the data of a closed log, once no background task changes its files.
    fn delete_files(self: &Rc<Self>) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move {
            // Wakes any task that is creating a file. It sees that the log is closed and removes
            // the file.
            self.progress.notify_waiters();
            let _files = self.files.repairs.lock_files().await;
            let _change = self.change().await;
            self.wait_for_rolls().await;
            // A full disk may have kept the log from draining.
            self.state.borrow_mut().journaled.abandon(&mut self.store.journal.borrow_mut().frames);
            if let Err(error) = self.delete_row_and_directory().await {
                return Err(self.failed(error).await);
            }
            self.store.announce_space().await;
            Ok(())
        })
    }

    async fn delete_row_and_directory(&self) -> Result<(), DiskError> {
        let mut row = self.files.checkpoints.lock().await;
        let table = &self.store.packs.table;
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
            if let Err(error) =
                unless_missing(store.env.disk.remove_directory(&self.directory).await)
            {
                tracing::warn!(%error, "cannot remove a deleted partition's directory");
            }
            return Ok(());
        }
        let delete = async || delete_partition_directory(&store.env.disk, &self.directory).await;
        store.env.with_file_descriptor(delete).await
    }
}

impl Store {
    /// Durably deletes a partition from the table.
    pub async fn delete_row(&self, partition: PartitionId) -> Result<(), DiskError> {
        self.note_drop();
        self.packs.table.commit([TableChange::Deleted(partition)]).await
    }
}
