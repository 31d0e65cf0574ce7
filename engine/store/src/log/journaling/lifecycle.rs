//! Creates and removes the journal file of a shard.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};
use palisade_engine_format::JournalHeader;
use palisade_engine_format::id::{BLOCK_BYTES, JournalId, Position};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskError, DiskSpace};

use crate::log::segment_set::orphans::SET_ASIDE;
use crate::log::write::buffer::GROUP_BUFFER_BYTES_MAX;
use crate::parts::journal::{
    create_journal, fill_with_zeros, note_failure, remove_journal, set_journal_aside,
};
use crate::store::Store;

/// How long a shard does without a journal after it found no disk space for one.
const DISK_SPACE_RETRY_AFTER: Duration = Duration::from_secs(10);

/// The journal is created only if the disk has this many times its size free.
const FREE_JOURNALS_MIN: u64 = 4;

/// A journal keeps its size until the next open. So it shrinks only to a quarter, or to this
/// fraction (1/n) of a small disk, which fits even when only the reserve is free.
const SHRUNK_DISK_SHARE: u64 = 128;
const SHRUNK_BYTES_MIN: u64 = 512 << 10;

/// Halves the journal until it fits. Without one, every partition would need segment files, which
/// take far more space.
fn choose_file_bytes(wanted_bytes: u64, space: DiskSpace) -> Option<u64> {
    let bytes_min =
        (wanted_bytes / 4).min(space.total_bytes / SHRUNK_DISK_SHARE).max(SHRUNK_BYTES_MIN);
    let halve = |bytes: &u64| {
        (bytes / 2 >= bytes_min).then(|| (bytes / 2).next_multiple_of(BLOCK_BYTES as u64))
    };
    std::iter::successors(Some(wanted_bytes), halve)
        .find(|bytes| *bytes <= space.available_bytes / FREE_JOURNALS_MIN)
}

impl Store {
    /// Records that one more partition has started, and creates the journal when the second one
    /// does. Creating it on first use would compete with the partitions' own file creation and
    /// fsyncs, and take seconds.
    pub(crate) fn note_started(self: &Rc<Self>) {
        self.started.add(1);
        if self.started.get() > 1 {
            self.create_journal_if_wanted();
        }
    }

    /// Creates the whole journal in the background, unless it exists or is being created.
    pub(crate) fn create_journal_if_wanted(self: &Rc<Self>) {
        self.journal.is_wanted_whole.set(true);
        self.create_journal_for_lone_log();
        self.extend_journal_if_wanted();
    }

    /// Zero-fills the rest of a journal that a lone log has created. Frames go on meanwhile.
    fn extend_journal_if_wanted(self: &Rc<Self>) {
        if !self.journal.is_wanted_whole.get() {
            return;
        }
        let Some((file, unfilled)) = self.journal.borrow_mut().take_unfilled() else { return };
        let store = self.clone();
        self.env.runtime.spawn(Box::pin(async move {
            let end = unfilled.end;
            match fill_with_zeros(&store.env.disk, &file, unfilled).await {
                Ok(()) => store.journal.borrow_mut().extend_to(end),
                Err(error) => tracing::warn!(%error,
                    "cannot extend the journal; it stays smaller until the next open"),
            }
            store.run_queue.push_journal();
        }));
    }

    /// Like [`create_journal_if_wanted`](Self::create_journal_if_wanted), but zero-fills only a
    /// part of the file until the shard needs more.
    pub(crate) fn create_journal_for_lone_log(self: &Rc<Self>) {
        let is_due = self.journal.borrow_mut().begin_create();
        if !is_due {
            return;
        }
        let store = self.clone();
        self.env.runtime.spawn(Box::pin(async move {
            let journal_file = store.create_journal().await.unwrap_or_else(|error| {
                tracing::warn!(%error,
                    "cannot create the journal; writing small groups directly to their segments");
                None
            });
            store.memory.keep_spare(GROUP_BUFFER_BYTES_MAX);
            let is_created = journal_file.is_some();
            store.journal.borrow_mut().finish_create(journal_file);
            store.journal.created.notify_waiters();
            store.extend_journal_if_wanted();
            if !is_created {
                store.env.counters.journal_file_bytes.set(0);
                store.env.runtime.sleep(DISK_SPACE_RETRY_AFTER).await;
                store.journal.borrow_mut().allow_create();
            }
        }));
    }

