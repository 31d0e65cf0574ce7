//! Tracks the grants that one node has received, and computes the pushes that bring it up to date.
//!
//! A session starts with the full set, and later pushes carry only differences. Metadata points
//! strictly increase within a session.

use palisade_engine::id::PartitionId;
use std::collections::BTreeMap;

use palisade_sidecar_metadata::wire::session::{
    GRANTS_PER_PUSH_MAX, GrantChange, GrantFrame, MetadataPoint, Push, Revocation,
};

/// The grants that have been pushed in one session.
#[derive(Debug, Default)]
pub struct GrantSet {
    held: BTreeMap<PartitionId, GrantFrame>,
    pushed: Option<MetadataPoint>,
}

impl GrantSet {
    /// Returns the metadata point of the last push.
    #[must_use]
    pub fn pushed(&self) -> Option<MetadataPoint> {
        self.pushed
    }

    /// Returns the grants in the order of their partitions.
    pub fn held(&self) -> impl Iterator<Item = &GrantFrame> {
        self.held.values()
    }

    /// Returns the pushes that bring the node to the point `at`. Each of `changes` is a partition's
    /// grant at that point, or `None` if the node has none. All other grants stay.
    ///
    /// # Panics
    ///
    /// If the node is already at or past that point.
    #[must_use]
    pub fn change(
        &mut self,
        at: MetadataPoint,
        changes: impl IntoIterator<Item = (PartitionId, Option<GrantFrame>)>,
    ) -> Vec<Push> {
        let before = self.pushed.replace(at);
        assert!(before < Some(at));
        let mut granted = Vec::new();
        let mut revoked = Vec::new();
        for (partition, grant) in changes {
            match grant {
                Some(grant) if self.held.get(&partition) == Some(&grant) => {}
                Some(grant) => {
                    self.held.insert(partition, grant.clone());
                    granted.push(grant);
                }
                None => {
                    let epoch = self.held.remove(&partition).map(|grant| grant.epoch);
                    revoked.extend(epoch.map(|epoch| Revocation { partition, epoch }));
                }
            }
        }
        if before.is_some() { delta(at, granted, &revoked) } else { full(at, granted) }
    }
}

/// The estimated size of the grants in one message. The estimate is generous, and a message may
/// have 8 MiB.
const GRANT_BYTES_MAX: usize = 4 << 20;
/// The estimated size of a grant without its name and replica sets, and of each member of a set.
const GRANT_BYTES: usize = 128;
const MEMBER_BYTES: usize = 32;

/// Splits grants into chunks that fit into one message each.
pub(crate) fn chunk_grants(grants: Vec<GrantFrame>) -> Vec<Vec<GrantFrame>> {
    let bytes_of = |grant: &GrantFrame| {
        let sealed: usize = grant.seal_sets.iter().map(|set| set.replicas.len()).sum();
        let members = grant.replicas.len() + grant.successors.len() + grant.joining.len() + sealed;
        GRANT_BYTES + grant.stream_name.len() + MEMBER_BYTES * members
    };
    split_chunks(grants, GRANTS_PER_PUSH_MAX, GRANT_BYTES_MAX, bytes_of)
}

/// Splits a list into chunks of at most `count_max` items and `bytes_max` bytes. A single item may
/// exceed `bytes_max`.
pub(crate) fn split_chunks<T>(
    items: Vec<T>,
    count_max: usize,
    bytes_max: usize,
    bytes_of: impl Fn(&T) -> usize,
) -> Vec<Vec<T>> {
    let mut parts = Vec::new();
    let mut part = Vec::new();
    let mut bytes = 0;
    for item in items {
        let own = bytes_of(&item);
        if part.len() == count_max || bytes + own > bytes_max {
            parts.push(std::mem::take(&mut part));
            bytes = 0;
        }
        bytes += own;
        part.push(item);
    }
    parts.push(part);
    parts.retain(|part| !part.is_empty());
    parts
}

fn full(at: MetadataPoint, all: Vec<GrantFrame>) -> Vec<Push> {
    if all.is_empty() {
        return vec![Push { at, change: GrantChange::Full(all), more: false }];
    }
    numbered(at, chunk_grants(all).into_iter().map(GrantChange::Full).collect())
}

