//! A shard's journal: a write-ahead log that makes the small groups of many partitions durable with
//! one sequential write.
//!
//! The file is circular and zero-filled in advance. A frame is live until every entry in it is
//! durable in its segment, and then its space is reused. The journal knows the owner of an entry
//! only as the type parameter `O`.

pub(crate) mod bulk;
pub(crate) mod bulk_file;
mod bulk_sizes;
pub(crate) mod classify;
pub(crate) mod entries;
pub(crate) mod fault;
pub(crate) mod file;
pub(crate) mod frame;
pub(crate) mod live_frames;
pub(crate) mod queue;
pub(crate) mod recycled_packs;
pub(crate) mod replay;
pub(crate) mod scan;
pub(crate) mod space;
pub(crate) mod state;

pub(crate) use bulk::{BulkFile, BulkFrame, LONG_ENTRY_BYTES_MIN, WantedFile};
pub(crate) use bulk_file::{create_bulk_file, recycle_pack, remove_bulk_file};
pub(crate) use entries::{BatchesInFile, Entry, EntryId, EntrySpan, Evicted};
pub(crate) use fault::JournalFault;
pub(crate) use file::{
    create_journal, fill_with_zeros, has_failed, note_failure, remove_journal, set_journal_aside,
};
pub(crate) use live_frames::{FrameHold, LiveFrames};
pub(crate) use recycled_packs::RecycledPack;
pub(crate) use replay::{DamagedRange, Replay, ReplayItem, ReplayedTail, replay};
pub(crate) use scan::ReplayError;
pub(crate) use space::Lap;
pub(crate) use state::{FrameWrite, Journal};
