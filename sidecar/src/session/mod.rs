//! The sessions of nodes, as a voter serves them: registration, leases confirmed by a majority, pushes.
//!
//! Runs beside the metadata role in every voter; one that does not lead says who does.

mod control_lane;
mod copy_news;
mod elections;
mod elector;
mod gathering;
mod grant_set;
mod lease_lane;
mod lease_table;
mod left_copies;
mod lookup;
mod lost_terms;
mod mover;
mod questions;
mod reading;
mod reception;
mod registration;
mod returns;
mod server;
mod sight;
mod stamps;
mod unclaimed;

pub use elector::{Decisions, Elector, HANDED_OVER_MAX, News, Promise};
pub use grant_set::GrantSet;
pub use lease_table::{DRIFT_PER_MILLE, Decision, LeaseRules, LeaseTable, NotRenewed, Run};
pub use lost_terms::{Told, ToldTerm};
pub use reading::Reading;
pub use reception::LANES_MAX;
pub use server::{NodeHealth, SessionObserver, SessionServer, SessionStatus};
pub use sight::ElectorRules;
