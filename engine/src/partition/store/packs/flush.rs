//! A flush: writes the durable journal entries of all packed partitions into one new pack, which
//! frees their journal frames.
//!
//! The partitions keep their entries until the table names the pack. So every offset stays
//! readable, and a failed flush changes nothing.

use std::rc::{Rc, Weak};
use std::sync::Arc;

use crate::format::pack::{PackEntry, PackId, Run};
use crate::id::SegmentId;
use crate::io::clock::WallTime;
use crate::io::disk::{Disk, DiskError};
use crate::io::prefetch::prefetch;
use crate::journal::{EntryId, FrameHold};
use crate::partition::api::change::ChangeError;
use crate::partition::lifecycle::start::DISK_SPACE_RETRY_AFTER;
use crate::partition::log::{LogContext, PartitionLog};
use crate::shared::{NewPack, Pacer, PackWriter, TableChange, describe_batches};

/// How often a pack is written before the failed syncs of other files count as its own failure.
const ATTEMPTS_MAX: usize = 3;

/// How many partitions a flush prefetches. Hardly any of them is in the CPU cache.
const AHEAD: usize = 8;

/// The bytes that are prefetched of each entry's batches.
const PREFETCHED_BYTES: usize = 192;

/// One partition's share of a flush.
struct Member<D: Disk> {
    log: Weak<PartitionLog<D>>,
    segment: SegmentId,
    oldest: EntryId,
    newest: EntryId,
    /// Once its entries are copied: the time of the first batch, and all of them as one run.
    copied: Option<(WallTime, Run)>,
}

/// The entries of one flush.
struct Flush<D: Disk> {
    /// Sorted by segment.
    members: Vec<Member<D>>,
    bytes: u64,
    /// The entries from this one on were not durable when the flush began.
    end: EntryId,
    /// Keeps the entries of a partition that is deleted meanwhile.
    hold: Option<FrameHold>,
}

impl<D: Disk> LogContext<D> {
    /// Starts a flush because the journal needs space, unless one is running.
    pub(in crate::partition::store) fn flush_if_idle(self: &Rc<Self>) {
        if !self.store.shared.flush.is_running() {
            self.request_flush();
        }
    }

    /// Ensures that a flush begins after this call.
    fn request_flush(self: &Rc<Self>) {
        if !self.store.shared.flush.request() {
            return;
        }
        let context = self.clone();
        self.runtime.spawn(Box::pin(async move {
            // Let the other partitions that are draining join.
            context.runtime.busy_turn().await;
            while context.store.shared.flush.next_run() {
                context.flush_or_back_off().await;
            }
            context.run_queue.push_journal();
        }));
    }

    async fn flush_or_back_off(self: &Rc<Self>) {
        let shared = &self.store.shared;
        let lock = shared.lock_flush().await;
        let mut flush = self.plan_flush().await;
        let flushed = self.flush(&mut flush).await;
        drop((lock, flush.hold));
        self.store.journal.borrow_mut().reclaim();
        self.run_queue.push_journal();
        let Err(error) = flushed.map_err(Arc::new) else {
            shared.flush_failure.borrow_mut().1 = None;
            self.measure_write_space().await;
            return self.request_compaction();
        };
        let logs = flush.members.iter().filter_map(|member| member.log.upgrade());
        if !error.is_full() && !error.is_out_of_files() {
            return logs.for_each(|log| log.stop(error.clone()));
        }
        let failures = shared.flush_failure.borrow().0;
        if shared.flush_failure.replace((failures + 1, Some(error.clone()))).1.is_none() {
            tracing::warn!(%error, "cannot write a pack; the journal keeps the records");
        }
        logs.for_each(|log| log.progress.notify_waiters());
        if error.is_full() {
            shared.space.note_full();
            self.release_recycled().await;
        }
        if !self.is_closing() {
            self.runtime.sleep(DISK_SPACE_RETRY_AFTER).await;
            shared.flush.request();
        }
    }

