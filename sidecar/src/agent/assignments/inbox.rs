//! Orders the leader's pushes and computes what each one changes. It does no I/O.
//!
//! The pushes of one session describe one set of grants. A push takes effect only if its metadata
//! point is not older than the last one applied, whichever voter sent it. Older pushes are dropped
//! and counted (I8).

use palisade_engine::id::PartitionId;
use std::collections::{BTreeMap, BTreeSet};

use palisade_sidecar_metadata::state::CompactionConfig;
use palisade_sidecar_metadata::wire::session::{
    GrantChange, GrantFrame, MetadataPoint, Push, Revocation,
};

/// The node's grants, both as announced in this session and as passed on to the engine.
#[derive(Debug, Default)]
pub(crate) struct PushInbox {
    applied: MetadataPoint,
    dropped: u64,
    /// The grants announced in this session. Complete after a push without `more`.
    announced: Announced,
    /// The grants that have been passed on to the engine.
    held: BTreeMap<PartitionId, GrantFrame>,
    /// The grants that the last effect replaced.
    previous: BTreeMap<PartitionId, GrantFrame>,
    /// Grants that failed or have an unknown result. They are offered again even if they are in
    /// `held`.
    to_retry: BTreeSet<PartitionId>,
    /// The newest settings of the compacted streams that this node has had grants of.
    compactions: BTreeMap<u128, (MetadataPoint, CompactionConfig)>,
}

#[derive(Debug, Default)]
struct Announced {
    grants: BTreeMap<PartitionId, GrantFrame>,
    changed: Changed,
    is_started: bool,
    is_within_full: bool,
}

/// The partitions whose announced grant may differ from the held one. A node holds thousands of
/// grants, and most pushes change only a few.
#[derive(Debug, Default)]
enum Changed {
    /// Any partition, because the session is new or has sent a full set.
    #[default]
    All,
    /// Only these partitions.
    Some(BTreeSet<PartitionId>),
}

/// The changes of one push. Apply the revocations first, then the grants.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Effect {
    pub(crate) at: MetadataPoint,
    pub(crate) revoked: Vec<Revocation>,
    pub(crate) granted: Vec<GrantFrame>,
}

/// A delta arrived before a complete full set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OutOfSequence;

impl PushInbox {
    /// Starts a new session, whose first push must be a full set.
    pub(crate) fn begin_session(&mut self) {
        self.announced = Announced::default();
    }

    /// Receives one push and returns its effect. Returns `None` if more parts follow, or if the
    /// push is stale and was dropped.
    pub(crate) fn take(&mut self, push: Push) -> Result<Option<Effect>, OutOfSequence> {
        self.announced.take(push.change, push.more)?;
        if push.more {
            return Ok(None);
        }
        if push.at < self.applied {
            self.dropped += 1;
            return Ok(None);
        }
        Ok(Some(self.effect_of(push.at)))
    }

    /// Counts a push from an ended session as dropped. The parts of one push count once.
    pub(crate) fn drop_stale(&mut self, push: &Push) {
        self.dropped += u64::from(!push.more);
    }

    /// Returns the point of the last effect.
    #[cfg(test)]
    pub(crate) fn applied(&self) -> MetadataPoint {
        self.applied
    }

    /// Returns the number of pushes dropped since the process started.
    pub(crate) fn dropped(&self) -> u64 {
        self.dropped
    }

    /// Returns the grants that have been passed on to the engine.
    pub(crate) fn held(&self) -> impl Iterator<Item = &GrantFrame> {
        self.held.values()
    }

    /// Returns the number of replicas in a partition's held grant.
    pub(crate) fn replica_count(&self, partition: PartitionId) -> Option<usize> {
        self.held.get(&partition).map(|grant| grant.replicas.len())
    }

    /// Returns the epoch in which a partition is granted.
    pub(crate) fn epoch_of(&self, partition: PartitionId) -> Option<u64> {
        self.held.get(&partition).map(|grant| grant.epoch)
    }

    /// Records that a grant was not applied, so the next push offers it again. The previous grant
    /// is still held, and may have to be revoked.
    pub(crate) fn mark_unapplied(&mut self, partition: PartitionId) {
        match self.previous.remove(&partition) {
            Some(previous) => drop(self.held.insert(partition, previous)),
            None => drop(self.held.remove(&partition)),
        }
        self.mark_unknown(partition);
    }

    /// Records that a grant may or may not have been applied. The next push offers it again or
    /// revokes it.
    pub(crate) fn mark_unknown(&mut self, partition: PartitionId) {
        self.to_retry.insert(partition);
        self.announced.changed.add([partition]);
    }

