//! A flush: writes the durable journal entries of all packed partitions into one new pack, which
//! frees their journal frames.
//!
//! The partitions keep their entries until the table names the pack. So every offset stays
//! readable, and a failed flush changes nothing.

pub(crate) mod bulk_files;
pub(crate) mod hot_partitions;
mod member;
pub(crate) mod plan;
mod traffic_share;

use std::cell::{Ref, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use palisade_engine_format::rules::StorageRule;
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskError};

use self::plan::{FlushPlan, prefetch_members};
use crate::environment::ShardEnv;
use crate::job::Job;
use crate::log::waits::Wait;
use crate::log::{AHEAD, Access, StoredLog};
use crate::parts::journal::{BulkFile, EntryId, FrameHold};
use crate::parts::pack::Pacer;
use crate::parts::table::state::TableChange;
use crate::store::Store;

/// How often a pack is written before the failed syncs of other files count as its own failure.
const ATTEMPTS_MAX: usize = 3;

/// The rows that are saved concurrently, and so share one commit.
const SAVED_AT_ONCE: usize = 1024;

/// The job that flushes a shard's journal.
#[derive(Debug, Default)]
pub(crate) struct Flusher {
    job: Job,
    /// The number of flushes that have failed for lack of space or descriptors, and the last error
    /// unless a flush has succeeded since.
    failure: RefCell<(u64, Option<Arc<DiskError>>)>,
    /// The partitions whose rows may lack runs of a pack.
    unsaved: RefCell<Vec<Weak<StoredLog>>>,
    /// The partitions whose rows may not name their current packed segment.
    unnamed: RefCell<Vec<Weak<StoredLog>>>,
}

impl Flusher {
    #[inline]
    pub(crate) fn is_running(&self) -> bool {
        self.job.is_running()
    }

    /// The number of rows that may lack runs of a pack.
    pub(crate) fn unsaved_rows(&self) -> usize {
        self.unsaved.borrow().len()
    }

    pub(crate) async fn save_unsaved_rows(&self, env: &ShardEnv) -> Result<(), DiskError> {
        save_rows(env, &self.unsaved).await
    }

    /// Starts a flush because the journal needs space, unless one is running.
    pub(crate) fn flush_if_idle(&self, store: &Rc<Store>) {
        if !self.job.is_running() {
            self.request_flush(store);
        }
    }

    /// Ensures that a flush begins after this call.
    pub(crate) fn request_flush(&self, store: &Rc<Store>) {
        if !self.job.request() {
            return;
        }
        let store = store.clone();
        store.env.runtime.clone().spawn(Box::pin(async move {
            // Let the other partitions that are draining join.
            store.env.runtime.busy_turn().await;
            while store.flusher.job.next_run() {
                store.flusher.flush_or_back_off(&store).await;
            }
            store.run_queue.push_journal();
        }));
    }

    async fn flush_or_back_off(&self, store: &Rc<Store>) {
        let packs = &store.packs;
        let lock = packs.lock_additions().await;
        let (mut flush, hold) = plan_flush(store).await;
        let flushed = self.flush(store, &mut flush).await;
        drop((lock, hold));
        store.journal.borrow_mut().reclaim();
        store.run_queue.push_journal();
        let Err(error) = flushed.map_err(Arc::new) else {
            self.failure.borrow_mut().1 = None;
            store.env.measure_space().await;
            return store.collector.request_run();
        };
        let logs = flush.members.iter().filter_map(|member| member.log.upgrade());
        if !error.is_full() && !error.is_out_of_files() {
            return logs.for_each(|log| log.stop(error.clone()));
        }
        let failures = self.failure.borrow().0;
        if self.failure.replace((failures + 1, Some(error.clone()))).1.is_none() {
            tracing::warn!(%error, "cannot write a pack; the journal keeps the records");
        }
        if error.is_full() {
            store.env.space.note_full();
        }
        logs.for_each(|log| log.resume());
        store.release_journal_queue();
        if error.is_full() {
            store.release_recycled().await;
        }
        if !store.env.is_closing() {
            wait_to_retry(store, &error, flush.bytes).await;
            self.job.request();
        }
    }

    async fn flush(&self, store: &Store, flush: &mut FlushPlan) -> Result<(), DiskError> {
        if flush.members.is_empty() {
            return Ok(());
        }
        let (sequence, in_place_bytes) = self.add_pack(store, flush).await?;
        // The journal gives up these bytes before the next measurement shows where they went.
        store.env.space.debit(flush.bytes - in_place_bytes);
        let has_bulk_files = store.journal.borrow().bulk.can_allocate();
        store.hot.begin_flush(flush.bytes, in_place_bytes, has_bulk_files);
        let mut pacer = Pacer::new(store.env.runtime.as_ref());
        let mut members = flush.members.drain(..);
        while let Some(member) = members.next() {
            prefetch_members(members.as_slice(), &store.journal.borrow().frames);
            let log = member.log.upgrade();
            let (_, run) = member.packed();
            // The collection after a trim or a deletion may have run before this pack existed.
            if log.as_ref().is_none_or(|it| it.has_ended() || it.offsets.start() > run.base_offset)
            {
                store.packs.table.state_mut().note_garbage_in(run.segment);
            }
            if let Some(log) = log {
                log.finish_flush(flush.end, sequence, &member);
                if log.waits.end(Wait::PackedRoll) {
                    log.resume();
                }
            }
            pacer.step(1).await;
        }
        Ok(())
    }

