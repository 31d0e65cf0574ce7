//! Moves a partition between the packs and segment files of its own.
//!
//! `HotPartitions` decides which partitions get files for their rate. A partition also gets them if
//! the shard has no journal, or for a batch that is too large for the journal.
//!
//! The default journal takes any batch. In general the limit is 1/15 of the journal and 1/12 of the
//! arena, but at least 72 KiB (32 KiB if the journal or its memory is below 1 MiB).

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::GROUP_HEADER_BYTES;
use palisade_engine_io::disk::{Disk, DiskError, DiskOperation, OpenMode};

use crate::error::ChangeError;
use crate::listener::Demand;
use crate::log::StoredLog;
use crate::log::change::Change;
use crate::log::checkpoint::CheckpointIntent;
use crate::log::segment_set::state::Promotion;
use crate::log::state::{Purpose, StoredState};
use crate::parts::files::disk_account::Reserve;
use crate::parts::segment::segment_path;
use crate::settings::PartitionSettings;
use crate::store::Store;

/// In a shard with at most this many partitions, all count as hot. So few have little to share, and
/// packs would only write their records twice.
const FEW_PARTITIONS_MAX: usize = 4;

pub(crate) fn has_few_partitions(store: &Store) -> bool {
    store.packs.table.state().row_count() <= FEW_PARTITIONS_MAX
        && !store.env.rules.packs_few_partitions()
}

impl Store {
    /// Returns whether a packed partition may admit a batch.
    #[inline]
    pub(crate) fn can_pack(&self, batch_bytes: usize) -> bool {
        self.has_pack_space() && self.can_journal(batch_bytes)
    }

    /// Returns whether the journal has space for a packed partition's batch.
    #[inline]
    pub(crate) fn can_journal(&self, batch_bytes: usize) -> bool {
        let journal = self.journal.borrow();
        self.fits_in_journal(batch_bytes)
            && self.journal.queue.is_open()
            && journal.is_ready()
            && journal.has_space_for(batch_bytes)
    }

    /// Returns whether the disk has space for the packs of more appends.
    #[inline]
    pub(crate) fn has_pack_space(&self) -> bool {
        self.env.space.available_bytes() >= self.needed_pack_space()
    }

    #[inline]
    pub(crate) fn needed_pack_space(&self) -> u64 {
        self.env.space.needed_for_packing(self.unflushed_bytes())
    }

    pub(super) fn owed_bytes(&self, reserve: Reserve) -> u64 {
        self.env.space.owed_bytes(reserve, self.unflushed_bytes())
    }

    #[inline]
    fn unflushed_bytes(&self) -> u64 {
        self.journal.borrow().frames.journal_only_bytes() as u64
    }

    #[inline]
    pub(crate) fn fits_in_journal(&self, batch_bytes: usize) -> bool {
        GROUP_HEADER_BYTES + batch_bytes <= self.journal.borrow().group_bytes_max()
    }
}

impl StoredLog {
    /// Prepares a starting log to append to a packed segment. Returns `false` if it needs a segment
    /// file instead.
    pub(crate) async fn open_packed(self: &Rc<Self>) -> Result<bool, DiskError> {
        let store = &self.store;
        store.tick.start(store);
        let stays_hot = self.state.borrow().segments.active().is_some()
            && (self.files.is_hot() || store.hot.has_slot());
        let is_small = store.fits_in_journal(self.state.borrow().segments.wanted_bytes());
        let is_hot = stays_hot || has_few_partitions(store);
        if is_hot || !is_small || !store.wait_for_journal().await {
            self.store.hot.insert(self);
            self.state.borrow_mut().segments.close_packed();
            return self.create_directory().await.map(|()| false);
        }
        self.check_space_for_marker()?;
        self.give_up_files().await?;
        let mut state = self.state.borrow_mut();
        let log_end = self.offsets.end();
        state.segments.open_packed(store.env.new_segment_id(), log_end);
        Ok(true)
    }

    /// A standalone log starts only to append, so its marker may use the reserve only if the
    /// entries that wait for it may.
    pub(crate) fn check_space_for_marker(&self) -> Result<(), DiskError> {
        let uses_reserve = self.reserve_opened_for.get().is_some() && self.has_reserve();
        if self.store.has_pack_space() || uses_reserve || !self.store.env.is_standalone() {
            return Ok(());
        }
        let full = std::io::ErrorKind::StorageFull.into();
        Err(DiskError::new(DiskOperation::Space, &self.store.env.directory, None, full))
    }

    /// Asks for the promotion of a hot partition, unless too many have files.
    pub(crate) fn want_promotion(self: &Rc<Self>, state: &mut StoredState) {
        let has_slot = self.store.hot.has_slot();
        let is_new = state.segments.promotion() == Promotion::None;
        if has_slot && is_new {
            state.segments.set_promotion(Promotion::Wanted);
            self.store.hot.insert(self);
            self.schedule_submit();
        }
    }

