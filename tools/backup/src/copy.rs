//! Copies one log into objects, while it is written, trimmed and compacted.
//!
//! A log that still has an object's last batch also has its other ones, so that object is reused.
//! This needs no manifest, and so also resumes an interrupted backup. Of a compacted log, the copy
//! is like a replica that catches up (`docs/PROTOCOL.md#compaction`).

use futures_util::future::try_join;
use palisade_engine::{Offset, StoredBatch};

use crate::error::Context;
use crate::log::Log;
use crate::manifest::SavedLog;
use crate::object::{Object, digest};
use crate::store::Listing;
use crate::{Archive, Result};

const READ_BYTES: u32 = 1 << 20;
const ATTEMPTS_MAX: usize = 10;

/// Sets the start and the objects of `saved`.
pub(crate) async fn save(
    archive: &Archive,
    listing: &Listing,
    log: Log,
    saved: &mut SavedLog,
) -> Result<()> {
    let mut known = Object::listed(log.id(), listing);
    known.sort_unstable_by_key(|it| (it.start, it.end));
    for _ in 0..ATTEMPTS_MAX {
        let before = log.bounds().await?;
        let start = before.watermarks.log_start.0;
        let end = before.watermarks.committed.0;
        let mut copy = Attempt {
            log: &log,
            object_bytes: archive.object_bytes,
            known: &known,
            start,
            next: start,
            end,
            cleaned: u64::MAX,
            is_overtaken: false,
        };
        let mut objects = Vec::new();
        let mut current = copy.next_object().await?;
        while let Some((object, batches)) = current {
            objects.push(object);
            let write = async {
                match object.check_listed(listing) {
                    Ok(()) => Ok(()),
                    Err(_missing) => archive.put(object, batches).await,
                }
            };
            ((), current) = try_join(write, copy.next_object()).await?;
        }
        if !log.has_lost(Offset(copy.next), &before).await? && !copy.is_overtaken {
            (saved.start, saved.objects) = (start, objects);
            return Ok(());
        }
    }
    Err("its records are deleted faster than they can be copied").cannot("save", log)
}

/// A copy in progress.
struct Attempt<'a> {
    log: &'a Log,
    object_bytes: usize,
    /// The objects that the archive has, by their start.
    known: &'a [Object],
    start: u64,
    next: u64,
    end: u64,
    /// The copy holds no record that one below this offset has replaced.
    cleaned: u64,
    /// The log has dropped records or tombstones that the copy needs.
    is_overtaken: bool,
}

impl Attempt<'_> {
    /// Returns the next object, and its batches unless it is reused.
    async fn next_object(&mut self) -> Result<Option<(Object, Vec<StoredBatch>)>> {
        let (earlier, later) =
            self.known.split_at(self.known.partition_point(|it| it.start <= self.next));
        if let Some(object) = self.find_reusable(earlier).await? {
            (self.cleaned, self.next) = (self.cleaned.min(self.next), object.end);
            return Ok(Some((object, Vec::new())));
        }
        let stop = later.iter().find(|it| it.last != 0).map_or(u64::MAX, |it| it.start);
        let mut batches = Vec::new();
        let mut bytes = 0;
        let mut is_compacted = false;
        while self.next < self.end.min(stop) && bytes < self.object_bytes {
            let from = self.next;
            let read = self.log.export(from, READ_BYTES).await?;
            let Some(read) = read.filter(|it| it.purged <= from.max(self.cleaned)) else {
                self.is_overtaken = true;
                return Ok(None);
            };
            // The records that have replaced the missing ones lie below the horizon.
            self.end = self.end.max(read.horizon);
            self.cleaned = self.cleaned.min(read.cleaned.max(from));
            is_compacted |= read.horizon > 0;
            for batch in read.batches {
                if self.next >= self.end.min(stop) || bytes >= self.object_bytes {
                    break;
                }
                self.is_overtaken |= self.next != self.start && self.next != batch.base_offset().0;
                (self.next, bytes) = (batch.next_offset().0, bytes + batch.bytes().len());
                batches.push(batch);
            }
        }
        Ok(Object::of(self.log.id(), &batches, is_compacted)
            .filter(|_| !self.is_overtaken)
            .map(|it| (it, batches)))
    }

    async fn find_reusable(&self, earlier: &[Object]) -> Result<Option<Object>> {
        for object in earlier.iter().rev() {
            if object.start < self.next && self.next != self.start {
                break;
            }
            // An object that is mostly trimmed would keep the deleted records in every backup.
            if object.last != 0
                && self.next <= object.start.midpoint(object.end)
                && (self.next + 1..=self.end).contains(&object.end)
                && let Some(read) = self.log.export(object.end - 1, 1).await?
                && (read.horizon, digest(&read.batches[..1])) == (0, object.last)
            {
                return Ok(Some(*object));
            }
        }
        Ok(None)
    }
}
