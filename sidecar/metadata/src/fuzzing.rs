//! Entry points for `tests/fuzz` into parsers that are private. Each panics on a finding.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::security::{Access, Rights, RightsRules, Security, Token, User, UserChange, Users};
use crate::wire::session::health::{HealthReport, LookupV10, from_json};
use crate::wire::{
    consumers, data, decode_as, directory, discovery, encode_as, encoded, hello, pre_vote, probe,
    reads, routes, session, transactions, users,
};

/// Checks that a value which decodes is encoded in a way that decodes to the same bytes again.
pub fn round_trip<T: Serialize + DeserializeOwned>(frame: &[u8]) {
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
    drop(data::split_as::<transactions::RequestV17>(17, shared()));
    drop(data::split_as::<transactions::ResponseV17>(17, shared()));
    round_trip::<users::Login>(frame);
    round_trip::<discovery::ToClient>(frame);
    round_trip::<directory::PeerRequest>(frame);
    round_trip::<directory::PeerAnswer>(frame);
    round_trip::<pre_vote::PreVote>(frame);
    round_trip::<probe::ClientPorts>(frame);
    round_trip::<probe::Reached>(frame);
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
    each!(consumers::LookupAnswerV12, users::LookupV13, users::UserOffer, Option<users::UserTable>);
    each!(transactions::LookupV17, transactions::LookupAnswerV17);
    drop(str::from_utf8(frame).map(from_json::<HealthReport>));
}

/// Returns an authenticator that knows only this token.
#[must_use]
pub fn access_for(token: &Token) -> Access {
    let user = User::new(token.user(), Rights::default(), Some(token.verifier()));
    let users = Users::default()
        .changed(&UserChange::Create(user), 1, RightsRules::NamesAndPrefixes)
        .expect("the user is valid");
    Access::fixed(Security::default(), users.into())
}
