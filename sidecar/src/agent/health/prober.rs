//! Probes the neighbouring nodes as a client would: on a new connection to the advertised address,
//! and with a large frame. It also connects to their programs' client ports. Each node probes a
//! fixed number of others, whatever the cluster's size.

use palisade_engine::id::NodeId;
use std::ops::Bound;
use std::sync::OnceLock;

use futures_util::future::{join, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt};
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::frame::{
    HELLO_BYTES_MAX, RENEWAL_BYTES_MAX, read_frame, receive, send, send_encoded,
};
use palisade_sidecar_metadata::wire::probe::{
    ClientPorts, PADDING_BYTES, Probe, ProbeAnswer, Reached,
};
use palisade_sidecar_metadata::wire::session::Peer;
use tokio::time::{sleep, timeout};

use super::Health;
use crate::agent::context::NodeContext;
use crate::agent::peers::{PeerTable, Peers};

/// A node probes this many nodes on either side of its id, so that its neighbours probe it too.
const NEIGHBOURS_PER_SIDE: usize = 4;
/// A probe fails after this many attempts. A deadline would also count a pause of this process.
const ATTEMPTS: u32 = 5;

pub(super) async fn run(context: &NodeContext, health: &Health, peers: &PeerTable) {
    let mut peers = peers.watch();
    let own = loop {
        match context.directory().identity().membership {
            Some(own) => break own,
            None => sleep(context.timings().renew).await,
        }
    };
    loop {
        let probed = neighbours(&peers.borrow(), own.node);
        health.reachability().clear();
        health.client_ports().clear();
        let probing = probed.iter().map(|peer| {
            let request = Probe { cluster: own.cluster, from: own.node, to: peer.node };
            join(
                keep_probing(context, health, peer, request),
                keep_probing_ports(context, health, peer),
            )
        });
        tokio::select! {
            _ = join_all(probing), if !probed.is_empty() => {}
            _ = peers.wait_for(|peers| neighbours(peers, own.node) != probed) => {}
        }
    }
}

fn neighbours(peers: &Peers, own: NodeId) -> Vec<Peer> {
    let after = peers.range((Bound::Excluded(own), Bound::Unbounded));
    let mut ring = after.chain(peers.range(..own)).map(|(_, peer)| peer.clone());
    let mut neighbours: Vec<_> = ring.by_ref().take(NEIGHBOURS_PER_SIDE).collect();
    neighbours.extend(ring.rev().take(NEIGHBOURS_PER_SIDE));
    neighbours
}

async fn keep_probing(context: &NodeContext, health: &Health, peer: &Peer, request: Probe) {
    loop {
        let answer = OnceLock::new();
        let found = probe(context, &peer.name, || attempt(context, peer, request, &answer)).await;
        let is_reached = found.is_some();
        let (ports, reached) = found.unwrap_or_default();
        health.client_ports().learn(peer.node, ports);
        if health.reachability().record(peer.node, is_reached, answer.into_inner()) {
            health.request_report();
        }
        health.reachability().learn(peer.node, reached);
        if is_reached {
            sleep(context.timings().unresponsive() / 3).await;
        }
    }
}

async fn keep_probing_ports(context: &NodeContext, health: &Health, peer: &Peer) {
    loop {
        sleep(context.timings().unresponsive() / 2).await;
        let probing =
            health.client_ports().addresses_of(peer.node).into_iter().map(async |address| {
                let knock = || async { Ok(context.connector().knock(&address).await?) };
                let is_reached = probe(context, &address, knock).await.is_some();
                health.client_ports().record(peer.node, address, is_reached);
            });
        join_all(probing).await;
    }
}

/// Returns the result of the first attempt that succeeds. Attempts overlap, so that neither a lost
/// packet nor a slow node fails the probe.
async fn probe<T, F: Future<Output = Result<T, WireError>>>(
    context: &NodeContext,
    target: &str,
    attempt: impl Fn() -> F,
) -> Option<T> {
    let mut attempts = FuturesUnordered::new();
    for _ in 0..ATTEMPTS {
        attempts.push(attempt());
        let succeeded = async {
            while let Some(result) = attempts.next().await {
                match result {
                    Ok(answer) => return answer,
                    Err(error) => tracing::debug!(peer = target, %error, "a probe has failed"),
                }
            }
            std::future::pending().await
        };
        if let Ok(answer) =
            timeout(context.timings().unresponsive() / (ATTEMPTS + 1), succeeded).await
        {
            return Some(answer);
        }
    }
    None
}

async fn attempt(
    context: &NodeContext,
    peer: &Peer,
    request: Probe,
    answer: &OnceLock<ProbeAnswer>,
) -> Result<(ClientPorts, Reached), WireError> {
    let mut stream = context.connector().connect(&peer.address).await?;
    stream.check_server(&peer.name)?;
    send(&mut stream, &request).await?;
    let decoded = receive(&mut stream, HELLO_BYTES_MAX).await?;
    answer.get_or_init(|| decoded);
    send_encoded(&mut stream, &[0; PADDING_BYTES]).await?;
    read_frame(&mut stream, PADDING_BYTES).await?.ok_or(WireError::Closed)?;
    let ports = receive(&mut stream, RENEWAL_BYTES_MAX).await?;
    Ok((ports, receive(&mut stream, HELLO_BYTES_MAX).await?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_are_few_and_mutual() {
        for count in 1..20 {
            let peer = |node| (node, Peer { node, address: String::new(), name: String::new() });
            let peers: Peers = (1..=count).map(NodeId::of).map(peer).collect();
            for own in (1..=count).map(NodeId::of) {
                let probed = neighbours(&peers, own);

                assert_eq!(probed.len(), (peers.len() - 1).min(2 * NEIGHBOURS_PER_SIDE));
                assert!(probed.iter().all(|it| neighbours(&peers, it.node).contains(&peers[&own])));
            }
        }
    }
}
