//! The table of users, and its changes (metadata layout 6). These types are stored as they are.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::pattern::{self, EVERY_STREAM};
use super::rights::{Rights, RightsRules};
use super::token::{TokenError, Verifier};
use crate::wire::users::UserOffer;

/// The most users. With the limit on rights, the whole table fits one message to a node.
pub const USERS_MAX: usize = 1000;

/// The longest name, which is also the limit of a certificate's common name. Source: RFC 5280.
const NAME_BYTES_MAX: usize = 64;

/// A user. A token, or a certificate with its name, identifies a client as this user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct User {
    /// The name.
    pub name: String,
    /// What the user may do.
    pub rights: Rights,
    /// The hashes of the user's token, or `None` if only a certificate identifies the user.
    pub verifier: Option<Verifier>,
}

/// A change of one user. It also applies to the user's open connections.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum UserChange {
    /// Adds a user. The name of a deleted user is refused.
    Create(User),
    /// Replaces a user's rights.
    SetRights {
        /// The user.
        name: String,
        /// All of its new rights.
        rights: Rights,
    },
    /// Replaces a user's token.
    SetToken {
        /// The user.
        name: String,
        /// The hashes of the new token.
        verifier: Verifier,
    },
    /// Removes a user.
    Delete {
        /// The user.
        name: String,
    },
    /// Ends the pause of the users that a metadata recovery has begun, if it has not ended yet.
    Confirm {
        /// The users to delete first.
        without: Vec<String>,
    },
    /// Adds a user, even under the name of a deleted one. The certificates of the deleted user then
    /// identify the new user.
    Recreate(User),
}

/// Why a change was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum UserError {
    Exists { name: String },
    NotFound { name: String },
    TooMany,
    Invalid { rule: String },
}

/// All users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Users {
    /// The log index of the last change.
    version: u64,
    by_name: BTreeMap<String, Arc<User>>,
}

impl User {
    /// Describes a new user.
    #[must_use]
    pub fn new(name: &str, rights: Rights, verifier: Option<Verifier>) -> User {
        User { name: name.to_owned(), rights, verifier }
    }

    fn check(&self, rules: RightsRules) -> Result<(), UserError> {
        let is_malformed = self.verifier.as_ref().is_some_and(|it| !it.is_well_formed());
        let rule = (!is_user_name(&self.name))
            .then(|| TokenError::BadName.to_string())
            .or_else(|| is_malformed.then(|| "the token's hashes have a wrong length".to_owned()))
            .or_else(|| self.rights.broken_rule(rules));
        rule.map_or(Ok(()), |rule| Err(UserError::Invalid { rule }))
    }
}

impl UserChange {
    /// Returns the name of the user, which is empty for [`Confirm`](Self::Confirm).
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            UserChange::Create(User { name, .. })
            | UserChange::Recreate(User { name, .. })
            | UserChange::SetRights { name, .. }
            | UserChange::SetToken { name, .. }
            | UserChange::Delete { name } => name,
            UserChange::Confirm { .. } => "",
        }
    }

    fn rights(&self) -> Option<&Rights> {
        match self {
            UserChange::Create(User { rights, .. })
            | UserChange::Recreate(User { rights, .. })
            | UserChange::SetRights { rights, .. } => Some(rights),
            _ => None,
        }
    }

    /// Returns whether the change gives a right on some streams, rather than on all or none.
    #[must_use]
    pub fn names_streams(&self) -> bool {
        self.rights().is_some_and(|rights| rights.patterns().any(|text| text != EVERY_STREAM))
    }

    /// Returns whether the change gives a right on a single stream, rather than on a prefix.
    pub(crate) fn names_one_stream(&self) -> bool {
        self.rights().is_some_and(|rights| rights.patterns().any(|text| pattern::is_name(text)))
    }

    /// Describes the change for the audit log, without the hashes of a token.
    #[doc(hidden)]
    pub fn without_hashes(&self) -> Value {
        let describe = |User { name, rights, verifier }: &User| {
            json!({
                "name": name,
                "rights": rights,
                "has_token": verifier.is_some()
            })
        };
        match self {
            UserChange::Create(user) => json!({ "create": describe(user) }),
            UserChange::Recreate(user) => json!({ "recreate": describe(user) }),
            UserChange::SetToken { name, .. } => json!({ "set_token": { "name": name } }),
            UserChange::SetRights { .. }
            | UserChange::Delete { .. }
            | UserChange::Confirm { .. } => json!(self),
        }
    }
}

