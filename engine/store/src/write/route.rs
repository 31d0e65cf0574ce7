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

/// The inputs of the write route: the state of a partition and its shard.
#[derive(Clone, Copy, Debug)]
pub struct Situation {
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

impl Situation {
    /// Returns whether the shard lacks a journal that this group would use. A segment without
    /// zero-fill does not count, because it is temporary.
    #[must_use]
    pub fn wants_journal(self) -> bool {
        !self.has_journal
            && choose(Situation { has_journal: true, is_allocated: false, ..self }) == Way::Journal
    }
}

/// What to do with the write buffer at the end of a loop iteration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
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
/// A partition that is alone on its shard writes directly to its segment, because the journal would
/// add a second write. Small groups of several partitions share one journal write. A partition with
/// journaled groups keeps using the journal until it has a large group, because a segment is
/// written in order.
///
/// Markers, and groups after a marker that is not durable, never use the journal: recovery could
/// not tell where their epoch began.
#[must_use]
pub fn choose(situation: Situation) -> Way {
    let direct = || match decide(situation.gathered, situation.in_flight) {
        GroupDecision::Submit => Way::Direct,
        GroupDecision::Gather => Way::Gather,
    };
    if situation.gathered.0 == 0 {
        return Way::Gather;
    }
    if situation.must_be_direct {
        return direct();
    }
    let is_shared = situation.has_journaled || situation.is_crowded;
    let is_alone = !is_shared && situation.in_flight.0 == 0;
    if situation.is_expecting && is_alone && situation.gathered.0 < GROUP_BYTES_TARGET {
        return Way::Expect;
    }
    let is_small = situation.gathered.0 < DIRECT_BYTES_MIN;
    if is_small && (is_shared || situation.is_allocated) && situation.has_journal {
        return Way::Journal;
    }
    direct()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONE: Situation = Situation {
        gathered: GatheredBytes(200),
        in_flight: GroupsInFlight(0),
        has_journaled: false,
        must_be_direct: false,
        is_crowded: false,
        is_allocated: false,
        has_journal: true,
        is_expecting: false,
    };

    const CROWDED: Situation = Situation { is_crowded: true, ..LONE };

    #[test]
    fn lone_small_group_goes_to_its_segment() {
        assert_eq!(choose(LONE), Way::Direct);
    }

    #[test]
    fn small_group_stays_out_of_a_segment_that_is_only_allocated() {
        let allocated = Situation { is_allocated: true, ..LONE };
        assert_eq!(choose(allocated), Way::Journal);
        assert!(!Situation { has_journal: false, ..allocated }.wants_journal());
        assert_eq!(
            choose(Situation { gathered: GatheredBytes(DIRECT_BYTES_MIN), ..allocated }),
            Way::Direct
        );
    }

    #[test]
    fn lone_partition_buffers_during_its_write() {
        assert_eq!(choose(Situation { in_flight: GroupsInFlight(1), ..LONE }), Way::Gather);
    }

    #[test]
    fn small_group_lingers_for_returning_callers() {
        let expecting = Situation { is_expecting: true, ..LONE };
        assert_eq!(choose(expecting), Way::Expect);
        assert_eq!(choose(Situation { must_be_direct: true, ..expecting }), Way::Direct);
        let large = Situation { gathered: GatheredBytes(GROUP_BYTES_TARGET), ..expecting };
        assert_eq!(choose(large), Way::Direct);
        // The completion of the write in flight triggers the next decision.
        assert_eq!(choose(Situation { in_flight: GroupsInFlight(1), ..expecting }), Way::Gather);
        // Other partitions of the shard have a write to share.
        assert_eq!(choose(Situation { is_crowded: true, ..expecting }), Way::Journal);
    }

    #[test]
    fn small_groups_of_several_partitions_share_a_write() {
        assert_eq!(choose(CROWDED), Way::Journal);
        assert_eq!(choose(Situation { in_flight: GroupsInFlight(1), ..CROWDED }), Way::Journal);
    }

    #[test]
    fn partition_with_groups_in_the_journal_stays_there() {
        assert_eq!(choose(Situation { has_journaled: true, ..LONE }), Way::Journal);
    }

    #[test]
    fn large_group_goes_to_its_segment() {
        let large = Situation { gathered: GatheredBytes(DIRECT_BYTES_MIN), ..CROWDED };
        assert_eq!(choose(large), Way::Direct);
        assert_eq!(choose(Situation { has_journaled: true, ..large }), Way::Direct);
    }

    #[test]
    fn without_a_journal_every_group_goes_to_its_segment() {
        assert_eq!(choose(Situation { has_journal: false, ..CROWDED }), Way::Direct);
    }

    #[test]
    fn markers_and_drains_go_to_the_segment() {
        assert_eq!(choose(Situation { must_be_direct: true, ..CROWDED }), Way::Direct);
    }

    #[test]
    fn empty_buffer_takes_no_route() {
        assert_eq!(choose(Situation { gathered: GatheredBytes(0), ..CROWDED }), Way::Gather);
    }
}
