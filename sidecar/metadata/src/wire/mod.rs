//! The messages between nodes, voters and data clients, and their framing.
//!
//! A frame's body starts with a version byte. Bytes from the network are validated and never cause
//! a panic, and lengths are checked before memory is allocated.

pub mod connector;
pub mod consumers;
pub mod data;
pub mod directory;
pub mod discovery;
pub mod encoded;
pub mod frame;
pub mod grant_ranges;
pub mod hello;
pub mod port;
pub mod pre_vote;
pub mod probe;
pub mod reads;
pub mod records;
pub mod resolver;
pub mod routes;
pub mod session;
pub mod transactions;
pub mod users;
pub mod version;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The version of the public messages in this module. Their layouts never change: a new message
/// gets a later version, and is sent only to peers that support it.
pub const WIRE_VERSION: u8 = 9;

/// Encodes a value after the version byte.
///
/// # Panics
///
/// If postcard cannot encode the value, which is never the case for this module's types.
#[must_use]
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    encode_as(WIRE_VERSION, value)
}

/// Encodes a value after the given version byte, for newer messages and for files.
///
/// # Panics
///
/// As for [`encode`].
pub fn encode_as<T: Serialize>(version: u8, value: &T) -> Vec<u8> {
    postcard::to_extend(value, vec![version]).expect("every wire type can be encoded")
}

/// Decodes the output of [`encode`].
///
/// # Errors
///
/// [`WireError`] if the version is unsupported or the value is malformed. Close the connection.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, WireError> {
    decode_as(WIRE_VERSION, bytes)
}

/// Decodes the output of [`encode_as`].
///
/// # Errors
///
/// As for [`decode`].
pub fn decode_as<T: DeserializeOwned>(supported: u8, bytes: &[u8]) -> Result<T, WireError> {
    let (&found, body) = bytes.split_first().ok_or(WireError::Empty)?;
    if found != supported {
        return Err(WireError::Version { found, supported });
    }
    let (value, rest) = postcard::take_from_bytes(body)?;
    if !rest.is_empty() {
        return Err(WireError::Trailing { bytes: rest.len() });
    }
    Ok(value)
}

/// An error from encoding, decoding or transporting a message.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WireError {
    /// The frame is empty.
    #[error("the frame is empty")]
    Empty,
    /// The peer has an incompatible wire version. Upgrade the older side.
    #[error("wire version {found}; this program speaks {supported}")]
    Version {
        /// The version that was received.
        found: u8,
        /// The version that this build supports.
        supported: u8,
    },
    /// The message is malformed.
    #[error("malformed message: {0}")]
    Malformed(#[from] postcard::Error),
    /// The message is followed by trailing bytes.
    #[error("{bytes} trailing bytes after the message")]
    Trailing {
        /// The number of trailing bytes.
        bytes: usize,
    },
    /// A length or count exceeds its limit. No memory was allocated for it.
    #[error("{what} of {found}; at most {limit} are allowed")]
    TooLarge {
        /// The item that was too large.
        what: &'static str,
        /// The actual size.
        found: u64,
        /// The maximum size.
        limit: u64,
    },
    /// The peer is an admin API, which speaks HTTP.
    #[error("this is {}; another port is wanted", port::Port::Admin)]
    Http,
    /// The payload does not match the record count in its header.
    #[error("a payload of {bytes} bytes does not hold {records} records")]
    Payload {
        /// The payload's length.
        bytes: usize,
        /// The record count in the header.
        records: u32,
    },
    /// The payload's checksum does not match: it was corrupted in transit.
    #[error("payload checksum {found:08x}; its header says {expected:08x}")]
    Checksum {
        /// The computed checksum.
        found: u32,
        /// The checksum in the header.
        expected: u32,
    },
    /// A batch cannot be decoded, for example because this build lacks its codec.
    #[error(transparent)]
    Batch(#[from] palisade_engine::error::BatchError),
    /// The peer closed the connection.
    #[error("the connection was closed")]
    Closed,
    /// The peer sent a message that the protocol does not allow at this point.
    #[error("expected {expected}")]
    Unexpected {
        /// The expected message.
        expected: &'static str,
    },
    /// The peer did not respond in time.
    #[error("no answer within {waited_ms} ms")]
    TimedOut {
        /// The timeout.
        waited_ms: u64,
    },
    /// The connection failed with an I/O error.
    #[error("connection: {0}")]
    Io(#[from] std::io::Error),
}

#[cfg(test)]
mod tests {
    use super::session::{FromNode, FromVoter, Renewal, RenewalAnswer};
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn another_version_is_refused_before_anything_is_read() {
        let mut bytes = encode(&7u32);
        assert_eq!(decode::<u32>(&bytes).unwrap(), 7);

        bytes[0] = WIRE_VERSION + 1;

        let refused = decode::<u32>(&bytes);
        assert!(
            matches!(refused, Err(WireError::Version { found, .. }) if found == WIRE_VERSION + 1)
        );
        assert!(matches!(decode::<u32>(&[]), Err(WireError::Empty)));
    }

    #[test]
    fn trailing_bytes_are_refused() {
        let mut bytes = encode(&7u32);
        bytes.push(0);

        assert!(matches!(decode::<u32>(&bytes), Err(WireError::Trailing { bytes: 1 })));
    }

    proptest! {
        #[test]
        fn random_bytes_never_panic(mut bytes in proptest::collection::vec(any::<u8>(), 0..512)) {
            if let Some(version) = bytes.first_mut() {
                *version = WIRE_VERSION;
            }
            let _ = decode::<hello::Hello>(&bytes);
            let _ = decode::<hello::HelloAnswer>(&bytes);
            let _ = decode::<FromNode>(&bytes);
            let _ = decode::<FromVoter>(&bytes);
            let _ = decode::<Renewal>(&bytes);
            let _ = decode::<RenewalAnswer>(&bytes);
        }

        #[test]
        fn random_frames_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..512)) {
            let bytes = bytes::Bytes::from(bytes);
            let _ = data::split::<data::Request>(bytes.clone());
            let _ = data::split::<data::Response>(bytes.clone());
            let _ = records::RecordBatch::from_payload(bytes, 3, None);
        }
    }
}
