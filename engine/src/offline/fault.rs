//! One thing that is not as it should be, with the file and the place in it.

use std::fmt;
use std::ops::Range;
use std::path::PathBuf;

use crate::id::{Offset, Position};
use crate::journal::{JournalFault, JournalFaultKind};

/// What was found, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The file.
    pub path: PathBuf,
    /// The bytes, where the fault has a place.
    pub positions: Option<Range<Position>>,
    /// What it is.
    pub kind: FaultKind,
}

/// The kinds of faults.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultKind {
    /// Records that had been durable do not pass their checks.
    Corrupt {
        /// Their offsets.
        offsets: Range<Offset>,
    },
    /// The file ends before records that had been durable.
    CutShort {
        /// The records that are gone.
        offsets: Range<Offset>,
    },
    /// The journal is damaged where records may have lain that nothing else knows of. Nobody can tell how many, if any.
    EndInDoubt {
        /// The first of them.
        end: Offset,
    },
    /// A journal that a partition needs is not as it was written. What that costs, the partitions say.
    Journal {
        /// What is wrong with it.
        fault: JournalFaultKind,
    },
    /// A journal that a partition needs cannot be read: what it holds of them is unknown.
    JournalUnreadable {
        /// Why.
        reason: String,
    },
    /// A segment file that the checkpoint names cannot be read to its end, or is not what its name says.
    SegmentUnreadable {
        /// Why.
        reason: String,
    },
    /// The groups of a closed segment do not end where the checkpoint says.
    EndDiffers {
        /// Where the checkpoint says it ends.
        expected: Offset,
        /// Where the groups end.
        found: Offset,
    },
    /// No slot of the checkpoint can be believed.
    CheckpointUnreadable {
        /// Why.
        reason: String,
    },
    /// One slot of the checkpoint is damaged; the other is in force.
    CheckpointSlot {
        /// Why.
        reason: String,
    },
    /// A cluster node's copy that was here is gone, with its promise.
    Missing,
    /// The lists of the node's copies cannot be read: nobody would miss one.
    CopyListUnreadable {
        /// Why.
        reason: String,
    },
    /// Bytes of writes that were in flight when the engine ended; recovery drops them.
    Torn,
    /// The index at the end of a closed segment is missing or damaged; it is rebuilt when needed.
    Footer,
    /// A file that no checkpoint names.
    UnknownFile,
    /// Another partition of a standalone directory has the same name, so the engine opens neither
    /// by that name.
    DuplicateName {
        /// The directory of the other partition.
        other: PathBuf,
    },
}

impl FaultKind {
    /// Tells whether records or promises are lost or in danger. The other kinds are what crashes leave, and
    /// recovery deals with them.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        match self {
            FaultKind::Corrupt { .. }
            | FaultKind::CutShort { .. }
            | FaultKind::EndInDoubt { .. }
            | FaultKind::JournalUnreadable { .. }
            | FaultKind::SegmentUnreadable { .. }
            | FaultKind::EndDiffers { .. }
            | FaultKind::CheckpointUnreadable { .. }
            | FaultKind::Missing
            | FaultKind::DuplicateName { .. }
            | FaultKind::CopyListUnreadable { .. }
            | FaultKind::CheckpointSlot { .. } => true,
            FaultKind::Journal { fault } => fault.is_damage(),
            FaultKind::Torn | FaultKind::Footer | FaultKind::UnknownFile => false,
        }
    }

    /// A word for scripts.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            FaultKind::Corrupt { .. } => "corrupt",
            FaultKind::CutShort { .. } => "cut_short",
            FaultKind::EndInDoubt { .. } => "end_in_doubt",
            FaultKind::Journal { .. } => "journal",
            FaultKind::JournalUnreadable { .. } => "journal_unreadable",
            FaultKind::SegmentUnreadable { .. } => "segment_unreadable",
            FaultKind::EndDiffers { .. } => "end_differs",
            FaultKind::CheckpointUnreadable { .. } => "checkpoint_unreadable",
            FaultKind::CheckpointSlot { .. } => "checkpoint_slot",
            FaultKind::Missing => "missing",
            FaultKind::CopyListUnreadable { .. } => "copy_list_unreadable",
            FaultKind::Torn => "torn",
            FaultKind::Footer => "footer",
            FaultKind::UnknownFile => "unknown_file",
            FaultKind::DuplicateName { .. } => "duplicate_name",
        }
    }
}

impl From<JournalFault> for Fault {
    fn from(JournalFault { path, positions, kind, .. }: JournalFault) -> Fault {
        Fault { path, positions: Some(positions), kind: FaultKind::Journal { fault: kind } }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())?;
        if let Some(positions) = &self.positions {
            write!(f, " bytes {} to {}", positions.start, positions.end)?;
        }
        write!(f, ": {}", self.kind)
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultKind::Corrupt { offsets } => {
                write!(f, "corrupt; offsets {} to {} cannot be read", offsets.start, offsets.end)
            }
            FaultKind::CutShort { offsets } => {
                write!(f, "cut short; offsets {} to {} are gone", offsets.start, offsets.end)
            }
            FaultKind::EndInDoubt { end } => {
                write!(f, "damaged; records from offset {end} on may be lost")
            }
            FaultKind::Journal { fault } => write!(f, "{fault}"),
            FaultKind::JournalUnreadable { reason } => write!(f, "journal unreadable: {reason}"),
            FaultKind::SegmentUnreadable { reason } => write!(f, "segment unreadable: {reason}"),
            FaultKind::EndDiffers { expected, found } => {
                write!(f, "ends at offset {found}, its checkpoint says {expected}")
            }
            FaultKind::CheckpointUnreadable { reason } => {
                write!(f, "checkpoint unreadable: {reason}")
            }
            FaultKind::CheckpointSlot { reason } => {
                write!(f, "one slot is damaged, the other is in force: {reason}")
            }
            FaultKind::Missing => {
                write!(f, "gone; this node had a copy here, which takes no part until it is back")
            }
            FaultKind::CopyListUnreadable { reason } => {
                write!(f, "list of copies unreadable: {reason}")
            }
            FaultKind::Torn => write!(f, "torn tail of writes in flight; recovery drops it"),
            FaultKind::Footer => write!(f, "no valid index; it is rebuilt when needed"),
            FaultKind::UnknownFile => write!(f, "no checkpoint names this file; left alone"),
            FaultKind::DuplicateName { other } => {
                write!(f, "{} has the same name; move one of them out of streams/", other.display())
            }
        }
    }
}