    /// Returns whether a packed log has entries that only a segment file can take.
    fn must_promote(&self, state: &StoredState, demand: &Demand) -> bool {
        let is_large = !self.store.fits_in_journal(state.segments.wanted_bytes());
        let has_journal = self.store.journal.borrow().is_ready();
        (demand.has_waiting && (is_large || !has_journal))
            || !(has_journal || state.buffer.is_empty())
    }

    /// Returns whether a packed log should get a segment file now.
    pub(crate) fn is_promotion_due(&self, state: &StoredState, demand: &Demand) -> bool {
        self.must_promote(state, demand) || state.segments.promotion() == Promotion::Wanted
    }

    /// Gives a packed log a segment file. If that was only for its rate, a lack of space or
    /// descriptors is no error.
    pub(crate) async fn promote(self: &Rc<Self>) -> Result<(), DiskError> {
        if !self.is_promotion_due(&self.state.borrow(), &self.demand()) {
            return Ok(());
        }
        self.store.hot.insert(self);
        let promoted = self.switch_to_file().await;
        self.state.borrow_mut().segments.set_promotion(Promotion::None);
        if self.state.borrow().segments.is_packed() {
            self.release_files();
        }
        match promoted {
            Err(error) if error.is_full() || error.is_out_of_files() => {
                if self.must_promote(&self.state.borrow(), &self.demand()) {
                    Err(error)
                } else {
                    Ok(())
                }
            }
            promoted => promoted,
        }
    }

    async fn switch_to_file(self: &Rc<Self>) -> Result<(), DiskError> {
        self.take_file_slot()?;
        self.create_directory().await?;
        self.open_stored_next().await?;
        if self.state.borrow().segments.next().is_none() {
            let prepared = self.preallocate_segment(Purpose::Appends).await?;
            self.state.borrow_mut().segments.set_next(Some(prepared));
        }
        // The file continues where the packs end, so no flush may have a part of this log.
        self.state.borrow_mut().segments.set_promotion(Promotion::Switching);
        let failures = self.flush_failures();
        loop {
            let progress = self.progress.notified();
            if !self.lifecycle.is_running() {
                return Ok(());
            }
            let awaits_frame = self.store.journal.borrow().is_ready() && self.buffered_bytes() > 0;
            if self.state.borrow().journaled.is_empty() && !awaits_frame {
                break;
            }
            self.request_flush(failures).map_err(|error| error.duplicate())?;
            progress.await;
        }
        self.state.borrow_mut().segments.leave_packs();
        self.store.env.counters.promotions.add(1);
        // No group goes to the file before a durable row names it.
        if let Err(error) = self.write_roll_checkpoint().await {
            self.stop(std::sync::Arc::new(error));
        }
        Ok(())
    }

    pub(crate) async fn demote(self: &Rc<Self>) -> Result<(), ChangeError> {
        let Some(change) = self.try_change() else { return Ok(()) };
        self.demote_now(&change).await
    }

    /// Closes the active segment, and removes the files without records.
    pub(crate) fn demote_now<'a>(
        &'a self,
        change: &'a Change<'_>,
    ) -> LocalBoxFuture<'a, Result<(), ChangeError>> {
        Box::pin(async move {
            if self.has_ended() || self.lifecycle.is_starting() {
                return Ok(());
            }
            let _paused = change.pause();
            change.roll().await?;
            self.lifecycle.make_idle();
            if let Err(error) = self.give_up_files().await {
                return Err(self.failed(error).await);
            }
            self.release_recycled().await;
            Ok(())
        })
    }

    /// Closes the active segment of a log that is not running, and removes its unused files.
    fn give_up_files(&self) -> LocalBoxFuture<'_, Result<(), DiskError>> {
        Box::pin(async move {
            let footer = {
                let state = self.state.borrow();
                let segments = &state.segments;
                if segments.active().is_none() && segments.next().is_none() {
                    drop(state);
                    self.release_files();
                    return Ok(());
                }
                let used = segments.active().filter(|active| active.writer.point().group > 0);
                used.map(|active| active.writer.footer())
            };
            if let Some(footer) = footer {
                let path = segment_path(&self.directory, footer.segment);
                let open = async || self.store.env.disk.open(&path, OpenMode::Write).await;
                self.write_footer(&self.store.env.with_file_descriptor(open).await?, &footer)
                    .await?;
                self.state.borrow_mut().segments.close_active();
            }
            let unused = self.state.borrow_mut().segments.take_unused();
            self.release_files();
            self.write_checkpoint(CheckpointIntent::default()).await?;
            self.remove_segment_files(&unused).await;
            Ok(())
        })
    }
}

impl StoredState {
    /// The size at which the packed segment is closed. It grows as that of segment files does.
    pub(crate) fn packed_bytes_max(&self, settings: PartitionSettings) -> u64 {
        let last_bytes = self.segments.closed().last().map_or(0, |it| it.end_position.0);
        (2 * last_bytes).clamp(settings.first_segment_bytes, settings.segment_bytes)
    }
}
