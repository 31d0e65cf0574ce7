//! Sends the grants or promises of many partitions as ranges of indexes.
//!
//! A stream's partitions go round its nodes, so every nth one has the same owner, term and
//! replicas. Such partitions share one frame, which takes about 200 bytes.

use palisade_engine::id::PartitionId;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::WireError;
use super::session::{
    GRANTS_PER_PUSH_MAX, GrantChange, GrantFrame, MetadataPoint, Push, Revocation,
};

/// How many of the latest ranges a frame is compared with.
const RECENT_RANGES: usize = 64;

/// The most memory that the decoded frames may take.
const EXPANDED_BYTES_MAX: usize = 32 << 20;

/// A list of frames. It decodes in the order of their partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantRanges(Vec<GrantRange>);

/// A [`Push`] as it is sent.
#[derive(Serialize, Deserialize)]
struct PushedRanges {
    at: MetadataPoint,
    granted: GrantRanges,
    /// `None` in a full set.
    revoked: Option<Vec<Revocation>>,
    more: bool,
}

impl Serialize for Push {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (granted, revoked) = match &self.change {
            GrantChange::Full(granted) => (granted, None),
            GrantChange::Delta { granted, revoked } => (granted, Some(revoked.clone())),
        };
        let granted = GrantRanges::of(granted);
        PushedRanges { at: self.at, granted, revoked, more: self.more }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Push {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Push, D::Error> {
        let PushedRanges { at, granted, revoked, more } = PushedRanges::deserialize(deserializer)?;
        let granted = granted.expand().map_err(D::Error::custom)?;
        let change = match revoked {
            None => GrantChange::Full(granted),
            Some(revoked) => GrantChange::Delta { granted, revoked },
        };
        Ok(Push { at, change, more })
    }
}

/// A frame, and its copies for later partitions of the same stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct GrantRange {
    first: GrantFrame,
    /// The difference between the indexes of two partitions.
    step: u32,
    copies: u32,
}

impl GrantRange {
    /// Adds `frame` if it continues the range, and returns whether it does.
    fn extend(&mut self, frame: &GrantFrame) -> bool {
        let index = frame.partition.index;
        let Some(distance @ 1..) = index.0.checked_sub(self.first.partition.index.0) else {
            return false;
        };
        let step = if self.copies == 0 { distance } else { self.step };
        if step.checked_mul(self.copies + 1) != Some(distance) {
            return false;
        }
        let first_index = std::mem::replace(&mut self.first.partition.index, index);
        let is_copy = *frame == self.first;
        self.first.partition.index = first_index;
        if is_copy {
            (self.step, self.copies) = (step, self.copies + 1);
        }
        is_copy
    }

    fn expanded_bytes(&self) -> usize {
        let GrantFrame { stream_name, replicas, seal_sets, successors, joining, .. } = &self.first;
        let sealed = seal_sets.iter().map(|set| size_of_val(set) + size_of_val(&*set.replicas));
        let lists = size_of_val(&**replicas) + size_of_val(&**successors) + size_of_val(&**joining);
        let bytes = size_of::<GrantFrame>() + stream_name.len() + lists + sealed.sum::<usize>();
        bytes.saturating_mul(self.copies as usize + 1)
    }
}

impl GrantRanges {
    /// Joins the frames. It finds the most ranges if they are in the order of their partitions.
    #[must_use]
    pub fn of(frames: &[GrantFrame]) -> GrantRanges {
        let mut ranges: Vec<GrantRange> = Vec::new();
        for frame in frames {
            let mut recent = ranges.iter_mut().rev().take(RECENT_RANGES);
            if !recent.any(|range| range.extend(frame)) {
                ranges.push(GrantRange { first: frame.clone(), step: 0, copies: 0 });
            }
        }
        GrantRanges(ranges)
    }

    /// Returns the frames.
    ///
    /// # Errors
    ///
    /// [`WireError`]: they would not fit in one push, or an index would overflow.
    pub fn expand(self) -> Result<Vec<GrantFrame>, WireError> {
        let count: usize = self.0.iter().map(|range| range.copies as usize + 1).sum();
        let bytes = self.0.iter().map(GrantRange::expanded_bytes).fold(0, usize::saturating_add);
        if count > GRANTS_PER_PUSH_MAX || bytes > EXPANDED_BYTES_MAX {
            return Err(WireError::Unexpected { expected: "no more grants than fit in one push" });
        }
        let mut frames = Vec::with_capacity(count);
        for GrantRange { first, step, copies } in self.0 {
            let mut index = first.partition.index.0;
            for _ in 0..copies {
                let next = index.checked_add(step).filter(|next| *next > index);
                index = next.ok_or(WireError::Unexpected { expected: "rising indexes" })?;
                let partition = PartitionId::new(first.partition.stream.0, index);
                frames.push(GrantFrame { partition, ..first.clone() });
            }
            frames.push(first);
        }
        frames.sort_by_cached_key(|frame| frame.partition);
        Ok(frames)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::state::Policy;
    use crate::wire::session::Retention;

    fn frame(stream: u128, index: u32, epoch: u64) -> GrantFrame {
        GrantFrame {
            partition: PartitionId::new(stream, index),
            stream_name: "orders".to_owned(),
            epoch,
            replicas: Vec::new(),
            ack_quorum: 1,
            policy: Policy::ServeSettled,
            loss_generation: 0,
            seal_sets: Vec::new(),
            successors: Vec::new(),
            retention: Retention::default(),
            start: None,
            joining: Vec::new(),
        }
    }

    #[test]
    fn partitions_that_go_round_three_owners_are_three_ranges() {
        let frames = (0..3_000).map(|index| frame(1, index, u64::from(index % 3)));

        assert_eq!(GrantRanges::of(&Vec::from_iter(frames)).0.len(), 3);
    }

    #[test]
    fn range_that_is_too_long_or_does_not_rise_is_refused() {
        for (step, copies) in [(1, u32::MAX), (1, 8_192), (0, 1), (u32::MAX, 1)] {
            let ranges = GrantRanges(vec![GrantRange { first: frame(1, 1, 1), step, copies }]);

            assert!(ranges.expand().is_err(), "{step}, {copies}");
        }
        let first = GrantFrame { stream_name: "x".repeat(1 << 20), ..frame(1, 1, 1) };
        assert!(GrantRanges(vec![GrantRange { first, step: 1, copies: 100 }]).expand().is_err());
    }

    proptest! {
        #[test]
        fn any_frames_come_back(
            keys in prop::collection::btree_map((0u128..2, 0u32..60), 0u64..3, 0..100),
            rotation in 0usize..100,
        ) {
            let frames: Vec<_> =
                keys.into_iter().map(|((stream, index), epoch)| frame(stream, index, epoch)).collect();
            let mut sent = frames.clone();
            sent.rotate_left(rotation.min(frames.len()));

            prop_assert_eq!(GrantRanges::of(&sent).expand().unwrap(), frames);
        }
    }
}
