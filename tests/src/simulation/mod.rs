//! A cluster in virtual time: real engines and the real metadata state machine under faults, judged by its history.
//!
//! Everything follows from the seed. [`simulate`] runs one; [`checkers`] say what was broken, [`story`] how it came to it.

mod backups;
pub mod checkers;
mod clients;
mod content;
mod directory;
mod elector;
mod faults;
mod grants;
pub mod history;
mod metadata;
pub mod mutations;
mod newcomers;
mod node;
mod run;
pub mod story;
mod succession;
mod world;

pub use faults::FaultCounts;
pub use run::{COPIED, Outcome, Reached, simulate};
