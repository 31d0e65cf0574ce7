//! The write route: decides whether a partition's buffered appends are written to its own segment,
//! or to the shard's journal together with other partitions' small groups.
//!
//! No I/O and no clock. Source: `docs/STORAGE.md#the-journal`.

use super::group_commit::{
    GROUP_BYTES_TARGET, GatheredBytes, GroupDecision, GroupsInFlight, decide,
};

/// The size from which a group goes directly to its segment. Its write then costs the device little
/// more than its bytes, which the journal would write twice.
pub const DIRECT_BYTES_MIN: usize = 32 << 10;

/// A packed partition's group takes no more batches beyond this size.
pub(crate) const PACKED_GROUP_BYTES_MAX: usize = DIRECT_BYTES_MIN;

/// The inputs of the write route: the state of a partition and its shard.
#[derive(Clone, Copy, Debug)]
pub struct RouteInputs {
    /// The size of the partition's write buffer.
    pub gathered: GatheredBytes,
    /// The partition's groups in flight to its segments.
    pub in_flight: GroupsInFlight,
    /// Whether the partition has journal-only groups.
    pub has_journaled: bool,
    /// Whether the newest epoch's marker is not durable yet, or a change is draining the log.
    pub must_be_direct: bool,
    /// Whether other partitions of the shard have writes pending or in flight.
    pub is_crowded: bool,
    /// Whether the active segment is allocated but not zero-filled. A small write there takes twice
    /// as long as one to the journal.
    pub is_allocated: bool,
    /// Whether the shard has a usable journal with space for the group.
    pub has_journal: bool,
    /// Whether to linger, because callers that were just acknowledged are likely to append again.
    pub is_expecting: bool,
}

impl RouteInputs {
    /// Returns whether the shard lacks a journal that this group would use. A segment without
    /// zero-fill does not count, because it is temporary.
    #[must_use]
    pub fn wants_journal(self) -> bool {
        !self.has_journal
            && choose(RouteInputs { has_journal: true, is_allocated: false, ..self })
                == Route::Journal
    }
}

/// What to do with the write buffer at the end of a loop iteration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Write the group to the partition's segment now.
    Direct,
    /// Put the group into the journal's next frame.
    Journal,
    /// Keep buffering.
    Gather,
    /// Linger for one loop iteration, which callers on other threads need to append again. Writing
    /// now would make a small group that they all wait behind.
    Expect,
}

/// Chooses the route for a partition's write buffer.
///
/// A partition that is alone on its shard writes directly to a pre-written segment, because the
/// journal would add a second write. Small groups of several partitions share one journal write. A
/// partition with journaled groups keeps using the journal until it has a large group, because a
/// segment is written in order.
///
/// Markers, and groups after a marker that is not durable, never use the journal: recovery could
/// not tell where their epoch began.
#[must_use]
pub fn choose(situation: RouteInputs) -> Route {
    let direct = || match decide(situation.gathered, situation.in_flight) {
        GroupDecision::Submit => Route::Direct,
        GroupDecision::Gather => Route::Gather,
    };
    if situation.gathered.0 == 0 {
        return Route::Gather;
    }
    if situation.must_be_direct {
        return direct();
    }
    let is_shared = situation.has_journaled || situation.is_crowded;
    let is_alone = !is_shared && situation.in_flight.0 == 0;
    if situation.is_expecting && is_alone && situation.gathered.0 < GROUP_BYTES_TARGET {
        return Route::Expect;
    }
    let is_small = situation.gathered.0 < DIRECT_BYTES_MIN;
    if is_small && (is_shared || situation.is_allocated) && situation.has_journal {
        return Route::Journal;
    }
    direct()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONE: RouteInputs = RouteInputs {
        gathered: GatheredBytes(200),
        in_flight: GroupsInFlight(0),
        has_journaled: false,
        must_be_direct: false,
        is_crowded: false,
        is_allocated: false,
        has_journal: true,
        is_expecting: false,
    };

    const CROWDED: RouteInputs = RouteInputs { is_crowded: true, ..LONE };

    #[test]
    fn lone_small_group_goes_to_its_segment() {
        assert_eq!(choose(LONE), Route::Direct);
    }

    #[test]
    fn small_group_stays_out_of_a_segment_that_is_only_allocated() {
        let allocated = RouteInputs { is_allocated: true, ..LONE };
        assert_eq!(choose(allocated), Route::Journal);
        assert!(!RouteInputs { has_journal: false, ..allocated }.wants_journal());
        assert_eq!(
            choose(RouteInputs { gathered: GatheredBytes(DIRECT_BYTES_MIN), ..allocated }),
            Route::Direct
        );
    }

    #[test]
    fn lone_partition_buffers_during_its_write() {
        assert_eq!(choose(RouteInputs { in_flight: GroupsInFlight(1), ..LONE }), Route::Gather);
    }

    #[test]
    fn small_group_lingers_for_returning_callers() {
        let expecting = RouteInputs { is_expecting: true, ..LONE };
        assert_eq!(choose(expecting), Route::Expect);
        assert_eq!(choose(RouteInputs { must_be_direct: true, ..expecting }), Route::Direct);
        let large = RouteInputs { gathered: GatheredBytes(GROUP_BYTES_TARGET), ..expecting };
        assert_eq!(choose(large), Route::Direct);
        // The completion of the write in flight triggers the next decision.
        assert_eq!(
            choose(RouteInputs { in_flight: GroupsInFlight(1), ..expecting }),
            Route::Gather
        );
        // Other partitions of the shard have a write to share.
        assert_eq!(choose(RouteInputs { is_crowded: true, ..expecting }), Route::Journal);
    }

    #[test]
    fn small_groups_of_several_partitions_share_a_write() {
        assert_eq!(choose(CROWDED), Route::Journal);
        assert_eq!(choose(RouteInputs { in_flight: GroupsInFlight(1), ..CROWDED }), Route::Journal);
    }

    #[test]
    fn partition_with_groups_in_the_journal_stays_there() {
        assert_eq!(choose(RouteInputs { has_journaled: true, ..LONE }), Route::Journal);
    }

    #[test]
    fn large_group_goes_to_its_segment() {
        let large = RouteInputs { gathered: GatheredBytes(DIRECT_BYTES_MIN), ..CROWDED };
        assert_eq!(choose(large), Route::Direct);
        assert_eq!(choose(RouteInputs { has_journaled: true, ..large }), Route::Direct);
    }

    #[test]
    fn without_a_journal_every_group_goes_to_its_segment() {
        assert_eq!(choose(RouteInputs { has_journal: false, ..CROWDED }), Route::Direct);
    }

    #[test]
    fn markers_and_drains_go_to_the_segment() {
        assert_eq!(choose(RouteInputs { must_be_direct: true, ..CROWDED }), Route::Direct);
    }

    #[test]
    fn empty_buffer_takes_no_route() {
        assert_eq!(choose(RouteInputs { gathered: GatheredBytes(0), ..CROWDED }), Route::Gather);
    }
}