    async fn plan_flush(&self) -> Flush<D> {
        let journal = &self.store.journal;
        let (mut id, end, hold) = {
            let frames = &mut journal.borrow_mut().frames;
            let (first, end) = (frames.next_write_back(), frames.durable_end());
            (first.unwrap_or(end), end, first.map(|first| frames.hold(frames.entry(first))))
        };
        let mut flush = Flush { members: Vec::new(), bytes: 0, end, hold };
        let (first, mut pacer) = (id, Pacer::new(self.runtime.as_ref()));
        let mut ahead = (0..AHEAD).fold(id, |id, _| id.next());
        while id < end {
            if ahead < end
                && let Some(log) = journal.borrow().frames.owner(ahead)
            {
                PartitionLog::prefetch_start(log.as_ptr());
            }
            let log = journal.borrow().frames.owner_if_oldest(id, first).and_then(Weak::upgrade);
            if let Some(log) = log {
                log.join_flush(id, &mut flush);
                pacer.step(1).await;
            }
            (id, ahead) = (id.next(), ahead.next());
        }
        sort_members(&mut flush.members, &mut pacer).await;
        flush
    }

    async fn flush(&self, flush: &mut Flush<D>) -> Result<(), DiskError> {
        if flush.members.is_empty() {
            return Ok(());
        }
        let sequence = self.add_pack(&mut flush.members, flush.bytes).await?;
        let mut pacer = Pacer::new(self.runtime.as_ref());
        let mut members = flush.members.drain(..);
        while let Some(member) = members.next() {
            if let Some(ahead) = members.as_slice().get(AHEAD) {
                PartitionLog::prefetch_start(ahead.log.as_ptr());
            }
            if let Some(log) = member.log.upgrade() {
                let (first_time, run) = member.copied.expect("the pack has every member");
                log.finish_flush(flush.end, sequence, first_time, &run);
            }
            pacer.step(1).await;
        }
        Ok(())
    }

