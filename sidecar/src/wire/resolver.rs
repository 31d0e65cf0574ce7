//! Connects to `host:port`, resolving the host anew each time: what an operator moves is found without a restart.
//!
//! A name server that does not answer holds a thread for many seconds, and the voter's log is written on threads of the
//! same pool. So one question at a time is asked for each name, however often somebody tries to connect.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::net::TcpStream;

/// Finds hosts. Clones share the questions under way.
#[derive(Clone, Debug, Default)]
pub(crate) struct Resolver {
    /// One turn for each name that was ever asked for: those of the configuration and of the membership.
    turns: Arc<Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>>,
}

impl Resolver {
    /// Connects to the first address of `host:port` that takes the connection.
    pub(crate) async fn connect(&self, address: &str) -> io::Result<TcpStream> {
        if let Ok(address) = address.parse::<SocketAddr>() {
            return TcpStream::connect(address).await;
        }
        let found = self.resolve(address).await?;
        TcpStream::connect(found.as_slice()).await
    }

    /// Returns all addresses of `host:port`.
    pub(crate) async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        let turn = {
            let mut turns = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(turns.entry(address.to_owned()).or_default())
        };
        let turn = turn.lock_owned().await;
        let address = address.to_owned();
        let asking = tokio::task::spawn_blocking(move || {
            let found = address.to_socket_addrs().map(Iterator::collect);
            // Kept until here although whoever asked may have given up long ago.
            drop(turn);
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

        assert_eq!(by_address.unwrap().peer_addr().unwrap().port(), port);
        assert_eq!(by_name.unwrap().peer_addr().unwrap().port(), port);
        assert!(resolver.connect("no port").await.is_err());
    }

    #[tokio::test]
    async fn a_question_under_way_is_waited_for_and_not_asked_again() {
        let resolver = Resolver::default();
        let under_way =
            Arc::clone(resolver.turns.lock().unwrap().entry("host:1".into()).or_default());
        let held = under_way.lock_owned().await;

        let mut second = std::pin::pin!(resolver.resolve("host:1"));

        assert!(futures_util::poll!(second.as_mut()).is_pending());
        drop(held);
    }
}
