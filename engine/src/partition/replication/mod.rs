//! The replica protocol: leading, following, catch-up, reconciliation and self-election.

pub(crate) mod ballot;
pub(crate) mod catch_up;
pub(crate) mod entries;
pub(crate) mod entry_source;
pub(crate) mod follow;
pub(crate) mod follower;
pub(crate) mod follower_backlog;
pub(crate) mod lag_meter;
pub(crate) mod lead;
pub(crate) mod leader;
pub(crate) mod quorum_trim;
pub(crate) mod reconcile;
pub(crate) mod reconciliation;
pub(crate) mod repair;
pub(crate) mod self_election;
pub(crate) mod send;
