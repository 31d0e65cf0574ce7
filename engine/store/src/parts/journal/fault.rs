//! The faults that recovery can find in a journal.

use std::fmt;
use std::ops::Range;
use std::path::PathBuf;

use palisade_engine_format::id::{JournalId, Position};

/// A corrupt or torn range in a journal from before the restart. Any affected records are listed in
/// the reports of their partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalFault {
    /// The journal's id. Once every partition is open, a corrupt journal is moved to `set-aside`
    /// under the same name.
    pub journal: JournalId,
    /// The path at which the journal was found.
    pub path: PathBuf,
    /// The byte range in the file.
    pub positions: Range<Position>,
    /// The kind of fault.
    pub kind: JournalFaultKind,
}

/// The kinds of fault in a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum JournalFaultKind {
    /// The file's header is invalid. Its frames are still read.
    Header,
    /// A frame that had been durable is corrupt.
    Frame,
    /// The file is shorter than its preallocated size, or was zeroed.
    CutShort,
    /// A frame is incomplete and there is no evidence that it had been durable, so it was being
    /// written when the engine stopped.
    Torn,
}

impl JournalFaultKind {
    /// Returns whether records are lost or at risk. A torn frame is the normal result of a crash
    /// and is not damage.
    #[must_use]
    pub fn is_damage(self) -> bool {
        self != JournalFaultKind::Torn
    }
}

impl fmt::Display for JournalFaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            JournalFaultKind::Header => {
                "the journal's header is damaged; its frames are read without it"
            }
            JournalFaultKind::Frame => "a durable frame of the journal is damaged",
            JournalFaultKind::CutShort => "the journal was truncated or wiped",
            JournalFaultKind::Torn => "a frame was torn by a crash; it is dropped",
        })
    }
}
