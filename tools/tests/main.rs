//! The `palisade` command from outside: separate processes, real sockets, exit codes, one file a concern.
//!
//! One binary: most of these tests wait for elections and leases, and do so side by side.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "real processes run on the system's clock")]

mod bad_input;
mod bench_commands;
mod client_commands;
mod commands;
mod embedded;
mod failures;
mod full_disk;
mod harness;
mod health;
mod late_writes;
mod launch;
mod log_commands;
mod lost_copies;
mod lost_majority;
mod majority;
mod ports;
mod recovery;
mod released;
mod voter_procedures;
