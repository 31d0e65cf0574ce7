//! A flush: writes the durable journal entries of all packed partitions into one new pack, which
//! frees their journal frames.
//!
//! The partitions keep their entries until the table names the pack. So every offset stays
//! readable, and a failed flush changes nothing.

use std::cell::Ref;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use palisade_engine_format::pack::PackId;
use palisade_engine_format::rules::StorageRule;
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskError};

use super::Pacer;
use super::flush_plan::{AHEAD, FlushPlan, Member};
use super::writer::NewPack;
use crate::error::ChangeError;
use crate::journal::{BulkFile, EntryId, FrameHold};
use crate::listener::StoreEvent;
use crate::log::StoredLog;
use crate::log::start::DISK_SPACE_RETRY_AFTER;
use crate::log::state::StoredState;
use crate::store::Store;
use crate::table::state::TableChange;

/// How often a pack is written before the failed syncs of other files count as its own failure.
const ATTEMPTS_MAX: usize = 3;

impl Store {
    /// Starts a flush because the journal needs space, unless one is running.
    pub(crate) fn flush_if_idle(self: &Rc<Self>) {
        if !self.shared.flush.is_running() {
            self.request_flush();
        }
    }

    /// Ensures that a flush begins after this call.
    fn request_flush(self: &Rc<Self>) {
        if !self.shared.flush.request() {
            return;
        }
        let store = self.clone();
        self.runtime.spawn(Box::pin(async move {
            // Let the other partitions that are draining join.
            store.runtime.busy_turn().await;
            while store.shared.flush.next_run() {
                store.flush_or_back_off().await;
            }
            store.run_queue.push_journal();
        }));
    }

    async fn flush_or_back_off(self: &Rc<Self>) {
        let shared = &self.shared;
        let lock = shared.lock_flush().await;
        let (mut flush, hold) = self.plan_flush().await;
        let flushed = self.flush(&mut flush).await;
        drop((lock, hold));
        self.journal.borrow_mut().reclaim();
        self.run_queue.push_journal();
        let Err(error) = flushed.map_err(Arc::new) else {
            shared.flush_failure.borrow_mut().1 = None;
            self.measure_write_space().await;
            return self.request_collection();
        };
        let logs = flush.members.iter().filter_map(|member| member.log.upgrade());
        if !error.is_full() && !error.is_out_of_files() {
            return logs.for_each(|log| log.stop(error.clone()));
        }
        let failures = shared.flush_failure.borrow().0;
        if shared.flush_failure.replace((failures + 1, Some(error.clone()))).1.is_none() {
            tracing::warn!(%error, "cannot write a pack; the journal keeps the records");
        }
        if error.is_full() {
            shared.space.note_full();
        }
        logs.for_each(|log| log.resume());
        self.release_journal_queue();
        if error.is_full() {
            self.release_recycled().await;
        }
        if !self.is_closing() {
            self.runtime.sleep(DISK_SPACE_RETRY_AFTER).await;
            shared.flush.request();
        }
    }

    /// Closes the current bulk file. Returns the end of the entries to flush, which are durable,
    /// and the file if it can become their pack.
    async fn end_of_flush(&self) -> (EntryId, Option<BulkFile<AnyFile>>) {
        let journal = &self.journal;
        let bulk = journal.borrow_mut().bulk.close();
        let end = journal.borrow().frames.sealed_end();
        while bulk.is_some() && !journal.borrow().has_failed() {
            if journal.borrow().frames.durable_end() >= end {
                return (end, bulk);
            }
            self.frame_completed.notified().await;
        }
        (journal.borrow().frames.durable_end(), None)
    }

