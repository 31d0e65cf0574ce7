//! The addresses of the other nodes, which replication and self-election need.

mod addresses;
pub(crate) mod refresh;

use palisade_engine::id::NodeId;
use std::collections::BTreeMap;

use palisade_sidecar_metadata::wire::session::Peer;
use tokio::sync::watch;

/// Other nodes by their id.
pub(crate) type Peers = BTreeMap<NodeId, Peer>;

/// The other nodes as the voters last announced them. Entries are replaced, but never removed.
#[derive(Debug, Default)]
pub(crate) struct PeerTable(watch::Sender<Peers>);

impl PeerTable {
    /// Adds peers, and replaces those that are already known.
    pub(crate) fn update(&self, peers: impl IntoIterator<Item = Peer>) {
        self.0.send_modify(|known| known.extend(peers.into_iter().map(|peer| (peer.node, peer))));
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Peers> {
        self.0.subscribe()
    }

    pub(crate) fn all(&self) -> Vec<Peer> {
        self.0.borrow().values().cloned().collect()
    }

    pub(crate) fn address_of(&self, node: NodeId) -> Option<String> {
        self.0.borrow().get(&node).map(|peer| peer.address.clone())
    }

    /// Returns the name of a node, or its id if the voters have not announced the node yet.
    pub(crate) fn name_of(&self, node: NodeId) -> String {
        self.known_name(node).unwrap_or_else(|| node.get().to_string())
    }

    pub(crate) fn known_name(&self, node: NodeId) -> Option<String> {
        self.0.borrow().get(&node).map(|peer| peer.name.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn update_replaces_the_named_peers_and_keeps_the_others() {
        let peer = |node: NodeId, address: &str| Peer {
            node,
            address: address.into(),
            name: node.to_string(),
        };
        let table = PeerTable::default();
        table.update([peer(NodeId::of(2), "old:1"), peer(NodeId::of(3), "other:1")]);

        table.update([peer(NodeId::of(2), "new:1")]);

        assert_eq!(table.all(), [peer(NodeId::of(2), "new:1"), peer(NodeId::of(3), "other:1")]);
        assert_eq!([table.name_of(NodeId::of(3)), table.name_of(NodeId::of(4))], ["n3", "4"]);
    }
}
