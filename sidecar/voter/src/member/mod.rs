//! One member of the metadata Raft group, and [`MetadataRole`], the handle to it.
//!
//! `context` lists the components that hold a voter's state, and `start` builds them and spawns the
//! tasks that use them. `proposer` commits changes, `listener` serves the other voters, and
//! `leadership`, `membership`, `health` and `diagnostics` hold the rest. The contents of the
//! metadata are decided in `state`, not here.

#[cfg(test)]
mod cluster_tests;
mod config;
mod context;
mod diagnostics;
mod directory;
mod drill;
mod health;
mod leadership;
mod lifecycle;
mod listener;
mod membership;
mod metadata_role;
mod proposal_queue;
mod proposer;
mod raft_node;
mod session_queue;
mod start;

pub use config::{StartError, VoterConfig};
pub use diagnostics::examine::DRILL_MAX;
pub use health::ClusterHealth;
pub(crate) use health::{Fault, FaultTimes, Outage, offline_replicas};
pub(crate) use leadership::fitness;
pub(crate) use membership::safety::{VoterState, VoterStates};
pub use metadata_role::MetadataRole;
pub(crate) use session_queue::IncomingSessions;
pub use session_queue::SessionConnection;