#[expect(missing_docs, reason = "internal to the sidecar")]
impl Users {
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn set_version(&mut self, index: u64) {
        self.version = index;
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Arc<User>> {
        self.by_name.get(name)
    }

    pub fn iter(&self) -> impl Iterator<Item = &User> {
        self.by_name.values().map(Arc::as_ref)
    }

    /// Returns the table after the change at the log index `index`.
    pub(crate) fn changed(
        &self,
        change: &UserChange,
        index: u64,
        rules: RightsRules,
    ) -> Result<Users, UserError> {
        let name = change.name().to_owned();
        let user = match (change.clone(), self.get(change.name()).map(|it| User::clone(it))) {
            (UserChange::Confirm { without }, _) => return self.without(&without, index),
            (UserChange::Create(_) | UserChange::Recreate(_), Some(_)) => {
                return Err(UserError::Exists { name });
            }
            (UserChange::Create(_) | UserChange::Recreate(_), None)
                if self.by_name.len() >= USERS_MAX =>
            {
                return Err(UserError::TooMany);
            }
            (UserChange::Create(user) | UserChange::Recreate(user), None) => Some(user),
            (_, None) => return Err(UserError::NotFound { name }),
            (UserChange::SetRights { rights, .. }, Some(old)) => Some(User { rights, ..old }),
            (UserChange::SetToken { verifier, .. }, Some(old)) => {
                Some(User { verifier: Some(verifier), ..old })
            }
            (UserChange::Delete { .. }, Some(_)) => None,
        };
        user.as_ref().map(|user| user.check(rules)).transpose()?;
        let mut by_name = self.by_name.clone();
        by_name.remove(change.name());
        by_name.extend(user.map(|user| (user.name.clone(), Arc::new(user))));
        Ok(Users { version: index, by_name })
    }

    /// Returns the table without the users `names`, as changed at the log index `index`.
    fn without(&self, names: &[String], index: u64) -> Result<Users, UserError> {
        if let Some(name) = names.iter().find(|name| self.get(name).is_none()) {
            return Err(UserError::NotFound { name: name.clone() });
        }
        let mut by_name = self.by_name.clone();
        by_name.retain(|name, _| !names.contains(name));
        Ok(Users { version: index, by_name })
    }

    /// Returns the table in which the names of an offer's range are as in that offer.
    pub(crate) fn with_offer(&self, offer: &UserOffer) -> Users {
        let mut by_name = self.by_name.clone();
        by_name.retain(|name, _| !offer.spans(name));
        by_name.extend(offer.users.iter().map(|user| (user.name.clone(), Arc::new(user.clone()))));
        Users { version: offer.version.1, by_name }
    }
}

pub(super) fn is_user_name(name: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._@-".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::Token;
    use crate::wire::frame::MESSAGE_BYTES_MAX;

    const RULES: RightsRules = RightsRules::NamesAndPrefixes;

    #[test]
    fn full_table_refuses_one_more_user_and_fits_one_message() {
        let verifier = Token::generate("u").unwrap().verifier();
        let rights = Rights { produce: vec!["p".repeat(126); 32], ..Rights::default() };
        let create = |number: usize| {
            let name = format!("{number:064}");
            UserChange::Create(User::new(&name, rights.clone(), Some(verifier.clone())))
        };

        let full = (0..USERS_MAX)
            .try_fold(Users::default(), |users, number| users.changed(&create(number), 1, RULES));

        let full = full.unwrap();
        assert_eq!(full.changed(&create(USERS_MAX), 2, RULES), Err(UserError::TooMany));
        assert!(postcard::to_stdvec(&full).unwrap().len() < MESSAGE_BYTES_MAX);
    }

    #[test]
    fn users_keep_their_bytes() {
        let produce = vec!["p*".to_owned()];
        let consume = vec!["c".to_owned()];
        let create = UserChange::Create(User::new(
            "u",
            Rights { admin: true, status: false, produce, consume },
            None,
        ));

        let users = Users::default().changed(&create, 7, RULES).unwrap();

        let user = b"\x01u\x01\x00\x01\x01p\x01\x02=c\x00";
        assert_eq!(postcard::to_stdvec(&create).unwrap(), [&b"\x00"[..], user].concat());
        assert_eq!(postcard::to_stdvec(&users).unwrap(), [&b"\x07\x01\x01u"[..], user].concat());
    }
}
