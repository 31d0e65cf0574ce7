//! Frees the memory of the durable frames in a bulk file, so that the file can outgrow the arena.
//!
//! The frame's entries move to the tail caches, which keep them for as long as their budget allows.
//! After that, reads and the flush find the long batches in the file and the short ones in a copy.

use std::rc::{Rc, Weak};

use palisade_engine_format::LogPoint;
use palisade_engine_format::id::SegmentId;
use palisade_engine_format::pack::Run;
use palisade_engine_io::AnyFile;

use crate::log::StoredLog;
use crate::parts::journal::{
    BatchesInFile, BulkFrame, Entry, Evicted, LONG_ENTRY_BYTES_MIN, LiveFrames,
};
use crate::parts::pack::writer::{describe_batches, headers_of};
use crate::store::Store;

type Frames = LiveFrames<Weak<StoredLog>>;

/// Evicts the frames that have become durable in a bulk file.
pub(super) fn evict_durable_frames(store: &Store) {
    let take_evictable = || store.journal.borrow_mut().take_evictable();
    while let Some(frame) = take_evictable() {
        let places = prepare_eviction(store, &store.journal.borrow().frames, &frame);
        if let Some(places) = places {
            store.journal.borrow_mut().frames.evict(frame.sequence, places);
            store.memory.keep_tail_budget();
            store.memory.note_reclaimable();
        }
    }
}

/// Hands a frame's entries to the tail caches, and returns their new places. Returns `None` if the
/// frame has to stay, as it does for the write-back of a partition with segment files.
fn prepare_eviction(
    store: &Store,
    frames: &Frames,
    frame: &BulkFrame<AnyFile>,
) -> Option<Vec<Evicted>> {
    let ids = frames.entries_of(frame.sequence)?;
    let ids = ids.start.up_to(ids.end);
    let packed_owner =
        |id| frames.owner(id)?.upgrade().filter(|log| log.state.borrow().is_packed());
    let logs: Vec<Rc<StoredLog>> = ids.clone().map(packed_owner).collect::<Option<_>>()?;
    let mut places = Vec::with_capacity(logs.len());
    for (id, log) in ids.zip(&logs) {
        let entry = frames.entry(id);
        drop(log.state.borrow().cache(store, log.offsets.end()));
        let after = LogPoint::new(entry.span.epoch, entry.span.next_offset);
        store.memory.record_cached(log, after, entry.bytes());
        places.push(place_of(frames, entry, frame));
    }
    Some(places)
}

fn place_of(
    frames: &Frames,
    entry: &Entry<Weak<StoredLog>>,
    frame: &BulkFrame<AnyFile>,
) -> Evicted {
    let batches = frames.batches(entry);
    // A recovery loads all short batches at once, so they count against the journal's memory.
    if headers_of(batches).any(|header| header.total_bytes() < LONG_ENTRY_BYTES_MIN) {
        return Evicted::Copied(batches.to_vec());
    }
    let (first_time, run) = describe_batches(SegmentId(0), batches);
    let run = Run { position: entry.position_in(frame.position), ..run };
    Evicted::InFile(BatchesInFile { file: frame.file.clone(), first_time, run })
}
