//! Puts pushes in order and says what they change. Pure.
//!
//! A session's pushes describe one set; it takes effect only at a point not older than the last one taken
//! up, whichever voter sent it. Older ones are dropped and counted (I8).

use std::collections::{BTreeMap, BTreeSet};

use crate::wire::session::{
    GrantChange, GrantFrame, MetadataPoint, PartitionKey, Push, Revocation,
};

/// The grants of this node: as told in this session, and as taken up.
#[derive(Debug, Default)]
pub(crate) struct PushInbox {
    applied: MetadataPoint,
    dropped: u64,
    /// What the current session says, complete once a push without `more` is in.
    told: Told,
    /// What has been handed on to be taken up.
    held: BTreeMap<PartitionKey, GrantFrame>,
    /// What was held before the last effect in the place of what it grants.
    before: BTreeMap<PartitionKey, GrantFrame>,
    /// Grants that were not taken up, or of which nobody knows: they are offered again, though they may be held.
    open: BTreeSet<PartitionKey>,
}

#[derive(Debug, Default)]
struct Told {
    grants: BTreeMap<PartitionKey, GrantFrame>,
    changed: Changed,
    is_started: bool,
    is_within_full: bool,
}

/// Where what is told may differ from what is held. A node holds thousands of grants, and most pushes change few.
#[derive(Debug, Default)]
enum Changed {
    /// Anywhere: the session is new.
    #[default]
    All,
    /// In these.
    Some(BTreeSet<PartitionKey>),
}

/// What to take up, in order: revocations, then grants, then the point is reached.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Effect {
    pub(crate) at: MetadataPoint,
    pub(crate) revoked: Vec<Revocation>,
    pub(crate) granted: Vec<GrantFrame>,
}

/// A push that no session sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OutOfSequence;

impl PushInbox {
    /// A new session begins: it starts with the full set.
    pub(crate) fn begin_session(&mut self) {
        self.told = Told::default();
    }

    /// Takes in one push and returns what it changes, once it is whole. `None`: more is to come, or the push
    /// was dropped because a newer state is held.
    pub(crate) fn take(&mut self, push: Push) -> Result<Option<Effect>, OutOfSequence> {
        self.told.take(push.change, push.more)?;
        if push.more {
            return Ok(None);
        }
        if push.at < self.applied {
            self.dropped += 1;
            return Ok(None);
        }
        Ok(Some(self.effect_of(push.at)))
    }

    /// Drops a push of a session that is over. Parts of one state count once.
    pub(crate) fn drop_late(&mut self, push: &Push) {
        self.dropped += u64::from(!push.more);
    }

    /// The last point handed on.
    #[cfg(test)]
    pub(crate) fn applied(&self) -> MetadataPoint {
        self.applied
    }

    /// Pushes dropped since the start.
    pub(crate) fn dropped(&self) -> u64 {
        self.dropped
    }

    /// The grants handed on.
    pub(crate) fn held(&self) -> impl Iterator<Item = &GrantFrame> {
        self.held.values()
    }

    /// How many copies a partition has whose grant was handed on.
    pub(crate) fn copies(&self, partition: PartitionKey) -> Option<usize> {
        self.held.get(&partition).map(|grant| grant.replicas.len())
    }

    /// A grant could not be taken up: the next push offers it again. What was held before still is, and may have to be revoked.
    pub(crate) fn give_back(&mut self, partition: PartitionKey) {
        match self.before.remove(&partition) {
            Some(before) => drop(self.held.insert(partition, before)),
            None => drop(self.held.remove(&partition)),
        }
        self.mark_unknown(partition);
    }

    /// Nobody knows whether a grant is taken up: the next push offers it again, or revokes it.
    pub(crate) fn mark_unknown(&mut self, partition: PartitionKey) {
        self.open.insert(partition);
        self.told.changed.add([partition]);
    }

