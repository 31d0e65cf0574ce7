//! What a caller asks of an append.

use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::transaction::Decision;
use palisade_engine_format::{Producer, WallTime};

/// How durable a batch must be before its append is acknowledged.
///
/// The level does not affect visibility: readers see only committed batches. With a single replica,
/// `Local` and `Committed` are the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// The batch has its offset, but may be only in memory.
    ///
    /// A process crash loses the batches that are still in the write buffer. A power cut also loses
    /// up to 24 MiB per partition that was written but not yet fsynced. If the owner changes before
    /// the batch is committed, it can be lost too.
    ///
    /// When the device falls behind, the acknowledgement is delayed. Keep a bounded number of
    /// appends in flight, so that this backpressure slows you down instead of ending in
    /// `AppendError::Busy`.
    Accepted,
    /// The batch is fsynced on this node and survives a power cut.
    ///
    /// Other replicas may not have it yet, so it can still be lost if another node becomes the
    /// owner.
    Local,
    /// The batch is fsynced on an ack quorum of replicas and can be read. This is the default, and
    /// corresponds to Kafka's `acks=all` with an fsync on each replica.
    ///
    /// The node checks that it is still the owner just before it acknowledges.
    #[default]
    Committed,
}

/// The options of one append.
///
/// The default waits for [`Durability::Committed`], accepts any offset and does not deduplicate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppendOptions {
    /// How durable the batch must be before the append is acknowledged.
    pub durability: Durability,
    /// Appends only if the batch's first record gets exactly this offset; otherwise the append
    /// fails with `AppendError::OffsetMismatch`. Use it for optimistic concurrency control.
    pub expected_offset: Option<Offset>,
    /// A timestamp of the caller's choice, stored with the batch and raised to the highest one of
    /// its records. `offset_at_timestamp` searches it;
    /// retention uses `Appended::append_time` instead.
    pub client_time: WallTime,
    /// The producer id, epoch and sequence number, by which the log detects a duplicate batch. They
    /// are stored with the batch.
    ///
    /// In each producer epoch, sequence numbers start at 0, and at most
    /// [`BATCHES_KEPT`](palisade_engine_format::producers::BATCHES_KEPT) batches may be
    /// unacknowledged. A restarted producer uses a higher epoch.
    pub producer: Producer,
    /// Set this when the batch has never been sent before.
    ///
    /// The log then never takes the batch for a retry, and rejects it if its sequence number is in
    /// use. A log that has forgotten idle producers also needs this on a producer's first batch,
    /// because it cannot tell a new producer from a forgotten one that retries.
    pub is_first_try: bool,
}

/// How a partition checks the sequence numbers of producers; see
/// `Partition::with_sequences`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sequences {
    /// Sequence numbers count batches, and start at 0 in each producer epoch.
    #[default]
    CountBatches,
    /// Kafka's rules: a batch has the sequence number of its first record, and numbers start at 0
    /// and wrap to 0 at 2^31. A first batch needs no `is_first_try`, so its sender must stop
    /// retrying within 15 minutes, after which the log may forget an idle producer.
    CountRecords,
}

/// All that decides whether a batch is appended, and when it is acknowledged.
#[derive(Clone, Copy, Debug)]
pub struct AppendTerms {
    pub options: AppendOptions,
    pub sequences: Sequences,
    /// The time that a restored batch had in its original log, or [`NOW`](Self::NOW).
    pub append_time_max: WallTime,
    /// The only epoch in which the batch may be appended, or [`Epoch::NONE`] for any.
    pub epoch: Epoch,
    pub transaction: Option<TransactionTerms>,
}

/// The role in a transaction that an append asks for.
#[derive(Clone, Copy, Debug)]
pub enum TransactionTerms {
    /// Records of the append's producer. See [`RecentEnds`](crate::RecentEnds) for the ticket.
    Data {
        number: u32,
        ticket: u32,
    },
    End {
        producer: u64,
        number: u32,
        decision: Decision,
    },
    List {
        below: Offset,
    },
}

impl AppendTerms {
    /// Stamps a batch with the current time.
    pub const NOW: WallTime = WallTime(u64::MAX);

    /// Returns whether the batch holds records of a transaction.
    #[inline]
    pub(crate) fn is_transactional(&self) -> bool {
        matches!(self.transaction, Some(TransactionTerms::Data { .. }))
    }
}
