//! Tracks the grants that one node has received, and computes the pushes that bring it up to date.
//!
//! A session starts with the full set, and later pushes carry only differences. Metadata points
//! strictly increase within a session.

use std::collections::BTreeMap;

use palisade_sidecar_metadata::wire::session::{
    GRANTS_PER_PUSH_MAX, GrantChange, GrantFrame, MetadataPoint, PartitionKey, Push, Revocation,
};

/// The grants that have been pushed in one session.
#[derive(Debug, Default)]
pub struct GrantSet {
    held: BTreeMap<PartitionKey, GrantFrame>,
    pushed: Option<MetadataPoint>,
}

impl GrantSet {
    /// Returns the metadata point of the last push.
    #[must_use]
    pub fn pushed(&self) -> Option<MetadataPoint> {
        self.pushed
    }

    /// Returns the number of grants.
    #[must_use]
    pub fn len(&self) -> usize {
        self.held.len()
    }

    /// Returns whether there are no grants.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Returns the pushes that bring the node to the point `at`, where it holds exactly `grants`.
    /// Returns none if the node is already at or past that point.
    #[must_use]
    pub fn bring_to(&mut self, at: MetadataPoint, grants: Vec<GrantFrame>) -> Vec<Push> {
        if self.pushed.is_some_and(|pushed| at <= pushed) {
            return Vec::new();
        }
        let grants: BTreeMap<_, _> =
            grants.into_iter().map(|grant| (grant.partition, grant)).collect();
        let pushes = match self.pushed {
            None => full(at, &grants),
            Some(_) => delta(at, &self.held, &grants),
        };
        self.held = grants;
        self.pushed = Some(at);
        pushes
    }

    /// Returns the push that advances the node to the point `at` with its grants unchanged.
    #[must_use]
    pub fn advance(&mut self, at: MetadataPoint) -> Option<Push> {
        let pushed = self.pushed?;
        if at <= pushed {
            return None;
        }
        self.pushed = Some(at);
        let change = GrantChange::Delta { granted: Vec::new(), revoked: Vec::new() };
        Some(Push { at, change, more: false })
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

fn full(at: MetadataPoint, grants: &BTreeMap<PartitionKey, GrantFrame>) -> Vec<Push> {
    let all: Vec<GrantFrame> = grants.values().cloned().collect();
    if all.is_empty() {
        return vec![Push { at, change: GrantChange::Full(all), more: false }];
    }
    numbered(at, chunk_grants(all).into_iter().map(GrantChange::Full).collect())
}

fn delta(
    at: MetadataPoint,
    before: &BTreeMap<PartitionKey, GrantFrame>,
    after: &BTreeMap<PartitionKey, GrantFrame>,
) -> Vec<Push> {
    let granted: Vec<GrantFrame> = after
        .values()
        .filter(|grant| before.get(&grant.partition) != Some(*grant))
        .cloned()
        .collect();
    let revoked: Vec<Revocation> = before
        .values()
        .filter(|grant| !after.contains_key(&grant.partition))
        .map(|grant| Revocation { partition: grant.partition, epoch: grant.epoch })
        .collect();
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
    use palisade_sidecar_metadata::wire::session::{Policy, Replica, Retention};

    use super::*;

    fn at(index: u64) -> MetadataPoint {
        MetadataPoint { lineage: 0, index }
    }

    fn grant(index: u32, epoch: u64) -> GrantFrame {
        GrantFrame {
            partition: PartitionKey { stream: 1, index },
            stream_name: "s".to_owned(),
            epoch,
            replicas: vec![Replica { node: 1, storage_id: 9 }],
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

    #[test]
    fn a_session_starts_with_the_full_set_even_if_it_is_empty() {
        let mut set = GrantSet::default();

        let pushes = set.bring_to(at(5), vec![]);

        assert_eq!(pushes.len(), 1);
        assert_eq!(pushes[0].change, GrantChange::Full(vec![]));
        assert!(!pushes[0].more);
    }

    #[test]
    fn later_pushes_carry_only_what_changed() {
        let mut set = GrantSet::default();
        let _ = set.bring_to(at(5), vec![grant(0, 1), grant(1, 1), grant(2, 1)]);

        let pushes = set.bring_to(at(6), vec![grant(0, 1), grant(1, 2), grant(3, 1)]);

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
    }

    #[test]
    fn an_older_state_is_never_pushed() {
        let mut set = GrantSet::default();
        let _ = set.bring_to(at(5), vec![grant(0, 1)]);

        assert!(set.bring_to(at(5), vec![]).is_empty());
        assert!(set.bring_to(at(4), vec![]).is_empty());
        assert!(set.advance(at(5)).is_none());
        assert_eq!(set.advance(at(6)).unwrap().at, at(6));
        assert_eq!(set.len(), 1);
    }

    #[test]
    fn a_large_set_comes_in_parts_of_one_state() {
        let mut set = GrantSet::default();
        let many = u32::try_from(GRANTS_PER_PUSH_MAX).unwrap() + 1;

        let pushes = set.bring_to(at(5), (0..many).map(|index| grant(index, 1)).collect());

        assert_eq!(pushes.len(), 2);
        assert!(pushes[0].more && !pushes[1].more);
        assert!(pushes.iter().all(|push| push.at == at(5)));
    }
}
