//! The encoding of stored values: one version byte, then postcard. Postcard is not self-describing,
//! so every layout change needs a new version.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{FIRST_LAYOUT, NEWEST_LAYOUT};

/// An error from decoding a stored value.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The input is empty.
    #[error("the value is empty")]
    Empty,
    /// A newer build wrote the value.
    #[error("the value has version {found}; this build supports up to {supported}")]
    NewerVersion {
        /// The version that was found.
        found: u8,
        /// The newest version that this build supports.
        supported: u8,
    },
    /// The bytes are malformed, truncated or followed by trailing bytes.
    #[error("the value does not decode: {source}")]
    Malformed {
        /// The cause.
        source: postcard::Error,
    },
}

/// Encodes a value after its version byte.
///
/// # Panics
///
/// If postcard cannot encode the value, which is never the case for this crate's types.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    encode_as(FIRST_LAYOUT, value)
}

/// Encodes a value after the version byte `layout`.
pub(super) fn encode_as<T: Serialize>(layout: u8, value: &T) -> Vec<u8> {
    postcard::to_extend(value, vec![layout]).expect("plain values encode")
}

/// Decodes the output of [`encode`].
///
/// # Errors
///
/// [`DecodeError`] for any other input.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let (&found, rest) = bytes.split_first().ok_or(DecodeError::Empty)?;
    match found {
        FIRST_LAYOUT => take(rest),
        _ => Err(DecodeError::NewerVersion { found, supported: NEWEST_LAYOUT }),
    }
}

pub(super) fn take<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Ok(value),
        Ok(_) => Err(DecodeError::Malformed { source: postcard::Error::DeserializeBadEncoding }),
        Err(source) => Err(DecodeError::Malformed { source }),
    }
}
