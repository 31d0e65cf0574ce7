//! Opens a member's connections to other members.
//!
//! A TLS handshake outlives a caller that times out, and the next caller continues it. If each
//! retry began a new one, an overloaded member would spend all its time on handshakes and finish
//! none.

#![expect(missing_docs, reason = "internal to the sidecar")]

use std::fmt;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::runtime::{self, Handle};
use tokio::time::Instant;

use super::resolver::Resolver;
use crate::net::stream::Stream;
use crate::security::Credentials;

/// A voter closes a connection whose handshake takes longer.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

type Connecting<'a> = Pin<Box<dyn Future<Output = io::Result<Stream>> + Send + Sync + 'a>>;

/// Connects with a member's credentials. The default is plaintext.
#[derive(Clone, Default)]
pub struct Connector {
    resolver: Resolver,
    credentials: Credentials,
    /// Each attempt first takes one out, so there are no more than there were concurrent attempts.
    unfinished: Arc<Mutex<Vec<Handshake>>>,
}

struct Handshake {
    address: String,
    /// The runtime that polls the socket. A lease must not depend on another, busier one.
    runtime: runtime::Id,
    started: Instant,
    stream: Connecting<'static>,
}

/// Gives a handshake back to the connector if the caller is cancelled.
struct Attempt<'a> {
    connector: &'a Connector,
    handshake: Option<Handshake>,
}

impl Connector {
    pub fn new(credentials: Credentials) -> Connector {
        Connector { credentials, ..Connector::default() }
    }

    /// Connects to `host:port`. With TLS, the other end has a member's certificate.
    ///
    /// # Errors
    ///
    /// The name did not resolve, or the connection or its handshake failed.
    pub fn connect<'a>(&'a self, address: &'a str) -> Connecting<'a> {
        Box::pin(async move {
            let runtime = Handle::current().id();
            if let Some(handshake) = self.take_unfinished(address, runtime) {
                match self.finish(handshake).await {
                    Ok(stream) => return Ok(stream),
                    // The member may have restarted since.
                    Err(error) => tracing::debug!(address, %error, "an earlier handshake failed"),
                }
            }
            let socket = self.resolver.connect(address).await?;
            let tls = self.credentials.tls().cloned();
            let stream = Box::pin(async move { Stream::connect(socket, tls.as_ref()).await });
            let address = address.to_owned();
            self.finish(Handshake { address, runtime, started: Instant::now(), stream }).await
        })
    }

    /// Connects to `host:port`, and closes the connection without sending anything.
    ///
    /// # Errors
    ///
    /// The name did not resolve, or the connection failed.
    pub async fn knock(&self, address: &str) -> io::Result<()> {
        self.resolver.connect(address).await.map(drop)
    }

    async fn finish(&self, handshake: Handshake) -> io::Result<Stream> {
        let mut attempt = Attempt { connector: self, handshake: None };
        let stream = attempt.handshake.insert(handshake).stream.as_mut().await;
        drop(attempt.handshake.take());
        stream
    }

    fn take_unfinished(&self, address: &str, runtime: runtime::Id) -> Option<Handshake> {
        let mut unfinished = self.unfinished();
        unfinished.retain(|handshake| handshake.started.elapsed() < HANDSHAKE_TIMEOUT);
        let index = unfinished.iter().position(|it| it.address == address && it.runtime == runtime);
        Some(unfinished.remove(index?))
    }

    fn unfinished(&self) -> MutexGuard<'_, Vec<Handshake>> {
        self.unfinished.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").field("credentials", &self.credentials).finish_non_exhaustive()
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        self.connector.unfinished().extend(self.handshake.take());
    }
}
