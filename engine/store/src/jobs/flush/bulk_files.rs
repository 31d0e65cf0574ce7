//! Keeps a bulk file ready while frames want one, and removes those that recovery no longer needs.
//! Without a file, the frames go to the circular journal file and a flush copies them.

use std::rc::Rc;
use std::time::Duration;

use palisade_engine_format::rules::StorageRule;
use palisade_engine_format::{FrameSequence, JournalHeader};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskError};
use tokio::sync::{Mutex, MutexGuard};

use crate::job::Job;
use crate::parts::files::disk_account::Pressure;
use crate::parts::journal::{
    RecycledPack, WantedFile, create_bulk_file, recycle_pack, remove_bulk_file,
};
use crate::parts::pack::Pack;
use crate::store::Store;

/// The pause after a file could not be created.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The job that creates and removes a shard's bulk files.
#[derive(Debug, Default)]
pub(crate) struct BulkFileKeeper {
    job: Job,
    /// Held during one run.
    running: Mutex<()>,
}

impl BulkFileKeeper {
    /// Waits for the current run, and keeps the next one from beginning.
    pub(crate) async fn lock(&self) -> MutexGuard<'_, ()> {
        self.running.lock().await
    }

    /// Starts the work on bulk files that the last frames have made due.
    pub(crate) fn maintain(&self, store: &Rc<Store>) {
        let (is_flush_due, has_work) = {
            let bulk = &store.journal.borrow().bulk;
            store.env.counters.unused_bulk_bytes.set(bulk.unused_bytes());
            (bulk.is_flush_due(), bulk.has_work(released_end(store)))
        };
        if is_flush_due {
            store.flusher.flush_if_idle(store);
        }
        if !has_work || store.env.is_closing() || !self.job.request() {
            return;
        }
        let store = store.clone();
        store.env.runtime.clone().spawn(Box::pin(async move {
            while store.bulk_files.job.next_run() {
                if !store.bulk_files.renew(&store).await {
                    store.env.runtime.sleep(RETRY_AFTER).await;
                }
            }
        }));
    }

    /// Returns `false` if a file was wanted and could not be created.
    async fn renew(&self, store: &Store) -> bool {
        let _lock = self.lock().await;
        if store.env.is_closing() {
            return true;
        }
        let journal = &store.journal;
        let wanted = journal.borrow_mut().bulk.take_wanted(store.env.space.bulk_bytes_max());
        let mut is_created = true;
        if let Some(wanted) = wanted {
            let file = prepare(store, &wanted).await.unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot create a bulk file; medium batches are copied");
                is_created = false;
                None
            });
            if let Some(file) = file {
                journal.borrow_mut().bulk.add(wanted, file);
            } else {
                is_created &= wanted.recycled.is_some();
                remove_file(store, wanted.number).await;
                store.packs.remove_files(Vec::from_iter(wanted.recycled.map(|it| it.path))).await;
            }
        }
        loop {
            let end = released_end(store);
            let Some(number) = journal.borrow_mut().bulk.take_released(end) else {
                return is_created;
            };
            remove_file(store, number).await;
        }
    }

    /// Keeps the file of a pack that has left the table for later frames, and returns whether it
    /// has.
    pub(crate) fn keep_for_frames(&self, store: &Store, pack: &Pack) -> bool {
        let data = pack.entry.data.start..pack.entry.index_copies()[1];
        let file = RecycledPack { path: pack.path.clone(), data };
        let bulk = &mut store.journal.borrow_mut().bulk;
        let is_kept = bulk.wants_recycled(&file) && store.env.limits.recycled_bytes_max > 0;
        if is_kept {
            store.add_recycled(file.bytes());
            bulk.recycled.push(file);
        }
        is_kept
    }

    /// Deletes the files of packs that were kept for frames, and returns their size.
    pub(crate) async fn release_recycled(&self, store: &Store) -> u64 {
        let packs = store.journal.borrow_mut().bulk.recycled.take_above(0);
        remove_recycled_packs(store, packs).await
    }

    /// Frees the files that the traffic no longer needs, or that the disk can no longer spare.
    /// Called once a second.
    pub(crate) async fn expire(&self, store: &Rc<Store>) {
        let is_space_short = store.env.space.pressure() != Pressure::None;
        if store.journal.borrow_mut().bulk.tick(is_space_short) {
            store.flusher.flush_if_idle(store);
        }
        self.maintain(store);
        if store.journal.borrow().would_release_bulk_file() {
            store.write_empty_frame_if_idle();
        }
        let packs = store.journal.borrow_mut().bulk.recycled.tick();
        remove_recycled_packs(store, packs).await;
    }

    /// Gives up all bulk files and recycled packs, which may hold dropped records. No pack is
    /// recycled before the next erasure has ended.
    pub(crate) async fn abandon(&self, store: &Rc<Store>) {
        store.collector.announce_erasure();
        let _lock = self.lock().await;
        if store.journal.borrow_mut().bulk.close_all() {
            store.flusher.request_flush(store);
        }
        store.run_queue.push_journal();
        self.release_recycled(store).await;
    }
}

fn released_end(store: &Store) -> FrameSequence {
    if store.env.keeps(StorageRule::BulkFileKept) {
        store.journal.borrow().frames.durable_tail()
    } else {
        FrameSequence(u64::MAX)
    }
}

async fn prepare(store: &Store, wanted: &WantedFile) -> Result<Option<AnyFile>, DiskError> {
    let disk = &store.env.disk;
    let directory = &store.env.directory;
    let header = JournalHeader {
        journal: store.journal.borrow().id(),
        file_bytes: wanted.space.end.0,
        created: store.env.clock.wall(),
    };
    if let Some(pack) = &wanted.recycled {
        store.drop_recycled(pack.bytes());
        return recycle_pack(disk, directory, &header, wanted, pack).await;
    }
    store.env.space.update(disk.space(directory).await?);
    if !store.env.space.can_spare(header.file_bytes) {
        return Ok(None);
    }
    let file = create_bulk_file(disk, directory, &header, wanted.number).await?;
    if file.is_none() {
        store.journal.borrow_mut().bulk.stop_allocating();
    }
    Ok(file)
}

async fn remove_recycled_packs(store: &Store, packs: Vec<RecycledPack>) -> u64 {
    let bytes = packs.iter().map(RecycledPack::bytes).sum();
    store.drop_recycled(bytes);
    store.packs.remove_files(packs.into_iter().map(|pack| pack.path).collect()).await;
    bytes
}

async fn remove_file(store: &Store, number: u64) {
    let journal = store.journal.borrow().id();
    if let Err(error) =
        remove_bulk_file(&store.env.disk, &store.env.directory, journal, number).await
    {
        tracing::warn!(%error, "cannot delete a bulk file; it goes with its journal");
    }
}