fn delta(at: MetadataPoint, granted: Vec<GrantFrame>, revoked: &[Revocation]) -> Vec<Push> {
    let mut parts = Vec::new();
    for part in revoked.chunks(GRANTS_PER_PUSH_MAX) {
        parts.push(GrantChange::Delta { granted: Vec::new(), revoked: part.to_vec() });
    }
    for part in chunk_grants(granted) {
        parts.push(GrantChange::Delta { granted: part, revoked: Vec::new() });
    }
    if parts.is_empty() {
        parts.push(GrantChange::Delta { granted: Vec::new(), revoked: Vec::new() });
    }
    numbered(at, parts)
}

fn numbered(at: MetadataPoint, parts: Vec<GrantChange>) -> Vec<Push> {
    let last = parts.len() - 1;
    let pushes = parts.into_iter().enumerate();
    pushes.map(|(part, change)| Push { at, change, more: part < last }).collect()
}

#[cfg(test)]
mod tests {
    use palisade_engine::id::NodeId;
    use palisade_sidecar_metadata::state::Policy;
    use palisade_sidecar_metadata::wire::session::{Replica, Retention};

    use super::*;

    fn at(index: u64) -> MetadataPoint {
        MetadataPoint { lineage: 0, index }
    }

    fn grant(index: u32, epoch: u64) -> GrantFrame {
        GrantFrame {
            partition: PartitionId::new(1, index),
            stream_name: "s".to_owned(),
            epoch,
            replicas: vec![Replica { node: NodeId::of(1), storage_id: 9 }],
            ack_quorum: 1,
            policy: Policy::ServeSettled,
            loss_generation: 0,
            seal_sets: vec![],
            successors: vec![],
            retention: Retention::default(),
            start: None,
            joining: vec![],
        }
    }

    fn granted(index: u32, epoch: u64) -> (PartitionId, Option<GrantFrame>) {
        (PartitionId::new(1, index), Some(grant(index, epoch)))
    }

    #[test]
    fn a_session_starts_with_the_full_set_even_if_it_is_empty() {
        let mut set = GrantSet::default();

        let pushes = set.change(at(5), []);

        assert_eq!(pushes.len(), 1);
        assert_eq!(pushes[0].change, GrantChange::Full(vec![]));
        assert!(!pushes[0].more);
    }

    #[test]
    fn later_pushes_carry_only_what_changed() {
        let mut set = GrantSet::default();
        let _ = set.change(at(5), [0, 1, 2, 4].map(|index| granted(index, 1)));
        let lost = (grant(2, 1).partition, None);

        let pushes = set.change(at(6), [granted(0, 1), granted(1, 2), lost, granted(3, 1)]);

        let revoked = Revocation { partition: grant(2, 1).partition, epoch: 1 };
        assert_eq!(pushes.len(), 2);
        assert_eq!(
            pushes[0].change,
            GrantChange::Delta { granted: vec![], revoked: vec![revoked] }
        );
        assert_eq!(
            pushes[1].change,
            GrantChange::Delta { granted: vec![grant(1, 2), grant(3, 1)], revoked: vec![] }
        );
        assert!(pushes[0].more && !pushes[1].more);
        assert!(set.held().eq(&[grant(0, 1), grant(1, 2), grant(3, 1), grant(4, 1)]));
    }

    #[test]
    #[should_panic(expected = "before < Some(at)")]
    fn an_older_state_is_never_pushed() {
        let mut set = GrantSet::default();
        let _ = set.change(at(5), [granted(0, 1)]);

        let _ = set.change(at(5), []);
    }

    #[test]
    fn a_large_set_comes_in_parts_of_one_state() {
        let mut set = GrantSet::default();
        let many = u32::try_from(GRANTS_PER_PUSH_MAX).unwrap() + 1;

        let pushes = set.change(at(5), (0..many).map(|index| granted(index, 1)));

        assert_eq!(pushes.len(), 2);
        assert!(pushes[0].more && !pushes[1].more);
        assert!(pushes.iter().all(|push| push.at == at(5)));
    }
}
