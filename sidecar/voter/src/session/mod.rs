//! The voter's side of node sessions: registration, lease renewals, pushes of grants and look-ups.
//!
//! The session server runs in every voter. A voter that does not lead redirects nodes to the
//! leader. This module does the networking and reads the clocks; `controller` makes the decisions.

mod accept;
mod clock;
mod compactions;
mod consumers;
mod control;
mod convert;
mod election_driver;
mod lease;
mod lookup;
mod registration;
mod routes;
mod sent_grants;
mod server;
mod stamps;
mod stream_lists;
mod transactions;
mod unknown_streams;
mod users;

pub use accept::LANES_MAX;
pub use server::{NodeHealth, SessionObserver, SessionServer, SessionStatus};
