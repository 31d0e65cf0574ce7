//! The options, the result and the errors of a read.

use std::time::Duration;

use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::transaction::Aborts;
use palisade_engine_format::{BatchError, Compression, StoredBatch, Watermarks};
use palisade_engine_store::{PayloadCheck, ReadBound, ReadError, StoredRead};

/// What a read does when it starts at the end that its [`Isolation`] sets, where there are no
/// records to return yet. A read that waits may also start at any record that is appended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Wait {
    /// Return at once, with no batches. This is the default.
    #[default]
    No,
    /// Wait at most this long for a batch, then return with no batches.
    UpTo(Duration),
    /// Wait for a batch without a timeout.
    Forever,
}

/// Which checksums a read from disk verifies.
///
/// Group and batch headers are always verified. Without payload verification, a flipped bit in a
/// record goes undetected, so turn it off only if your records have their own checksums.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verification {
    /// Follow the engine's configuration, which verifies payloads by default.
    #[default]
    AsConfigured,
    /// Verify headers and payloads. Payloads are verified on the thread that receives the result,
    /// not on the shard.
    Full,
    /// Verify only headers.
    HeadersOnly,
}

impl Verification {
    /// Returns whether to verify payloads. `configured` is the engine's setting.
    pub(crate) fn checks_payloads(self, configured: bool) -> bool {
        match self {
            Verification::AsConfigured => configured,
            Verification::Full => true,
            Verification::HeadersOnly => false,
        }
    }
}

/// A read request. Start from [`Read::from`] and override the fields that you need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Read {
    /// The offset of the first record to read.
    pub from: Offset,
    /// A soft limit on the bytes returned. The read stops before a batch that would exceed it, but
    /// always returns the first batch whole.
    pub bytes_max: usize,
    /// Whether to wait for records if there are none to return yet.
    pub wait: Wait,
    /// Which checksums are verified for batches that come from disk.
    pub verification: Verification,
    /// Whether the read must be linearizable.
    pub freshness: Freshness,
}

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Freshness {
    /// Read what this replica knows to be committed. Any replica can serve this. The records never
    /// change, but the owner may have newer ones. This is the default.
    #[default]
    Known,
    /// A linearizable read, which sees every record acknowledged before it began, except those that
    /// its [`Isolation`] hides.
    ///
    /// Only the owner can serve it. A replicated partition's owner first confirms its epoch with an
    /// ack quorum, like Raft's ReadIndex; under `fail-closed` it also checks its lease.
    Latest,
}

/// What a read shows of [transactions](crate::transactions); see
/// [`Partition::with_isolation`](crate::Partition::with_isolation).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Isolation {
    /// The read ends at the [stable offset](crate::Partition::stable_offset), and returns the
    /// batches of aborted transactions as gaps. This is the default, and Kafka's `read_committed`.
    #[default]
    Stable,
    /// The read also returns the records of open and aborted transactions, like Kafka's
    /// `read_uncommitted`.
    Raw,
}

impl Isolation {
    pub(crate) fn bound(self) -> ReadBound {
        match self {
            Isolation::Stable => ReadBound::Stable,
            Isolation::Raw => ReadBound::Committed,
        }
    }
}

impl Read {
    /// Returns a read of about 1 MiB from the offset `from`, which does not wait.
    #[must_use]
    pub fn from(from: Offset) -> Read {
        let verification = Verification::AsConfigured;
        let freshness = Freshness::Known;
        Read { from, bytes_max: 1 << 20, wait: Wait::No, verification, freshness }
    }
}

/// How the shard serves a [`Read`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadMode {
    pub(crate) payloads: PayloadCheck,
    /// Whether the read waits at a limit, instead of failing with `Busy`.
    pub(crate) waits_for_room: bool,
    /// The epoch in which this node must own the partition.
    pub(crate) fence: Option<Epoch>,
    pub(crate) isolation: Isolation,
}

