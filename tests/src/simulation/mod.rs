//! A deterministic cluster simulation: real engines and the real metadata state machine run under
//! faults in virtual time.
//!
//! The seed determines the whole run. [`simulate`] runs one seed, the [`checkers`] find violations
//! in its history, and [`trace`] lists the events that led to each.

mod backups;
pub mod checkers;
mod clients;
mod content;
mod counter;
mod deletions;
mod directory;
mod elector;
mod faults;
mod grants;
pub mod history;
mod learners;
mod metadata;
pub mod mutations;
mod node;
mod queues;
mod run;
mod self_election;
pub mod trace;
mod world;

pub use faults::FaultCounts;
pub use queues::{QueueDefect, simulate_queues};
pub use run::{Coverage, Outcome, REPLICATED, simulate};
