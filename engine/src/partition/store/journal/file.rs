//! Creates and removes the journal file of a shard.

use std::rc::Rc;
use std::time::Duration;

use crate::format::JournalHeader;
use crate::id::JournalId;
use crate::io::disk::Disk;
use crate::journal::{make_journal, note_failure, remove_journal, set_journal_aside};
use crate::partition::log::LogContext;
use crate::partition::store::segments::orphans::SET_ASIDE;
use crate::partition::store::write::buffer::GATHER_BYTES_MAX;

/// How long a shard does without a journal after it found no disk space for one.
const ROOM_RETRY_AFTER: Duration = Duration::from_secs(10);

/// The free room a disk must have, in journals, before one is made.
const FREE_JOURNALS_MIN: u64 = 4;

impl<D: Disk> LogContext<D> {
    /// Notes that one more partition takes appends. From the second one on there is a journal: made only when their
    /// groups want it, it would be made while all of them write and sync files of their own, which takes seconds.
    pub(crate) fn note_started(self: &Rc<Self>) {
        self.store.started.add(1);
        if self.store.started.get() > 1 {
            self.make_journal_if_wanted();
        }
    }

    /// Makes the journal in the background, once several partitions have small groups.
    pub(in crate::partition::store) fn make_journal_if_wanted(self: &Rc<Self>) {
        let is_due = self.store.journal.borrow_mut().begin_making();
        if !is_due {
            return;
        }
        let context = self.clone();
        self.runtime.spawn(Box::pin(async move {
            let (journal, file_bytes) = {
                let journal = context.store.journal.borrow();
                (journal.id(), journal.file_bytes())
            };
            context.counters.journal_file_bytes.set(file_bytes);
            let made = match context.disk.space(&context.directory).await {
                Ok(space) if space.available_bytes < FREE_JOURNALS_MIN * file_bytes => None,
                _ => {
                    let created = context.clock.wall();
                    let header = JournalHeader { journal, file_bytes, created };
                    let (disk, directory) = (&context.disk, &context.directory);
                    match make_journal(disk, context.runtime.as_ref(), directory, &header).await {
                        Ok(file) => Some(file),
                        Err(error) => {
                            tracing::warn!(%error, "no journal: small groups go to segments one by one");
                            None
                        }
                    }
                }
            };
            context.memory.keep_spare(GATHER_BYTES_MAX);
            if made.is_none() {
                context.counters.journal_file_bytes.set(0);
                context.runtime.sleep(ROOM_RETRY_AFTER).await;
            }
            context.store.journal.borrow_mut().end_making(made);
        }));
    }

    /// Tells the next open that a device error may have left a write half done, as far as the device lets it.
    pub(crate) async fn note_failure(&self) {
        let journal = self.store.journal.borrow().id();
        if let Err(error) = note_failure(&self.disk, &self.directory, journal).await {
            tracing::warn!(%error, "the next open may take a write that failed for damage");
        }
    }

    /// Removes the journal's file: every partition is clean, so nothing in it counts.
    pub(crate) async fn remove_journal(&self) {
        let (journal, is_made) = {
            let journal = self.store.journal.borrow();
            (journal.id(), journal.is_made())
        };
        if !is_made {
            return;
        }
        match remove_journal(&self.disk, &self.directory, journal).await {
            Ok(()) => self.counters.journal_file_bytes.set(0),
            Err(error) => {
                tracing::warn!(%error, "a journal that is not needed any more is left to the next open");
            }
        }
    }

    /// Removes the journals of earlier runs, and keeps the damaged ones aside for somebody to look at.
    pub(crate) async fn retire_journals(&self, damaged: &[JournalId], whole: &[JournalId]) {
        let (disk, directory) = (&self.disk, &self.directory);
        for journal in whole {
            if let Err(error) = remove_journal(disk, directory, *journal).await {
                tracing::warn!(%error, "a journal of an earlier run is left to the next open");
            }
        }
        for journal in damaged {
            match set_journal_aside(disk, directory, *journal, SET_ASIDE).await {
                Ok(path) => tracing::error!(path = %path.display(), "a journal was set aside"),
                Err(error) => {
                    tracing::warn!(%error, "a damaged journal is left to the next open");
                }
            }
        }
    }
}