impl ReadMode {
    /// A read whose caller verifies the payloads.
    pub(crate) const ORDINARY: ReadMode = ReadMode {
        payloads: PayloadCheck::Later,
        waits_for_room: true,
        fence: None,
        isolation: Isolation::Stable,
    };

    /// A read of the log's own workflows, which handle `Busy` themselves.
    pub(crate) const RAW: ReadMode =
        ReadMode { isolation: Isolation::Raw, waits_for_room: false, ..ReadMode::ORDINARY };
}

/// Where an epoch ends in a log; see [`Partition::epoch_end`](crate::Partition::epoch_end).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EpochEnd {
    /// The log's highest epoch that is not above the requested one.
    pub epoch: Epoch,
    /// The offset at which the next epoch starts, or the log end.
    pub end_offset: Offset,
}

/// The result of a read: committed batches in order, without gaps.
#[derive(Clone, Debug)]
pub struct ReadAnswer {
    /// Whole batches. The iterators of the first one start at the requested offset.
    ///
    /// They are zero-copy slices of the log's memory until readers pin
    /// [`ShardLimits::lent_percent_max`](palisade_engine_store::ShardLimits::lent_percent_max) of
    /// it. Beyond that, they are copies.
    pub batches: Vec<StoredBatch>,
    /// The offset for the next read.
    pub next_offset: Offset,
    /// The partition's watermarks when the read completed. If an open transaction held the read
    /// back, `committed` is where the read had to end.
    pub watermarks: Watermarks,
}

impl ReadAnswer {
    /// Makes the iterators of the batches yield exactly the records from `from` on. The answer ends
    /// before a batch whose codec this build lacks, or fails if that is the first.
    pub(crate) fn iterable_from(mut self, from: Offset) -> Result<ReadAnswer, ReadError> {
        if let Some(first) = self.batches.first_mut() {
            first.start_at(from);
        }
        if Compression::Lz4.is_available() && Compression::Zstd.is_available() {
            return Ok(self);
        }
        let lacks_codec = |batch: &StoredBatch| !batch.encoding().compression.is_available();
        let Some(index) = self.batches.iter().position(lacks_codec) else { return Ok(self) };
        let batch = &self.batches[index];
        let offsets = batch.base_offset()..batch.next_offset();
        if index == 0 {
            let compression = batch.encoding().compression;
            let source = BatchError::CompressionUnavailable { compression };
            return Err(ReadError::Undecodable { offsets, source });
        }
        self.next_offset = offsets.start;
        self.batches.truncate(index);
        Ok(self)
    }
}

/// A shard's reply to a read. The caller's thread decodes the batches, and verifies their payloads.
#[derive(Debug)]
pub(crate) struct UncheckedAnswer {
    pub(crate) read: StoredRead,
    pub(crate) watermarks: Watermarks,
    /// The transactions to hide. `None` in a log that has never had one.
    pub(crate) aborts: Option<Aborts>,
}

impl UncheckedAnswer {
    /// Decodes the batches, and verifies no payload.
    pub(crate) fn decode(self) -> ReadAnswer {
        let StoredRead { runs, next_offset, .. } = self.read;
        let mut batches = runs.decode();
        self.aborts.inspect(|aborts| aborts.hide(&mut batches));
        ReadAnswer { batches, next_offset, watermarks: self.watermarks }
    }

    /// Verifies the payloads, and keeps the batches before the first corrupt one. Returns `None` if
    /// the first batch is corrupt.
    pub(crate) fn check(self) -> Option<ReadAnswer> {
        let StoredRead { runs, next_offset, unchecked } = self.read;
        let (mut batches, damaged) = runs.decode_intact(unchecked);
        if damaged.is_some() && batches.is_empty() {
            return None;
        }
        self.aborts.inspect(|aborts| aborts.hide(&mut batches));
        let next_offset = damaged.unwrap_or(next_offset);
        Some(ReadAnswer { batches, next_offset, watermarks: self.watermarks })
    }
}
