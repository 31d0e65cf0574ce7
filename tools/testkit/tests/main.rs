//! Tests of the kit through its public API, with sound brokers and broken ones.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod bad_input;
mod broken_brokers;
#[expect(dead_code, reason = "the kit replaces its `main`")]
#[path = "../../../sidecar/examples/replicated_broker.rs"]
mod broker;
mod calm_elections;
mod example;
mod lines;
mod own_coordinator;
mod partial_faults;
mod scripts;

#[test]
fn manual_shows_the_example_that_runs() {
    let (_, code) = include_str!("example.rs").split_once("use crate::broker;\n").unwrap();

    assert!(include_str!("../../../docs/TESTKIT.md").contains(&code.replace("pub(crate) ", "")));
}
