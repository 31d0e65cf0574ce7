//! Passes the peers' addresses to the engine and stores them in the file `peers`. Replicas can then
//! find each other after a power failure, even if no majority of the voters returns.
//!
//! It is a [state file](crate::agent::directory::state_file) with magic `PALPEER1`. The addresses
//! are hints: host names are resolved periodically, and a lost or corrupt file is rebuilt.

use std::collections::BTreeMap;
use std::path::Path;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::host::task::spawn_blocking;
use palisade_sidecar_metadata::stop_flag::raised;

use super::addresses::PeerAddresses;
use super::{PeerTable, Peers};
use crate::agent::context::NodeContext;
use crate::agent::directory::state_file;

const MAGIC: &[u8; 8] = b"PALPEER1";
/// The format version of the file.
const VERSION: u8 = 2;
const FILE_NAME: &str = "peers";

/// Host names are resolved again after this many renewal intervals, or after one if a name did not
/// resolve.
const RENEWALS_BETWEEN: u32 = 10;

/// Loads the addresses that the previous process stored.
pub(crate) fn load_stored(context: &NodeContext, peers: &PeerTable) {
    peers.update(load(&context.config().data_directory.join(FILE_NAME)).into_values());
}

/// Keeps the engine's peer list and the file up to date until the node stops.
pub(crate) async fn run(context: &NodeContext, peers: &PeerTable) {
    let mut stopping = context.lifecycle().watch_stop();
    tokio::select! {
        () = keep(context, peers) => {}
        () = raised(&mut stopping) => {}
    }
}

async fn keep(context: &NodeContext, peers: &PeerTable) {
    let path = context.config().data_directory.join(FILE_NAME);
    let mut stored = load(&path);
    let mut addresses = PeerAddresses::default();
    let mut news = peers.watch();
    loop {
        let known = news.borrow_and_update().clone();
        if known != stored {
            store(&path, &known).await;
            stored.clone_from(&known);
        }
        // A node that was never admitted has no engine yet.
        let pause = match context.engine() {
            Some(engine) if !known.is_empty() => {
                engine.gate().name_peers(names_of(&known));
                // Nodes that advertise an IP address do not wait for a name server.
                let before = addresses.of(&known);
                engine.gate().set_peers(before.clone());
                let is_complete = addresses.refresh(&known).await;
                let after = addresses.of(&known);
                if after != before {
                    engine.gate().set_peers(after);
                }
                context.timings().renew * if is_complete { RENEWALS_BETWEEN } else { 1 }
            }
            _ => context.timings().renew,
        };
        tokio::select! {
            changed = news.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(pause) => {}
        }
    }
}

async fn store(path: &Path, known: &Peers) {
    let file = path.to_owned();
    let content = state_file::encode(VERSION, known);
    let storing = spawn_blocking(move || state_file::replace(&file, MAGIC, &content));
    if let Ok(Err(error)) = storing.await {
        tracing::warn!(path = %path.display(), %error, "cannot store the peer addresses");
    }
}

fn load(path: &Path) -> Peers {
    let found = state_file::load(path, MAGIC, VERSION).unwrap_or_else(|error| {
        let path = path.display();
        tracing::warn!(%path, %error, "cannot read the peer addresses; waiting for a voter");
        None
    });
    found.unwrap_or_default()
}

fn names_of(known: &Peers) -> BTreeMap<NodeId, String> {
    known.values().map(|peer| (peer.node, peer.name.clone())).collect()
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::wire::session::Peer;

    use super::*;

    #[tokio::test]
    async fn addresses_persist_and_a_corrupt_file_loads_as_empty() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE_NAME);
        assert!(load(&path).is_empty());

        let peer = |node, address: &str, name: &str| {
            let address = address.to_owned();
            let name = name.to_owned();
            (node, Peer { node, address, name })
        };
        let known = Peers::from([
            peer(NodeId::of(2), "10.0.0.2:7410", "east"),
            peer(NodeId::of(3), "n3:7410", "west"),
        ]);
        store(&path, &known).await;
        assert_eq!(load(&path), known);

        let mut bytes = std::fs::read(&path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        std::fs::write(&path, bytes).unwrap();
        assert!(load(&path).is_empty());
    }
}
