//! Kafka's leader epoch, which is `term * 256 + ballot` of the owner's epoch. No I/O.
//!
//! It needs no storage, so it works for old batches and without the majority. Two successors can
//! win the same ballot in turn, so the value may repeat. That is safe, because consumers see only
//! committed records, and fencing uses the whole epoch.

use palisade_engine::Epoch;

use crate::wire::ErrorCode;

pub(crate) const UNKNOWN: i32 = -1;
const NODE_BITS: u32 = 24;

pub(crate) fn of(epoch: Epoch) -> i32 {
    i32::try_from(epoch.packed() >> NODE_BITS).unwrap_or(i32::MAX)
}

/// Returns the highest epoch that has this leader epoch.
pub(crate) fn last_epoch(leader_epoch: i32) -> Option<Epoch> {
    Some(Epoch::from_packed(match leader_epoch {
        i32::MAX => u64::MAX,
        _ => ((u64::try_from(leader_epoch).ok()? + 1) << NODE_BITS) - 1,
    }))
}

/// Fences a client that has missed an election. Terms start at 1, so a client that sends 0 has left
/// the field unset.
pub(crate) fn check(asked: i32, own: Epoch) -> Result<(), ErrorCode> {
    if (1..of(own)).contains(&asked) { Err(ErrorCode::FENCED_LEADER_EPOCH) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use palisade_engine::id::NodeId;

    use super::*;

    #[test]
    fn leader_epochs_rise_with_the_epochs_and_cover_a_tied_ballot() {
        let epoch =
            |(term, ballot, node)| Epoch::self_elected(term, ballot, NodeId::new(node).unwrap());
        let epochs = [
            (1, 0, 9),
            (1, 1, 2),
            (1, 1, NodeId::MAX),
            (2, 0, 1),
            (1 << 23, 0, 1),
            (u32::MAX, 0, 1),
        ]
        .map(epoch);

        assert_eq!(epochs.map(of), [256, 257, 257, 512, i32::MAX, i32::MAX]);
        for epoch in epochs {
            let last = last_epoch(of(epoch)).unwrap();
            assert!(epoch <= last && of(last) == of(epoch), "{epoch}");
        }
        assert_eq!(last_epoch(UNKNOWN), None);
    }
}
