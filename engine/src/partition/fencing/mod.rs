//! Who may write: promises, grants, leases and the role of this replica.

pub mod admission_clock;
pub mod authority;
pub(crate) mod committed_retention;
pub(crate) mod events;
pub(crate) mod fence;
pub(crate) mod gate;
pub(crate) mod grant;
pub mod lease;
pub(crate) mod ownership_feed;
pub(crate) mod promise;
pub mod promise_rule;
pub mod push_order;
pub(crate) mod role;
pub(crate) mod step_down;
pub(crate) mod suspect;
