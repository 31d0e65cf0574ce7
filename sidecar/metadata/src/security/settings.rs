//! The security settings of a member and of a client.

use std::net::SocketAddr;

use palisade_engine::io::tls::{MEMBER_UNIT, MemberError, PeerIdentity, Tls, TlsMode};

use super::token::Token;
use crate::host;

/// How a node or a voter protects its ports. The default has no TLS, and allows only ports on
/// loopback.
#[derive(Clone, Debug, Default)]
pub struct Security {
    tls: Option<Tls>,
    allows_anonymous: bool,
}

/// A port would admit other machines without credentials, and [`Security::allow_anonymous`] has not
/// allowed that.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "anyone who can connect to {address} could read and delete all records; require credentials \
     with {}, listen on loopback, or accept that with --allow-anonymous",
    if *has_certificate { "--tls-mode require" } else { "--tls-ca, --tls-cert and --tls-key" }
)]
pub struct OpenPortError {
    address: SocketAddr,
    has_certificate: bool,
}

impl Security {
    /// Uses TLS with the member's own certificate. With [`TlsMode::Require`], every client must
    /// also authenticate, and has only the rights of its user.
    #[must_use]
    pub fn new(tls: Tls) -> Security {
        Security { tls: Some(tls), allows_anonymous: false }
    }

    /// Gives every client all rights, also on ports that other machines can reach. With TLS,
    /// members still authenticate each other.
    #[must_use]
    pub fn allow_anonymous(self) -> Security {
        Security { allows_anonymous: true, ..self }
    }

    /// Returns the certificates, if TLS is used.
    #[must_use]
    pub fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    /// Returns whether plaintext connections are refused.
    #[must_use]
    pub fn requires_tls(&self) -> bool {
        self.tls().is_some_and(|tls| tls.mode() == TlsMode::Require)
    }

    /// Returns whether clients must authenticate.
    #[must_use]
    pub fn requires_authentication(&self) -> bool {
        self.requires_tls() && !self.allows_anonymous
    }

    /// Returns whether a port at this address gives other machines access without credentials.
    #[must_use]
    pub fn is_open_at(&self, address: SocketAddr) -> bool {
        !self.requires_authentication() && !address.ip().to_canonical().is_loopback()
    }

    /// Checks that a port at this address needs credentials, is on loopback, or is meant to be
    /// open. No real machine can reach the ports of a simulated one.
    ///
    /// # Errors
    ///
    /// [`OpenPortError`]: do not listen.
    pub fn check_port(&self, address: SocketAddr) -> Result<(), OpenPortError> {
        if !self.is_open_at(address) || self.allows_anonymous || host::simulated().is_some() {
            return Ok(());
        }
        Err(OpenPortError { address, has_certificate: self.tls.is_some() })
    }

    /// Returns the credentials with which this member calls others. They have all rights.
    #[must_use]
    pub fn credentials(&self) -> Credentials {
        Credentials { tls: self.tls().and_then(Tls::outgoing).cloned(), token: None }
    }

    /// Checks that a peer may act as the member `claimed`, or as any member for `None`.
    #[doc(hidden)]
    pub fn check_member(
        &self,
        peer: &PeerIdentity,
        claimed: Option<&str>,
    ) -> Result<(), MemberError> {
        self.tls().map_or(Ok(()), |tls| tls.check_member(peer, claimed))
    }

    /// Checks that the own certificate is that of the member `name`. The error explains why not.
    #[doc(hidden)]
    pub fn check_own_name(&self, name: &str) -> Result<(), String> {
        let own = self.tls().map(Tls::identity);
        own.map_or(Ok(()), |own| self.check_member(&own, Some(name))).map_err(|error| {
            format!("{name} needs a certificate with CN={name} and OU={MEMBER_UNIT}: {error}")
        })
    }
}

/// How a client connects and who it is. The default is plaintext and anonymous.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    tls: Option<Tls>,
    token: Option<Token>,
}

impl Credentials {
    /// Connects with TLS. If `tls` has a certificate, that identifies the client.
    #[must_use]
    pub fn new(tls: Tls) -> Credentials {
        Credentials { tls: Some(tls), token: None }
    }

    /// Identifies the client by a token, which overrides a certificate. It is sent only over TLS.
    #[must_use]
    pub fn with_token(self, token: Token) -> Credentials {
        Credentials { token: Some(token), ..self }
    }

    #[doc(hidden)]
    pub fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    #[doc(hidden)]
    pub fn token(&self) -> Option<&Token> {
        self.tls.as_ref().and(self.token.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_off_loopback_needs_consent() {
        let is_allowed = |security: Security, address: &str| {
            security.check_port(address.parse().unwrap()).is_ok()
        };

        for address in ["127.0.0.1:1", "127.9.9.9:1", "[::1]:1", "[::ffff:127.0.0.1]:1"] {
            assert!(is_allowed(Security::default(), address), "{address}");
        }
        for address in ["0.0.0.0:1", "[::]:1", "192.0.2.1:1", "[::ffff:192.0.2.1]:1"] {
            assert!(!is_allowed(Security::default(), address), "{address}");
            assert!(is_allowed(Security::default().allow_anonymous(), address), "{address}");
        }
    }
}
