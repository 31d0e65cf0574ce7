//! Integration tests of voters, nodes and clients over real sockets and disks.
//!
//! They share one binary, because most of them wait for elections and leases and can do so in
//! parallel.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod admin;
mod data_port;
mod embedding;
mod harness;
mod limits;
mod load;
mod membership;
mod nodes;
mod partitions;
mod push_order;
mod replicas;
mod replicated_broker;
mod sessions;
mod transactions;
mod voters;
