//! The members of the Raft group: who they are, which of them are live, and how they change.

pub(super) mod change;
pub(super) mod contacts;
pub(super) mod digest_log;
pub(super) mod divergence;
pub(super) mod handshake;
pub(super) mod liveness;
pub(super) mod members;
pub(super) mod pings;
pub(super) mod progress;
pub(super) mod roster;
pub(super) mod safety;
