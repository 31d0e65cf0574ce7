//! The background work on packs: merges, and garbage collection.
//!
//! Both decide by durable rows alone. A file is deleted only after a commit has removed it from the
//! table, and a pack whose index cannot be read is never touched.

use std::cell::Cell;
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::WallTime;
use palisade_engine_format::id::SegmentId;
use palisade_engine_format::pack::PackId;
use palisade_engine_format::rules::StorageRule;
use palisade_engine_io::disk::DiskError;
use tokio::sync::{Mutex, MutexGuard};

use super::garbage::{CollectionSchedule, PackUsage};
use super::merge_policy::{INPUTS_MAX, UNMERGED_PACKS_MAX, choose_merge, reads_well};
use super::packs::Packs;
use super::rewrite::{Rewrite, Rewritten};
use super::writer::NewPack;
use super::{Pacer, Pack};
use crate::environment::ShardEnv;
use crate::job::Job;
use crate::parts::files::disk_account::Pressure;
use crate::parts::files::error::SharedError;
use crate::parts::table::garbage_scope::{GarbageScope, OPEN_TIME};
use crate::parts::table::state::{LiveSegments, TableChange};

/// Rows grow with their logs, so a cover waits for this many bytes of packs per byte of the rows
/// that it saves. With both copies, their zeros and snapshots, it then adds about 5 % of writes.
const UNCOVERED_PER_ROW_BYTE: u64 = 128;

/// It never waits for more, because recovery may have to read those packs.
const UNCOVERED_BYTES_MAX: u64 = 1 << 30;

/// The packs without live runs that share one commit.
const DELETED_AT_ONCE: usize = 64;

/// The size of the largest merge that an open waits for.
const TINY_BYTES_MAX: u64 = 1 << 20;

/// The pause after a failed run.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

/// What the collector needs from the partitions whose records are in the packs.
pub(crate) trait PackOwner {
    /// The number of rows that may lack runs of a pack.
    fn unsaved_rows(&self) -> usize;

    /// Writes those rows.
    fn save_rows(&self) -> LocalBoxFuture<'_, Result<(), DiskError>>;

    /// Offers the file of a pack that has left the table for reuse. Returns whether it was taken.
    fn offer_file(&self, pack: &Pack) -> bool;
}

/// Merges a shard's packs, and collects their garbage.
pub(crate) struct PackCollector {
    env: Rc<ShardEnv>,
    packs: Rc<Packs>,
    owner: Weak<dyn PackOwner>,
    job: Job,
    /// Held during one run.
    running: Mutex<()>,
    schedule: CollectionSchedule,
    is_failing: Cell<bool>,
}

impl PackCollector {
    pub(crate) fn new(packs: Rc<Packs>, owner: Weak<dyn PackOwner>) -> Rc<PackCollector> {
        Rc::new(PackCollector {
            env: packs.env.clone(),
            packs,
            owner,
            job: Job::default(),
            running: Mutex::default(),
            schedule: CollectionSchedule::default(),
            is_failing: Cell::new(false),
        })
    }

