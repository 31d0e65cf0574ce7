//! Copies one log into objects, while it is written, trimmed and compacted.
//!
//! A log that still has an object's last batch also has its other ones, so that object is reused.
//! This needs no manifest, and so also resumes an interrupted backup. Of a compacted log, the copy
//! is like a replica that catches up (`docs/PROTOCOL.md#compaction`).

use futures_util::future::join;
use palisade_engine::transfer::Exported;
use palisade_engine::{LogBounds, Offset, StoredBatch};
use palisade_object_store::Listing;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::error::Context;
use crate::lock::Lock;
use crate::log::{Log, Stable};
use crate::manifest::SavedLog;
use crate::object::{Object, digest};
use crate::object_sizes::ObjectSizes;
use crate::repository::Repository;
use crate::tail::Tail;
use crate::{BackupError, Result};

pub(crate) const READ_BYTES: u32 = 1 << 20;
/// How often a copy starts again with a later end before its log is given up.
const RESTARTS_MAX: usize = 30;

/// What the copies of one backup share.
pub(crate) struct Copying<'a> {
    pub(crate) repository: &'a Repository,
    pub(crate) lock: &'a Lock<'a>,
    pub(crate) sizes: ObjectSizes,
    /// A copy needs a permit to hold more than one read in memory.
    pub(crate) large_copies: Semaphore,
}

#[derive(Debug)]
pub(crate) enum CopyError {
    /// The backup goes on without the log's stream.
    Log(BackupError),
    /// The backup ends.
    Archive(BackupError),
}

impl From<BackupError> for CopyError {
    fn from(error: BackupError) -> CopyError {
        CopyError::Log(error)
    }
}

/// The copy of one log.
pub(crate) struct LogCopy {
    pub(crate) log: Log,
    /// The settings, the start, and the objects so far.
    saved: SavedLog,
    is_queue: bool,
    /// The objects that the archive has, by their start.
    known: Vec<Object>,
    /// The bounds at the last check that the log still has the copied records.
    bounds: LogBounds,
    next: u64,
    end: u64,
    /// The stable offset at the cut.
    pub(crate) stable: Stable,
    /// It exists once the copy has passed the stable offset, and holds for this end only.
    tail: Option<Tail>,
    /// The size of the objects so far.
    bytes: u64,
    /// The copy holds no record that one below this offset has replaced.
    cleaned: u64,
    /// The log has dropped records or tombstones that the copy needs.
    is_overtaken: bool,
    has_moved: bool,
}

impl LogCopy {
    /// Reads the log's start, and the end up to which a queue's state counts.
    pub(crate) async fn begin(
        log: Log,
        saved: SavedLog,
        is_queue: bool,
        listing: &Listing,
    ) -> Result<LogCopy> {
        let mut copy = LogCopy {
            known: Object::listed(log.id(), listing),
            bounds: log.bounds().await?,
            log,
            saved,
            is_queue,
            next: 0,
            end: 0,
            stable: Stable::NoTransactions,
            tail: None,
            bytes: 0,
            cleaned: u64::MAX,
            is_overtaken: false,
            has_moved: false,
        };
        copy.start_again();
        Ok(copy)
    }

    pub(crate) fn is_compacted(&self) -> bool {
        self.saved.settings.compaction.is_some()
    }

    pub(crate) fn has_transactions(&self) -> bool {
        matches!(self.stable, Stable::Below(_))
    }

    pub(crate) fn has_open_transaction(&self) -> bool {
        self.stable_end() < self.end
    }

    /// Returns the offset at which the tail starts.
    fn stable_end(&self) -> u64 {
        match self.stable {
            Stable::Below(offset) => offset.min(self.end),
            Stable::NoTransactions | Stable::Unknown => self.end,
        }
    }

    pub(crate) fn records_left(&self) -> u64 {
        self.end.saturating_sub(self.next)
    }

