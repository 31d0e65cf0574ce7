//! Connects to `host:port` and resolves the host each time, so that a moved host is found without a
//! restart.
//!
//! An unresponsive name server blocks a thread for many seconds, and the voter writes its log on
//! the same thread pool. So at most one query per name is in flight, however many connections are
//! attempted.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use crate::host::net::{Socket, resolve};
use crate::host::task::spawn_blocking;

/// Resolves host names. Clones share the per-name locks.
#[derive(Clone, Debug, Default)]
pub struct Resolver {
    /// One lock per name that was ever resolved. The names come from the configuration and the
    /// membership, which bounds their number.
    locks: Arc<Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>>,
}

impl Resolver {
    /// Connects to the first address of `host:port` that accepts.
    pub(crate) async fn connect(&self, address: &str) -> io::Result<Socket> {
        if let Ok(address) = address.parse::<SocketAddr>() {
            return Socket::connect(&[address]).await;
        }
        let found = self.resolve(address).await?;
        Socket::connect(found.as_slice()).await
    }

    /// Returns all addresses of `host:port`.
    ///
    /// # Errors
    ///
    /// The name did not resolve.
    pub async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        let name_lock = {
            let mut locks = self.locks.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(locks.entry(address.to_owned()).or_default())
        };
        let guard = name_lock.lock_owned().await;
        let address = address.to_owned();
        let asking = spawn_blocking(move || {
            let found = resolve(&address);
            // Hold the lock until the query ends, even if the caller has given up.
            drop(guard);
            found
        });
        asking.await.map_err(io::Error::other)?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_host_name_is_as_good_as_its_address_and_an_unknown_one_is_an_error() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let resolver = Resolver::default();

        let by_address = resolver.connect(&format!("127.0.0.1:{port}")).await;
        let by_name = resolver.connect(&format!("localhost:{port}")).await;

        for socket in [by_address, by_name] {
            assert!(
                matches!(socket.unwrap(), Socket::Tcp(it) if it.peer_addr().unwrap().port() == port)
            );
        }
        assert!(resolver.connect("no port").await.is_err());
    }

    #[tokio::test]
    async fn second_query_for_a_name_waits_for_the_first() {
        let resolver = Resolver::default();
        let name_lock =
            Arc::clone(resolver.locks.lock().unwrap().entry("host:1".into()).or_default());
        let held = name_lock.lock_owned().await;

        let mut second = std::pin::pin!(resolver.resolve("host:1"));

        assert!(futures_util::poll!(second.as_mut()).is_pending());
        drop(held);
    }
}
