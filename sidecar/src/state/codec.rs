//! Values as bytes: one version byte, then postcard. Postcard is not self-describing, so the byte comes first and
//! another layout gets another version.
//!
//! Layout 2 is released, and golden files hold its bytes. Layout 3 only adds to it: a kind of log item
//! (`any_proposal.rs`) and a table behind the view (`View::encode`). `version1.rs` reads layout 1.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::version1;

/// The version byte of log entries, and of a view that remembers no data directories.
pub const STATE_VERSION: u8 = 2;
/// The newest layout that this program reads.
pub(crate) const NEWEST_LAYOUT: u8 = 3;

/// A value that is kept on disk, and so has older layouts.
pub(crate) trait Stored: Serialize + DeserializeOwned {
    /// Its layout in version 1; itself where nothing has changed.
    type Version1: DeserializeOwned + Into<Self>;
}

/// Why bytes are not a value.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// No bytes at all.
    #[error("the value is empty")]
    Empty,
    /// Written by a newer program.
    #[error("the value has version {found}; this program knows up to {supported}")]
    NewerVersion {
        /// Its version.
        found: u8,
        /// What is known.
        supported: u8,
    },
    /// Not such a value, or cut short, or with bytes behind it.
    #[error("the value does not decode: {source}")]
    Malformed {
        /// Why.
        source: postcard::Error,
    },
}

/// Encodes a value behind its version byte.
///
/// # Panics
///
/// Never for the types of this crate: they hold nothing postcard cannot encode.
pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    encode_as(STATE_VERSION, value)
}

/// Encodes a value behind the version byte of another layout.
pub(super) fn encode_as<T: Serialize>(layout: u8, value: &T) -> Vec<u8> {
    postcard::to_extend(value, vec![layout]).expect("plain values encode")
}

/// Decodes what [`encode`] made, in this version or an older one.
///
/// # Errors
///
/// [`DecodeError`] on any other bytes.
pub(crate) fn decode<T: Stored>(bytes: &[u8]) -> Result<T, DecodeError> {
    let (&found, rest) = bytes.split_first().ok_or(DecodeError::Empty)?;
    match found {
        version1::VERSION => take::<T::Version1>(rest).map(Into::into),
        STATE_VERSION => take(rest),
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