    /// Returns whether the copy shows deletions that may be newer than the last cut, and resets
    /// that.
    pub(crate) fn take_moved(&mut self) -> bool {
        std::mem::take(&mut self.has_moved)
    }

    pub(crate) fn into_saved(self) -> SavedLog {
        self.saved
    }

    /// Moves the end to the log's committed end.
    pub(crate) async fn cut(&mut self) -> Result<()> {
        // The transactions that the last cut has left out may belong to this one.
        if let Some(tail) = self.tail.take() {
            let dropped = self.saved.objects.split_off(tail.objects_before);
            self.next =
                dropped.first().map_or(self.next, |first| first.start.max(self.saved.start));
            self.bytes -= dropped.iter().map(|object| object.bytes).sum::<u64>();
            self.known.extend(dropped);
            self.known.sort_unstable_by_key(|object| (object.start, object.end));
        }
        self.check_log().await?;
        self.set_end(self.bounds.watermarks.committed.0);
        Ok(())
    }

    pub(crate) fn set_end(&mut self, end: u64) {
        self.end = end;
    }

    /// Copies the log up to the end.
    pub(crate) async fn run(&mut self, shared: &Copying<'_>) -> Result<(), CopyError> {
        let mut restarts = 0;
        while restarts < RESTARTS_MAX {
            if !self.is_overtaken {
                if self.records_left() == 0 {
                    return Ok(());
                }
                self.write_objects(shared).await?;
            }
            self.check_log().await?;
            if !self.is_overtaken {
                return Ok(());
            }
            // After a plain trim the end stays, so the copy ends however fast the log is trimmed.
            // But state is trimmed up to its last snapshot, which may lie beyond the end.
            let is_trimmed = self.bounds.watermarks.log_start.0 > self.next;
            let end = self.end;
            self.start_again();
            self.has_moved = true;
            if is_trimmed && !self.is_queue && !self.log.has_open_state() {
                self.end = self.end.min(end);
            } else {
                restarts += 1;
            }
        }
        Ok(Err("its records are replaced faster than they can be copied")
            .cannot("save", &self.log)?)
    }

    async fn check_log(&mut self) -> Result<()> {
        let now = self.log.bounds().await?;
        self.is_overtaken |= self.log.has_lost(Offset(self.next), &self.bounds, &now);
        self.bounds = now;
        Ok(())
    }

    /// Starts at the last known bounds. The objects so far can be reused.
    fn start_again(&mut self) {
        self.known.append(&mut self.saved.objects);
        self.known.sort_unstable_by_key(|it| (it.start, it.end));
        self.saved.start = self.bounds.watermarks.log_start.0;
        self.next = self.saved.start;
        self.end = self.bounds.watermarks.committed.0;
        self.saved.state_end = self.is_queue.then_some(self.end);
        self.tail = None;
        self.bytes = 0;
        self.cleaned = u64::MAX;
        self.is_overtaken = false;
    }

    /// Reads each object while the one before it is written.
    async fn write_objects(&mut self, shared: &Copying<'_>) -> Result<(), CopyError> {
        let mut permit = None;
        let mut current = self.next_object(shared, &mut permit).await?;
        while let Some((object, batches)) = current {
            self.saved.objects.push(object);
            self.bytes += object.bytes;
            let write = async {
                shared.lock.hold().await?;
                if batches.is_empty() {
                    Ok(())
                } else {
                    shared.repository.put(object, batches).await
                }
            };
            let (written, next) = join(write, self.next_object(shared, &mut permit)).await;
            written.map_err(CopyError::Archive)?;
            shared.repository.counters.advance(object.records());
            current = next?;
        }
        Ok(())
    }

