//! Opens a member's connections to other members.

#![expect(missing_docs, reason = "internal to the sidecar")]

use std::io;

use super::resolver::Resolver;
use crate::net::stream::Stream;
use crate::security::Credentials;

/// Connects with a member's credentials. The default is plaintext.
#[derive(Clone, Debug, Default)]
pub struct Connector {
    resolver: Resolver,
    credentials: Credentials,
}

impl Connector {
    pub fn new(credentials: Credentials) -> Connector {
        Connector { resolver: Resolver::default(), credentials }
    }

    /// Connects to `host:port`. With TLS, the other end has a member's certificate.
    ///
    /// # Errors
    ///
    /// The name did not resolve, or the connection or its handshake failed.
    pub async fn connect(&self, address: &str) -> io::Result<Stream> {
        Stream::connect(self.resolver.connect(address).await?, self.credentials.tls()).await
    }
}
