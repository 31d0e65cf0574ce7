//! The checkpoint: the partition state that cannot be rebuilt from the log, and the list of its
//! segments.
//!
//! The checkpoint holds the replica's promise, so an unreadable checkpoint is never replaced by a
//! guess.
//!
//! | bytes | field |
//! |---|---|
//! | 24 | wrapped header, magic `PCKP`, version 4, or 5 in the row of a log with transactions |
//! | 8 | sequence of this checkpoint |
//! | 16 + 4 | partition: stream id, index |
//! | 4 + n | stream name |
//! | 1 | clean: 1 if written by a graceful close, with no write since |
//! | 8, 8, 8 | log start, next offset, committed |
//! | 8 | promised epoch |
//! | 4 + n | descriptor of the promised term, with its own header; length 0 for none |
//! | 8 | loss generation |
//! | 4 + n x 16 | epoch history: epoch, start offset |
//! | 4 + n x 48 | producers |
//! | 4 + n x 57 | closed segments |
//! | 4 + n x 40 | quarantined ranges: segment id, start and end position, start and end offset |
//! | 1 + 72 | active segment: 0 for none, or 1 and the entry |
//! | 1 + 16 | next segment: 0 for none, or 1 and id, file bytes |
//! | 32 | settings |
//! | 1 + 16 | journal: 0 for none, or 1 and journal id, sequence of the first frame to replay |
//! | 1 + 12 | lost end: 0 for none, or 1 and the entry |
//! | 1 | halted: 1 after the replica was asked to truncate committed records |
//! | 8 | loss generation in which `committed` was learned |
//! | 1 + 16 | boot: 0 for none, or 1 and the machine's boot id, if only a power cut tears writes |
//!
//! The entries, whose fields have 8 bytes unless a size is given:
//!
//! - Producer: id, epoch (4), sequence, base offset, records (4), append time, epoch of the log.
//!   These are the last batches below the next offset, in log order. An item with id 0 means that
//!   producers which appended below its base offset were forgotten.
//! - Closed segment: id, base offset, end offset, end position, last chain, first and last append
//!   time, state (1), which is 1 if healthy and 2 with quarantined ranges.
//! - Active segment: id, file bytes, base offset, first and last append time, and the durable
//!   position, offset, chain and group number.
//! - Settings: segment bytes, first segment bytes, retention bytes, retention age in microseconds.
//!   All ones means no limit.
//! - Lost end: the end offset that had been durable (all ones if unknown), and the term that was
//!   promised when the loss was found (4).
//!
//! Older versions are still read. Version 1 ends before the journal field, version 2 ends after it,
//! and version 3 has no boot field.
//!
//! A packed segment has its batches in packs, and no file. Its chain is all ones. Its end position
//! is the size of its batches, rounded up to a block. While it is active, its file bytes are that
//! size exactly, and its group number is the sequence of the last pack that the checkpoint
//! includes.

use std::ops::Range;
use std::time::Duration;

use super::batch::Producer;
use super::checkpoint_fields::{decode_checkpoint, encode_checkpoint};
use super::descriptor::Descriptor;
use super::envelope::Envelope;
use super::error::{FormatError, Structure};
use super::group::Chain;
use super::journal::JournalMark;
use super::producers::ProducerList;
use crate::WallTime;
use crate::id::{BootId, Epoch, Offset, PartitionId, Position, SegmentId, StreamName};

/// The maximum size of an encoded checkpoint.
pub const CHECKPOINT_BYTES_MAX: usize = 64 << 20;

pub(crate) const ENVELOPE: Envelope = Envelope::of_payload(Structure::Checkpoint, *b"PCKP", 4);

/// The same fields. A release that knows no transactions rejects this version, instead of dropping
/// them from the row and serving their aborted records.
pub(crate) const WITH_TRANSACTIONS: Envelope = Envelope { version: 5, ..ENVELOPE };

/// Where an epoch starts in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochStart {
    /// The epoch.
    pub epoch: Epoch,
    /// The log end offset when the epoch's marker was written.
    pub start: Offset,
}

/// A producer's recent batch, kept so that a retry can be answered with the original offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerEntry {
    /// The producer that sent the batch.
    pub producer: Producer,
    /// The offset of the batch's first record.
    pub base_offset: Offset,
    /// The number of records in the batch.
    pub records: u32,
    /// The batch's append time.
    pub append_time: WallTime,
    /// The epoch of the log in which the batch was appended.
    pub epoch: Epoch,
}

