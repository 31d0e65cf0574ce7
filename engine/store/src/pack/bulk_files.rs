//! Keeps a bulk file ready while frames want one, and removes those that recovery no longer needs.
//! Without a file, the frames go to the circular journal file and a flush copies them.

use std::rc::Rc;
use std::time::Duration;

use palisade_engine_format::rules::StorageRule;
use palisade_engine_format::{FrameSequence, JournalHeader};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskError};

use super::Pack;
use crate::journal::{RecycledPack, WantedFile, create_bulk_file, recycle_pack, remove_bulk_file};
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
        if self.keeps(StorageRule::BulkFileKept) {
            self.journal.borrow().frames.durable_tail()
        } else {
            FrameSequence(u64::MAX)
        }
    }

    /// Returns `false` if a file was wanted and could not be created.
    async fn renew_bulk_files(&self) -> bool {
        let _lock = self.shared.bulk_files.lock.lock().await;
        if self.is_closing() {
            return true;
        }
        let journal = &self.journal;
        let wanted = journal.borrow_mut().bulk.take_wanted();
        let mut is_created = true;
        if let Some(wanted) = wanted {
            let file = self.prepare_bulk_file(&wanted).await.unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot create a bulk file; medium batches are copied");
                is_created = false;
                None
            });
            if let Some(file) = file {
                journal.borrow_mut().bulk.add(wanted, file);
            } else {
                is_created &= wanted.recycled.is_some();
                self.remove_bulk_file(wanted.number).await;
                self.shared.remove_files(Vec::from_iter(wanted.recycled.map(|it| it.path))).await;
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

    async fn prepare_bulk_file(&self, wanted: &WantedFile) -> Result<Option<AnyFile>, DiskError> {
        let disk = &self.disk;
        let directory = &self.directory;
        let header = JournalHeader {
            journal: self.journal.borrow().id(),
            file_bytes: wanted.space.end.0,
            created: self.clock.wall(),
        };
        if let Some(pack) = &wanted.recycled {
            self.drop_recycled(pack.bytes());
            return recycle_pack(disk, directory, &header, wanted, pack).await;
        }
        self.shared.space.update(disk.space(directory).await?);
        if !self.shared.space.can_spare(header.file_bytes) {
            return Ok(None);
        }
        let file = create_bulk_file(disk, directory, &header, wanted.number).await?;
        if file.is_none() {
            self.journal.borrow_mut().bulk.stop_allocating();
        }
        Ok(file)
    }

    /// Keeps the file of a pack that has left the table for later frames, and returns whether it
    /// has.
    pub(super) fn keep_for_frames(&self, pack: &Pack) -> bool {
        let data = pack.entry.data.start..pack.entry.index_copies()[1];
        let file = RecycledPack { path: pack.path.clone(), data };
        let shared = &self.shared;
        let bulk = &mut self.journal.borrow_mut().bulk;
        let is_kept = bulk.wants_recycled(&file)
            && shared.collection_schedule.may_recycle(shared.space.pressure())
            && self.limits.recycled_bytes_max > 0;
        if is_kept {
            self.add_recycled(file.bytes());
            bulk.recycled.push(file);
        }
        is_kept
    }

    /// Deletes the files of packs that were kept for frames, and returns their size.
    pub(crate) async fn release_recycled_packs(&self) -> u64 {
        let packs = self.journal.borrow_mut().bulk.recycled.take_above(0);
        self.remove_recycled_packs(packs).await
    }

    /// Frees the files that the traffic no longer needs. Called once a second.
    pub(super) async fn expire_bulk_files(&self) {
        if self.journal.borrow().would_release_bulk_file() {
            self.write_empty_frame_if_idle();
        }
        let packs = self.journal.borrow_mut().bulk.recycled.tick();
        self.remove_recycled_packs(packs).await;
    }

    async fn remove_recycled_packs(&self, packs: Vec<RecycledPack>) -> u64 {
        let bytes = packs.iter().map(RecycledPack::bytes).sum();
        self.drop_recycled(bytes);
        self.shared.remove_files(packs.into_iter().map(|pack| pack.path).collect()).await;
        bytes
    }

    /// Gives up all bulk files and recycled packs, which may hold dropped records. No pack is
    /// recycled before the next erasure has ended.
    pub(crate) async fn abandon_bulk_files(&self) {
        self.shared.collection_schedule.announce_erasure();
        let _lock = self.shared.bulk_files.lock.lock().await;
        self.journal.borrow_mut().bulk.close_all();
        self.run_queue.push_journal();
        self.release_recycled_packs().await;
    }

    async fn remove_bulk_file(&self, number: u64) {
        let journal = self.journal.borrow().id();
        if let Err(error) = remove_bulk_file(&self.disk, &self.directory, journal, number).await {
            tracing::warn!(%error, "cannot delete a bulk file; it goes with its journal");
        }
    }
}
