//! Where the other nodes are: told by the voters, said to the engine, and kept in the file `peers`, so that replicas find
//! each other after a power cut that no majority of the voters survived.
//!
//! A [framed file](crate::agent::directory::state_file) with magic `PALPEER1`. Its addresses are hints: names are resolved again and
//! again, and a file that is lost or damaged is made anew.

use std::collections::BTreeMap;
use std::path::Path;

use palisade_engine::id::NodeId;

use super::addresses::PeerAddresses;
use crate::agent::directory::state_file;
use crate::stop_flag::raised;

use super::{PeerTable, Peers};
use crate::agent::context::NodeContext;
use crate::wire::{decode_as, encode_as};

const MAGIC: &[u8; 8] = b"PALPEER1";
/// The layout of the map of nodes.
const VERSION: u8 = 2;
const FILE_NAME: &str = "peers";

/// Names are resolved again after so many renewals; after one if a name did not resolve.
const RENEWALS_BETWEEN: u32 = 10;

/// Starts from the addresses that the last run knew.
pub(crate) fn recall(context: &NodeContext, peers: &PeerTable) {
    peers.update(load(&context.config().data_directory.join(FILE_NAME)).into_values());
}

/// Keeps the engine's picture and the file fresh until the node stops.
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
    let (file, content) = (path.to_owned(), encode_as(VERSION, known));
    let storing = tokio::task::spawn_blocking(move || state_file::replace(&file, MAGIC, &content));
    if let Ok(Err(error)) = storing.await {
        tracing::warn!(path = %path.display(), %error, "where other nodes are was not stored");
    }
}

fn load(path: &Path) -> Peers {
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Peers::new(),
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "where other nodes are is not readable");
            return Peers::new();
        }
    };
    let peers = state_file::content(MAGIC, &bytes);
    peers.and_then(|peers| decode_as(VERSION, peers).ok()).unwrap_or_else(|| {
        tracing::warn!(path = %path.display(), "damaged; the voters tell it again");
        Peers::new()
    })
}

fn names_of(known: &Peers) -> BTreeMap<NodeId, String> {
    known.values().filter_map(|peer| Some((NodeId::new(peer.node)?, peer.name.clone()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::session::Peer;

    #[tokio::test]
    async fn addresses_outlive_the_process_and_damage_costs_only_them() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE_NAME);
        assert!(load(&path).is_empty());

        let peer = |node, address: &str, name: &str| {
            let (address, name) = (address.to_owned(), name.to_owned());
            (node, Peer { node, address, name })
        };
        let known = Peers::from([peer(2, "10.0.0.2:7410", "east"), peer(3, "n3:7410", "west")]);
        store(&path, &known).await;
        assert_eq!(load(&path), known);

        let mut bytes = std::fs::read(&path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        std::fs::write(&path, bytes).unwrap();
        assert!(load(&path).is_empty());
    }
}
