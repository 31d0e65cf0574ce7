//! Keeps a bulk file ready while frames want one, and removes those that recovery no longer needs.
//! Without a file, the frames go to the circular journal file and a flush copies them.

use std::rc::Rc;
use std::time::Duration;

use palisade_engine_format::rules::StorageRule;
use palisade_engine_format::{FrameSequence, JournalHeader};
use palisade_engine_io::disk::{Disk, DiskError};

use crate::journal::{create_bulk_file, remove_bulk_file};
use crate::store::Store;

/// The pause after a file could not be created.
const RETRY_AFTER: Duration = Duration::from_secs(1);

impl Store {
    /// Starts the work on bulk files that the last frames have made due.
    pub(crate) fn maintain_bulk_files(self: &Rc<Self>) {
        let (is_flush_due, has_work) = {
            let bulk = &self.journal.borrow().bulk;
            (bulk.is_flush_due(), bulk.has_work(self.released_end()))
        };
        if is_flush_due {
            self.flush_if_idle();
        }
        if !has_work || self.is_closing() || !self.shared.bulk_files.request() {
            return;
        }
        let store = self.clone();
        self.runtime.spawn(Box::pin(async move {
            while store.shared.bulk_files.next_run() {
                if !store.renew_bulk_files().await {
                    store.runtime.sleep(RETRY_AFTER).await;
                }
            }
        }));
    }

    fn released_end(&self) -> FrameSequence {
        match self.keeps(StorageRule::BulkFileKept) {
            true => self.journal.borrow().frames.durable_tail(),
            false => FrameSequence(u64::MAX),
        }
    }

    /// Returns `false` if a file was wanted and could not be created.
    async fn renew_bulk_files(&self) -> bool {
        let _lock = self.shared.bulk_files.lock.lock().await;
        if self.is_closing() {
            return true;
        }
        let journal = &self.journal;
        let (wanted, mut is_created) = (journal.borrow_mut().bulk.take_wanted(), true);
        if let Some((number, file_bytes)) = wanted {
            is_created = self.add_bulk_file(number, file_bytes).await.unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot create a bulk file; medium batches are copied");
                false
            });
            if !is_created {
                self.remove_bulk_file(number).await;
            }
        }
        loop {
            let end = self.released_end();
            let Some(number) = journal.borrow_mut().bulk.take_released(end) else {
                return is_created;
            };
            self.remove_bulk_file(number).await;
        }
    }

    async fn add_bulk_file(&self, number: u64, file_bytes: u64) -> Result<bool, DiskError> {
        self.shared.space.update(self.disk.space(&self.directory).await?);
        if !self.shared.space.can_spare(file_bytes) {
            return Ok(false);
        }
        let journal = &self.journal;
        let header = JournalHeader {
            journal: journal.borrow().id(),
            file_bytes,
            created: self.clock.wall(),
        };
        let (disk, runtime) = (&self.disk, self.runtime.as_ref());
        let Some(file) = create_bulk_file(disk, runtime, &self.directory, &header, number).await?
        else {
            journal.borrow_mut().bulk.disable();
            return Ok(false);
        };
        journal.borrow_mut().bulk.add(number, file);
        Ok(true)
    }

    async fn remove_bulk_file(&self, number: u64) {
        let journal = self.journal.borrow().id();
        if let Err(error) = remove_bulk_file(&self.disk, &self.directory, journal, number).await {
            tracing::warn!(%error, "cannot delete a bulk file; it goes with its journal");
        }
    }
}
