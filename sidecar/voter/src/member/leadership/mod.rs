//! How a voter becomes the Raft leader, proves that it leads, and transfers the leadership.

pub(super) mod check_queue;
pub(super) mod duties;
pub(crate) mod fitness;
pub(super) mod leader_check;
pub(super) mod pre_vote;
pub(super) mod state;
pub(super) mod transfer;
