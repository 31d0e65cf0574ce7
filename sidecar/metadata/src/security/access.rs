//! Authenticates clients with the process's own copy of the users. No I/O.

use std::sync::Arc;

use palisade_engine::io::tls::PeerIdentity;
use tokio::sync::watch;

use super::caller::Caller;
use super::settings::Security;
use super::token::{Token, Verifier};
use super::users::Users;
use crate::state::View;

/// Why a client is refused. No variant contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AccessError {
    /// The client has connected in plaintext.
    #[error("this port requires TLS")]
    TlsRequired,
    /// The client has sent neither a token nor a certificate.
    #[error("this port requires a token or a client certificate")]
    NoCredentials,
    /// The token is wrong or was replaced, or its user does not exist.
    #[error("the user or the token is not valid")]
    BadCredentials,
    /// The certificate is valid, but no user has its name.
    #[error("the certificate names {name:?}, but there is no such user")]
    UnknownUser {
        /// The name in the certificate.
        name: String,
    },
    /// A metadata recovery may have brought back deleted users, so this voter admits only members.
    #[error(
        "users are paused after a metadata recovery; with a member's certificate, review `palisade \
         user list` and run `palisade user confirm`"
    )]
    UsersPaused,
    /// The user lacks a right.
    #[error("{who} may not {action}")]
    Denied {
        /// The user.
        who: String,
        /// What the user has tried.
        action: String,
    },
}

/// Authenticates the clients of one process. It is cheap to clone, and needs no metadata majority.
#[derive(Clone, Debug)]
pub struct Access {
    security: Security,
    users: watch::Receiver<Arc<Users>>,
    is_paused: bool,
}

impl Default for Access {
    /// Allows everything.
    fn default() -> Access {
        Access::fixed(Security::default(), Arc::default())
    }
}

impl Access {
    #[doc(hidden)]
    pub fn new(security: Security, users: watch::Receiver<Arc<Users>>) -> Access {
        Access { security, users, is_paused: false }
    }

    /// Uses a table that does not change, which is enough for one request.
    #[doc(hidden)]
    pub fn fixed(security: Security, users: Arc<Users>) -> Access {
        Access::new(security, watch::channel(users).1)
    }

    /// Returns the access of a voter with this metadata, for one request. A voter without usable
    /// metadata, or whose users are paused, admits no user.
    #[must_use]
    pub fn of_voter(security: Security, view: Option<&View>) -> Access {
        let is_paused = view.is_some_and(|view| view.paused_users().is_some());
        let users = view.filter(|_| !is_paused).map(View::users).unwrap_or_default();
        Access { is_paused, ..Access::fixed(security, users) }
    }

    /// Returns the process's settings.
    #[must_use]
    pub fn security(&self) -> &Security {
        &self.security
    }

    /// Identifies a client by its token, or else by its certificate.
    ///
    /// # Errors
    ///
    /// [`AccessError`]: tell the client, and serve it nothing.
    pub fn authenticate(
        &self,
        peer: &PeerIdentity,
        token: Option<&str>,
    ) -> Result<Caller, AccessError> {
        let is_required = self.security.requires_authentication();
        match (peer, token) {
            (PeerIdentity::Plaintext, _) if self.security.requires_tls() => {
                Err(AccessError::TlsRequired)
            }
            // A proxy in front of a port without TLS may add credentials of its own.
            (PeerIdentity::Plaintext, _) => Ok(Caller::unrestricted("anonymous")),
            (PeerIdentity::User(_), None) | (_, Some(_)) if self.is_paused && is_required => {
                Err(AccessError::UsersPaused)
            }
            (_, Some(token)) => self.with_token(token).ok_or(AccessError::BadCredentials),
            (PeerIdentity::Member(name), None) => {
                Ok(Caller::unrestricted(&format!("member {name}")))
            }
            (PeerIdentity::User(name), None) => {
                let is_known = self.users.borrow().get(name).is_some();
                let unknown = || AccessError::UnknownUser { name: name.clone() };
                (is_known || !is_required).then(|| self.caller(name, None)).ok_or_else(unknown)
            }
            _ if is_required => Err(AccessError::NoCredentials),
            _ => Ok(Caller::unrestricted("anonymous")),
        }
    }

    /// Returns whether `who`, as [`Permissions::who`](super::Permissions::who) has named a client,
    /// is a user that no longer exists.
    #[must_use]
    pub fn is_deleted(&self, who: &str) -> bool {
        who.strip_prefix("user ").is_some_and(|name| self.users.borrow().get(name).is_none())
    }

    fn with_token(&self, token: &str) -> Option<Caller> {
        let token: Token = token.parse().ok()?;
        let verifier = self.verifier_of(token.user()).filter(|it| it.accepts(&token))?;
        Some(self.caller(token.user(), Some(verifier)))
    }

    pub(super) fn verifier_of(&self, user: &str) -> Option<Verifier> {
        self.users.borrow().get(user)?.verifier.clone()
    }

    /// Returns the caller for a user that has proved its identity, with this token if any.
    pub(super) fn caller(&self, name: &str, verifier: Option<Verifier>) -> Caller {
        if self.security.requires_authentication() {
            Caller::user(name, verifier, self.users.clone())
        } else {
            Caller::unrestricted(&format!("user {name}"))
        }
    }
}
