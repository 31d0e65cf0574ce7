//! Turns the addresses that other nodes advertise into the socket addresses that replication uses.
//!
//! A name that stops resolving keeps its last address: a failed name server must not stop
//! replication.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::host::net::Socket;
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::wire::resolver::Resolver;
use tokio::time::timeout;

use super::Peers;

/// How long a name server may take. The default timeout of one query is 5 s. Source:
/// resolv.conf(5).
const RESOLVE_WITHIN: Duration = Duration::from_secs(6);
/// How long one of several addresses of a name may take to accept a connection.
const PROBE_WITHIN: Duration = Duration::from_millis(500);

/// The socket address of each advertised name, as last resolved.
#[derive(Debug, Default)]
pub(crate) struct PeerAddresses {
    resolver: Resolver,
    by_name: BTreeMap<String, SocketAddr>,
    unresolved: RareWarning,
}

impl PeerAddresses {
    /// Returns the address of each node, as far as it is known without asking a name server.
    pub(crate) fn of(&self, peers: &Peers) -> BTreeMap<NodeId, SocketAddr> {
        let known = peers.values().filter_map(|peer| {
            let named = || self.by_name.get(&peer.address).copied();
            Some((peer.node, peer.address.parse().ok().or_else(named)?))
        });
        known.collect()
    }

    /// Resolves all names again, concurrently. Returns whether every name resolved.
    pub(crate) async fn refresh(&mut self, peers: &Peers) -> bool {
        let names = peers.values().map(|peer| &peer.address);
        let names: Vec<_> = names.filter(|name| name.parse::<SocketAddr>().is_err()).collect();
        self.by_name.retain(|name, _| names.contains(&name));
        let found = join_all(names.iter().map(|name| self.resolve(name))).await;
        let mut is_complete = true;
        for (name, found) in names.into_iter().zip(found) {
            match found {
                Ok(address) => drop(self.by_name.insert(name.clone(), address)),
                Err(error) => {
                    is_complete = false;
                    if self.unresolved.is_due() {
                        tracing::warn!(
                            address = name, %error,
                            "a node's address does not resolve; trying again"
                        );
                    }
                }
            }
        }
        is_complete
    }

    async fn resolve(&self, name: &str) -> io::Result<SocketAddr> {
        let found = timeout(RESOLVE_WITHIN, self.resolver.resolve(name)).await??;
        choose(&found).await.ok_or_else(|| io::Error::other("the name has no address"))
    }
}

/// Picks the first address that accepts a connection, or else the first one. A name often has an
/// IPv6 and an IPv4 address while the node listens on only one of them.
async fn choose(addresses: &[SocketAddr]) -> Option<SocketAddr> {
    if addresses.len() > 1 {
        for address in addresses {
            if matches!(timeout(PROBE_WITHIN, Socket::connect(&[*address])).await, Ok(Ok(_))) {
                return Some(*address);
            }
        }
    }
    addresses.first().copied()
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::wire::session::Peer;
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn of_several_addresses_the_one_that_listens_is_chosen() {
        let deaf = TcpSocket::new_v4().unwrap();
        deaf.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let deaf = deaf.local_addr().unwrap();
        let open = listener.local_addr().unwrap();

        assert_eq!(choose(&[deaf, open]).await, Some(open));
        assert_eq!(choose(&[deaf]).await, Some(deaf));
    }

    #[tokio::test]
    async fn name_that_stops_resolving_keeps_its_last_address() {
        // Without a port it fails before any name server is asked.
        let name = "no port".to_owned();
        let last = SocketAddr::from(([127, 0, 0, 1], 7410));
        let node = NodeId::of(2);
        let peers = Peers::from([(node, Peer { node, address: name.clone(), name: "n2".into() })]);
        let mut addresses = PeerAddresses::default();
        addresses.by_name.insert(name, last);

        let is_complete = addresses.refresh(&peers).await;

        assert!(!is_complete);
        assert_eq!(addresses.of(&peers).into_values().collect::<Vec<_>>(), [last]);
    }
}
