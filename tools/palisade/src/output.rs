//! Formats a record for `--json`. All commands that print records use this format.
//!
//! A line is written piece by piece. As a tree of values, a small compressed batch could take
//! gigabytes.

use std::borrow::Cow;
use std::ops::{Index, IndexMut};
use std::{fmt, io};

use palisade_engine::Record;
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::{Value, json};

/// One line of output. Indexing it sets a further key.
pub(crate) struct RecordLine<'a> {
    record: Record<'a>,
    /// The headers of a Kafka record, which take the place of those of `record`.
    pub(crate) kafka_headers: Option<palisade_kafka_records::Headers<'a>>,
    /// Whether the value is shown as `null`.
    pub(crate) is_null: bool,
    /// An object with the keys whose values are small.
    small: Value,
}

impl<'a> RecordLine<'a> {
    pub(crate) fn new(partition: u32, offset: u64, time_us: u64, record: Record<'a>) -> Self {
        let timestamp = Some(record.timestamp().0).filter(|timestamp| *timestamp > 0);
        let small = json!({
            "partition": partition, "offset": offset, "time_us": time_us, "timestamp": timestamp,
        });
        RecordLine { record, kafka_headers: None, is_null: false, small }
    }
}

impl Index<&str> for RecordLine<'_> {
    type Output = Value;

    fn index(&self, key: &str) -> &Value {
        &self.small[key]
    }
}

impl IndexMut<&str> for RecordLine<'_> {
    fn index_mut(&mut self, key: &str) -> &mut Value {
        &mut self.small[key]
    }
}

impl Serialize for RecordLine<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut line = serializer.serialize_map(None)?;
        line.serialize_entry("headers", &HeaderList(self))?;
        let key = self.record.key();
        if key.is_none_or(|key| str::from_utf8(key).is_err()) {
            line.serialize_entry("key", &Value::Null)?;
        }
        if let Some(key) = key {
            serialize_bytes(&mut line, "key", key)?;
        }
        if self.is_null {
            line.serialize_entry("record", &Value::Null)?;
        } else {
            serialize_bytes(&mut line, "record", self.record.value())?;
        }
        for (name, value) in self.small.as_object().into_iter().flatten() {
            line.serialize_entry(name, value)?;
        }
        line.end()
    }
}

impl fmt::Display for RecordLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Only the formatter can fail, and it keeps the cause itself.
        serde_json::to_writer(TextWriter(f), self).or(Err(fmt::Error))
    }
}

/// Takes the output of `serde_json`, which never splits a character between two writes.
struct TextWriter<'a, 'f>(&'a mut fmt::Formatter<'f>);

impl io::Write for TextWriter<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = str::from_utf8(bytes).map_err(io::Error::other)?;
        self.0.write_str(text).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct HeaderList<'a>(&'a RecordLine<'a>);

impl Serialize for HeaderList<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let own = self.0.record.headers().map(|(name, value)| Header(name.into(), value));
        let kafka = self.0.kafka_headers.clone().into_iter().flatten();
        let kafka = kafka
            .map(|(name, value)| Header(String::from_utf8_lossy(name), value.unwrap_or_default()));
        serializer.collect_seq(own.chain(kafka))
    }
}

/// A header's name and value.
struct Header<'a>(Cow<'a, str>, &'a [u8]);

impl Serialize for Header<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut header = serializer.serialize_map(None)?;
        header.serialize_entry("name", &*self.0)?;
        serialize_bytes(&mut header, "value", self.1)?;
        header.end()
    }
}

/// JSON has no type for binary data, so bytes that are not UTF-8 become the array `NAME_bytes`.
fn serialize_bytes<M: SerializeMap>(map: &mut M, name: &str, bytes: &[u8]) -> Result<(), M::Error> {
    match str::from_utf8(bytes) {
        Ok(text) => map.serialize_entry(name, text),
        Err(_) => map.serialize_entry(&format!("{name}_bytes"), bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(record: Record<'_>) -> Value {
        let mut line = RecordLine::new(1, 2, 3, record);
        line["more"] = true.into();
        serde_json::from_str(&line.to_string()).unwrap()
    }

    #[test]
    fn binary_records_keep_their_bytes() {
        let text = printed(Record::new("\"é\n".as_bytes()).with_key(b"k"));
        let bytes =
            printed(Record::new(b"\xff\0").with_key(b"\xfe").with_headers(&[("h", b"\xfd")]));

        assert_eq!(text["record"], "\"é\n");
        assert_eq!(text["key"], "k");
        assert_eq!(
            bytes,
            json!({
                "partition": 1, "offset": 2, "time_us": 3, "timestamp": null, "more": true,
                "key": null, "key_bytes": [254], "record_bytes": [255, 0],
                "headers": [{"name": "h", "value_bytes": [253]}],
            })
        );
    }
}