    /// Returns the next object, and its batches unless the archive has it.
    async fn next_object<'s>(
        &mut self,
        shared: &'s Copying<'_>,
        permit: &mut Option<SemaphorePermit<'s>>,
    ) -> Result<Option<(Object, Vec<StoredBatch>)>> {
        let sizes =
            if self.is_compacted() { shared.sizes.compacted(self.bytes) } else { shared.sizes };
        if let Some(object) = self.find_reusable(sizes).await? {
            self.cleaned = self.cleaned.min(self.next);
            self.next = object.end;
            return Ok(Some((object, Vec::new())));
        }
        let mut batches = Vec::new();
        let mut bytes = 0;
        // A later backup must not reuse an object that lacks records which the log may show.
        let mut is_partial = false;
        let mut is_complete = self.next >= self.end;
        while !is_complete {
            if bytes >= u64::from(READ_BYTES) / 2 && permit.is_none() {
                // The semaphore is never closed.
                *permit = shared.large_copies.acquire().await.ok();
            }
            let from = self.next;
            let read = self.read().await?;
            let Some((read, has_hidden)) =
                read.filter(|(read, _)| read.purged <= from.max(self.cleaned))
            else {
                self.is_overtaken = true;
                return Ok(None);
            };
            // The records that have replaced the missing ones lie below the horizon.
            self.has_moved |= read.horizon > self.stable_end();
            self.end = self.end.max(read.horizon);
            if let Stable::Below(offset) = &mut self.stable {
                *offset = read.horizon.max(*offset);
            }
            self.cleaned = self.cleaned.min(read.cleaned.max(from));
            is_partial |= read.horizon > 0 || has_hidden;
            // The tail has objects of its own, so that those before it can be reused.
            let end = if self.tail.is_some() { self.end } else { self.stable_end() };
            for batch in read.batches {
                if self.next != self.saved.start && self.next != batch.base_offset().0 {
                    self.is_overtaken = true;
                    return Ok(None);
                }
                self.next = batch.next_offset().0;
                bytes += batch.bytes().len() as u64;
                batches.push(batch);
                is_complete = self.next >= end || sizes.ends_at(self.next, bytes, &self.known);
                if is_complete {
                    break;
                }
            }
        }
        let Some(object) = Object::of(self.log.id(), &batches, is_partial) else { return Ok(None) };
        let from = self.known.partition_point(|it| it.start < object.start);
        let mut candidates = self.known[from..].iter().take_while(|it| it.start == object.start);
        Ok(Some(match candidates.find(|it| it.has_same_batches(object)) {
            Some(known) => (*known, Vec::new()),
            None => (object, batches),
        }))
    }

    /// Returns the next batches, and whether records of transactions were left out of them.
    async fn read(&mut self) -> Result<Option<(Exported, bool)>> {
        if self.tail.is_none() && self.next < self.stable_end() {
            return Ok(self.log.export(self.next, READ_BYTES).await?.map(|read| (read, false)));
        }
        if self.tail.is_none() {
            let objects = self.saved.objects.len();
            self.tail = Tail::scan(&self.log, self.next..self.end, objects).await?;
        }
        let Some(tail) = &self.tail else { return Ok(None) };
        tail.export(&self.log, self.next).await
    }

    async fn find_reusable(&self, sizes: ObjectSizes) -> Result<Option<Object>> {
        // In the tail, another backup may have saved a transaction that this one leaves out.
        let end = self.stable_end();
        let earlier = &self.known[..self.known.partition_point(|it| it.start <= self.next)];
        for object in earlier.iter().rev() {
            if object.start < self.next && self.next != self.saved.start {
                break;
            }
            // An object that is mostly trimmed would keep the deleted records in every backup.
            if object.last != 0
                && self.next <= object.start.midpoint(object.end)
                && (self.next + 1..=end).contains(&object.end)
                && sizes.is_worth_keeping(*object, end - object.end)
                && let Some(read) = self.log.export(object.end - 1, 1).await?
                && (read.horizon, digest(&read.batches[..1])) == (0, object.last)
            {
                return Ok(Some(*object));
            }
        }
        Ok(None)
    }
}
