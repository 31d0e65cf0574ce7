//! The records in which a coordinator stores its groups. No I/O.
//!
//! | key | version | body |
//! |---|---|---|
//! | `NAME` | 0 | a classic group: a [`StoredGroup`] in Kafka's classic encoding |
//! | `/NAME/e` | 1 | the epoch of a group of KIP-848, in postcard |
//! | `/NAME/m/MEMBER` | 1 | one of its members: a [`StoredConsumer`] in postcard |
//! | `/NAME/u` | 1 | the [`Usage`] of a group of either kind, in postcard |
//!
//! A second postcard value may follow in the same body: a classic member's settings after its
//! [`StoredConsumer`], or the group's protocol type after its [`Usage`]. Release 0.3.0 neither
//! writes nor reads that value.
//!
//! A value is its length as an `i32`, the version as an `i16`, and the body. Release 0.2.0 takes
//! all keys with a leading slash for one group that it cannot decode, and leaves them alone.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::GroupName;
use super::consumer::StoredConsumer;
use super::usage::Usage;
use crate::api::join_group::GroupProtocol;
use crate::wire::{Decoder, Encoder, messages};

const CLASSIC_VERSION: i16 = 0;
const POSTCARD_VERSION: i16 = 1;

messages! {
    pub(crate);
    StoredGroup {
        generation: i32;
        protocol_type: String;
        protocol: String;
        leader: String;
        members: Vec<StoredMember>;
    }
    StoredMember {
        id: String;
        instance_id: Option<String>;
        client_id: String;
        client_host: String;
        session_timeout_ms: i32;
        rebalance_timeout_ms: i32;
        protocols: Vec<GroupProtocol>;
        assignment: Bytes;
    }
}

/// `None` deletes a record.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Record {
    Classic(Option<StoredGroup>),
    Epoch(Option<i32>),
    Consumer(String, Option<Box<StoredConsumer>>),
    Usage(Option<Usage>),
}

impl Record {
    /// Returns the key, and the value or no bytes.
    pub(super) fn encode(&self, name: &GroupName) -> (String, Vec<u8>) {
        let name = name.as_str();
        let (key, value) = match self {
            Record::Classic(it) => (name.to_owned(), it.as_ref().map(encode)),
            Record::Epoch(it) => (format!("/{name}/e"), it.map(|it| to_postcard(&it, None::<()>))),
            Record::Consumer(id, it) => {
                let value = it.as_ref().map(|it| to_postcard(it, it.classic.as_ref()));
                (format!("/{name}/m/{id}"), value)
            }
            Record::Usage(it) => {
                let encode = |it: &Usage| {
                    to_postcard(it, Some(&it.protocol_type).filter(|text| !text.is_empty()))
                };
                (format!("/{name}/u"), it.as_ref().map(encode))
            }
        };
        (key, value.unwrap_or_default())
    }

    pub(crate) fn decode(key: &str, value: Bytes) -> Option<(GroupName, Record)> {
        let (name, record) = match key.splitn(4, '/').collect::<Vec<_>>()[..] {
            [name] => (name, Record::Classic(Some(decode(value)?))),
            ["", name, "e"] => (name, Record::Epoch(Some(from_postcard::<_, ()>(&value)?.0))),
            ["", name, "m", id] => {
                let (mut member, classic): (Box<StoredConsumer>, _) = from_postcard(&value)?;
                member.classic = classic;
                (name, Record::Consumer(id.to_owned(), Some(member)))
            }
            ["", name, "u"] => {
                let (mut usage, protocol_type): (Usage, _) = from_postcard(&value)?;
                usage.protocol_type = protocol_type.unwrap_or_default();
                (name, Record::Usage(Some(usage)))
            }
            _ => return None,
        };
        Some((GroupName::from_stored(name.to_owned()), record))
    }
}

fn to_postcard(body: &impl Serialize, second: Option<impl Serialize>) -> Vec<u8> {
    let mut encoder = Encoder::new(0);
    encoder.write(&POSTCARD_VERSION);
    encoder.write_raw(&postcard::to_extend(body, Vec::new()).expect("a vector grows"));
    if let Some(second) = second {
        encoder.write_raw(&postcard::to_extend(&second, Vec::new()).expect("a vector grows"));
    }
    encoder.finish().concat()
}

fn from_postcard<T: DeserializeOwned, S: DeserializeOwned>(value: &[u8]) -> Option<(T, Option<S>)> {
    let body = value.get(size_of::<i32>()..)?.strip_prefix(&POSTCARD_VERSION.to_be_bytes())?;
    match postcard::take_from_bytes(body).ok()? {
        (first, []) => Some((first, None)),
        (first, second) => Some((first, Some(postcard::from_bytes(second).ok()?))),
    }
}

fn encode(group: &StoredGroup) -> Vec<u8> {
    let mut encoder = Encoder::new(CLASSIC_VERSION);
    encoder.write(&CLASSIC_VERSION);
    encoder.write(group);
    encoder.finish().concat()
}

fn decode(bytes: Bytes) -> Option<StoredGroup> {
    let mut decoder = Decoder::new(bytes, CLASSIC_VERSION);
    let _length: i32 = decoder.read().ok()?;
    let version: i16 = decoder.read().ok()?;
    decoder.read().ok().filter(|_| version == CLASSIC_VERSION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_keep_their_bytes() {
        let protocols = vec![GroupProtocol { name: "p".into(), metadata: "m".into() }];
        let member = StoredMember {
            id: "a".into(),
            session_timeout_ms: 9,
            protocols,
            assignment: "x".into(),
            ..Default::default()
        };
        let group = StoredGroup {
            generation: 3,
            protocol_type: "t".into(),
            protocol: "p".into(),
            leader: "a".into(),
            members: vec![member],
        };
        let bytes = b"\0\0\0\x35\0\0\0\0\0\x03\0\x01t\0\x01p\0\x01a\0\0\0\x01\
            \0\x01a\xff\xff\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\x01\0\x01p\0\0\0\x01m\0\0\0\x01x";

        assert_eq!(encode(&group), bytes);
        assert_eq!(decode(Bytes::from_static(bytes)), Some(group));
    }
}
