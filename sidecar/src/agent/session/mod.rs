//! The node's connections to the voters: the control session, lease renewal and lookups.

pub(crate) mod connect;
pub(crate) mod control;
pub(crate) mod lease;
pub(crate) mod lookup;
pub(crate) mod quorum_view;
pub(crate) mod quorum_watch;
pub(crate) mod registration;
mod stale_pushes;
pub(crate) mod state;
pub(crate) mod voter_choice;
pub(crate) mod voter_lookup;
