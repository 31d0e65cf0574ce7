//! A deterministic cluster simulation: real engines and the real metadata state machine run under
//! faults in virtual time.
//!
//! The seed determines the whole run. [`simulate`] runs one seed, the [`checkers`] find violations
//! in its history, and [`trace`] lists the events that led to each. The faults are:
//!
//! - Nodes are killed, lose power, pause between any two awaits, and have failing disks and wrong
//!   clocks.
//! - Links are cut and slowed, the majority is lost, and pushes arrive late, twice and out of
//!   order.
//! - Owners, replica sets, shard counts and retention limits change. Successors self-elect early,
//!   even while the owner is healthy.
//! - Nodes are wiped, restored and cloned. Only detectable copies start, and a clone's engine never
//!   runs beside the original's.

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
