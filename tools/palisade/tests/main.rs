//! End-to-end tests of the `palisade` command, with separate processes and real sockets.
//!
//! They form one binary because most of them wait for elections and leases, and can do so in
//! parallel.

#![allow(clippy::unwrap_used, reason = "a test reports an unexpected error by panicking")]
#![allow(clippy::disallowed_methods, reason = "real processes run on the system's clock")]

mod abandoned_transactions;
mod backups;
mod bad_input;
mod bench_commands;
mod client_commands;
mod commands;
mod deletions;
mod embedded;
mod failures;
mod full_disk;
mod harness;
mod healing;
mod health;
mod large_jobs;
mod late_writes;
mod launch;
mod limits;
mod log_commands;
mod lost_majority;
mod lost_replicas;
mod majority;
mod ports;
mod queues;
mod quickstart;
mod recovery;
mod released;
mod security;
mod torture;
mod transactions;
mod verdict;
mod voter_procedures;