    /// Takes a stream's compaction settings. If they are new, the next push offers its grants
    /// again.
    pub(crate) fn set_compaction(
        &mut self,
        at: MetadataPoint,
        stream: u128,
        config: CompactionConfig,
    ) {
        let is_stale = self.compactions.get(&stream).is_some_and(|(known, _)| *known > at);
        if is_stale
            || self.compactions.insert(stream, (at, config)).is_some_and(|it| it.1 == config)
        {
            return;
        }
        let held = self.held.range(PartitionId::new(stream, 0)..).map(|(key, _)| *key);
        for partition in Vec::from_iter(held.take_while(|key| key.stream.0 == stream)) {
            self.mark_unknown(partition);
        }
    }

    pub(crate) fn compaction(&self, stream: u128) -> Option<CompactionConfig> {
        self.compactions.get(&stream).map(|(_, config)| *config)
    }

    pub(crate) fn forget_compaction(&mut self, stream: u128) {
        self.compactions.remove(&stream);
    }

    fn effect_of(&mut self, at: MetadataPoint) -> Effect {
        let announced = &mut self.announced;
        let held = &mut self.held;
        let nothing = Changed::Some(BTreeSet::new());
        let changed = match std::mem::replace(&mut announced.changed, nothing) {
            Changed::All => held.keys().chain(announced.grants.keys()).copied().collect(),
            Changed::Some(changed) => changed,
        };
        let mut effect = Effect { at, revoked: Vec::new(), granted: Vec::new() };
        self.previous.clear();
        for partition in changed {
            let must_retry = self.to_retry.remove(&partition);
            match (held.get(&partition), announced.grants.get(&partition)) {
                (Some(previous), None) => {
                    effect.revoked.push(Revocation { partition, epoch: previous.epoch });
                    held.remove(&partition);
                }
                (previous, Some(grant)) if must_retry || previous != Some(grant) => {
                    effect.granted.push(grant.clone());
                    if let Some(previous) = held.insert(partition, grant.clone()) {
                        self.previous.insert(partition, previous);
                    }
                }
                _ => {}
            }
        }
        self.applied = at;
        effect
    }
}

impl Changed {
    fn add(&mut self, partitions: impl IntoIterator<Item = PartitionId>) {
        if let Changed::Some(changed) = self {
            changed.extend(partitions);
        }
    }
}