    /// Creates the file, and records that in the rows of the partitions that have already started.
    /// Their recovery then knows that a missing journal is a loss. Returns `None` if the disk is
    /// too full.
    async fn create_journal(&self) -> Result<Option<(AnyFile, Position)>, DiskError> {
        let env = &self.env;
        let wanted_bytes = env.limits.journal_bytes.next_multiple_of(BLOCK_BYTES as u64);
        env.counters.journal_file_bytes.set(wanted_bytes);
        // Without a measurement, the creation itself shows whether the file fits.
        let space = env.disk.space(&env.directory).await;
        let chosen =
            space.as_ref().map_or(Some(wanted_bytes), |it| choose_file_bytes(wanted_bytes, *it));
        let Some(file_bytes) = chosen else { return Ok(None) };
        if file_bytes < wanted_bytes {
            tracing::warn!(
                file_bytes,
                ?space,
                "the disk is short of space: creating a smaller journal"
            );
        }
        self.journal.borrow_mut().resize(file_bytes);
        env.counters.journal_file_bytes.set(file_bytes);
        let journal = self.journal.borrow().id();
        let header = JournalHeader { journal, file_bytes, created: env.clock.wall() };
        let filled_bytes = if self.journal.is_wanted_whole.get() {
            file_bytes
        } else {
            self.journal.borrow().bytes_for_lone_log()
        };
        let file = create_journal(&env.disk, &env.directory, &header, filled_bytes).await?;
        self.journal.borrow_mut().note_created();
        // Packed partitions start after this, and must know whether the disk is full.
        env.measure_space().await;
        let mut started = self.members.all();
        started.retain(|log| !log.files.is_clean());
        let saved = join_all(started.iter().map(|log| log.save_journal_mark())).await;
        saved.into_iter().collect::<Result<(), _>>().map(|()| Some(file))
    }

    /// Creates the journal if necessary. Returns whether it accepts entries.
    pub(crate) async fn wait_for_journal(self: &Rc<Self>) -> bool {
        self.create_journal_if_wanted();
        if self.journal.borrow().is_being_created() {
            self.journal.created.notified().await;
        }
        self.journal.borrow().is_ready()
    }

    /// Records, if the device still allows it, that an I/O error may have left a torn write. The
    /// next open then does not report that write as damage.
    pub(crate) async fn note_failure(&self) {
        let journal = self.journal.borrow().id();
        if let Err(error) = note_failure(&self.env.disk, &self.env.directory, journal).await {
            tracing::warn!(%error,
                "cannot record the I/O error; the next open may report the failed write as damage");
        }
    }

    /// Deletes the journal file. All partitions are clean, so no recovery needs it.
    pub(crate) async fn remove_journal(&self) {
        let (journal, is_ready) = {
            let journal = self.journal.borrow();
            (journal.id(), journal.is_ready())
        };
        if !is_ready {
            return;
        }
        match remove_journal(&self.env.disk, &self.env.directory, journal).await {
            Ok(()) => {
                self.env.counters.journal_file_bytes.set(0);
                self.env.counters.unused_bulk_bytes.set(0);
            }
            Err(error) => {
                tracing::warn!(%error,
                    "cannot delete the unused journal; the next open will retry");
            }
        }
    }

    /// Deletes the intact journals of earlier incarnations, and moves damaged ones to `set-aside/`
    /// for inspection.
    pub fn remove_old_journals<'a>(
        &'a self,
        damaged: &'a [JournalId],
        whole: &'a [JournalId],
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let disk = &self.env.disk;
            let directory = &self.env.directory;
            for journal in whole {
                if let Err(error) = remove_journal(disk, directory, *journal).await {
                    tracing::warn!(%error, "cannot delete an old journal; the next open will retry");
                }
            }
            for journal in damaged {
                match set_journal_aside(disk, directory, *journal, SET_ASIDE).await {
                    Ok(path) => tracing::error!(path = %path.display(),
                    "a damaged journal was set aside"),
                    Err(error) => {
                        tracing::warn!(%error,
                        "cannot set aside a damaged journal; the next open will retry");
                    }
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen_mib(available_mib: u64, total_mib: u64) -> Option<u64> {
        let space =
            DiskSpace { available_bytes: available_mib << 20, total_bytes: total_mib << 20 };
        choose_file_bytes(64 << 20, space).map(|bytes| bytes >> 20)
    }

    #[test]
    fn journal_on_a_large_disk_shrinks_only_to_a_quarter() {
        let chosen = [256, 255, 64, 63].map(|available| chosen_mib(available, 1 << 20));

        assert_eq!(chosen, [Some(64), Some(32), Some(16), None]);
    }

    #[test]
    fn journal_fits_into_the_reserve_of_a_small_disk() {
        assert_eq!([64, 300, 1024].map(|total| chosen_mib(total / 8, total)), [2, 8, 32].map(Some));
    }
}
