//! The rules of fencing and replication, and the messages between replicas.
//!
//! `docs/PROTOCOL.md` is the normative text, and the code cites its rule numbers. The rules are
//! pure values and functions, without I/O, clocks or randomness. The engine applies them to a log.
//!
//! This crate is a part of `palisade-engine`, and has no stable API of its own.
#![forbid(unsafe_code)]
#![allow(
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    missing_debug_implementations,
    reason = "most public items are only for the engine"
)]

mod authority;
mod ballot;
mod dead_ranges;
mod fence;
#[cfg(test)]
mod golden_tests;
mod lag_meter;
mod leader;
mod lease;
mod log_match;
mod log_start;
mod message;
mod options;
mod progress;
mod promise_rule;
mod push_order;
mod recent_ends;
mod reconciliation;
pub mod seal;
mod sequencer;
mod transaction_table;

pub use authority::{GateError, LeaseRule, Ownership, Standing};
pub use ballot::{BallotError, SelfElection, next_ballot, sets_to_seal};
pub use fence::Fence;
pub use lag_meter::ReplicaLag;
pub use leader::{Leader, Received};
pub use lease::{CLOCKS_PARTED_MAX, LeaseState, LeaseTerm, SharedLease};
pub use log_match::{Judgement, Points};
pub use log_start::LogStart;
pub use message::{
    Append, Begin, Body, Hello, Message, Unable, decode_frame, encode_frame, is_hello,
};
pub use options::{AppendOptions, AppendTerms, Durability, Sequences, TransactionTerms};
pub use progress::{ConfirmationRound, CopyStatus, Progress, ReplicaProgress, Stage};
pub use promise_rule::{PromiseVerdict, judge_promise, judge_take_up};
pub use push_order::{PushOrder, PushPoint};
pub use recent_ends::RecentEnds;
pub use reconciliation::Reconciliation;
pub use sequencer::{SequenceError, Sequencer};
pub use transaction_table::TransactionTable;
