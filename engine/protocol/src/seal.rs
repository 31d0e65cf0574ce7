//! Decides when enough promises have sealed the replica sets of earlier terms, and where the next
//! owner's log starts (`PROTOCOL.md` 7 and 9).

use palisade_engine_format::{LogPoint, Member, ReplicaSet};

/// One replica's reply after it made a promise durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The node and its storage id. A reply from the same node with different storage does not
    /// count for an earlier set.
    pub member: Member,
    /// The end of the replica's durable log at the time of the promise.
    pub last: LogPoint,
}

/// Returns how many members must promise before no older epoch can commit in the set:
/// `|R| - w + 1`.
#[must_use]
pub fn seal_quorum(set: &ReplicaSet) -> usize {
    (set.members.len() + 1).saturating_sub(usize::from(set.ack_quorum))
}

/// Returns the point from which the next owner starts, once every set in `seal_sets` is sealed.
/// That point is the highest answer from their members.
///
/// Returns `None` until then. It also returns `None` if `seal_sets` is empty: a partition's first
/// term has nothing to seal, and its owner starts from an empty log.
///
/// An answer counts only if its node and storage id match a member of the set. Duplicate answers
/// are allowed.
#[must_use]
pub fn decide(seal_sets: &[ReplicaSet], answers: &[Answer]) -> Option<LogPoint> {
    decide_with(seal_sets, answers, seal_quorum)
}

/// [`decide`] with a custom quorum, for the tests that show what a smaller quorum breaks.
pub(crate) fn decide_with(
    seal_sets: &[ReplicaSet],
    answers: &[Answer],
    quorum: impl Fn(&ReplicaSet) -> usize,
) -> Option<LogPoint> {
    let last_of = |member: &Member| {
        answers.iter().filter(|answer| answer.member == *member).map(|answer| answer.last).max()
    };
    let mut highest = None;
    for set in seal_sets {
        let answered: Vec<LogPoint> = set.members.iter().filter_map(last_of).collect();
        if answered.len() < quorum(set).max(1) {
            return None;
        }
        highest = highest.max(answered.into_iter().max());
    }
    highest
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::{Epoch, NodeId, Offset, StorageId};
    use proptest::prelude::*;

    use super::*;

    fn member(node: u32) -> Member {
        let node = NodeId::new(node + 1).expect("not 0");
        Member { node, storage: StorageId(u128::from(node.get()) << 64) }
    }

    fn set(members: std::ops::Range<u32>, ack_quorum: u8) -> ReplicaSet {
        ReplicaSet { members: members.map(member).collect(), ack_quorum }
    }

    fn answer(node: u32, term: u32, end: u64) -> Answer {
        Answer { member: member(node), last: point(term, end) }
    }

    fn point(term: u32, end: u64) -> LogPoint {
        LogPoint::new(Epoch::promise_of(term), Offset(end))
    }

    #[test]
    fn longer_log_of_an_older_epoch_loses() {
        let sets = [set(0..3, 2)];

        let winner = decide(&sets, &[answer(0, 4, 900), answer(2, 5, 10)]);

        assert_eq!(winner, Some(point(5, 10)));
    }

    #[test]
    fn one_answer_of_three_does_not_seal_a_quorum_of_two() {
        let sets = [set(0..3, 2)];

        assert_eq!(decide(&sets, &[answer(0, 4, 900), answer(0, 4, 901)]), None);
        assert_eq!(decide(&[], &[answer(0, 4, 900)]), None);
    }

    #[test]
    fn wiped_replica_does_not_count_towards_a_seal() {
        let sets = [set(0..3, 2)];
        let mut wiped = answer(1, 0, 0);
        wiped.member.storage = StorageId(7);

        assert_eq!(decide(&sets, &[answer(0, 4, 9), wiped]), None);
    }

    #[test]
    fn each_set_needs_its_own_answers_and_the_highest_of_all_wins() {
        let sets = [set(0..3, 2), set(2..5, 2)];

        assert_eq!(decide(&sets, &[answer(0, 3, 5), answer(1, 3, 7)]), None);
        let all = [answer(0, 3, 5), answer(2, 3, 7), answer(4, 3, 6)];
        assert_eq!(decide(&sets, &all), Some(point(3, 7)));
    }

    proptest! {
        /// Every entry that `w` members had before they promised is at or below the selected point.
        #[test]
        fn nothing_committed_is_above_the_winner(
            replicas in 1u32..8,
            ack in any::<prop::sample::Index>(),
            ends in prop::collection::vec((1u32..4, 0u64..9), 8),
            order in Just((0u32..8).collect::<Vec<_>>()).prop_shuffle(),
        ) {
            let ack_quorum = u8::try_from(ack.index(replicas as usize) + 1).unwrap();
            let sets = [set(0..replicas, ack_quorum)];
            let log_of = |node: u32| point(ends[node as usize].0, ends[node as usize].1);
            let mut logs: Vec<LogPoint> = (0..replicas).map(log_of).collect();
            logs.sort();
            let committed = logs[replicas as usize - usize::from(ack_quorum)];
            let mut answers = Vec::new();

            for node in order.into_iter().filter(|node| *node < replicas) {
                let last = log_of(node);
                answers.push(Answer { member: member(node), last });
                if let Some(winner) = decide(&sets, &answers) {
                    prop_assert!(winner >= committed);
                    prop_assert!(answers.iter().any(|answer| answer.last == winner));
                }
            }

            prop_assert!(decide(&sets, &answers).is_some());
        }

        /// One answer fewer than the quorum can miss committed entries, so the property above can
        /// fail.
        #[test]
        fn smaller_quorum_can_miss_committed_entries(
            replicas in 2u32..8,
            ack in any::<prop::sample::Index>(),
        ) {
            let ack_quorum = u8::try_from(ack.index(replicas as usize - 1) + 1).unwrap();
            let set = set(0..replicas, ack_quorum);
            let is_behind =
                |node: u32| (node as usize) < replicas as usize - usize::from(ack_quorum);
            let behind: Vec<_> = (0..replicas)
                .filter(|node| is_behind(*node))
                .map(|node| answer(node, 1, 0))
                .collect();

            let early =
                decide_with(std::slice::from_ref(&set), &behind, |set| seal_quorum(set) - 1);

            prop_assert_eq!(early, Some(point(1, 0)));
            prop_assert_eq!(decide(&[set], &behind), None);
        }
    }
}
