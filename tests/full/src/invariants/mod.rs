//! The invariants of `docs/PROTOCOL.md`, as checks of a history of events at the engines.
//!
//! The probes record such a history in a simulated cluster, and the mutations' scripts record one
//! on engines without a rule. `calm` checks I13, which is about time and not about order.

pub mod checkers;
pub mod content;
pub mod history;
pub(crate) mod trace;
