//! The background work on packs: merges, and garbage collection.
//!
//! Both decide by durable rows alone. A file is deleted only after a commit has removed it from the
//! table, and a pack whose index cannot be read is never touched.

use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::stream::{self, StreamExt};
use palisade_engine_format::WallTime;
use palisade_engine_format::id::SegmentId;
use palisade_engine_format::pack::PackId;
use palisade_engine_format::rules::StorageRule;
use palisade_engine_io::disk::{Disk, DiskError};

use super::garbage::PackUsage;
use super::merge_policy::{INPUTS_MAX, UNMERGED_PACKS_MAX, choose_merge, reads_well};
use super::rewrite::{Rewrite, Rewritten};
use super::write_space::Pressure;
use super::writer::NewPack;
use super::{Pacer, Pack};
use crate::erasure::Eraser;
use crate::files::error::SharedError;
use crate::log::StoredLog;
use crate::repair::file_audit::{FileAudit, audit_shared_files};
use crate::store::Store;
use crate::table::garbage_scope::{GarbageScope, OPEN_TIME};
use crate::table::state::{LiveSegments, TableChange};

/// The interval at which a shard checks for garbage and free space.
const TICK: Duration = Duration::from_secs(1);

/// The number of ticks between two checks for idle partitions with segment files.
const IDLE_TICKS: u32 = 30;

/// The rows that are saved concurrently, and so share one commit.
const SAVED_AT_ONCE: usize = 1024;

/// Rows grow with their logs, so a cover waits for this many bytes of packs per byte of the rows
/// that it saves. With both copies, their zeros and snapshots, it then adds about 5 % of writes.
const UNCOVERED_PER_ROW_BYTE: u64 = 128;

/// It never waits for more, because recovery may have to read those packs.
const UNCOVERED_BYTES_MAX: u64 = 1 << 30;

/// The packs without live runs that share one commit.
const DELETED_AT_ONCE: usize = 64;

/// The size of the largest merge that an open waits for.
const TINY_BYTES_MAX: u64 = 1 << 20;

/// The polling interval while a read still uses a pack that has left the table.
const READERS_RETRY_AFTER: Duration = Duration::from_millis(2);

impl Store {
    /// Starts the periodic checks, once the shard has partitions.
    pub(crate) fn maintain_shared_store(self: &Rc<Self>) {
        if self.shared.is_maintained.replace(true) {
            return;
        }
        FileAudit::start(self);
        Eraser::start(self);
        let store = Rc::downgrade(self);
        let runtime = self.runtime.clone();
        self.runtime.spawn(Box::pin(async move {
            for tick in (1..=IDLE_TICKS).cycle() {
                runtime.sleep(TICK).await;
                let Some(store) = store.upgrade().filter(|it| !it.is_closing()) else { return };
                let shared = &store.shared;
                let has_recycled = store.counters.recycled_bytes.get() > 0;
                let has_garbage = store.counters.pack_garbage_bytes.get() > 0;
                if tick == 1 || has_recycled || has_garbage || !shared.space.is_enough() {
                    store.measure_write_space().await;
                }
                if has_recycled && !shared.space.is_enough() {
                    // Neither the table nor a pack can use those files.
                    store.release_recycled().await;
                } else if shared.space.pressure() != Pressure::None {
                    store.release_recycled_packs().await;
                }
                if tick == IDLE_TICKS {
                    store.demote_idle();
                }
                store.expire_bulk_files().await;
                let now = store.clock.now().boottime;
                let pressure = shared.space.pressure();
                if shared
                    .collection_schedule
                    .check(now, pressure, || shared.table.state_mut().take_garbage())
                {
                    store.request_collection();
                }
            }
        }));
    }

    pub(crate) fn publish_packs(&self) {
        let state = self.shared.table.state();
        self.counters.packs.set(state.packs().len() as u64);
        self.counters.pack_garbage_bytes.set(state.packs().garbage_bytes());
        self.counters.pack_bytes.set(state.packs().data_bytes());
    }

    pub(crate) async fn measure_write_space(&self) {
        match self.disk.space(&self.directory).await {
            Ok(space) => self.shared.space.update(space),
            Err(error) => tracing::warn!(%error, "cannot measure the free disk space"),
        }
        self.shared.table.is_space_short.set(self.shared.space.pressure() != Pressure::None);
    }

