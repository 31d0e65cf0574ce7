//! The journal of a shard: one sequential durable write for the small groups of any number of partitions.
//!
//! The file is written with zeros in advance and circular. A frame is needed until every group in it has become
//! durable in its segment; then its room is used again. Which groups go here is decided above, and so is when
//! they are written to their segments. `O` is whoever owns a group; nothing here asks it anything.

mod fault;
mod frame;
mod judge;
mod making;
mod replay;
mod space;
mod state;
mod walk;

pub use fault::{JournalFault, JournalFaultKind};
pub(crate) use frame::{FrameBuilder, FramePiece};
pub(crate) use making::{
    has_failed, list_journals, make_journal, note_failure, remove_journal,
    remove_unfinished_journals, set_journal_aside,
};
pub(crate) use replay::{Behind, DamagedPlace, Following, Replay, replay};
pub(crate) use state::{FRAME_ROOM_LARGE, FrameHold, FrameNumber, Journal, shorter_frame};
pub(crate) use walk::ReplayError;
