//! Starts a cluster on this machine, for `quickstart`, `torture`, the benchmarks and the tests.
//!
//! [`Members`] gives each voter and node its name, directory and addresses. A [`Member`] then runs
//! as a child [`Process`], which can be killed and paused, or on threads of this process.
//! A [`PrivateNetwork`] drops its packets, and a [`Volume`] gives it a disk that hangs or fills.
//!
//! This crate is internal to the workspace. Its API may change.

#![expect(clippy::missing_errors_doc, reason = "every error here is a message for the user")]

mod addresses;
mod member;
mod members;
mod network;
mod process;
mod scratch;
mod threads;
mod volume;

pub use addresses::{free_address, private_host};
pub use member::{Member, Role};
pub use members::Members;
pub use network::{Filter, PrivateNetwork};
pub use process::{Process, own_command};
pub use scratch::Scratch;
pub use threads::{InProcess, VoterThreads};
pub use volume::{Frozen, Volume};
