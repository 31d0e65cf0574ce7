//! How a voter becomes the Raft leader, proves that it leads, and transfers the leadership.
//!
//! If the leader's connection has closed and cannot be reopened, a voter campaigns `election-max`
//! after the last message, plus jitter. A merely silent leader gets the full timeout, because its
//! disk may be slow. To save time afterwards, a registration also grants a lease, and a voter
//! without a leader holds a registration for up to a fifth of a lease.

pub(super) mod check_queue;
pub(super) mod duties;
pub(crate) mod fitness;
pub(super) mod leader_check;
pub(super) mod pre_vote;
pub(super) mod state;
pub(super) mod transfer;
