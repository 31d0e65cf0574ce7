//! The bodies of `/v1/users`. No response contains a token or a hash of one.

use super::AdminAnswer;
use serde::{Deserialize, Serialize};

use crate::security::{Rights, User, UserChange};
use crate::state::{OperationId, Refusal};

/// How the refusal of a body starts that is no [`UserRequest`].
pub const UNREADABLE: &str = "the body is not a change of a user";

/// The body of `POST /v1/users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct UserRequest {
    /// The change.
    pub change: UserChange,
    /// Whether only to check if the change would be admitted.
    #[serde(default)]
    pub dry_run: bool,
    /// The idempotency key: a retry uses the same id.
    #[serde(default)]
    pub operation_id: Option<OperationId>,
    /// Release 0.4.0 would read a stream's name as a prefix. It refuses a request with this field,
    /// which `AdminClient` therefore sends with such rights.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub names_streams: bool,
}

impl UserRequest {
    /// Requests a change with a new operation id.
    #[must_use]
    pub fn new(change: UserChange) -> UserRequest {
        UserRequest { change, dry_run: false, operation_id: None, names_streams: false }
    }
}

/// One user in `GET /v1/users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UserEntry {
    /// The name.
    pub name: String,
    /// What the user may do.
    pub rights: Rights,
    /// Whether the user has a token.
    pub has_token: bool,
    /// Whether the user waits for the end of the pause that a metadata recovery has begun.
    #[serde(default)]
    pub is_paused: bool,
}

impl UserEntry {
    #[doc(hidden)]
    pub fn of(user: &User, is_paused: bool) -> UserEntry {
        let has_token = user.verifier.is_some();
        UserEntry { name: user.name.clone(), rights: user.rights.clone(), has_token, is_paused }
    }
}

/// A [`UserEntry`] as any release sends it.
#[derive(Debug, Deserialize)]
pub struct ListedUser {
    name: String,
    rights: Rights,
    has_token: bool,
    /// Only release 0.4.0 omits this. It lists prefixes without their `*`.
    is_paused: Option<bool>,
}

impl From<ListedUser> for UserEntry {
    fn from(ListedUser { name, mut rights, has_token, is_paused }: ListedUser) -> UserEntry {
        if is_paused.is_none() {
            let prefixes = rights.produce.iter_mut().chain(&mut rights.consume);
            prefixes.filter(|prefix| !prefix.ends_with('*')).for_each(|prefix| prefix.push('*'));
        }
        UserEntry { name, rights, has_token, is_paused: is_paused.unwrap_or(false) }
    }
}

/// Explains the answer to a well-formed request that only an earlier release could not read.
pub fn explain_unreadable(mut answer: AdminAnswer) -> AdminAnswer {
    if let AdminAnswer::Refused { reason, message, .. } = &mut answer
        && message.starts_with(UNREADABLE)
    {
        Refusal::VotersTooOld.code().clone_into(reason);
        "a voter or node that was asked runs a release that cannot make this change; finish the \
         upgrade first"
            .clone_into(message);
    }
    answer
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn prefixes_that_release_0_4_0_lists_get_their_star() {
        let mut listed =
            json!({ "name": "u", "rights": { "consume": ["s", "*"] }, "has_token": true });
        let consume = |listed: &serde_json::Value| {
            UserEntry::from(ListedUser::deserialize(listed).unwrap()).rights.consume
        };

        assert_eq!(consume(&listed), ["s*", "*"]);
        listed["is_paused"] = json!(false);
        assert_eq!(consume(&listed), ["s", "*"]);
    }
}