    /// Writes the pack and adds it to the table. Returns its sequence.
    async fn add_pack(&self, members: &mut [Member<D>], bytes: u64) -> Result<u64, DiskError> {
        let shared = &self.store.shared;
        // Recovery and garbage collection know a run only by a segment id in a durable row.
        self.save_rows(&shared.unnamed).await?;
        let mut attempts = 1;
        loop {
            let (pack, failed_syncs) = (self.new_pack(), self.disk.failed_syncs().count());
            let error = match self.write_pack(&pack, members, bytes).await {
                Ok(entry) => {
                    shared.commit_packs(vec![TableChange::Pack(entry)], Some(pack.path)).await?;
                    self.counters.packs_written.add(1);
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
    pub(in crate::partition::store) fn new_pack(&self) -> NewPack {
        let shared = &self.store.shared;
        let (id, sequence) = (PackId(self.new_segment_id().0), shared.next_sequence());
        shared.use_sequence(sequence);
        NewPack::in_directory(shared.table.directory(), id, sequence)
    }

    async fn write_pack(
        &self,
        pack: &NewPack,
        members: &mut [Member<D>],
        bytes: u64,
    ) -> Result<PackEntry, DiskError> {
        let io = &self.store.shared.reader.io;
        let mut writer = PackWriter::create(io, pack, members.len(), bytes).await?;
        let (mut entries, mut pacer) = (Vec::new(), Pacer::new(self.runtime.as_ref()));
        for some in members.chunks_mut(AHEAD) {
            self.list_entries(some, &mut entries);
            while let Some((at, id)) = entries.pop() {
                {
                    let frames = &self.store.journal.borrow().frames;
                    some[at].copy(frames.batches(frames.entry(id)), &mut writer);
                }
                if writer.is_write_due() {
                    writer.write().await?;
                }
                pacer.step(1).await;
            }
        }
        writer.finish(false).await
    }

    /// Lists the entries of `members`, each with its member's index, so that the first is last.
    fn list_entries(&self, members: &mut [Member<D>], entries: &mut Vec<(usize, EntryId)>) {
        let frames = &self.store.journal.borrow().frames;
        members.iter().for_each(|member| prefetch(frames.entry(member.newest), 1));
        for (at, member) in members.iter_mut().enumerate().rev() {
            member.copied = None;
            for (id, entry) in frames.chain(member.newest, member.oldest) {
                prefetch(frames.batches(entry).as_ptr(), PREFETCHED_BYTES);
                entries.push((at, id));
            }
        }
    }
}

impl<D: Disk> Member<D> {
    fn copy(&mut self, batches: &[u8], writer: &mut PackWriter<'_, D>) {
        let (first_time, run) = describe_batches(self.segment, batches);
        writer.push(&run, batches);
        match &mut self.copied {
            None => self.copied = Some((first_time, run)),
            Some((_, all)) => {
                *all = Run { base_offset: all.base_offset, bytes: all.bytes + run.bytes, ..run };
            }
        }
    }
}

/// Sorts by segment in slices, because one sort of 50,000 members would hold up appends.
async fn sort_members<D: Disk>(members: &mut [Member<D>], pacer: &mut Pacer<'_>) {
    const SORTED_AT_ONCE: usize = 4096;
    let mut unsorted = vec![members];
    while let Some(part) = unsorted.pop() {
        let count = part.len();
        if count <= SORTED_AT_ONCE {
            part.sort_unstable_by_key(|member| member.segment);
        } else {
            let (low, _, high) = part.select_nth_unstable_by_key(count / 2, |it| it.segment);
            unsorted.extend([low, high]);
        }
        pacer.step(count).await;
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Adds the entries from `oldest` on to a flush. A partition with a segment file writes them
    /// back instead, or it would keep the frames that the flush frees.
    fn join_flush(self: &Rc<Self>, oldest: EntryId, flush: &mut Flush<D>) {
        let store = &mut self.state.borrow_mut().store;
        let Some(packed) = store.segments.packed() else {
            store.journaled.want_write_back();
            return self.schedule_submit();
        };
        let frames = &self.context.store.journal.borrow().frames;
        let plan = store.journaled.plan_write_back(frames, usize::MAX, |id| id < flush.end);
        let plan = plan.expect("the partition owns a durable entry");
        let (log, segment) = (Rc::downgrade(self), packed.segment);
        flush.members.push(Member { log, segment, oldest, newest: plan.newest, copied: None });
        flush.bytes += plan.bytes as u64;
    }

    /// Records that the entries below `end`, described by `run`, are durable in pack `sequence`.
    fn finish_flush(self: &Rc<Self>, end: EntryId, sequence: u64, first_time: WallTime, run: &Run) {
        let (context, state) = (&self.context, &mut *self.state.borrow_mut());
        let (shared, store) = (&context.store.shared, &mut state.store);
        let after =
            store.journaled.release_packed(&mut context.store.journal.borrow_mut().frames, end);
        store.mark_packed(after, sequence, first_time, run);
        if self.files.mark_unsaved() {
            shared.unsaved.borrow_mut().push(Rc::downgrade(self));
        }
        if state.sequencer.watermarks().log_start > run.base_offset {
            shared.table.state_mut().note_garbage();
        }
        let packed_bytes = store.segments.packed().map_or(0, |packed| packed.bytes);
        if packed_bytes >= state.settings.first_segment_bytes && !state.lifecycle.has_ended() {
            self.promote_if_hot(state, u64::from(run.bytes));
            if packed_bytes >= state.packed_bytes_max() {
                state.store.segments.roll_packed(context.new_segment_id());
                context.counters.rolls.add(1);
                shared.unnamed.borrow_mut().push(Rc::downgrade(self));
            }
        }
        self.publish_size(state);
        if state.settings.retention.is_limited() {
            self.note_changed();
        }
        self.progress.notify_waiters();
    }

    /// The number of failed flushes so far, for [`request_flush`](Self::request_flush).
    pub(crate) fn flush_failures(&self) -> u64 {
        self.context.store.shared.flush_failure.borrow().0
    }

    /// Asks for this partition's durable journal entries to be packed. `progress` is notified when
    /// they are, or when the flush fails. Returns the error of a flush after `failures`.
    pub(in crate::partition::store) fn request_flush(
        &self,
        failures: u64,
    ) -> Result<(), Arc<DiskError>> {
        let context = &self.context;
        if let (count, Some(error)) = &*context.store.shared.flush_failure.borrow()
            && (*count > failures || context.is_closing())
        {
            return Err(error.clone());
        }
        let state = self.state.borrow();
        let frames = &context.store.journal.borrow().frames;
        let has_durable = state.store.journaled.first_bytes(frames, |id| frames.is_durable(id));
        if state.store.segments.is_packed() && has_durable.is_some() {
            context.request_flush();
        }
        Ok(())
    }

    /// Like [`request_flush`](Self::request_flush), for a change that waits for it.
    pub(crate) fn request_flush_for_change(&self, failures: u64) -> Result<(), ChangeError> {
        self.request_flush(failures).map_err(|error| match error.is_full() {
            true => ChangeError::DiskFull {
                path: self.context.directory.as_path().into(),
                available_bytes: 0,
                needed_bytes: self.context.store.shared.space.reserve_bytes(),
            },
            false => ChangeError::TooFewFiles { error },
        })
    }
}
