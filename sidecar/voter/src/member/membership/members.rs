//! The members of the Raft group, from the newest membership entry in a voter's log.
//!
//! During a change (joint consensus) there are two sets of voters, and each needs its own majority.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{LogId, StoredMembership};

use crate::raft::{Member, RaftId, VoterNode};

/// The voters and learners of one membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Members {
    /// The sets of voters. There are two during a change.
    sets: Vec<BTreeSet<RaftId>>,
    by_id: BTreeMap<RaftId, Member>,
    /// The membership's log entry, or `None` for the initial `--peers`.
    log_id: Option<LogId<RaftId>>,
}

/// The number of live voters compared with the number that a majority needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Quorum {
    pub(crate) live: usize,
    pub(crate) needed: usize,
    /// The names of the voters that are not live, sorted.
    pub(crate) missing: Vec<String>,
}

impl Quorum {
    pub(crate) fn is_held(&self) -> bool {
        self.live >= self.needed
    }

    /// Returns how many more failures the majority tolerates. A negative value is the shortfall.
    pub(crate) fn margin(&self) -> i64 {
        let signed = |count: usize| i64::try_from(count).expect("a count of voters");
        signed(self.live) - signed(self.needed)
    }
}

impl Members {
    /// Returns the members of `stored`, or those of `peers` if there is no membership yet.
    pub(crate) fn of(
        stored: &StoredMembership<RaftId, VoterNode>,
        peers: &[(String, String)],
    ) -> Members {
        let membership = stored.membership();
        if membership.nodes().next().is_none() {
            return Members::founding(peers);
        }
        let member = |(id, node): (&RaftId, &VoterNode)| {
            let VoterNode { name, address } = node.clone();
            (*id, Member { id: *id, name, address })
        };
        Members {
            sets: membership.get_joint_config().clone(),
            by_id: membership.nodes().map(member).collect(),
            log_id: *stored.log_id(),
        }
    }

    /// Returns the initial members. Their ids count from 1 in the order of their names.
    pub(crate) fn founding(peers: &[(String, String)]) -> Members {
        let sorted: BTreeMap<_, _> = peers.iter().cloned().collect();
        let members = (1..).zip(sorted);
        let by_id: BTreeMap<_, _> =
            members.map(|(id, (name, address))| (id, Member { id, name, address })).collect();
        let sets = if by_id.is_empty() { vec![] } else { vec![by_id.keys().copied().collect()] };
        Members { sets, by_id, log_id: None }
    }

    /// Returns the members in the form that openraft needs to initialize the group.
    pub(crate) fn nodes(&self) -> BTreeMap<RaftId, VoterNode> {
        let node = |member: &Member| VoterNode {
            name: member.name.clone(),
            address: member.address.clone(),
        };
        self.by_id.iter().map(|(id, member)| (*id, node(member))).collect()
    }

    pub(crate) fn log_id(&self) -> Option<LogId<RaftId>> {
        self.log_id
    }

    /// All members, learners included.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Member> {
        self.by_id.values()
    }

    /// Returns the members that vote in either set, sorted by name.
    pub(crate) fn voters(&self) -> Vec<&Member> {
        let mut voters: Vec<_> = self.all().filter(|member| self.is_voter(member.id)).collect();
        voters.sort_by(|a, b| a.name.cmp(&b.name));
        voters
    }

    /// Returns the members that have no vote.
    pub(crate) fn learners(&self) -> impl Iterator<Item = &Member> {
        self.all().filter(|member| !self.is_voter(member.id))
    }

    pub(crate) fn is_voter(&self, id: RaftId) -> bool {
        self.sets.iter().any(|set| set.contains(&id))
    }

    /// Finds a member by name, and prefers a voter to a learner.
    pub(crate) fn by_name(&self, name: &str) -> Option<&Member> {
        let mut named = self.all().filter(|member| member.name == name);
        let first = named.next()?;
        if self.is_voter(first.id) { Some(first) } else { named.next().or(Some(first)) }
    }

    pub(crate) fn by_id(&self, id: RaftId) -> Option<&Member> {
        self.by_id.get(&id)
    }

    /// Returns whether the group is in joint consensus.
    pub(crate) fn is_changing(&self) -> bool {
        self.sets.len() > 1
    }

    /// Returns the new set of voters while the group is in joint consensus.
    pub(crate) fn target(&self) -> Option<BTreeSet<RaftId>> {
        self.sets.last().filter(|_| self.is_changing()).cloned()
    }

    /// Counts the live voters. In joint consensus, returns the count of the set with the smaller
    /// margin.
    pub(crate) fn quorum(&self, is_live: impl Fn(&str) -> bool) -> Quorum {
        let counted = self.sets.iter().map(|set| {
            let names = set.iter().filter_map(|id| self.by_id(*id)).map(|m| m.name.clone());
            let mut names: Vec<String> = names.collect();
            names.sort();
            let needed = names.len() / 2 + 1;
            let (live, missing): (Vec<_>, Vec<_>) = names.into_iter().partition(|n| is_live(n));
            Quorum { live: live.len(), needed, missing }
        });
        let none = Quorum { live: 0, needed: 1, missing: Vec::new() };
        counted.min_by_key(Quorum::margin).unwrap_or(none)
    }
}

#[cfg(test)]
mod tests {
    use openraft::Membership;

    use super::*;

    fn members(sets: &[&[RaftId]], nodes: std::ops::RangeInclusive<RaftId>) -> Members {
        let node = |id| VoterNode { name: format!("v{id}"), address: format!("a:{id}") };
        let nodes: BTreeMap<_, _> = nodes.map(|id| (id, node(id))).collect();
        let sets = sets.iter().map(|set| set.iter().copied().collect()).collect();
        Members::of(&StoredMembership::new(None, Membership::new(sets, nodes)), &[])
    }

    #[test]
    fn joint_consensus_reports_the_set_with_the_smaller_margin() {
        let changing = members(&[&[1, 2, 3], &[1, 2, 3, 4, 5]], 1..=5);

        let quorum = changing.quorum(|name| ["v1", "v2"].contains(&name));

        assert!(changing.is_changing());
        assert_eq!((quorum.live, quorum.needed, quorum.margin()), (2, 3, -1));
        assert_eq!(quorum.missing, ["v3", "v4", "v5"]);
    }

    #[test]
    fn learners_do_not_count() {
        let members = members(&[&[1, 2, 3]], 1..=4);

        let quorum = members.quorum(|name| ["v1", "v4"].contains(&name));

        assert_eq!((quorum.live, quorum.needed), (1, 2));
        assert_eq!(members.learners().map(|m| m.name.as_str()).collect::<Vec<_>>(), ["v4"]);
    }

    #[test]
    fn initial_peers_apply_until_there_is_a_membership() {
        let peers = [("b", "host:2"), ("a", "host:1")];
        let peers = peers.map(|(name, address)| (name.to_owned(), address.to_owned()));

        let members = Members::of(&StoredMembership::default(), &peers);

        assert_eq!(members.by_id(1).unwrap().name, "a");
        assert_eq!(members.quorum(|_| true).needed, 2);
        assert!(!Members::of(&StoredMembership::default(), &[]).quorum(|_| true).is_held());
    }
}
