//! Orders grants and other pushes by (lineage, metadata index), so that stale ones are dropped
//! (I8).

/// A position in the metadata history, which orders the coordinator's grants and lease renewals.
/// Any index in a newer lineage is higher than every index in an older one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PushPoint {
    /// The number of the metadata history. It rises when an operator recovers the metadata from a
    /// permanent loss.
    pub lineage: u64,
    /// The Raft index of the entry that made the decision.
    pub index: u64,
}

/// The newest push that has been applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PushOrder {
    applied: PushPoint,
}

impl PushOrder {
    /// Accepts a push unless it is older than the last one.
    ///
    /// The same point is accepted again, because one entry may carry pushes for several partitions,
    /// and a push may be sent twice.
    pub fn accept(&mut self, push: PushPoint) -> bool {
        if push < self.applied {
            return false;
        }
        self.applied = push;
        true
    }

    /// The newest point applied.
    #[must_use]
    pub fn applied(&self) -> PushPoint {
        self.applied
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(lineage: u64, index: u64) -> PushPoint {
        PushPoint { lineage, index }
    }

    #[test]
    fn older_push_is_dropped() {
        let mut order = PushOrder::default();
        assert!(order.accept(point(1, 7)));

        assert!(!order.accept(point(1, 6)));

        assert_eq!(order.applied(), point(1, 7));
    }

    #[test]
    fn same_push_again_is_accepted() {
        let mut order = PushOrder::default();
        assert!(order.accept(point(1, 7)));

        assert!(order.accept(point(1, 7)));
    }

    #[test]
    fn newer_lineage_beats_any_index() {
        let mut order = PushOrder::default();
        assert!(order.accept(point(1, 1_000)));

        assert!(order.accept(point(2, 1)));
        assert!(!order.accept(point(1, 1_001)));
    }
}
