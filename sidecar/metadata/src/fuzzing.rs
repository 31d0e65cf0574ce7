//! Entry points for `tests/fuzz` into parsers that are private. Each panics on a finding.

use bytes::Bytes;

use crate::security::{Access, Rights, RightsRules, Security, Token, User, UserChange, Users};
use crate::wire::session::health::{HealthReport, from_json};
use crate::wire::{
    Message, data, decode, directory, encode, hello, lookup, pre_vote, probe, routes, session,
    users,
};

/// Checks that a message which decodes is encoded in a way that decodes to the same bytes again.
fn round_trip<M: Message>(frame: &[u8]) {
    if let Ok(message) = decode::<M>(frame) {
        let encoded = encode(&message);
        let again: M = decode(&encoded).expect("an encoded message decodes");
        assert!(encode(&again) == encoded);
    }
}

macro_rules! each {
    ($frame:ident: $($message:ty),*) => { $(round_trip::<$message>($frame);)* };
}

/// Decodes a frame as each message of the data port.
pub fn data_frame(frame: &[u8]) {
    drop(data::split::<data::Request>(Bytes::copy_from_slice(frame)));
    drop(data::split::<data::Response>(Bytes::copy_from_slice(frame)));
    each!(frame: data::Request, data::Response, users::Login);
    each!(frame: directory::PeerRequest, directory::PeerAnswer);
    each!(frame: pre_vote::PreVote, pre_vote::Questions, probe::ClientPorts, probe::Reached);
}

/// Decodes a frame as each message between a node and a voter.
pub fn session_frame(frame: &[u8]) {
    each!(frame: hello::Hello, hello::HelloAnswer, session::FromNode);
    each!(frame: session::Renewal, session::RenewalAnswer, lookup::Lookup, lookup::LookupAnswer);
    each!(frame: routes::RouteUpdates, users::UserUpdate);
    // Encoding a push merges its adjacent ranges again, so its bytes may change.
    drop(decode::<session::FromVoter>(frame).map(|message| encode(&message)));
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
