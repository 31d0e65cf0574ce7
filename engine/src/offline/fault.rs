//! The faults that verification reports, each with its file and byte range.

use std::fmt;
use std::ops::Range;
use std::path::PathBuf;

use palisade_engine_format::id::{Offset, Position};
use palisade_engine_store::{JournalFault, JournalFaultKind};

/// A fault that [`verify`](super::verify()) found, and its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The file.
    pub path: PathBuf,
    /// The affected bytes, if the fault has a position in the file.
    pub positions: Option<Range<Position>>,
    /// The kind of fault.
    pub kind: FaultKind,
}

/// The kind of a [`Fault`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultKind {
    /// Records that were durable fail their checksums.
    Corrupt {
        /// Their offsets.
        offsets: Range<Offset>,
    },
    /// The file is truncated and lacks records that were durable.
    CutShort {
        /// The offsets of the lost records.
        offsets: Range<Offset>,
    },
    /// The journal is damaged where it may have held the only copy of some records. It is unknown
    /// how many were lost, if any.
    EndInDoubt {
        /// The offset of the first record that may be lost.
        end: Offset,
    },
    /// A journal that a partition needs has a fault. The partitions' reports list any records that
    /// were lost as a result.
    Journal {
        /// What is wrong with the file.
        fault: JournalFaultKind,
    },
    /// A journal that a partition needs cannot be read, so its records are unknown.
    JournalUnreadable {
        /// The error message.
        reason: String,
    },
    /// A segment file that the checkpoint lists cannot be read to its end, or its header does not
    /// match its name.
    SegmentUnreadable {
        /// The error message.
        reason: String,
    },
    /// The groups of a closed segment do not end where the checkpoint says.
    EndDiffers {
        /// The end offset according to the checkpoint.
        expected: Offset,
        /// The end offset of the groups.
        found: Offset,
    },
    /// Neither slot of the checkpoint is valid.
    CheckpointUnreadable {
        /// The error message.
        reason: String,
    },
    /// One slot of the checkpoint is damaged, and the other one is used.
    CheckpointSlot {
        /// The error message.
        reason: String,
    },
    /// One copy of a shard's table is damaged, and the other one is used. The next open repairs it.
    TableCopy,
    /// One copy of a pack's index is damaged, and the other one is used.
    IndexCopy,
    /// The directory of a partition is gone.
    Missing,
    /// The node's list of replicas cannot be read, so a missing replica would go unnoticed.
    CopyListUnreadable {
        /// The error message.
        reason: String,
    },
    /// A torn tail: bytes of writes that were in flight when the engine stopped. Recovery discards
    /// them.
    Torn,
    /// The index at the end of a closed segment is missing or damaged. It is rebuilt when needed.
    Footer,
    /// An orphaned file that no checkpoint lists.
    UnknownFile,
    /// Another partition of a standalone directory has the same name, so the engine opens neither
    /// by that name.
    DuplicateName {
        /// The directory of the other partition.
        other: PathBuf,
    },
}

impl FaultKind {
    /// Returns whether records or promises are lost or at risk. The other kinds are normal after a
    /// crash, and recovery handles them.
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
            | FaultKind::TableCopy
            | FaultKind::IndexCopy
            | FaultKind::DuplicateName { .. }
            | FaultKind::CopyListUnreadable { .. }
            | FaultKind::CheckpointSlot { .. } => true,
            FaultKind::Journal { fault } => fault.is_damage(),
            FaultKind::Torn | FaultKind::Footer | FaultKind::UnknownFile => false,
        }
    }

    /// Returns a stable identifier of the kind, for scripts.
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
            FaultKind::TableCopy => "table_copy",
            FaultKind::IndexCopy => "index_copy",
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
        match &self.positions {
            Some(positions)
                if positions.end == Position::ZERO
                    && matches!(self.kind, FaultKind::Corrupt { .. }) =>
            {
                write!(f, " (missing)")?
            }
            Some(positions) => write!(f, " bytes {} to {}", positions.start, positions.end)?,
            None => {}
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
                write!(f, "ends at offset {found}, but its checkpoint says {expected}")
            }
            FaultKind::CheckpointUnreadable { reason } => {
                write!(f, "checkpoint unreadable: {reason}")
            }
            FaultKind::CheckpointSlot { reason } => {
                write!(f, "one slot is damaged, the other is used: {reason}")
            }
            FaultKind::TableCopy => {
                write!(
                    f,
                    "missing or damaged; the other copy is used, and the next open repairs it"
                )
            }
            FaultKind::IndexCopy => {
                write!(f, "damaged; the other copy of the pack's index is used")
            }
            FaultKind::Missing => {
                write!(f, "gone; the partition is offline until it is put back or deleted")
            }
            FaultKind::CopyListUnreadable { reason } => {
                write!(f, "replica list unreadable: {reason}")
            }
            FaultKind::Torn => write!(f, "torn tail of writes in flight; recovery drops it"),
            FaultKind::Footer => write!(f, "no valid index; it is rebuilt when needed"),
            FaultKind::UnknownFile => write!(f, "no checkpoint names this file; it is ignored"),
            FaultKind::DuplicateName { other } => {
                write!(f, "{} has the same name; delete one of them by its id", other.display())
            }
        }
    }
}
