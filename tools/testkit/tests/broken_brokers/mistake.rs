//! The mistakes. `docs/TESTKIT.md` gives the seeds that each takes.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    None,
    /// Acknowledges once the owner's own disk has the record.
    AcknowledgesLocalSync,
    /// Acknowledges once the record is in memory.
    AcknowledgesBeforeSync,
    /// Appends again after a timeout, without a producer id.
    RetriesWithoutProducer,
    /// Sends a record whose outcome is unknown to the next owner.
    ForwardsUnknown,
    /// Tells the client that a record is not in the log, because its append has timed out.
    RefusesAfterTimeout,
    /// Tells the client that a record is not in the log, whatever the error was.
    RefusesAfterAnyError,
    /// Keeps the records that it has refused, and appends them once it is the owner again.
    ReplaysRefused,
    /// After an unknown outcome, waits until the record's offset is committed, and acknowledges.
    WaitsForUnknownOffset,
    /// Takes the log's end from before the append as the record's offset.
    PredictsOffset,
    /// Counts the offsets itself, and goes on counting when it gets the partition back.
    KeepsOffsetCounter,
    /// Starts its producer's sequence at 0 after a restart, in the same producer epoch.
    ReusesProducerSequence,
    /// Gives the late result of a timed-out append to the next request.
    CrossesReplies,
    /// Parks requests during an election, and retries each on a timer of its own.
    RetriesOutOfOrder,
    /// Answers a read at the end of the log from its own last append.
    ReadsEndFromCache,
    /// Checks its epoch for a read, but does not ask the other replicas.
    ReadsWithoutConfirmation,
    /// Trusts one confirmation of its ownership for ten seconds.
    TrustsOldConfirmation,
    /// Serves reads as a follower.
    ReadsAtFollower,
    /// Serves reads of every partition of a stream, if it owns any of them.
    ChecksOwnershipPerStream,
    /// Serves the records whose appends are still in flight.
    ServesUncommitted,
    /// Caches the records that it has written, and keeps them when its epoch ends.
    KeepsCacheAcrossEpochs,
    /// Misses every change of ownership after the first.
    KeepsFirstEpoch,
    /// Lets reads from the same offset share one answer for 20 ms.
    SharesAnswers,
}

const LOST: &str = "is lost";
const MISPLACED: &str = "is at offset";
const DUPLICATE: &str = "is a duplicate";
const REFUSED: &str = "was refused";
const REORDERED: &str = "has overtaken";
const STALE: &str = "a stale read";

impl Mistake {
    /// Each mistake, with words of which its first violation must have one.
    pub(super) const ALL: [(Mistake, &[&str]); 22] = [
        (Mistake::AcknowledgesLocalSync, &[LOST, STALE]),
        (Mistake::RetriesWithoutProducer, &[DUPLICATE]),
        (Mistake::RefusesAfterTimeout, &[REFUSED]),
        (Mistake::RefusesAfterAnyError, &[REFUSED]),
        (Mistake::WaitsForUnknownOffset, &[LOST]),
        (Mistake::PredictsOffset, &[MISPLACED]),
        (Mistake::ReusesProducerSequence, &[LOST]),
        (Mistake::CrossesReplies, &[LOST, MISPLACED]),
        (Mistake::RetriesOutOfOrder, &[REORDERED]),
        (Mistake::ReadsEndFromCache, &[STALE]),
        (Mistake::ReadsWithoutConfirmation, &[STALE]),
        (Mistake::ChecksOwnershipPerStream, &[STALE]),
        (Mistake::ServesUncommitted, &["served by"]),
        (Mistake::KeepsFirstEpoch, &["liveness"]),
        (Mistake::AcknowledgesBeforeSync, &[LOST, STALE]),
        (Mistake::ForwardsUnknown, &[DUPLICATE, REORDERED]),
        (Mistake::KeepsOffsetCounter, &[MISPLACED]),
        (Mistake::ReplaysRefused, &[REFUSED]),
        (Mistake::TrustsOldConfirmation, &[STALE]),
        (Mistake::KeepsCacheAcrossEpochs, &["served by"]),
        (Mistake::ReadsAtFollower, &[STALE]),
        (Mistake::SharesAnswers, &[STALE]),
    ];
}
