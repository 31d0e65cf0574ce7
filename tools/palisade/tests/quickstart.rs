//! Checks the README's first commands: the quickstart's report, and the embedding example.

use serde_json::Value;

use crate::log_commands::{palisade, scratch};

#[test]
fn report_accounts_for_every_record_and_write() {
    let scratch = scratch();
    let data = scratch.path().to_str().unwrap();
    let input = "1234567\n".repeat(2_000);

    let output =
        palisade(&["quickstart", "--input", "-", "--json", "--data-dir", data], input.as_bytes());

    assert!(output.status.success(), "{output:?}");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let number = |pointer: &str| report.pointer(pointer).and_then(Value::as_f64).unwrap();
    assert!(number("/records_appended") > 2_000.0, "{report}");
    assert_eq!(number("/records_verified"), number("/records_appended"));
    assert_eq!(number("/bytes"), 7.0 * number("/records_appended"));
    assert!(number("/group_bytes_mean") >= 4_096.0, "a write takes whole blocks: {report}");
    assert!(number("/lone_ack_us/p50") > 0.0, "{report}");
}

#[test]
fn readme_shows_the_example_that_it_runs() {
    let (_header, code) = include_str!("../examples/embed.rs").split_once("\n\n").unwrap();

    assert!(include_str!("../../../README.md").contains(code));
}
