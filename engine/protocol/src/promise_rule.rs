//! The promise rules: a promise never decreases, and a granted epoch is activated only if it is
//! above the promise (I4).

use palisade_engine_format::id::Epoch;

/// The result of comparing a requested epoch with the current promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PromiseVerdict {
    /// The epoch is higher. The new promise must be durable before the reply.
    Raise,
    /// The epoch is already promised. Nothing changes, and the reply can be repeated.
    Repeat,
    /// The epoch is stale, and is rejected permanently.
    Refuse {
        /// The promised epoch.
        promised: Epoch,
    },
}

/// Decides whether a replica that has durably promised `promised` may promise `asked`.
#[must_use]
pub fn judge_promise(promised: Epoch, asked: Epoch) -> PromiseVerdict {
    match asked.cmp(&promised) {
        std::cmp::Ordering::Greater => PromiseVerdict::Raise,
        std::cmp::Ordering::Equal => PromiseVerdict::Repeat,
        std::cmp::Ordering::Less => PromiseVerdict::Refuse { promised },
    }
}

/// Decides whether this incarnation may activate the epoch `granted`.
///
/// `owned` is the epoch that this incarnation has already activated, if any. An epoch that is
/// promised but not owned belongs to an earlier incarnation, and is never resumed (`PROTOCOL.md`
/// 3).
#[must_use]
pub fn judge_take_up(promised: Epoch, owned: Option<Epoch>, granted: Epoch) -> PromiseVerdict {
    match judge_promise(promised, granted) {
        PromiseVerdict::Repeat if owned != Some(granted) => PromiseVerdict::Refuse { promised },
        verdict => verdict,
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::NodeId;

    use super::*;

    fn epoch(term: u32, node: u32) -> Epoch {
        Epoch::named(term, NodeId::new(node).expect("a valid node id"))
    }

    #[test]
    fn promise_never_decreases() {
        assert_eq!(judge_promise(epoch(3, 1), epoch(4, 1)), PromiseVerdict::Raise);
        assert_eq!(
            judge_promise(epoch(4, 1), epoch(3, 9)),
            PromiseVerdict::Refuse { promised: epoch(4, 1) }
        );
        assert_eq!(judge_promise(epoch(4, 1), epoch(4, 1)), PromiseVerdict::Repeat);
    }

    #[test]
    fn owner_of_a_term_is_above_the_promise_asked_for_it() {
        assert_eq!(judge_promise(Epoch::promise_of(4), epoch(4, 1)), PromiseVerdict::Raise);
    }

    #[test]
    fn epoch_of_an_earlier_incarnation_is_never_resumed() {
        let promised = epoch(4, 1);

        assert_eq!(judge_take_up(promised, None, promised), PromiseVerdict::Refuse { promised });
        assert_eq!(judge_take_up(promised, Some(promised), promised), PromiseVerdict::Repeat);
        assert_eq!(judge_take_up(promised, None, epoch(5, 1)), PromiseVerdict::Raise);
    }
}
