//! Group commit: decides when the write buffer is submitted as a group, whether that write is
//! synchronous, and when deferred writes are fsynced.
//!
//! No I/O and no clock. Source: `docs/STORAGE.md#the-journal`.

use palisade_engine_io::disk::WriteMode;

/// The buffered bytes at which a group is submitted even though others are in flight.
pub const GROUP_BYTES_TARGET: usize = 64 << 10;

/// The most groups that one partition has in flight. A deeper queue gained nothing on the devices
/// measured.
pub const GROUPS_IN_FLIGHT_MAX: usize = 16;

/// What to do with the write buffer at the end of a loop iteration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupDecision {
    /// Submit the group now.
    Submit,
    /// Keep buffering until a write completes or more bytes arrive.
    Gather,
}

/// Decides whether to submit the write buffer.
///
/// With nothing in flight it is submitted at once, so a single append has no added latency.
/// Otherwise only a large group is submitted, so that small writes do not fill the device's queue.
#[must_use]
pub fn decide(gathered: GatheredBytes, in_flight: GroupsInFlight) -> GroupDecision {
    if gathered.0 == 0 || in_flight.0 >= GROUPS_IN_FLIGHT_MAX {
        return GroupDecision::Gather;
    }
    if in_flight.0 == 0 || gathered.0 >= GROUP_BYTES_TARGET {
        return GroupDecision::Submit;
    }
    GroupDecision::Gather
}

/// The bytes in the write buffer.
#[derive(Clone, Copy, Debug)]
pub struct GatheredBytes(pub usize);

/// The number of groups that are submitted but not complete.
#[derive(Clone, Copy, Debug)]
pub struct GroupsInFlight(pub usize);

/// The written bytes at which a deferred fsync starts. An fsync costs the device about as much as
/// writing a megabyte.
///
/// Source: `docs/STORAGE.md#the-journal`.
pub const UNSYNCED_BYTES_MAX: usize = 8 << 20;

/// How many times that amount may be non-durable in total: one part being fsynced, one written, and
/// one being written.
pub const UNDURABLE_SYNCS_MAX: usize = 3;

/// Caps the unsynced bytes at this fraction (1/n) of the arena, because those groups stay in memory
/// until they are durable.
pub const UNSYNCED_ARENA_SHARE: usize = 8;

/// The inputs for choosing a group's write mode.
#[derive(Clone, Copy, Debug)]
pub struct GroupToWrite {
    /// The group's size, including its header.
    pub bytes: usize,
    /// Whether anything is waiting for this group, or an earlier one, to be durable.
    pub is_awaited: bool,
}

/// Decides whether a group is written synchronously.
///
/// A large group that nothing waits for is written without a sync, and many such groups share one
/// later fsync. A small group costs the device the same either way, so it is written synchronously.
#[must_use]
pub fn write_mode(group: GroupToWrite) -> WriteMode {
    if group.is_awaited || group.bytes < GROUP_BYTES_TARGET {
        WriteMode::Durable
    } else {
        WriteMode::Written
    }
}

/// The inputs for deciding on a deferred fsync.
#[derive(Clone, Copy, Debug)]
pub struct Unsynced {
    /// The bytes that are written but not fsynced.
    pub bytes: usize,
    /// The size at which an fsync is always due.
    pub bytes_max: usize,
    /// Whether anything is waiting for those bytes to be durable.
    pub is_awaited: bool,
    /// Whether more writes are in flight. Their completion triggers the next decision.
    pub is_writing: bool,
}

/// Decides whether to fsync the written groups now, given that no fsync is in flight.
///
/// A log that has gone idle fsyncs at once, so accepted batches soon become durable and readable.
#[must_use]
pub fn is_sync_due(unsynced: Unsynced) -> bool {
    unsynced.bytes > 0
        && (unsynced.is_awaited || !unsynced.is_writing || unsynced.bytes >= unsynced.bytes_max)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decided(gathered: usize, in_flight: usize) -> GroupDecision {
        decide(GatheredBytes(gathered), GroupsInFlight(in_flight))
    }

    #[test]
    fn single_append_is_submitted_at_once() {
        assert_eq!(decided(1, 0), GroupDecision::Submit);
    }

    #[test]
    fn small_group_waits_behind_one_in_flight() {
        assert_eq!(decided(GROUP_BYTES_TARGET - 1, 1), GroupDecision::Gather);
    }

    #[test]
    fn large_group_is_submitted_while_others_are_in_flight() {
        assert_eq!(decided(GROUP_BYTES_TARGET, 1), GroupDecision::Submit);
        assert_eq!(decided(GROUP_BYTES_TARGET, GROUPS_IN_FLIGHT_MAX - 1), GroupDecision::Submit);
    }

    #[test]
    fn depth_is_bounded() {
        assert_eq!(decided(GROUP_BYTES_TARGET * 9, GROUPS_IN_FLIGHT_MAX), GroupDecision::Gather);
    }

    #[test]
    fn empty_buffer_is_never_submitted() {
        assert_eq!(decided(0, 0), GroupDecision::Gather);
    }

    #[test]
    fn only_a_large_unawaited_group_defers_its_sync() {
        let mode = |bytes, is_awaited| write_mode(GroupToWrite { bytes, is_awaited });
        assert_eq!(mode(GROUP_BYTES_TARGET, false), WriteMode::Written);
        assert_eq!(mode(GROUP_BYTES_TARGET, true), WriteMode::Durable);
        assert_eq!(mode(GROUP_BYTES_TARGET - 1, false), WriteMode::Durable);
    }

    #[test]
    fn sync_is_deferred_unless_awaited_idle_or_full() {
        let few = Unsynced { bytes: 1, bytes_max: 9, is_awaited: false, is_writing: true };
        assert!(!is_sync_due(few));
        assert!(is_sync_due(Unsynced { bytes: 9, ..few }));
        assert!(is_sync_due(Unsynced { is_awaited: true, ..few }));
        assert!(is_sync_due(Unsynced { is_writing: false, ..few }));
        assert!(!is_sync_due(Unsynced { bytes: 0, is_awaited: true, is_writing: false, ..few }));
    }
}
