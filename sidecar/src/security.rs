//! TLS and access control. TLS needs the Cargo feature `tls`.
//!
//! A member gets its [`Security`] through [`NodeConfig`](crate::NodeConfig) or
//! [`VoterConfig`](crate::VoterConfig), and a client gets [`Credentials`]. Users are created with
//! [`AdminClient::change_user`](crate::admin::AdminClient::change_user). A broker that serves its
//! own protocol checks its clients with [`NodeAgent::access`](crate::NodeAgent::access).
//!
//! A member that listens off loopback starts only if it requires credentials, or with
//! [`Security::allow_anonymous`].
//!
//! ```no_run
//! use palisade_sidecar::client::{DataClient, DataClientConfig};
//! use palisade_sidecar::security::{Credentials, Tls, TlsFiles, TlsMode};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let tls = Tls::load(TlsFiles::new("ca.pem"), TlsMode::Require)?;
//! let token = std::fs::read_to_string("billing.token")?.parse()?;
//! let config = DataClientConfig::new(vec!["n1.example.org:7410".to_owned()]);
//! let client = DataClient::with_credentials(config, Credentials::new(tls).with_token(token));
//! # Ok(())
//! # }
//! ```

#[doc(inline)]
pub use palisade_engine::io::tls::{MEMBER_UNIT, PeerIdentity, Tls, TlsError, TlsFiles, TlsMode};
#[doc(inline)]
pub use palisade_sidecar_metadata::security::{
    AUDIT_TARGET, Access, AccessError, Action, Caller, Credentials, OpenPortError, Permissions,
    Rights, ScramExchange, ScramHash, Security, Token, TokenError, USERS_MAX, User, UserChange,
    Verifier,
};
