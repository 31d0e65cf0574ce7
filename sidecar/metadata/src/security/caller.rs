//! An authenticated client, whose rights follow the changes of its user.

use std::cell::RefCell;
use std::sync::Arc;

use tokio::sync::watch;

use super::access::AccessError;
use super::rights::Action;
use super::token::Verifier;
use super::users::{User, Users};

/// The client of one connection. While its user does not change, a check takes no lock.
#[derive(Debug)]
pub struct Caller {
    permissions: RefCell<Permissions>,
    /// `None` if the client may do everything.
    source: Option<Box<Source>>,
}

#[derive(Debug)]
struct Source {
    name: String,
    /// The token that the client has shown. It loses its rights when the user gets another.
    verifier: Option<Verifier>,
    users: RefCell<watch::Receiver<Arc<Users>>>,
}

/// What a client may do at one moment. It is cheap to clone, and may be sent to another thread.
#[derive(Clone, Debug)]
pub struct Permissions {
    who: Arc<str>,
    scope: Scope,
}

#[derive(Clone, Debug)]
enum Scope {
    Everything,
    User(Arc<User>),
    Revoked,
}

impl Caller {
    pub(super) fn unrestricted(who: &str) -> Caller {
        let permissions = Permissions { who: who.into(), scope: Scope::Everything };
        Caller { permissions: RefCell::new(permissions), source: None }
    }

    pub(super) fn user(
        name: &str,
        verifier: Option<Verifier>,
        users: watch::Receiver<Arc<Users>>,
    ) -> Caller {
        let source = Box::new(Source { name: name.to_owned(), verifier, users: users.into() });
        let permissions = Permissions { who: format!("user {name}").into(), scope: source.scope() };
        Caller { permissions: RefCell::new(permissions), source: Some(source) }
    }

    /// Returns whether the client may do everything for as long as it is connected.
    #[must_use]
    pub fn is_unrestricted(&self) -> bool {
        self.source.is_none()
    }

    /// Checks that the client may do `action` now.
    ///
    /// # Errors
    ///
    /// [`AccessError`]: the user lacks the right, was deleted, or has got another token.
    pub fn check(&self, action: Action<'_>) -> Result<(), AccessError> {
        self.refresh();
        self.permissions.borrow().check(action)
    }

    /// Returns what the client may do now.
    #[must_use]
    pub fn permissions(&self) -> Permissions {
        self.refresh();
        self.permissions.borrow().clone()
    }

    fn refresh(&self) {
        if let Some(source) = &self.source
            && matches!(source.users.borrow().has_changed(), Ok(true))
        {
            self.permissions.borrow_mut().scope = source.scope();
        }
    }
}

impl Source {
    fn scope(&self) -> Scope {
        let user = self.users.borrow_mut().borrow_and_update().get(&self.name).cloned();
        let is_current =
            |user: &Arc<User>| self.verifier.is_none() || user.verifier == self.verifier;
        user.filter(is_current).map_or(Scope::Revoked, Scope::User)
    }
}

impl Permissions {
    /// Names the client for a log: `user NAME`, `member NAME` or `anonymous`.
    #[must_use]
    pub fn who(&self) -> &str {
        &self.who
    }

    /// Returns the user that owns the client's transactional ids, or `None` if it may use every id.
    #[doc(hidden)]
    #[must_use]
    pub fn transactional_user(&self) -> Option<String> {
        self.check(Action::Administer).is_err().then(|| self.who().to_owned())
    }

    /// Returns whom the client's new transactional ids belong to. It is empty without TLS.
    #[must_use]
    pub fn transactional_owner(&self) -> String {
        if self.who() == "anonymous" { String::new() } else { self.who().to_owned() }
    }

    /// Checks that the client may do `action`.
    ///
    /// # Errors
    ///
    /// As for [`Caller::check`].
    pub fn check(&self, action: Action<'_>) -> Result<(), AccessError> {
        match &self.scope {
            Scope::Everything => Ok(()),
            Scope::User(user) if user.rights.allow(action) => Ok(()),
            Scope::User(_) => {
                Err(AccessError::Denied { who: self.who().to_owned(), action: action.to_string() })
            }
            Scope::Revoked => Err(AccessError::BadCredentials),
        }
    }
}
