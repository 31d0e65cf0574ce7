//! Everything that the store knows of the log above it.

use std::rc::Rc;
use std::sync::Arc;

use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::producers::ProducerList;
use palisade_engine_format::transaction::Spans;
use palisade_engine_format::{Descriptor, EpochStart, LogPoint, SuspectFlags, Watermarks};
use palisade_engine_io::disk::DiskError;

use crate::log::lifecycle::NoSpace;

/// The log that a `StoredLog` belongs to.
///
/// The store calls it synchronously, so the log must not hold a mutable borrow of its own state
/// while it calls a method of the store that changes anything.
pub trait LogListener {
    /// Returns what the log's callers are waiting for. It must not call the store.
    fn demand(&self) -> Demand;

    /// Returns the end of the committed records that no open transaction holds back.
    fn stable_offset(&self) -> Offset {
        self.demand().committed
    }

    /// Returns the log's half of a checkpoint, as it will be after `promise`. The store asks while
    /// it holds the checkpoint lock.
    fn summary(&self, promise: Option<(Epoch, Descriptor)>) -> LogSummary;

    /// Handles an event.
    fn notify(self: Rc<Self>, event: StoreEvent<'_>);
}

/// What the callers of a log are waiting for. It decides when the store writes and syncs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Demand {
    /// The high watermark, which bounds the reads of clients.
    pub committed: Offset,
    /// The appends that are acknowledged once they are durable on this node.
    pub durable_waiters: usize,
    /// A caller or another replica is waiting for entries to be durable.
    pub awaits_durable: bool,
    /// Appends are acknowledged once the write buffer has shrunk.
    pub awaits_submit: bool,
    /// Entries are waiting for space, from callers or from another replica.
    pub has_waiting: bool,
    /// Some of those entries come from callers.
    pub has_waiting_callers: bool,
    /// The last epoch has a marker, but no records.
    pub is_epoch_empty: bool,
}

/// The part of a checkpoint that the store keeps for the log. It covers the durable entries.
#[derive(Clone, Debug, Default)]
pub struct LogSummary {
    pub watermarks: Watermarks,
    pub promise: Epoch,
    pub descriptor: Option<Descriptor>,
    pub loss_generation: u64,
    pub committed_generation: u64,
    pub suspect_flags: SuspectFlags,
    pub epochs: Vec<EpochStart>,
    pub producers: ProducerList,
    /// The store only keeps them. They may end before or after the log.
    pub transactions: Option<Box<Spans>>,
}

/// What the store reports to a log.
///
/// The store is in the middle of a change when it sends one of the last five, so the listener may
/// then ask it only for its settings and its lifecycle.
#[derive(Clone, Copy, Debug)]
pub enum StoreEvent<'a> {
    /// The log is durable up to this point.
    Durable(LogPoint),
    /// The store has submitted the buffered entries that were due.
    Submitted,
    /// Entries that had to wait may be accepted now.
    Unblocked,
    /// This promise is durable. The next summary must include it.
    Promised(Epoch, &'a Descriptor),
    /// The disk is full, so waiting entries must be rejected, unless they may use the reserve.
    /// `None` means that it has space again.
    DiskFull(Option<&'a NoSpace>),
    /// The disk is too full even for the entries that may use the reserve.
    ReserveFull(&'a NoSpace),
    /// The process has no file descriptors, so waiting entries must be rejected. If `is_stalled`,
    /// the buffered ones cannot be written for now either.
    OutOfFiles { error: &'a Arc<DiskError>, is_stalled: bool },
    /// A disk error has stopped the log at its durable end.
    Failed(&'a Arc<DiskError>),
    /// A read has found new damage.
    RepairDue,
    /// More entries are in the tail cache. See `StoredLog::set_replicating`.
    Cached,
    /// The log has new entries, which have not changed its segments yet.
    Grown,
    /// The segments, or the writes in flight, have changed.
    Changed,
    /// The number and the total size of the segments.
    Size { segments: usize, bytes: u64 },
    /// The number of damaged segments, and whether a file is missing or too short.
    Damage { segments: usize, has_loss: bool },
}
