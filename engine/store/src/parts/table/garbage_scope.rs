//! Remembers which packed segments have lost records, so that a collection reads only their packs.

use std::collections::BTreeMap;

use palisade_engine_format::WallTime;
use palisade_engine_format::id::SegmentId;

/// The last time of a segment that is still growing.
pub(crate) const OPEN_TIME: WallTime = WallTime(u64::MAX);

/// Where packs may have gained garbage since a collection last visited them.
#[derive(Debug)]
pub(crate) enum GarbageScope {
    /// In these segments, each with the append time of its last batch.
    In(BTreeMap<SegmentId, WallTime>),
    Anywhere,
}

impl Default for GarbageScope {
    fn default() -> GarbageScope {
        GarbageScope::In(BTreeMap::new())
    }
}

impl GarbageScope {
    pub(crate) fn add(&mut self, segment: SegmentId, last_time: WallTime) {
        if let GarbageScope::In(segments) = self {
            let latest = segments.entry(segment).or_default();
            *latest = last_time.max(*latest);
        }
    }

    /// The segments, from the latest to the earliest. `None` stands for all.
    pub(crate) fn into_latest_first(self) -> Option<Vec<(SegmentId, WallTime)>> {
        let GarbageScope::In(segments) = self else { return None };
        let mut segments = Vec::from_iter(segments);
        segments.sort_by_key(|(_, last_time)| std::cmp::Reverse(*last_time));
        Some(segments)
    }
}
