//! The gate: what the coordinator's threads and the shards share.

pub(super) mod backdated;
pub(crate) mod committed_retention;
pub(crate) mod compactions;
pub(crate) mod events;
pub(crate) mod ownership_feed;
pub(crate) mod state;
