//! The components of a log that hold callers or connections. The others are in the protocol crate.

pub(crate) mod follower;
pub(crate) mod follower_backlog;
pub(crate) mod pipeline;
pub(crate) mod role;
