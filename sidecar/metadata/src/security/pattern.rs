//! The streams that a right names, and how that is stored.
//!
//! | pattern | covers | stored as |
//! |---|---|---|
//! | `*` | every stream | `*` |
//! | `orders*` | the streams whose names start with `orders` | `orders` |
//! | `orders` | the stream `orders` | `=orders` (metadata layout 11) |
//!
//! Release 0.4.0 reads each stored text as a prefix. No stream's name starts with `=`, so such a
//! node grants nothing for the right on one stream.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(super) const EVERY_STREAM: &str = "*";

pub(super) fn covers(pattern: &str, stream: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == stream, |prefix| stream.starts_with(prefix))
}

pub(super) fn is_name(text: &str) -> bool {
    !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

pub(super) fn is_valid(pattern: &str) -> bool {
    pattern == EVERY_STREAM || is_name(pattern.strip_suffix('*').unwrap_or(pattern))
}

/// The log also has refused changes, which must be refused again when it is replayed. So this maps
/// invalid texts to invalid texts, one to one.
pub(super) fn to_stored(pattern: &str) -> String {
    match (pattern.strip_suffix('*'), pattern.strip_prefix('=')) {
        _ if is_name(pattern) => format!("={pattern}"),
        (Some(prefix), _) if is_name(prefix) => prefix.to_owned(),
        (_, Some(name)) if is_name(name) => format!("{name}*"),
        _ => pattern.to_owned(),
    }
}

fn from_stored(stored: &str) -> String {
    match (stored.strip_suffix('*'), stored.strip_prefix('=')) {
        _ if is_name(stored) => format!("{stored}*"),
        (Some(name), _) if is_name(name) => format!("={name}"),
        (_, Some(name)) if is_name(name) => name.to_owned(),
        _ => stored.to_owned(),
    }
}

/// Writes the patterns themselves as JSON, and their stored form otherwise.
pub(super) fn serialize<S: Serializer>(
    patterns: &[String],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        return patterns.serialize(serializer);
    }
    serializer.collect_seq(patterns.iter().map(|pattern| to_stored(pattern)))
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<String>, D::Error> {
    let is_stored = !deserializer.is_human_readable();
    let texts = Vec::<String>::deserialize(deserializer)?;
    Ok(if is_stored { texts.iter().map(|text| from_stored(text)).collect() } else { texts })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_a_star_makes_a_prefix() {
        let streams = ["order", "orders", "orders-payroll"];
        let covered = |pattern| streams.map(|stream| covers(pattern, stream));

        assert_eq!(covered("orders"), [false, true, false]);
        assert_eq!(covered("orders*"), [false, true, true]);
        assert_eq!(covered("*"), [true; 3]);
    }

    proptest! {
        #[test]
        fn every_text_survives_in_both_directions(text in "[ab=* ]{0,4}") {
            prop_assert_eq!(&from_stored(&to_stored(&text)), &text);
            prop_assert_eq!(&to_stored(&from_stored(&text)), &text);
        }

        #[test]
        fn stored_text_read_as_a_prefix_grants_no_more(
            pattern in "[ab]{1,2}[*]?",
            stream in "[ab]{1,3}",
        ) {
            prop_assert!(!stream.starts_with(&to_stored(&pattern)) || covers(&pattern, &stream));
        }
    }
}