    pub(super) fn request_collection(self: &Rc<Self>) {
        if self.is_closing() || !self.shared.collection.request() {
            return;
        }
        let store = self.clone();
        self.runtime.spawn(Box::pin(async move {
            let shared = &store.shared;
            while shared.collection.next_run() {
                let lock = shared.collection.lock.lock().await;
                let result = store.collect_and_merge().await;
                drop(lock);
                let was_failing = shared.is_collection_failing.replace(result.is_err());
                if let Err(error) = result {
                    if !was_failing {
                        tracing::warn!(%error, "cannot merge or collect packs; retrying later");
                    }
                    shared.table.state_mut().note_garbage();
                    store.runtime.sleep(TICK).await;
                }
            }
        }));
    }

    async fn collect_and_merge(&self) -> Result<(), SharedError> {
        let shared = &self.shared;
        while !self.is_closing() {
            if let Some(erases) = shared.collection_schedule.begin(shared.space.pressure()) {
                let began = self.clock.now().boottime;
                let collected = self.collect_garbage(erases).await;
                shared.collection_schedule.end(began, self.clock.now().boottime);
                self.measure_write_space().await;
                if erases {
                    shared.collection_schedule.end_erasure(collected.is_err());
                }
                collected?;
            }
            if !self.merge_if_due().await? {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether it has merged any packs.
    async fn merge_if_due(&self) -> Result<bool, SharedError> {
        let shared = &self.shared;
        let Some(inputs) = self.choose_merge().filter(|_| shared.space.is_enough()) else {
            if self.is_cover_due() {
                self.cover().await?;
            }
            return Ok(false);
        };
        if !self.cover().await? {
            return Ok(false);
        }
        let live = shared.table.state().live_segments();
        self.rewrite(inputs, &live).await?;
        Ok(true)
    }

    /// Does the work on packs that an open waits for, once the partitions are open.
    pub fn open_packs(&self) -> LocalBoxFuture<'_, Result<(), SharedError>> {
        Box::pin(async move {
            if self.shared.lacked_packs_at_open.get() {
                audit_shared_files(self).await?;
            }
            self.merge_tiny_packs().await;
            let stored_bytes = self.shared.table.state().packs().data_bytes();
            self.memory.read_ahead().prefault(self.disk.arena(), stored_bytes);
            Ok(())
        })
    }

    /// Runs a merge that is due and takes no time. A process that appends once and exits adds a
    /// pack, but would cancel every merge in the background.
    async fn merge_tiny_packs(&self) {
        let shared = &self.shared;
        let _collection = shared.collection.lock.lock().await;
        let is_tiny = |packs: &Vec<Rc<Pack>>| {
            packs.iter().all(|pack| pack.is_covered())
                && packs.iter().map(|pack| pack.entry.data_bytes()).sum::<u64>() <= TINY_BYTES_MAX
        };
        let Some(inputs) = self.choose_merge().filter(is_tiny) else { return };
        let live = shared.table.state().live_segments();
        if let Err(error) = self.rewrite(inputs, &live).await {
            tracing::warn!(%error, "cannot merge packs; retrying later");
        }
    }

    fn choose_merge(&self) -> Option<Vec<Rc<Pack>>> {
        let shared = &self.shared;
        let mut state = shared.table.state_mut();
        let are_many = state.packs().len() > UNMERGED_PACKS_MAX;
        let may_merge = |pack: &Pack| !pack.is_damaged() && (are_many || !reads_well(&pack.entry));
        let size = |pack: &Rc<Pack>| may_merge(pack).then(|| pack.entry.data_bytes());
        let start =
            if are_many { 0 } else { state.packs().settled_end().saturating_sub(2 * INPUTS_MAX) };
        let sizes: Vec<_> = state.packs()[start..].iter().map(size).collect();
        let chosen = choose_merge(&sizes, shared.space.merged_bytes_max(self.limits.journal_bytes));
        if chosen.is_none() {
            state.packs_mut().settle();
        }
        Some(state.packs()[start..][chosen?].to_vec())
    }

    fn is_cover_due(&self) -> bool {
        let shared = &self.shared;
        let state = shared.table.state();
        let bytes: u64 = state.packs().uncovered().map(|pack| pack.entry.data_bytes()).sum();
        let row_bytes = state.mean_row_bytes() * shared.unsaved.borrow().len() as u64;
        let merged_bytes = shared.space.merged_bytes_max(self.limits.journal_bytes);
        bytes > (row_bytes * UNCOVERED_PER_ROW_BYTE).min(UNCOVERED_BYTES_MAX).max(merged_bytes)
    }

    /// Saves the rows that lack runs of the existing packs, so that recovery needs none of them.
    /// Returns `false` if an offline partition still does.
    async fn cover(&self) -> Result<bool, DiskError> {
        let shared = &self.shared;
        if shared.table.state().packs().uncovered().next().is_none() {
            return Ok(true);
        }
        let sequence_end = {
            // A flush in progress may have a pack whose partitions are not listed yet.
            let _flush = shared.lock_flush().await;
            shared.next_sequence()
        };
        if self.keeps(StorageRule::RowsSavedBeforeCover) {
            self.save_rows(&shared.unsaved).await?;
        }
        if shared.has_unrecovered() {
            return Ok(false);
        }
        shared.commit_packs(vec![TableChange::Covered(sequence_end)], None).await?;
        Ok(true)
    }

    /// Writes the rows of the partitions in `list`. Those that fail stay in it.
    pub(super) async fn save_rows(
        &self,
        list: &RefCell<Vec<Weak<StoredLog>>>,
    ) -> Result<(), DiskError> {
        let mut pacer = Pacer::new(self.runtime.as_ref());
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

    /// Deletes the packs without live runs, then rewrites those with enough garbage, or with any
    /// dropped record if it `erases`. The emptiest come first, because they free the most space and
    /// need the least.
    async fn collect_garbage(&self, erases: bool) -> Result<(), SharedError> {
        let shared = &self.shared;
        // This comes first, so that the cover includes every pack that has these records.
        let dropped = shared.table.state_mut().replace_garbage_scope(GarbageScope::default());
        let is_routine = !erases && shared.space.pressure() == Pressure::None;
        let dropped = dropped.into_latest_first().filter(|_| is_routine);
        let is_covered = self.cover().await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot save the table's rows; the newest packs are kept");
            false
        });
        if !is_covered {
            shared.table.state_mut().replace_garbage_scope(GarbageScope::Anywhere);
        }
        // A pack that is added later may have segments that these rows lack.
        let (packs, live) = {
            let state = shared.table.state();
            let latest = dropped.as_ref().map_or(Some(OPEN_TIME), |it| Some(it.first()?.1));
            let range = latest.map_or(0..0, |latest| state.packs().during(WallTime(0)..=latest));
            (state.packs()[range].to_vec(), state.live_segments())
        };
        let mut sparse = Vec::new();
        let mut pacer = Pacer::new(self.runtime.as_ref());
        let mut empty = Vec::new();
        for pack in packs.into_iter().take_while(|_| !self.is_closing()) {
            if let Some(dropped) = &dropped
                && !self.may_hold_any(&pack, dropped).await
            {
                pacer.step(1).await;
                continue;
            }
            match self.measure_pack(&pack, &live).await {
                Ok(usage) if !usage.has_live_run => empty.push(pack),
                Ok(_) => sparse.extend(as_sparse(&pack)),
                Err(_) if !self.keeps(StorageRule::UnreadablePackKept) => empty.push(pack),
                Err(error) => self.leave_damaged(&[pack], error)?,
            }
            if empty.len() == DELETED_AT_ONCE {
                self.replace_packs(std::mem::take(&mut empty), None).await?;
            }
        }
        if !empty.is_empty() {
            self.replace_packs(empty, None).await?;
        }
        self.publish_packs();
        let is_mostly_garbage = || shared.table.state().packs().is_mostly_garbage();
        if is_mostly_garbage() {
            // Only collections measure packs, so none of these is newer than `live`.
            sparse = shared.table.state().packs().iter().filter_map(as_sparse).collect();
        }
        let mut pressure = Pressure::None;
        sparse.sort_by_key(|(usage, _)| usage.live_bytes);
        for (usage, pack) in sparse.into_iter().take_while(|_| !self.is_closing()) {
            // Stopping just above the reserve would have appends rejected again at once.
            pressure = match shared.space.pressure() {
                Pressure::None => Pressure::None,
                now => now.max(pressure),
            };
            shared.collection_schedule.note_pressure(pressure);
            let is_due = usage.is_worth_rewriting(pressure, is_mostly_garbage())
                || (erases && usage.dropped_bytes > 0);
            let Some(pack) = pack.upgrade().filter(|_| is_due) else { continue };
            if let Some(new) = self.rewrite(vec![pack], &live).await? {
                new.inseparable_bytes.set(self.measure_pack(&new, &live).await?.dropped_bytes);
                shared.table.state_mut().packs_mut().set_usage(&new, PackUsage::default());
            }
            self.measure_write_space().await;
            // A long collection must not let the small packs of new flushes pile up.
            self.merge_if_due().await?;
        }
        self.publish_packs();
        Ok(())
    }

    /// Returns whether `pack` may have a run of one of `segments`, whose last times decrease.
    async fn may_hold_any(&self, pack: &Pack, segments: &[(SegmentId, WallTime)]) -> bool {
        let count =
            segments.partition_point(|(_, last_time)| last_time >= pack.entry.times.start());
        if count == 0 {
            return false;
        }
        // Without the summary, the index decides.
        let Ok(summary) = self.shared.reader.summary(pack).await else { return true };
        segments[..count].iter().any(|(segment, _)| summary.may_have(*segment))
    }

    async fn measure_pack(
        &self,
        pack: &Pack,
        live: &LiveSegments,
    ) -> Result<PackUsage, SharedError> {
        let mut usage = PackUsage::new(pack.entry.data_bytes());
        let add = |run| usage.add(&run, live.needed_offsets(pack, &run));
        self.shared.reader.for_each_run(pack, add).await?;
        usage.keep(pack.inseparable_bytes.get());
        self.shared.table.state_mut().packs_mut().set_usage(pack, usage);
        Ok(usage)
    }

    /// Returns the pack that has replaced `inputs`, if there is one.
    async fn rewrite(
        &self,
        inputs: Vec<Rc<Pack>>,
        live: &LiveSegments,
    ) -> Result<Option<Rc<Pack>>, SharedError> {
        let shared = &self.shared;
        let id = PackId(self.new_segment_id().0);
        let last = &inputs[inputs.len() - 1];
        let output = NewPack::in_directory(shared.table.directory(), id, last.entry.sequence);
        let path = output.path.clone();
        let is_cancelled = &|| self.is_closing();
        let read_queue = Some(&self.read_queue);
        let rewrite = Rewrite { inputs: &inputs, live, output, is_cancelled, read_queue };
        match rewrite.run(&shared.reader).await {
            Ok(Rewritten::Pack(entry)) => {
                self.counters.pack_bytes_rewritten.add(entry.data_bytes());
                self.replace_packs(inputs, Some((TableChange::Pack(entry), path))).await?;
            }
            Ok(Rewritten::Nothing) => self.replace_packs(inputs, None).await?,
            Ok(Rewritten::Cancelled) => {}
            Err(error) => self.leave_damaged(&inputs, error)?,
        }
        let state = shared.table.state();
        Ok(state.packs().index_of(id).map(|at| state.packs()[at].clone()))
    }

    /// Excludes the pack that caused `error` from further rewrites. Returns any other error.
    fn leave_damaged(&self, packs: &[Rc<Pack>], error: SharedError) -> Result<(), SharedError> {
        let path = error.place().path;
        let Some(pack) = packs.iter().find(|pack| pack.path == path && !error.is_inconclusive())
        else {
            return Err(error);
        };
        if !pack.is_damaged() {
            tracing::error!(%error, "a pack is damaged; it is kept as it is");
            pack.note_damage();
        }
        Ok(())
    }

    async fn replace_packs(
        &self,
        old: Vec<Rc<Pack>>,
        new: Option<(TableChange, std::path::PathBuf)>,
    ) -> Result<(), DiskError> {
        let shared = &self.shared;
        let (added, path) = new.unzip();
        if !self.keeps(StorageRule::CommitBeforeDelete) {
            shared.remove_files(old.iter().map(|pack| pack.path.clone()).collect()).await;
        }
        let removed = old.iter().map(|pack| TableChange::PackRemoved(pack.entry.id));
        shared.commit_packs(removed.chain(added).collect(), path).await?;
        self.publish_packs();
        for pack in &old {
            while Rc::strong_count(pack) > 1 {
                self.runtime.sleep(READERS_RETRY_AFTER).await;
            }
            shared.reader.close(pack.entry.id);
        }
        let unwanted = old.iter().filter(|pack| !self.keep_for_frames(pack));
        shared.remove_files(unwanted.map(|pack| pack.path.clone()).collect()).await;
        Ok(())
    }
}

/// Selects a pack that a rewrite would shrink. The reference is weak, because a merge waits until
/// nothing holds its inputs.
fn as_sparse(pack: &Rc<Pack>) -> Option<(PackUsage, Weak<Pack>)> {
    let usage = pack.usage.get();
    (usage.garbage_bytes() > 0 && !pack.is_damaged()).then(|| (usage, Rc::downgrade(pack)))
}