    /// The hold keeps the entries of a partition that is deleted during the flush.
    async fn plan_flush(&self) -> (FlushPlan, Option<FrameHold>) {
        let journal = &self.journal;
        let (end, bulk) = self.end_of_flush().await;
        let (mut id, hold) = {
            let frames = &mut journal.borrow_mut().frames;
            let first = frames.next_write_back();
            (first.unwrap_or(end), first.map(|first| frames.hold(frames.entry(first))))
        };
        let mut flush = FlushPlan::new(end, bulk);
        let first = id;
        let mut pacer = Pacer::new(self.runtime.as_ref());
        let mut ahead = (0..AHEAD).fold(id, |id, _| id.next());
        while id < end {
            if ahead < end
                && let Some(log) = journal.borrow().frames.owner(ahead)
            {
                StoredLog::prefetch_start(log.as_ptr());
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

    async fn flush(&self, flush: &mut FlushPlan) -> Result<(), DiskError> {
        if flush.members.is_empty() {
            return Ok(());
        }
        let sequence = self.add_pack(flush).await?;
        let has_bulk_files = self.journal.borrow().bulk.can_allocate();
        self.shared.shares.borrow_mut().begin_flush(flush.bytes, has_bulk_files);
        let mut pacer = Pacer::new(self.runtime.as_ref());
        let mut members = flush.members.drain(..);
        while let Some(member) = members.next() {
            if let Some(ahead) = members.as_slice().get(AHEAD) {
                StoredLog::prefetch_start(ahead.log.as_ptr());
            }
            let log = member.log.upgrade();
            let (_, run) = member.packed();
            // The collection after a trim or a deletion may have run before this pack existed.
            if log.as_ref().is_none_or(|it| it.has_ended() || it.offsets.start() > run.base_offset)
            {
                self.shared.table.state_mut().note_garbage_in(run.segment);
            }
            if let Some(log) = log {
                let was_full = log.needs_packed_roll(&log.state.borrow());
                log.finish_flush(flush.end, sequence, &member);
                if was_full {
                    log.resume();
                }
            }
            pacer.step(1).await;
        }
        Ok(())
    }

    /// Writes the pack and adds it to the table. Returns its sequence.
    async fn add_pack(&self, flush: &mut FlushPlan) -> Result<u64, DiskError> {
        let shared = &self.shared;
        // Recovery and garbage collection know a run only by a segment id in a durable row.
        if self.keeps(StorageRule::SegmentNamedFirst) {
            self.save_rows(&shared.unnamed).await?;
        }
        let frames = || Ref::map(self.journal.borrow(), |journal| &journal.frames);
        let mut attempts = 1;
        loop {
            let pack = self.new_pack();
            let failed_syncs = self.disk.failed_syncs().count();
            let error = match flush.write(&shared.reader.io, &pack, frames).await {
                Ok((entry, in_place_bytes)) => {
                    shared.commit_packs(vec![TableChange::Pack(entry)], Some(pack.path)).await?;
                    self.counters.packs_written.add(1);
                    self.counters.pack_bytes_in_place.add(in_place_bytes);
                    self.publish_packs();
                    return Ok(pack.sequence);
                }
                Err(error) => error,
            };
            shared.remove_files(vec![pack.path]).await;
            // A failed sync of another file may have dropped these writes.
            let is_foreign = error.source.kind() == std::io::ErrorKind::Other;
            if !is_foreign
                || self.disk.failed_syncs().count() == failed_syncs
                || attempts == ATTEMPTS_MAX
            {
                return Err(error);
            }
            attempts += 1;
        }
    }

    /// Names the next pack with new records. The caller holds the flush lock.
    pub(crate) fn new_pack(&self) -> NewPack {
        let shared = &self.shared;
        let id = PackId(self.new_segment_id().0);
        let sequence = shared.next_sequence();
        shared.use_sequence(sequence);
        NewPack::in_directory(shared.table.directory(), id, sequence)
    }

    /// Returns whether the engine enforces `rule`. Only tests disable one.
    pub(super) fn keeps(&self, rule: StorageRule) -> bool {
        self.rules.keeps_storage_rule(rule)
    }
}

impl StoredLog {
    /// Adds the entries from `oldest` on to a flush. A partition with a segment file writes them
    /// back instead, or it would keep the frames that the flush frees.
    fn join_flush(self: &Rc<Self>, oldest: EntryId, flush: &mut FlushPlan) {
        let state = &mut *self.state.borrow_mut();
        let Some(packed) = state.segments.packed() else {
            state.journaled.want_write_back();
            return self.schedule_submit();
        };
        let frames = &self.store.journal.borrow().frames;
        let plan = state.journaled.plan_write_back(frames, usize::MAX, |id| id < flush.end);
        let plan = plan.expect("the partition owns a durable entry");
        let member = Member::new(Rc::downgrade(self), packed.segment, oldest, plan.newest);
        flush.add(member, plan.bytes, frames);
    }

    /// Records that the entries below `end` are durable in pack `sequence`.
    fn finish_flush(self: &Rc<Self>, end: EntryId, sequence: u64, member: &Member) {
        let (first_time, run) = member.packed();
        let store = &self.store;
        let state = &mut *self.state.borrow_mut();
        let shared = &store.shared;
        let after = state.journaled.release_packed(&mut store.journal.borrow_mut().frames, end);
        state.mark_packed(after, sequence, *first_time, run);
        if self.files.mark_unsaved() {
            shared.unsaved.borrow_mut().push(Rc::downgrade(self));
        }
        let is_hot = shared.shares.borrow_mut().record(self.id, member.traffic);
        let packed_bytes = state.segments.packed().map_or(0, |packed| packed.bytes);
        if packed_bytes >= self.settings.get().first_segment_bytes && !self.lifecycle.has_ended() {
            if is_hot {
                self.want_promotion(state);
            }
            if packed_bytes >= state.packed_bytes_max(self.settings.get()) {
                state.segments.roll_packed(store.new_segment_id());
                store.counters.rolls.add(1);
                shared.unnamed.borrow_mut().push(Rc::downgrade(self));
            }
        }
        self.publish_size(state);
        if self.settings.get().retention.is_limited() {
            self.notify(StoreEvent::Changed);
        }
        self.progress.notify_waiters();
    }

    /// Waits until the journal can take `bytes` more from a packed log. Fails if that needs a
    /// flush, and the last flush has failed.
    pub(crate) async fn wait_for_journal_space(
        self: &Rc<Self>,
        bytes: usize,
    ) -> Result<(), DiskError> {
        let store = &self.store;
        while self.state.borrow().is_packed() && store.journal.borrow().is_full_for(bytes) {
            if let (_, Some(error)) = &*store.shared.flush_failure.borrow() {
                return Err(error.duplicate());
            }
            if store.is_closing() {
                break;
            }
            self.queue_for_journal(bytes);
            self.progress.notified().await;
        }
        Ok(())
    }

    /// The number of failed flushes so far, for [`request_flush`](Self::request_flush).
    pub(crate) fn flush_failures(&self) -> u64 {
        self.store.shared.flush_failure.borrow().0
    }

    /// Asks for this partition's durable journal entries to be packed. `progress` is notified when
    /// they are, or when the flush fails. Returns the error of a flush after `failures`.
    pub(crate) fn request_flush(&self, failures: u64) -> Result<(), Arc<DiskError>> {
        let store = &self.store;
        if let (count, Some(error)) = &*store.shared.flush_failure.borrow()
            && (*count > failures || store.is_closing())
        {
            return Err(error.clone());
        }
        self.request_flush_if_durable(&self.state.borrow());
        Ok(())
    }

    /// Asks for a flush if it would pack entries of this log.
    pub(crate) fn request_flush_if_durable(&self, state: &StoredState) {
        let frames = &self.store.journal.borrow().frames;
        let has_durable = state.journaled.first_bytes(frames, |id| frames.is_durable(id));
        if state.segments.is_packed() && has_durable.is_some() {
            self.store.request_flush();
        }
    }

    /// Like [`request_flush`](Self::request_flush), for a change that waits for it.
    pub(crate) fn request_flush_for_change(&self, failures: u64) -> Result<(), ChangeError> {
        self.request_flush(failures).map_err(|error| {
            if error.is_full() {
                ChangeError::DiskFull {
                    path: self.store.directory.as_path().into(),
                    available_bytes: 0,
                    needed_bytes: self.store.shared.space.reserve_bytes(),
                }
            } else {
                ChangeError::TooFewFiles { error }
            }
        })
    }
}
