//! Stores the members of groups as keyed state, so that a new coordinator needs no rebalance.
//!
//! | key | value |
//! |---|---|
//! | the group's [`GroupName`], a slash, a big-endian `u32` | that piece of the encoded group |
//!
//! An encoded group is a length, the version 0 as an `i16`, and a [`StoredGroup`].

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use palisade_engine::Partition;
use palisade_engine::keyed::{KeyedState, StateBatch, StateError, VALUE_BYTES_MAX};

use super::name::GroupName;
use crate::protocol::{Decoder, Encoder, GroupProtocol, messages};

const VERSION: i16 = 0;

pub(super) use layout::{StoredGroup, StoredMember};

#[expect(unreachable_pub, reason = "the macro declares public messages")]
mod layout {
    use super::{Bytes, GroupProtocol, messages};

    messages! {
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
}

pub(super) struct Store {
    state: KeyedState,
    pieces: HashMap<GroupName, u32>,
}

impl Store {
    pub(super) async fn open(
        partition: Partition,
    ) -> Result<(Store, Vec<(GroupName, StoredGroup)>), StateError> {
        let state = KeyedState::open(partition).await?;
        let (mut pieces, mut encoded) = (HashMap::new(), BTreeMap::<_, Vec<u8>>::new());
        for (key, piece) in state.scan("").await? {
            let name = key.split(|byte| *byte == b'/').next().unwrap_or_default();
            let name = GroupName::from_stored(String::from_utf8_lossy(name).into_owned());
            *pieces.entry(name.clone()).or_default() += 1;
            encoded.entry(name).or_default().extend_from_slice(&piece);
        }
        let decode = |(name, bytes): (GroupName, Vec<u8>)| {
            let group = decode(bytes.into());
            if group.is_none() {
                tracing::warn!(?name, "cannot decode a stored group; its members will join again");
            }
            Some((name, group?))
        };
        Ok((Store { state, pieces }, encoded.into_iter().filter_map(decode).collect()))
    }

    /// Replaces a group, or deletes it for `None`.
    pub(super) async fn put(
        &mut self,
        name: &GroupName,
        group: Option<StoredGroup>,
    ) -> Result<(), StateError> {
        match self.write(name, &group.as_ref().map(encode).unwrap_or_default()).await {
            Err(error @ (StateError::TooLarge { .. } | StateError::Full { .. })) => {
                tracing::warn!(?name, %error, "cannot store a group; a failover will rebalance it");
                self.write(name, &[]).await
            }
            written => written,
        }
    }

    async fn write(&mut self, name: &GroupName, encoded: &[u8]) -> Result<(), StateError> {
        let key = |piece: u32| [name.as_str().as_bytes(), b"/", &piece.to_be_bytes()].concat();
        let (mut batch, mut count) = (StateBatch::new(), 0);
        for piece in encoded.chunks(VALUE_BYTES_MAX) {
            (batch, count) = (batch.put(key(count), piece), count + 1);
        }
        let before = self.pieces.get(name).copied().unwrap_or(0);
        self.state.write((count..before).map(key).fold(batch, StateBatch::delete)).await?;
        match count {
            0 => self.pieces.remove(name),
            _ => self.pieces.insert(name.clone(), count),
        };
        Ok(())
    }
}

fn encode(group: &StoredGroup) -> Vec<u8> {
    let mut encoder = Encoder::new(VERSION);
    encoder.write(&VERSION);
    encoder.write(group);
    encoder.finish().concat()
}

pub(crate) fn decode(bytes: Bytes) -> Option<StoredGroup> {
    let mut decoder = Decoder::new(bytes, VERSION);
    let (_length, version): (i32, i16) = (decoder.read().ok()?, decoder.read().ok()?);
    decoder.read().ok().filter(|_| version == VERSION)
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
