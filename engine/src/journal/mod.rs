//! A shard's journal: a write-ahead log that makes the small groups of many partitions durable with
//! one sequential write.
//!
//! The file is circular and zero-filled in advance. A frame is live until every entry in it is
//! durable in its segment, and then its space is reused. The layer above decides which groups are
//! journaled and when they are written back. The type parameter `O` is the owner of an entry, and
//! is opaque to this module.

mod bulk;
mod bulk_file;
mod classify;
mod entries;
mod fault;
mod file;
mod frame;
mod live_frames;
mod replay;
mod scan;
mod space;
mod state;

pub(crate) use bulk::{BulkFile, LONG_ENTRY_BYTES_MIN};
pub(crate) use bulk_file::{create_bulk_file, remove_bulk_file};
pub(crate) use entries::{EntryId, EntrySpan};
pub use fault::{JournalFault, JournalFaultKind};
pub(crate) use file::{
    create_journal, has_failed, list_journals, note_failure, remove_journal,
    remove_unfinished_journals, set_journal_aside,
};
pub(crate) use live_frames::{FrameHold, LiveFrames};
pub(crate) use replay::{DamagedRange, Replay, ReplayItem, ReplayedTail, replay};
pub(crate) use scan::ReplayError;
pub(crate) use space::Lap;
pub(crate) use state::{FrameWrite, Journal};
