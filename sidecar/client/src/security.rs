//! What a client needs to reach a cluster with TLS or users. TLS needs the Cargo feature `tls`.

#[doc(inline)]
pub use palisade_engine::io::tls::{Tls, TlsError, TlsFiles, TlsMode};
#[doc(inline)]
pub use palisade_sidecar_metadata::security::{Credentials, Token, TokenError};
