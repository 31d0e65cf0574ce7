//! The encoding of stored values: one version byte, then postcard. Postcard is not self-describing,
//! so every layout change needs a new version.
//!
//! Layout 2 is released, and golden files pin its bytes. Layout 3 only extends it, with a new kind
//! of log item (`any_proposal.rs`) and a table after the view (`View::encode`). Layout 4 adds one
//! more command and table, for labels, layout 5 does so for queues and consumer groups, and layout
//! 6 for users. Layout 7 adds only a command (`configuration.rs`), and layout 8 commands and a
//! table (`replication.rs`), as do layouts 9 (`safeguards.rs`) and 10 (`transactions.rs`).
//! Layout 11 adds rules (`defaults.rs`), the pause of the users (`paused_users.rs`), the names of
//! deleted users (`deleted_users.rs`) and unclaimed storage (`unclaimed.rs`). `version1.rs` reads
//! layout 1.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::version1;

/// The version byte of log entries, and of a view that tracks no data directories.
pub const STATE_VERSION: u8 = 2;
/// The layout that tracks data directories.
pub const DIRECTORIES_LAYOUT: u8 = 3;
/// The layout that stores labels.
pub const LABELS_LAYOUT: u8 = 4;
/// The layout that stores queues and consumer groups.
pub const QUEUES_LAYOUT: u8 = 5;
/// The layout that stores users.
pub const USERS_LAYOUT: u8 = 6;
/// The layout that changes a stream together with its labels.
pub const CONFIGURATION_LAYOUT: u8 = 7;
/// The layout in which streams declare their replication, and nodes their hosts.
pub const REPLICATION_LAYOUT: u8 = 8;
/// The layout that refuses changes which lose records, and takes back forgotten replicas.
pub const SAFEGUARDS_LAYOUT: u8 = 9;
/// The layout that knows which nodes support transactions, and creates their coordinators.
pub const TRANSACTIONS_LAYOUT: u8 = 10;
/// The layout that has settings for new streams, and fits their replicas and policy to the hosts.
pub const DEFAULTS_LAYOUT: u8 = 11;
/// The layout of release 0.4.0. Every voter reads it, because an older one is refused.
pub const OLDEST_PEER_LAYOUT: u8 = TRANSACTIONS_LAYOUT;
/// The newest layout that this program reads.
pub const NEWEST_LAYOUT: u8 = DEFAULTS_LAYOUT;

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
    encode_as(STATE_VERSION, value)
}

/// Encodes a value after the version byte `layout`.
pub(super) fn encode_as<T: Serialize>(layout: u8, value: &T) -> Vec<u8> {
    postcard::to_extend(value, vec![layout]).expect("plain values encode")
}

/// Decodes the output of [`encode`], from this version or an older one. `Version1` is the type's
/// layout in version 1.
///
/// # Errors
///
/// [`DecodeError`] for any other input.
pub fn decode<T, Version1>(bytes: &[u8]) -> Result<T, DecodeError>
where
    T: DeserializeOwned,
    Version1: DeserializeOwned + Into<T>,
{
    let (&found, rest) = bytes.split_first().ok_or(DecodeError::Empty)?;
    match found {
        version1::VERSION => take::<Version1>(rest).map(Into::into),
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