/// Whether a closed segment is fully readable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SegmentState {
    /// No corruption is known.
    Healthy,
    /// Parts of the segment are listed as quarantined ranges.
    Quarantined,
}

/// A segment that no longer takes appends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClosedSegment {
    /// The id, which is also the file's name.
    pub segment: SegmentId,
    /// The offset of its first record.
    pub base_offset: Offset,
    /// The offset after its last record.
    pub end_offset: Offset,
    /// The position where its groups end. Later bytes are a footer or stale data, never log
    /// content.
    pub end_position: Position,
    /// The chain after its last group.
    pub last_chain: Chain,
    /// The append time of its first batch.
    pub first_time: WallTime,
    /// The append time of its last batch.
    pub last_time: WallTime,
    /// Whether the segment is fully readable.
    pub state: SegmentState,
}

/// A range that had been durable but failed validation. Its bytes are kept, and reads of it fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuarantinedRange {
    /// The segment that contains the range.
    pub segment: SegmentId,
    /// The byte range in the segment's file.
    pub positions: Range<Position>,
    /// The records that cannot be read.
    pub offsets: Range<Offset>,
}

/// A boundary between two groups of a segment, with the state needed to write or scan from there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SegmentPoint {
    /// Where the next group starts.
    pub position: Position,
    /// The log end offset at this point.
    pub offset: Offset,
    /// The chain over all earlier groups.
    pub chain: Chain,
    /// The number of the next group in the segment.
    pub group: u64,
}

/// The segment that takes appends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveSegment {
    /// The id, which is also the file's name.
    pub segment: SegmentId,
    /// The preallocated size of the file.
    pub file_bytes: u64,
    /// The offset of its first record.
    pub base_offset: Offset,
    /// The append time of its first batch, or unknown if it has none.
    pub first_time: WallTime,
    /// The append time of its last durable batch, which is the minimum for later batches.
    pub last_time: WallTime,
    /// Everything before this point was durable when the checkpoint was written.
    pub durable: SegmentPoint,
}

/// The segment that is preallocated for the next roll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextSegment {
    /// The id, which is also the file's name.
    pub segment: SegmentId,
    /// The preallocated size of the file.
    pub file_bytes: u64,
}

/// The settings of a partition, as stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredSettings {
    /// The size at which a segment is closed and the next one begins.
    pub segment_bytes: u64,
    /// The size of the first segment.
    pub first_segment_bytes: u64,
    /// The retention limit by size.
    pub retention_bytes: Option<u64>,
    /// The retention limit by age, stored in whole microseconds.
    pub retention_age: Option<Duration>,
}

/// A lost tail: records that had been durable were missing from the end of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostEnd {
    /// The end offset that had been durable, if it is known.
    pub end: Option<Offset>,
    /// The term that the replica had promised when the loss was found.
    pub term: u32,
}

/// The persistent flags that make a replica suspect, so that other nodes must not rely on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SuspectFlags {
    /// The replica may lack records that it had acknowledged, until an owner has sent them again.
    pub lost_end: Option<LostEnd>,
    /// The replica was asked to truncate committed records, and is offline.
    pub is_halted: bool,
}

/// The state of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The checkpoint's sequence number. The valid checkpoint with the highest number is current.
    pub sequence: u64,
    /// The partition.
    pub partition: PartitionId,
    /// The human-readable name of the stream.
    pub stream_name: StreamName,
    /// Whether a graceful close wrote this checkpoint, with no write since.
    pub clean: bool,
    /// The first readable offset.
    pub log_start: Offset,
    /// The log end offset when the checkpoint was written.
    pub next_offset: Offset,
    /// The committed offset (high watermark) when the checkpoint was written.
    pub committed: Offset,
    /// The highest epoch promised. It never decreases.
    pub promise: Epoch,
    /// The descriptor of the promised term.
    pub descriptor: Option<Descriptor>,
    /// The number of times that an operator has accepted data loss (an unclean election).
    pub loss_generation: u64,
    /// The start offset of each epoch, in order.
    pub epochs: Vec<EpochStart>,
    /// The recent batches of each producer, for deduplication.
    pub producers: ProducerList,
    /// The closed segments, oldest first.
    pub closed: Vec<ClosedSegment>,
    /// The corrupt ranges.
    pub quarantined: Vec<QuarantinedRange>,
    /// The segment that takes appends. If there is none, the first append creates it.
    pub active: Option<ActiveSegment>,
    /// The preallocated next segment.
    pub next: Option<NextSegment>,
    /// The partition's settings.
    pub settings: StoredSettings,
    /// The frames of the shard's journal that may hold records past the end of the segments.
    pub journal: Option<JournalMark>,
    /// The flags that make this replica suspect.
    pub doubt: SuspectFlags,
    /// The loss generation in which `committed` was learned.
    pub committed_generation: u64,
    /// The boot during which the log is written after this
    /// checkpoint.
    pub boot: Option<BootId>,
}