    /// Writes the pack and adds it to the table. Returns its sequence, and the bytes that were not
    /// copied.
    async fn add_pack(
        &self,
        store: &Store,
        flush: &mut FlushPlan,
    ) -> Result<(u64, u64), DiskError> {
        let packs = &store.packs;
        // Recovery and garbage collection know a run only by a segment id in a durable row.
        if store.env.keeps(StorageRule::SegmentNamedFirst) {
            save_rows(&store.env, &self.unnamed).await?;
        }
        let frames = || Ref::map(store.journal.borrow(), |journal| &journal.frames);
        let mut attempts = 1;
        loop {
            let pack = packs.new_pack();
            let failed_syncs = store.env.disk.failed_syncs().count();
            let error = match flush.write(&packs.reader.io, &pack, frames).await {
                Ok((entry, in_place_bytes)) => {
                    packs.commit(vec![TableChange::Pack(entry)], Some(pack.path)).await?;
                    store.env.counters.packs_written.add(1);
                    store.env.counters.pack_bytes_in_place.add(in_place_bytes);
                    packs.publish();
                    return Ok((pack.sequence, in_place_bytes));
                }
                Err(error) => error,
            };
            packs.remove_files(vec![pack.path]).await;
            // A failed sync of another file may have dropped these writes.
            let is_foreign = error.source.kind() == std::io::ErrorKind::Other;
            if !is_foreign
                || store.env.disk.failed_syncs().count() == failed_syncs
                || attempts == ATTEMPTS_MAX
            {
                return Err(error);
            }
            attempts += 1;
        }
    }
}

/// Waits for the resource that a flush of `bytes` has lacked. A change that requests a flush
/// meanwhile needs an answer, so it ends the wait at the next measurement.
async fn wait_to_retry(store: &Rc<Store>, error: &DiskError, bytes: u64) {
    if error.is_out_of_files() {
        return store.env.wait_for_descriptor().await;
    }
    let shard = Rc::downgrade(store);
    let is_requested = move || shard.upgrade().is_none_or(|it| it.flusher.job.is_requested());
    store.env.wait_for_space(move |space| space.available_bytes >= bytes || is_requested()).await;
}

/// Closes the current bulk file. Returns the end of the entries to flush, which are durable,
/// and the file if it can become their pack.
async fn end_of_flush(store: &Store) -> (EntryId, Option<BulkFile<AnyFile>>) {
    let journal = &store.journal;
    let bulk = journal.borrow_mut().bulk.close();
    let end = journal.borrow().frames.sealed_end();
    while bulk.is_some() && !journal.borrow().has_failed() {
        if journal.borrow().frames.durable_end() >= end {
            return (end, bulk);
        }
        store.journal.frame_completed.notified().await;
    }
    (journal.borrow().frames.durable_end(), None)
}

/// The hold keeps the entries of a partition that is deleted during the flush.
async fn plan_flush(store: &Store) -> (FlushPlan, Option<FrameHold>) {
    let journal = &store.journal;
    let (end, bulk) = end_of_flush(store).await;
    let (mut id, hold) = {
        let frames = &mut journal.borrow_mut().frames;
        let first = frames.next_write_back();
        (first.unwrap_or(end), first.map(|first| frames.hold(frames.entry(first))))
    };
    let mut flush = FlushPlan::new(end, bulk);
    let first = id;
    let mut pacer = Pacer::new(store.env.runtime.as_ref());
    let mut ahead = (0..AHEAD).fold(id, |id, _| id.next());
    while id < end {
        if ahead < end
            && let Some(log) = journal.borrow().frames.owner(ahead)
        {
            StoredLog::prefetch(log.as_ptr(), Access::Append);
        }
        let log = journal.borrow().frames.owner_if_oldest(id, first).and_then(Weak::upgrade);
        if let Some(log) = log {
            log.join_flush(id, &mut flush);
            pacer.step(1).await;
        }
        (id, ahead) = (id.next(), ahead.next());
    }
    flush.sort(&mut pacer).await;
    (flush, hold)
}

/// Writes the rows of the partitions in `list`. Those that fail stay in it.
async fn save_rows(env: &ShardEnv, list: &RefCell<Vec<Weak<StoredLog>>>) -> Result<(), DiskError> {
    let mut pacer = Pacer::new(env.runtime.as_ref());
    let mut logs = list.take();
    let mut result = Ok(());
    while result.is_ok() && !logs.is_empty() {
        let some = logs.split_off(logs.len().saturating_sub(SAVED_AT_ONCE));
        let save = |log: Rc<StoredLog>| async move { log.save_row().await };
        let saves = stream::iter(some.iter().filter_map(Weak::upgrade)).map(save);
        let saved: Vec<_> = saves.buffer_unordered(SAVED_AT_ONCE).collect().await;
        result = saved.into_iter().collect();
        if result.is_err() {
            logs.extend(some);
        }
        pacer.step(SAVED_AT_ONCE).await;
    }
    list.borrow_mut().append(&mut logs);
    result
}