    fn effect_of(&mut self, at: MetadataPoint) -> Effect {
        let (told, held) = (&mut self.told, &mut self.held);
        let nothing = Changed::Some(BTreeSet::new());
        let changed = match std::mem::replace(&mut told.changed, nothing) {
            Changed::All => held.keys().chain(told.grants.keys()).copied().collect(),
            Changed::Some(changed) => changed,
        };
        let mut effect = Effect { at, revoked: Vec::new(), granted: Vec::new() };
        self.before.clear();
        for partition in changed {
            let is_open = self.open.remove(&partition);
            match (held.get(&partition), told.grants.get(&partition)) {
                (Some(before), None) => {
                    effect.revoked.push(Revocation { partition, epoch: before.epoch });
                    held.remove(&partition);
                }
                (before, Some(grant)) if is_open || before != Some(grant) => {
                    effect.granted.push(grant.clone());
                    if let Some(before) = held.insert(partition, grant.clone()) {
                        self.before.insert(partition, before);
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
    fn add(&mut self, partitions: impl IntoIterator<Item = PartitionKey>) {
        if let Changed::Some(changed) = self {
            changed.extend(partitions);
        }
    }
}

impl Told {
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
    use super::*;
    use crate::wire::session::{Policy, Replica, Retention};

    fn at(index: u64) -> MetadataPoint {
        MetadataPoint { lineage: 1, index }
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

    fn full(index: u64, grants: Vec<GrantFrame>) -> Push {
        Push { at: at(index), change: GrantChange::Full(grants), more: false }
    }

    fn delta(index: u64, granted: Vec<GrantFrame>, revoked: Vec<Revocation>) -> Push {
        Push { at: at(index), change: GrantChange::Delta { granted, revoked }, more: false }
    }

    fn revocation(index: u32, epoch: u64) -> Revocation {
        Revocation { partition: PartitionKey { stream: 1, index }, epoch }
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
    fn parts_of_one_state_take_effect_together() {
        let mut inbox = PushInbox::default();

        let first = Push { more: true, ..full(5, vec![grant(0, 1)]) };
        assert_eq!(inbox.take(first), Ok(None));
        let effect = inbox.take(full(5, vec![grant(1, 1)])).unwrap().unwrap();

        assert_eq!(effect.granted, [grant(0, 1), grant(1, 1)]);
    }

    #[test]
    fn a_difference_without_a_full_set_is_refused() {
        let mut inbox = PushInbox::default();

        assert_eq!(inbox.take(delta(5, vec![], vec![])), Err(OutOfSequence));
        inbox.take(Push { more: true, ..full(5, vec![]) }).unwrap();
        assert_eq!(inbox.take(delta(5, vec![], vec![])), Err(OutOfSequence));
    }

    #[test]
    fn what_was_held_before_a_grant_that_was_not_taken_up_is_still_revoked() {
        let mut inbox = PushInbox::default();
        inbox.take(full(5, vec![grant(0, 1)])).unwrap();
        inbox.take(delta(6, vec![grant(0, 2)], vec![])).unwrap();
        inbox.give_back(grant(0, 2).partition);
        inbox.begin_session();

        let effect = inbox.take(full(7, vec![])).unwrap().unwrap();

        assert_eq!(effect.revoked, [revocation(0, 1)]);
    }

    #[test]
    fn a_grant_in_doubt_is_offered_again_or_revoked() {
        let mut inbox = PushInbox::default();
        inbox.take(full(5, vec![grant(0, 1), grant(1, 1)])).unwrap();
        inbox.mark_unknown(grant(0, 1).partition);
        inbox.mark_unknown(grant(1, 1).partition);

        let effect = inbox.take(delta(6, vec![], vec![revocation(1, 1)])).unwrap().unwrap();
        assert_eq!((effect.granted, effect.revoked), (vec![grant(0, 1)], vec![revocation(1, 1)]));
        // It could not be taken up this time either.
        inbox.give_back(grant(0, 1).partition);

        let effect = inbox.take(delta(7, vec![], vec![])).unwrap().unwrap();
        assert_eq!((effect.granted, effect.revoked), (vec![grant(0, 1)], vec![]));
    }

    #[test]
    fn what_could_not_be_taken_up_is_offered_again() {
        let mut inbox = PushInbox::default();
        inbox.take(full(5, vec![grant(0, 1)])).unwrap();
        inbox.give_back(grant(0, 1).partition);

        let effect = inbox.take(delta(6, vec![], vec![])).unwrap().unwrap();

        assert_eq!(effect.granted, [grant(0, 1)]);
    }
}
