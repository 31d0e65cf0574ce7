//! The controller: the decisions that the metadata leader makes about partitions and nodes.
//!
//! - [`Elector`] elects partition owners, reassigns replicas and restores preferred owners.
//! - [`LeaseTable`] decides when a node is suspected and when its lease has certainly expired.
//! - [`GrantSet`] computes the pushes that bring a node's grants up to date.
//!
//! Nothing here does I/O or reads a clock. `session` passes in the metadata, the nodes' reports and
//! a clock [`Reading`], and carries out the decisions.

mod capacity;
mod clock_reading;
mod conditions;
mod election;
mod elector;
mod grant_set;
mod input;
mod lease_table;
mod preferred_owner;
mod reconciler;
mod replica_health;
mod retry_table;
mod stray_replicas;
mod term_recovery;

pub use clock_reading::Reading;
pub(crate) use conditions::Conditions;
pub use elector::{Decisions, Elector, EpochEvent, HANDED_OVER_MAX, Promise};
pub use grant_set::GrantSet;
pub(crate) use grant_set::{chunk_grants, split_chunks};
pub use input::ElectorRules;
pub(crate) use lease_table::Presence;
pub use lease_table::{DRIFT_PER_MILLE, Decision, LeaseRules, LeaseTable, NotRenewed, Run};
pub(crate) use reconciler::mass_outage;
pub(crate) use replica_health::ReplicaHealth;
pub(crate) use stray_replicas::is_stray;
pub use term_recovery::{ReportedTerm, ReportedTerms};