    /// Waits for the current run, and keeps the next one from beginning.
    pub(crate) async fn lock(&self) -> MutexGuard<'_, ()> {
        self.running.lock().await
    }

    /// Keeps the files of deleted packs from being reused until the next erasure has ended.
    pub(crate) fn announce_erasure(&self) {
        self.schedule.announce_erasure();
    }

    /// Makes the next collection remove every dropped record from the packs.
    pub(crate) fn request_erasure(&self) {
        self.schedule.request_erasure();
    }

    /// Starts a collection if records were dropped, or the disk has become fuller.
    pub(crate) fn collect_if_due(self: &Rc<Self>) {
        let now = self.env.clock.now().boottime;
        let take_garbage = || self.packs.table.state_mut().take_garbage();
        if self.schedule.check(now, self.env.space.pressure(), take_garbage) {
            self.request_run();
        }
    }

    /// Ensures that the merges and the collection that are due begin after this call.
    pub(crate) fn request_run(self: &Rc<Self>) {
        if self.env.is_closing() || !self.job.request() {
            return;
        }
        let collector = self.clone();
        self.env.runtime.spawn(Box::pin(async move {
            while collector.job.next_run() {
                collector.run_or_back_off().await;
            }
        }));
    }

    async fn run_or_back_off(&self) {
        // The owner must outlive the run, or a cover would save no rows.
        let Some(_owner) = self.owner.upgrade() else { return };
        let lock = self.lock().await;
        let result = self.collect_and_merge().await;
        drop(lock);
        let was_failing = self.is_failing.replace(result.is_err());
        if let Err(error) = result {
            if !was_failing {
                tracing::warn!(%error, "cannot merge or collect packs; retrying later");
            }
            self.packs.table.state_mut().note_garbage();
            self.env.runtime.sleep(FAILURE_PAUSE).await;
        }
    }

    fn owner(&self) -> Rc<dyn PackOwner> {
        self.owner.upgrade().expect("the owner outlives each run")
    }

    async fn collect_and_merge(&self) -> Result<(), SharedError> {
        while !self.env.is_closing() {
            if let Some(erases) = self.schedule.begin(self.env.space.pressure()) {
                let began = self.env.clock.now().boottime;
                let collected = self.collect_garbage(erases).await;
                self.schedule.end(began, self.env.clock.now().boottime);
                self.env.measure_space().await;
                if erases {
                    self.schedule.end_erasure(collected.is_err());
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
        let Some(inputs) = self.choose_merge().filter(|_| self.env.space.is_enough()) else {
            if self.is_cover_due() {
                self.cover().await?;
            }
            return Ok(false);
        };
        if !self.cover().await? {
            return Ok(false);
        }
        let live = self.packs.table.state().live_segments();
        self.rewrite(inputs, &live).await?;
        Ok(true)
    }

    /// Runs a merge that is due and takes no time. A process that appends once and exits adds a
    /// pack, but would cancel every merge in the background.
    pub(crate) async fn merge_tiny_packs(&self) {
        let _running = self.lock().await;
        let is_tiny = |packs: &Vec<Rc<Pack>>| {
            packs.iter().all(|pack| pack.is_covered())
                && packs.iter().map(|pack| pack.entry.data_bytes()).sum::<u64>() <= TINY_BYTES_MAX
        };
        let Some(inputs) = self.choose_merge().filter(is_tiny) else { return };
        let live = self.packs.table.state().live_segments();
        if let Err(error) = self.rewrite(inputs, &live).await {
            tracing::warn!(%error, "cannot merge packs; retrying later");
        }
    }

    fn choose_merge(&self) -> Option<Vec<Rc<Pack>>> {
        let mut state = self.packs.table.state_mut();
        let are_many = state.packs().len() > UNMERGED_PACKS_MAX;
        let may_merge = |pack: &Pack| !pack.is_damaged() && (are_many || !reads_well(&pack.entry));
        let size = |pack: &Rc<Pack>| may_merge(pack).then(|| pack.entry.data_bytes());
        let start =
            if are_many { 0 } else { state.packs().settled_end().saturating_sub(2 * INPUTS_MAX) };
        let sizes: Vec<_> = state.packs()[start..].iter().map(size).collect();
        let chosen =
            choose_merge(&sizes, self.env.space.merged_bytes_max(self.env.limits.journal_bytes));
        if chosen.is_none() {
            state.packs_mut().settle();
        }
        Some(state.packs()[start..][chosen?].to_vec())
    }

    fn is_cover_due(&self) -> bool {
        let state = self.packs.table.state();
        let bytes: u64 = state.packs().uncovered().map(|pack| pack.entry.data_bytes()).sum();
        let row_bytes = state.mean_row_bytes() * self.owner().unsaved_rows() as u64;
        let merged_bytes = self.env.space.merged_bytes_max(self.env.limits.journal_bytes);
        bytes > (row_bytes * UNCOVERED_PER_ROW_BYTE).min(UNCOVERED_BYTES_MAX).max(merged_bytes)
    }

    /// Saves the rows that lack runs of the existing packs, so that recovery needs none of them.
    /// Returns `false` if an offline partition still does.
    async fn cover(&self) -> Result<bool, DiskError> {
        if self.packs.table.state().packs().uncovered().next().is_none() {
            return Ok(true);
        }
        let sequence_end = {
            // A flush in progress may have a pack whose partitions are not listed yet.
            let _additions = self.packs.lock_additions().await;
            self.packs.next_sequence()
        };
        if self.env.keeps(StorageRule::RowsSavedBeforeCover) {
            self.owner().save_rows().await?;
        }
        if self.packs.has_unrecovered() {
            return Ok(false);
        }
        self.packs.commit(vec![TableChange::Covered(sequence_end)], None).await?;
        Ok(true)
    }

    /// Deletes the packs without live runs, then rewrites those with enough garbage, or with any
    /// dropped record if it `erases`. The emptiest come first, because they free the most space and
    /// need the least.
    async fn collect_garbage(&self, erases: bool) -> Result<(), SharedError> {
        // This comes first, so that the cover includes every pack that has these records.
        let dropped = self.packs.table.state_mut().replace_garbage_scope(GarbageScope::default());
        let is_routine = !erases && self.env.space.pressure() == Pressure::None;
        let dropped = dropped.into_latest_first().filter(|_| is_routine);
        let is_covered = self.cover().await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot save the table's rows; the newest packs are kept");
            false
        });
        if !is_covered {
            self.packs.table.state_mut().replace_garbage_scope(GarbageScope::Anywhere);
        }
        // A pack that is added later may have segments that these rows lack.
        let (packs, live) = {
            let state = self.packs.table.state();
            let latest = dropped.as_ref().map_or(Some(OPEN_TIME), |it| Some(it.first()?.1));
            let range = latest.map_or(0..0, |latest| state.packs().during(WallTime(0)..=latest));
            (state.packs()[range].to_vec(), state.live_segments())
        };
        let mut sparse = Vec::new();
        let mut pacer = Pacer::new(self.env.runtime.as_ref());
        let mut empty = Vec::new();
        for pack in packs.into_iter().take_while(|_| !self.env.is_closing()) {
            if let Some(dropped) = &dropped
                && !self.may_hold_any(&pack, dropped).await
            {
                pacer.step(1).await;
                continue;
            }
            match self.measure_pack(&pack, &live).await {
                Ok(usage) if !usage.has_live_run => empty.push(pack),
                Ok(_) => sparse.extend(as_sparse(&pack)),
                Err(_) if !self.env.keeps(StorageRule::UnreadablePackKept) => empty.push(pack),
                Err(error) => self.leave_damaged(&[pack], error)?,
            }
            if empty.len() == DELETED_AT_ONCE {
                self.replace_packs(std::mem::take(&mut empty), None).await?;
            }
        }
        if !empty.is_empty() {
            self.replace_packs(empty, None).await?;
        }
        self.packs.publish();
        let is_mostly_garbage = || self.packs.table.state().packs().is_mostly_garbage();
        if is_mostly_garbage() {
            // Only collections measure packs, so none of these is newer than `live`.
            sparse = self.packs.table.state().packs().iter().filter_map(as_sparse).collect();
        }
        let mut pressure = Pressure::None;
        sparse.sort_by_key(|(usage, _)| usage.live_bytes);
        for (usage, pack) in sparse.into_iter().take_while(|_| !self.env.is_closing()) {
            // Stopping just above the reserve would have appends rejected again at once.
            pressure = match self.env.space.pressure() {
                Pressure::None => Pressure::None,
                now => now.max(pressure),
            };
            self.schedule.note_pressure(pressure);
            let is_due = usage.is_worth_rewriting(pressure, is_mostly_garbage())
                || (erases && usage.dropped_bytes > 0);
            let Some(pack) = pack.upgrade().filter(|_| is_due) else { continue };
            if let Some(new) = self.rewrite(vec![pack], &live).await? {
                new.inseparable_bytes.set(self.measure_pack(&new, &live).await?.dropped_bytes);
                self.packs.table.state_mut().packs_mut().set_usage(&new, PackUsage::default());
            }
            self.env.measure_space().await;
            // A long collection must not let the small packs of new flushes pile up.
            self.merge_if_due().await?;
        }
        self.packs.publish();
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
        let Ok(summary) = self.packs.reader.summary(pack).await else { return true };
        segments[..count].iter().any(|(segment, _)| summary.may_have(*segment))
    }

    async fn measure_pack(
        &self,
        pack: &Pack,
        live: &LiveSegments,
    ) -> Result<PackUsage, SharedError> {
        let mut usage = PackUsage::new(pack.entry.data_bytes());
        let add = |run| usage.add(&run, live.needed_offsets(pack, &run));
        self.packs.reader.for_each_run(pack, add).await?;
        usage.keep(pack.inseparable_bytes.get());
        self.packs.table.state_mut().packs_mut().set_usage(pack, usage);
        Ok(usage)
    }

    /// Returns the pack that has replaced `inputs`, if there is one.
    async fn rewrite(
        &self,
        inputs: Vec<Rc<Pack>>,
        live: &LiveSegments,
    ) -> Result<Option<Rc<Pack>>, SharedError> {
        let id = PackId(self.env.new_id());
        let last = &inputs[inputs.len() - 1];
        let output = NewPack::in_directory(self.packs.table.directory(), id, last.entry.sequence);
        let path = output.path.clone();
        let is_cancelled = &|| self.env.is_closing();
        let rewrite = Rewrite { inputs: &inputs, live, output, is_cancelled };
        match rewrite.run(&self.packs.reader).await {
            Ok(Rewritten::Pack(entry)) => {
                self.env.counters.pack_bytes_rewritten.add(entry.data_bytes());
                self.replace_packs(inputs, Some((TableChange::Pack(entry), path))).await?;
            }
            Ok(Rewritten::Nothing) => self.replace_packs(inputs, None).await?,
            Ok(Rewritten::Cancelled) => {}
            Err(error) => self.leave_damaged(&inputs, error)?,
        }
        let state = self.packs.table.state();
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
        let (added, path) = new.unzip();
        if !self.env.keeps(StorageRule::CommitBeforeDelete) {
            self.packs.remove_files(old.iter().map(|pack| pack.path.clone()).collect()).await;
        }
        let removed = old.iter().map(|pack| TableChange::PackRemoved(pack.entry.id));
        self.packs.commit(removed.chain(added).collect(), path).await?;
        self.packs.publish();
        let entries: Vec<_> = old.iter().map(|pack| pack.entry.clone()).collect();
        for pack in old {
            let id = pack.entry.id;
            pack.wait_for_readers().await;
            self.packs.reader.close(id);
        }
        let old = entries.into_iter().map(|entry| Pack::new(self.packs.table.directory(), entry));
        let may_recycle = self.schedule.may_recycle(self.env.space.pressure());
        let unwanted = old.filter(|pack| !(may_recycle && self.owner().offer_file(pack)));
        self.packs.remove_files(unwanted.map(|pack| pack.path).collect()).await;
        Ok(())
    }
}

/// Selects a pack that a rewrite would shrink. The reference is weak, because a merge waits until
/// nothing holds its inputs.
fn as_sparse(pack: &Rc<Pack>) -> Option<(PackUsage, Weak<Pack>)> {
    let usage = pack.usage.get();
    (usage.garbage_bytes() > 0 && !pack.is_damaged()).then(|| (usage, Rc::downgrade(pack)))
}
