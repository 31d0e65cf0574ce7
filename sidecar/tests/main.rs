//! Voters, nodes and clients over real sockets and disks, one file a concern.
//!
//! One binary: most of these tests wait for elections and leases, and do so side by side.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails by panicking")]

mod admin;
mod harness;
mod load;
mod membership;
mod nodes;
mod partitions;
mod push_order;
mod released_api;
mod replicas;
mod sessions;
mod voters;
