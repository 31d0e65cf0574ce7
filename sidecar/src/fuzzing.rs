//! Entry points for `tests/fuzz` into parsers that are private. Each panics on a finding.

use std::collections::BTreeMap;
use std::path::Path;

use axum::http::{HeaderValue, header};
use bytes::Bytes;
use futures_util::FutureExt as _;
use openraft::{Entry, EntryPayload};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::admin::guard::token_of;
use crate::agent::NodeIdentity;
use crate::agent::directory::{history, state_file};
use crate::raft::{self, TypeConfig};
use crate::security::{Access, Rights, Security, Token, User, UserChange, Users};
use crate::state::{self, View};
use crate::wire::session::health::{HealthReport, LookupV10, from_json};
use crate::wire::{
    consumers, data, decode_as, directory, discovery, encode_as, encoded, hello, reads, routes,
    session, users,
};

/// Checks that a value which decodes is encoded in a way that decodes to the same bytes again.
fn round_trip<T: Serialize + DeserializeOwned>(frame: &[u8]) {
    if let Some(&version) = frame.first()
        && let Ok(value) = decode_as::<T>(version, frame)
    {
        let encoded = encode_as(version, &value);
        let again: T = decode_as(version, &encoded).expect("an encoded message decodes");
        assert!(encode_as(version, &again) == encoded);
    }
}

/// Decodes a frame as each message of the data port.
pub fn data_frame(frame: &[u8]) {
    let shared = || Bytes::copy_from_slice(frame);
    drop(encoded::split_request(shared()));
    drop(encoded::split_response(shared()));
    drop(data::split_as::<consumers::ConsumerRequest>(12, shared()));
    drop(data::split_as::<consumers::ConsumerResponse>(12, shared()));
    drop(data::split_as::<reads::RequestV14>(14, shared()));
    drop(data::split_as::<reads::ResponseV14>(14, shared()));
    round_trip::<users::Login>(frame);
    round_trip::<discovery::ToClient>(frame);
    round_trip::<directory::PeerRequest>(frame);
    round_trip::<directory::PeerAnswer>(frame);
}

/// Decodes a frame as each message between a node and a voter.
pub fn session_frame(frame: &[u8]) {
    macro_rules! each {
        ($($message:ty),*) => { $(round_trip::<$message>(frame);)* };
    }
    each!(hello::Hello, hello::HelloAnswer, session::FromNode, session::FromVoter);
    each!(session::Renewal, session::RenewalAnswer, session::Lookup, session::LookupAnswer);
    each!(directory::DirectoryRequest, directory::DirectoryAnswer, LookupV10);
    each!(routes::LookupV11, Vec<routes::RouteUpdate>, consumers::LookupV12);
    each!(consumers::LookupAnswerV12, users::LookupV13, Option<users::UserTable>);
    drop(str::from_utf8(frame).map(from_json::<HealthReport>));
}

/// Decodes the payload of a frame as each message between voters.
pub fn voter_frame(payload: &[u8]) {
    let length = u32::try_from(payload.len()).expect("inputs are small");
    let head = [length, crc32fast::hash(payload)].map(u32::to_le_bytes);
    let frame = [&head.concat(), payload].concat();
    let limit = raft::FRAME_BYTES_MAX;
    drop(raft::read_hello(&mut &frame[..]).now_or_never());
    drop(raft::read_frame::<raft::Request>(&mut &frame[..], limit).now_or_never());
    drop(raft::read_frame::<raft::Response>(&mut &frame[..], limit).now_or_never());
}

/// Decodes a log entry, and applies it to `view`. The result must survive a snapshot.
pub fn log_entry(view: &View, bytes: &[u8]) {
    if let Ok(Entry { payload: EntryPayload::Normal(change), .. }) =
        state::decode::<Entry<TypeConfig>>(bytes)
    {
        let mut view = view.clone();
        view.apply_any(view.index + 1, &change.proposals);
        let encoded = view.encode();
        assert!(View::decode(&encoded).expect("an encoded view decodes").encode() == encoded);
    }
}

/// Decodes a snapshot file, after correcting its checksum.
#[must_use]
pub fn snapshot(bytes: &[u8]) -> Option<View> {
    raft::decode_snapshot(&sealed(bytes)?).ok().map(|(_, view)| view)
}

/// Corrects the checksum of a voter's file.
fn sealed(bytes: &[u8]) -> Option<Vec<u8>> {
    let crc = crc32fast::hash(bytes.get(16..)?).to_le_bytes();
    Some([&bytes[..12], &crc, &bytes[16..]].concat())
}

/// Decodes bytes as a voter's identity file, and as the content of each small file of a node.
pub fn member_file(bytes: &[u8]) {
    drop(sealed(bytes).map(|file| raft::directory::decode(&file, Path::new("voter"), Some(1))));
    std::hint::black_box(state_file::content(b"PALNODE1", bytes));
    round_trip::<NodeIdentity>(bytes);
    round_trip::<history::Stored>(bytes);
    round_trip::<BTreeMap<u32, session::Peer>>(bytes);
    round_trip::<users::UserTable>(bytes);
}

/// Returns an authenticator that knows only this token.
#[must_use]
pub fn access_for(token: &Token) -> Access {
    let user = User::new(token.user(), Rights::default(), Some(token.verifier()));
    let users = Users::default().changed(&UserChange::Create(user), 1).expect("the user is valid");
    Access::fixed(Security::default(), users.into())
}

/// Returns the token in the value of an `Authorization` header.
#[must_use]
pub fn http_token(value: &[u8]) -> Option<String> {
    token_of(&[(header::AUTHORIZATION, HeaderValue::from_bytes(value).ok()?)].into_iter().collect())
}
