//! Formatting helpers that several commands share.

use std::fmt::Display;

use serde_json::{Value, json};

/// Formats a count with its noun: `1 stream`, `2 streams`.
pub(crate) fn counted<N: Display + PartialEq + From<u8>>(count: N, one: &str) -> String {
    let ending = if count == N::from(1) { "" } else { "s" };
    format!("{count} {one}{ending}")
}

/// Formats a record for `--json`. All commands that print records use this format.
pub(crate) fn record_to_json(partition: u32, offset: u64, time_us: u64, record: &[u8]) -> Value {
    let mut line = json!({ "partition": partition, "offset": offset, "time_us": time_us });
    match std::str::from_utf8(record) {
        Ok(text) => line["record"] = text.into(),
        // JSON has no type for binary data, so the bytes become an array of numbers.
        Err(_) => line["record_bytes"] = record.into(),
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        let said = [0_u64, 1, 2].map(|count| counted(count, "stream"));

        assert_eq!(said, ["0 streams", "1 stream", "2 streams"]);
    }

    #[test]
    fn binary_records_keep_their_bytes() {
        let text = record_to_json(1, 2, 3, b"one");
        let bytes = record_to_json(1, 2, 3, b"\xff\x00");

        assert_eq!(text["record"], "one");
        assert_eq!((&bytes["record_bytes"], &bytes["record"]), (&json!([255, 0]), &Value::Null));
    }
}
