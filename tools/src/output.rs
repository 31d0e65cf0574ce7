//! Formatting helpers that several commands share.

use palisade_engine::Record;
use serde_json::{Value, json};

/// Formats a record for `--json`. All commands that print records use this format.
pub(crate) fn record_to_json(
    partition: u32,
    offset: u64,
    time_us: u64,
    record: &Record<'_>,
) -> Value {
    let header = |(name, value)| {
        let mut header = json!({ "name": name });
        set_bytes(&mut header, "value", value);
        header
    };
    let mut line = json!({
        "partition": partition, "offset": offset, "time_us": time_us, "key": null,
        "headers": record.headers().map(header).collect::<Vec<_>>(),
        "timestamp": Some(record.timestamp().0).filter(|timestamp| *timestamp > 0),
    });
    set_bytes(&mut line, "record", record.value());
    record.key().into_iter().for_each(|key| set_bytes(&mut line, "key", key));
    line
}

/// JSON has no type for binary data, so bytes that are not UTF-8 become the array `NAME_bytes`.
fn set_bytes(object: &mut Value, name: &str, bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok(text) => object[name] = text.into(),
        Err(_) => object[format!("{name}_bytes")] = bytes.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_records_keep_their_bytes() {
        let text = record_to_json(1, 2, 3, &Record::new(b"one"));
        let bytes = record_to_json(1, 2, 3, &Record::new(b"\xff\x00"));

        assert_eq!(text["record"], "one");
        assert_eq!((&bytes["record_bytes"], &bytes["record"]), (&json!([255, 0]), &Value::Null));
    }
}