impl Checkpoint {
    /// Returns whether any segment of the log is a file.
    #[doc(hidden)]
    pub fn has_segment_files(&self) -> bool {
        self.active.is_some_and(|active| !active.is_packed())
            || self.closed.iter().any(|closed| !closed.is_packed())
    }

    /// Returns whether `segment` is one of the closed, active or next segments.
    #[must_use]
    pub fn names(&self, segment: SegmentId) -> bool {
        self.closed.iter().any(|closed| closed.segment == segment)
            || self.active.is_some_and(|active| active.segment == segment)
            || self.next.is_some_and(|next| next.segment == segment)
    }
}

impl Checkpoint {
    /// Encodes the checkpoint. The encoding is deterministic.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        encode_checkpoint(ENVELOPE, self, |_| {}).whole().into_owned()
    }

    /// Decodes the checkpoint at the start of `bytes`.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the checkpoint is invalid. Use the other slot, or take the partition
    /// offline.
    pub fn decode(bytes: &[u8]) -> Result<Checkpoint, FormatError> {
        let envelope = WITH_TRANSACTIONS.or_earlier(bytes);
        let version = envelope.version;
        let mut fields = envelope.unwrap(bytes)?;
        let checkpoint = decode_checkpoint(&mut fields, version)?;
        fields.end()?;
        checkpoint.check_order()?;
        Ok(checkpoint)
    }

    fn check_order(&self) -> Result<(), FormatError> {
        if self.log_start > self.committed {
            return Err(ENVELOPE.field("log start", self.log_start.0));
        }
        if self.committed > self.next_offset {
            return Err(ENVELOPE.field("committed", self.committed.0));
        }
        let epochs_rise =
            |pair: &[EpochStart]| pair[0].epoch < pair[1].epoch && pair[0].start <= pair[1].start;
        if !self.epochs.windows(2).all(epochs_rise) {
            return Err(ENVELOPE.field("epoch history order", self.epochs.len() as u64));
        }
        let segments_follow = |pair: &[ClosedSegment]| pair[0].end_offset <= pair[1].base_offset;
        let segment_is_whole = |closed: &ClosedSegment| {
            closed.base_offset <= closed.end_offset && closed.end_position.is_block_aligned()
        };
        if !self.closed.windows(2).all(segments_follow) || !self.closed.iter().all(segment_is_whole)
        {
            return Err(ENVELOPE.field("closed segment order", self.closed.len() as u64));
        }
        if let Some(active) = &self.active
            && !active.durable.position.is_block_aligned()
        {
            return Err(ENVELOPE.field("durable position", active.durable.position.0));
        }
        // Recovery closes the active segment, so the same order must hold for it.
        if let Some(active) = &self.active
            && ![self.closed_end(), active.base_offset, active.durable.offset].is_sorted()
        {
            return Err(ENVELOPE.field("active segment order", active.base_offset.0));
        }
        Ok(())
    }

    fn closed_end(&self) -> Offset {
        self.closed.last().map_or(Offset::ZERO, |closed| closed.end_offset)
    }

    /// Checks that the segments agree with the next offset. Decoding cannot, because this holds
    /// only for a clean or recovered log.
    #[doc(hidden)]
    pub fn check_end(&self) -> Result<(), FormatError> {
        let agrees = match &self.active {
            Some(active) => active.durable.offset == self.next_offset,
            None => self.closed_end() <= self.next_offset,
        };
        if agrees { Ok(()) } else { Err(ENVELOPE.field("next offset", self.next_offset.0)) }
    }
}

#[cfg(test)]
#[path = "checkpoint_tests.rs"]
pub(crate) mod tests;
