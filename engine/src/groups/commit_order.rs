//! [`CommitOrder`], which keeps a delayed commit from overwriting a later one.

/// The place of a commit among those of its writer; see
/// [`Groups::in_order`](super::Groups::in_order).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CommitOrder {
    /// Identifies who orders the commits. Those of different writers apply as they arrive.
    pub writer: u64,
    /// Rises when another process takes over as the writer.
    pub epoch: u64,
    /// Rises with each commit of an epoch. A retry keeps it.
    pub sequence: u64,
}

impl CommitOrder {
    /// Creates an order from its fields.
    #[must_use]
    pub fn new(writer: u64, epoch: u64, sequence: u64) -> CommitOrder {
        CommitOrder { writer, epoch, sequence }
    }
}
