//! Entry points for `tests/fuzz` into parsers that are private. Each panics on a finding.

use palisade_sidecar_admin::token_of;
use std::collections::BTreeMap;

use hyper::header::{self, HeaderValue};
use palisade_sidecar_metadata::wire::{session, users};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::agent::directory::identity::NodeIdentity;
use crate::agent::directory::{history, state_file};

pub use palisade_sidecar_metadata::fuzzing::{access_for, data_frame, session_frame};
pub use palisade_sidecar_voter::fuzzing::{log_entry, snapshot, voter_frame};

/// Decodes bytes as a voter's identity file, and as the content of each small file of a node.
pub fn member_file(bytes: &[u8]) {
    palisade_sidecar_voter::fuzzing::identity_file(bytes);
    std::hint::black_box(state_file::content(b"PALNODE1", bytes));
    round_trip::<NodeIdentity>(bytes);
    round_trip::<history::Stored>(bytes);
    round_trip::<BTreeMap<u32, session::Peer>>(bytes);
    round_trip::<users::UserTable>(bytes);
}

/// Checks that a value which decodes is encoded in a way that decodes to the same bytes again.
fn round_trip<T: Serialize + DeserializeOwned>(payload: &[u8]) {
    if let Some(&version) = payload.first()
        && let Ok(value) = state_file::decode::<T>(version, payload)
    {
        let encoded = state_file::encode(version, &value);
        let again: T = state_file::decode(version, &encoded).expect("an encoded value decodes");
        assert!(state_file::encode(version, &again) == encoded);
    }
}

/// Returns the token in the value of an `Authorization` header.
#[must_use]
pub fn http_token(value: &[u8]) -> Option<String> {
    token_of(&[(header::AUTHORIZATION, HeaderValue::from_bytes(value).ok()?)].into_iter().collect())
}
