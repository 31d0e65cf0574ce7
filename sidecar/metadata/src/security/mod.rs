//! Users, their rights and tokens, and the TLS settings of members and clients.

mod access;
mod caller;
mod pattern;
mod rights;
mod scram;
mod settings;
mod token;
mod users;

pub use access::{Access, AccessError};
pub use caller::{Caller, Permissions};
#[doc(inline)]
pub use palisade_engine::io::tls::{MEMBER_UNIT, PeerIdentity, Tls, TlsError, TlsFiles, TlsMode};
pub(crate) use rights::RightsRules;
pub use rights::{Action, Rights};
pub use scram::{ScramExchange, ScramHash};
pub use settings::{Credentials, OpenPortError, Security};
pub use token::{Token, TokenError, Verifier};
pub(crate) use users::UserError;
pub use users::{USERS_MAX, User, UserChange, Users};

/// The `tracing` target of the events that record who has made a change.
pub const AUDIT_TARGET: &str = "audit";
