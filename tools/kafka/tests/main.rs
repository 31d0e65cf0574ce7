//! Runs the `palisade-kafka` binary, and talks to it over TCP. The tests with real clients are in
//! `clients/`.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod admin;
mod bad_input;
mod broker;
mod client;
mod connections;
mod current;
mod expiry;
mod fetch_sessions;
mod groups;
#[path = "../../palisade/tests/security/pki.rs"]
mod pki;
mod readers;
mod records;
mod released;
mod security;
mod transactions;
