//! An explicit-state model of `docs/PROTOCOL.md`: one partition, a few replicas, no clocks.
//!
//! Any message that was ever sent may arrive at any time, repeatedly or never, so the state holds
//! what was sent instead of queues. A node that is down simply takes no step. The model shares no
//! code with the engine: it checks the rules, and the simulator checks the implementation.

pub mod compaction;
mod exhaustive;
mod invariants;
mod list;
mod log;
mod mutation;
mod reduction;
mod scope;
mod search;
mod state;
mod step;
mod steps;
pub mod transactions;

pub use invariants::Violation;
pub use mutation::Mutation;
pub use scope::{Scope, ScopeError};
pub use search::{Counterexample, Outcome, Report, explore};