impl Announced {
    fn take(&mut self, change: GrantChange, more: bool) -> Result<(), OutOfSequence> {
        match change {
            GrantChange::Full(grants) => {
                if self.is_started && !self.is_within_full {
                    self.grants.clear();
                }
                self.changed = Changed::All;
                self.is_started = true;
                self.is_within_full = more;
                self.grants.extend(grants.into_iter().map(|grant| (grant.partition, grant)));
            }
            GrantChange::Delta { granted, revoked } => {
                if !self.is_started || self.is_within_full {
                    return Err(OutOfSequence);
                }
                self.changed.add(revoked.iter().map(|revocation| revocation.partition));
                self.changed.add(granted.iter().map(|grant| grant.partition));
                for revocation in revoked {
                    self.grants.remove(&revocation.partition);
                }
                self.grants.extend(granted.into_iter().map(|grant| (grant.partition, grant)));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine::id::NodeId;
    use palisade_sidecar_metadata::state::Policy;
    use palisade_sidecar_metadata::wire::session::{Replica, Retention};

    use super::*;

    fn at(index: u64) -> MetadataPoint {
        MetadataPoint { lineage: 1, index }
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

    fn full(index: u64, grants: Vec<GrantFrame>) -> Push {
        Push { at: at(index), change: GrantChange::Full(grants), more: false }
    }

    fn delta(index: u64, granted: Vec<GrantFrame>, revoked: Vec<Revocation>) -> Push {
        Push { at: at(index), change: GrantChange::Delta { granted, revoked }, more: false }
    }

    fn revocation(index: u32, epoch: u64) -> Revocation {
        Revocation { partition: PartitionId::new(1, index), epoch }
    }

    #[test]
    fn a_full_set_revokes_what_it_does_not_name() {
        let mut inbox = PushInbox::default();
        inbox.take(full(5, vec![grant(0, 1), grant(1, 1)])).unwrap();
        inbox.begin_session();

        let effect = inbox.take(full(6, vec![grant(1, 1), grant(2, 1)])).unwrap().unwrap();

        assert_eq!(effect.revoked, [revocation(0, 1)]);
        assert_eq!(effect.granted, [grant(2, 1)]);
        assert_eq!(inbox.applied(), at(6));
    }

    #[test]
    fn pushes_of_a_deposed_leader_are_dropped_and_counted() {
        let mut inbox = PushInbox::default();
        inbox.take(full(9, vec![grant(0, 2)])).unwrap();
        inbox.begin_session();

        assert_eq!(inbox.take(full(7, vec![grant(0, 1)])), Ok(None));
        assert_eq!(inbox.take(delta(8, vec![grant(1, 1)], vec![])), Ok(None));

        assert_eq!(inbox.dropped(), 2);
        assert_eq!(inbox.applied(), at(9));
        assert_eq!(inbox.held().cloned().collect::<Vec<_>>(), [grant(0, 2)]);
    }

    #[test]
    fn a_voter_that_lagged_behind_is_followed_once_it_has_caught_up() {
        let mut inbox = PushInbox::default();
        inbox.take(full(9, vec![grant(0, 2), grant(1, 1)])).unwrap();
        inbox.begin_session();
        inbox.take(full(7, vec![grant(0, 1)])).unwrap();

        let change = delta(10, vec![grant(0, 2), grant(2, 1)], vec![]);
        let effect = inbox.take(change).unwrap().unwrap();

        assert_eq!(effect.granted, [grant(2, 1)]);
        assert_eq!(effect.revoked, [revocation(1, 1)]);
    }

    #[test]
    fn a_newer_lineage_wins_over_any_index() {
        let mut inbox = PushInbox::default();
        inbox.take(full(900, vec![grant(0, 2)])).unwrap();
        inbox.begin_session();

        let at = MetadataPoint { lineage: 2, index: 3 };
        let push = Push { at, change: GrantChange::Full(vec![]), more: false };

        assert_eq!(inbox.take(push).unwrap().unwrap().revoked, [revocation(0, 2)]);
    }

    #[test]
    fn parts_of_one_push_take_effect_together() {
        let mut inbox = PushInbox::default();

        let first = Push { more: true, ..full(5, vec![grant(0, 1)]) };
        assert_eq!(inbox.take(first), Ok(None));
        let effect = inbox.take(full(5, vec![grant(1, 1)])).unwrap().unwrap();

        assert_eq!(effect.granted, [grant(0, 1), grant(1, 1)]);
    }

    #[test]
    fn delta_without_a_full_set_is_refused() {
        let mut inbox = PushInbox::default();

        assert_eq!(inbox.take(delta(5, vec![], vec![])), Err(OutOfSequence));
        inbox.take(Push { more: true, ..full(5, vec![]) }).unwrap();
        assert_eq!(inbox.take(delta(5, vec![], vec![])), Err(OutOfSequence));
    }

    #[test]
    fn previous_grant_is_still_revoked_after_its_replacement_failed() {
        let mut inbox = PushInbox::default();
        inbox.take(full(5, vec![grant(0, 1)])).unwrap();
        inbox.take(delta(6, vec![grant(0, 2)], vec![])).unwrap();
        inbox.mark_unapplied(grant(0, 2).partition);
        inbox.begin_session();

        let effect = inbox.take(full(7, vec![])).unwrap().unwrap();

        assert_eq!(effect.revoked, [revocation(0, 1)]);
    }

    #[test]
    fn grant_with_unknown_result_is_offered_again_or_revoked() {
        let mut inbox = PushInbox::default();
        inbox.take(full(5, vec![grant(0, 1), grant(1, 1)])).unwrap();
        inbox.mark_unknown(grant(0, 1).partition);
        inbox.mark_unknown(grant(1, 1).partition);

        let effect = inbox.take(delta(6, vec![], vec![revocation(1, 1)])).unwrap().unwrap();
        assert_eq!((effect.granted, effect.revoked), (vec![grant(0, 1)], vec![revocation(1, 1)]));
        // The second attempt fails too.
        inbox.mark_unapplied(grant(0, 1).partition);

        let effect = inbox.take(delta(7, vec![], vec![])).unwrap().unwrap();
        assert_eq!((effect.granted, effect.revoked), (vec![grant(0, 1)], vec![]));
    }

    #[test]
    fn failed_grant_is_offered_again() {
        let mut inbox = PushInbox::default();
        inbox.take(full(5, vec![grant(0, 1)])).unwrap();
        inbox.mark_unapplied(grant(0, 1).partition);

        let effect = inbox.take(delta(6, vec![], vec![])).unwrap().unwrap();

        assert_eq!(effect.granted, [grant(0, 1)]);
    }
}
