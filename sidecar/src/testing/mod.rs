//! Test doubles for the rest of the crate and its integration tests.

mod simulated_node;

pub use simulated_node::{LeaseAccount, SimulatedNode};
