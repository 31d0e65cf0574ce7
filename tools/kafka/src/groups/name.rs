//! Kafka's group ids as the names of Palisade's groups, which allow fewer characters.

use palisade_engine::id::StreamName;

use crate::wire::ErrorCode;

/// Any other id than a valid name gets this prefix, and `_XX` for each of its unusual bytes.
const ESCAPED_PREFIX: &str = "__x";

/// The name under which a group is stored, and which `palisade group` shows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct GroupName(String);

impl GroupName {
    pub(crate) fn of(id: &str) -> Result<GroupName, ErrorCode> {
        if StreamName::new(id).is_ok() && !id.starts_with(ESCAPED_PREFIX) {
            return Ok(GroupName(id.to_owned()));
        }
        let escape = |byte: u8| {
            if byte.is_ascii_alphanumeric() || b".-".contains(&byte) {
                char::from(byte).to_string()
            } else {
                format!("_{byte:02x}")
            }
        };
        let name = id.bytes().map(escape).fold(ESCAPED_PREFIX.to_owned(), |name, it| name + &it);
        let fits = name.len() <= StreamName::BYTES_MAX;
        fits.then_some(GroupName(name)).ok_or(ErrorCode::INVALID_GROUP_ID)
    }

    pub(crate) fn from_stored(name: String) -> GroupName {
        GroupName(name)
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns Kafka's group id.
    pub(crate) fn id(&self) -> String {
        let unescape = |escaped: &str| {
            let mut parts = escaped.split('_');
            let mut bytes = parts.next()?.as_bytes().to_vec();
            for (hex, rest) in parts.map(|part| part.split_at(part.len().min(2))) {
                bytes.push(u8::from_str_radix(hex, 16).ok()?);
                bytes.extend_from_slice(rest.as_bytes());
            }
            String::from_utf8(bytes).ok()
        };
        self.0.strip_prefix(ESCAPED_PREFIX).and_then(unescape).unwrap_or_else(|| self.0.clone())
    }

    /// Returns the partition of the coordinators' stream whose owner coordinates this group.
    pub(crate) fn partition(&self) -> u32 {
        palisade_sidecar::kafka_coordinator_partition(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_id_becomes_a_valid_name_and_comes_back() {
        for id in ["billing_v2", "", ".hidden", "a b/c", "größe", "__x", "__x_20"] {
            let name = GroupName::of(id).unwrap();

            assert!(StreamName::new(name.as_str()).is_ok(), "{name:?}");
            assert_eq!(name.id(), id);
        }
        assert_eq!(GroupName::of("billing_v2").unwrap().as_str(), "billing_v2");
        assert_eq!(GroupName::of("a b").unwrap().as_str(), "__xa_20b");
        assert_eq!(GroupName::of(&" ".repeat(100)), Err(ErrorCode::INVALID_GROUP_ID));
    }
}
