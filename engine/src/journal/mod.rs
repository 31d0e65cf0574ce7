//! A shard's journal: a write-ahead log that makes the small groups of many partitions durable with
//! one sequential write.
//!
//! The file is circular and zero-filled in advance. A frame is live until every group in it is
//! durable in its segment, and then its space is reused. The layer above decides which groups are
//! journaled and when they are written back. The type parameter `O` is the owner of a group, and is
//! opaque to this module.

mod classify;
mod fault;
mod file;
mod frame;
mod replay;
mod scan;
mod space;
mod state;

pub use fault::{JournalFault, JournalFaultKind};
pub(crate) use file::{
    create_journal, has_failed, list_journals, note_failure, remove_journal,
    remove_unfinished_journals, set_journal_aside,
};
pub(crate) use frame::{FrameBuilder, FrameChunk};
pub(crate) use replay::{DamagedRange, Replay, ReplayItem, ReplayedTail, replay};
pub(crate) use scan::ReplayError;
pub(crate) use state::{FRAME_BYTES_LARGE, FrameHold, FrameNumber, Journal, shorter_frame};
