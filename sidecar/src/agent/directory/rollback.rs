//! Detects a data directory that was restored from a backup or cloned, by comparing its history
//! with the stamps that voters and peers remember.
//!
//! The leader does that at every registration. These checks also work without a majority. A node
//! remembers only stamps that it fetched from a peer's registered address, so a clone that runs
//! elsewhere can never make the original look old.

use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use palisade_sidecar_metadata::host::task::spawn_blocking;
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::directory::{PeerAnswer, PeerRequest, Remembered};
use palisade_sidecar_metadata::wire::frame::{HELLO_BYTES_MAX, receive, send, within};
use palisade_sidecar_metadata::wire::session::Peer;
use palisade_sidecar_metadata::wire::session::{FromNode, FromVoter};

use crate::agent::config::NodeError;
use crate::agent::context::NodeContext;
use crate::agent::lifecycle::Phase;
use crate::agent::peers::PeerTable;
use crate::agent::session::connect::{self, ConnectError};
use crate::agent::session::registration::control_hello;

/// How many peers a node asks in each round.
const PEERS_PER_ROUND: usize = 16;
/// A directory advances its generation once in so many lease renewals: once a second by default.
const RENEWALS_PER_GENERATION: u32 = 2;

/// Asks the voters and peers before the engine opens, and waits only briefly for them. A
/// rolled-back directory gets a new storage id here, so it never replicates under its old one.
pub(crate) async fn check_before_opening(
    context: &Arc<NodeContext>,
    peers: &PeerTable,
) -> Result<(), NodeError> {
    if context.directory().identity().membership.is_some() {
        let peers = peers.all();
        let voters =
            stream::iter(&context.config().sidecars).map(|voter| ask_voter(context, voter));
        let peers = stream::iter(&peers).map(|peer| compare(context, peer));
        let answers = stream::select(
            voters.buffer_unordered(PEERS_PER_ROUND),
            peers.buffer_unordered(PEERS_PER_ROUND),
        );
        let is_behind = answers.any(std::future::ready);
        if tokio::time::timeout(context.timings().renew, is_behind).await == Ok(true) {
            on_disk(context, |context| Ok(context.directory().history().mark_behind()?)).await?;
        }
    }
    on_disk(context, |context| context.directory().renew_storage_id()).await
}

/// Advances the generation and compares stamps with peers, until the node stops.
pub(crate) async fn run(context: Arc<NodeContext>, peers: &PeerTable) {
    let mut stopping = context.lifecycle().watch_stop();
    tokio::select! {
        () = keep_advancing(&context) => {}
        () = until_rollback_detected(&context, peers) => stop_after_rollback(&context).await,
        () = raised(&mut stopping) => {}
    }
}

/// Stops a node whose engine is open on a rolled-back directory. The next start gets a new storage
/// id.
pub(crate) async fn stop_after_rollback(context: &Arc<NodeContext>) {
    let marked = on_disk(context, |context| Ok(context.directory().history().mark_behind()?)).await;
    let path = context.config().data_directory.clone();
    context
        .lifecycle()
        .set_phase(Phase::Failed(marked.err().unwrap_or(NodeError::DirectoryBehind { path })));
    context.lifecycle().stop();
}

/// Answers a request, if it comes from a node of this cluster.
pub(crate) fn answer_peer(context: &NodeContext, request: PeerRequest) -> Option<PeerAnswer> {
    let PeerRequest::Compare { cluster, from, remembered } = request;
    let own = context.directory().identity().membership.filter(|own| own.cluster == cluster)?;
    if is_behind(context, &remembered) {
        context.directory().report_rollback();
    }
    let history = context.directory().history().history();
    let remembered = context.directory().history().remembered(from);
    Some(PeerAnswer::Compared { node: own.node, history, remembered })
}

async fn keep_advancing(context: &Arc<NodeContext>) {
    let mut has_failed = false;
    loop {
        tokio::time::sleep(context.timings().renew * RENEWALS_PER_GENERATION).await;
        let advanced =
            on_disk(context, |context| Ok(context.directory().history().advance()?)).await;
        if let (Err(error), false) = (&advanced, has_failed) {
            tracing::error!(%error, "cannot advance the generation; a rollback could go unnoticed");
        }
        has_failed = advanced.is_err();
    }
}

/// Resolves once a peer remembers a stamp that this directory lacks.
async fn until_rollback_detected(context: &NodeContext, peers: &PeerTable) {
    let asking = async {
        loop {
            let peers = fastrand::Rng::new().choose_multiple(peers.all(), PEERS_PER_ROUND);
            let asked = stream::iter(&peers).map(|peer| compare(context, peer));
            if asked.buffer_unordered(PEERS_PER_ROUND).any(std::future::ready).await {
                return;
            }
            tokio::time::sleep(context.timings().renew * RENEWALS_PER_GENERATION).await;
        }
    };
    tokio::select! {
        () = asking => {}
        () = context.directory().rollback_reported() => {}
    }
}

/// Returns whether the stamps that a peer remembers of this node prove a rollback. A stamp of the
/// current start also confirms that this process is not a clone.
fn is_behind(context: &NodeContext, remembered: &[Remembered]) -> bool {
    let history = context.directory().history().history();
    if remembered.iter().any(|known| known.is_start_of(&history)) {
        context.directory().history().confirm();
    }
    remembered.iter().any(|known| known.is_ahead_of(&history))
}

/// Returns whether a peer proves that this directory was rolled back. An unreachable peer proves
/// nothing.
async fn compare(context: &NodeContext, peer: &Peer) -> bool {
    // A peer that has restarted learns from the second exchange that this node has reached it.
    for _ in 0..2 {
        match within(context.timings().renew, exchange(context, peer)).await {
            Ok(PeerAnswer::Compared { node, history, remembered }) => {
                let is_new_start =
                    node == peer.node && context.directory().history().remember(node, &history);
                let is_behind = is_behind(context, &remembered);
                if is_behind || !is_new_start {
                    return is_behind;
                }
            }
            Err(error) => {
                tracing::debug!(peer = peer.name, %error, "cannot compare stamps");
                break;
            }
        }
    }
    false
}

/// Sends one request to a peer's data port.
async fn exchange(context: &NodeContext, peer: &Peer) -> Result<PeerAnswer, WireError> {
    let own = context.directory().identity().membership;
    let own = own.ok_or(WireError::Unexpected { expected: "a node that has registered" })?;
    let remembered = context.directory().history().remembered(peer.node);
    let request = PeerRequest::Compare { cluster: own.cluster, from: own.node, remembered };
    let mut stream = context.connector().connect(&peer.address).await?;
    stream.check_server(&peer.name)?;
    send(&mut stream, &request).await?;
    receive(&mut stream, HELLO_BYTES_MAX).await
}

/// Returns whether a voter proves that this directory was rolled back.
async fn ask_voter(context: &NodeContext, voter: &str) -> bool {
    let asking = async {
        let hello = control_hello(&context.directory().identity());
        let wait = context.timings().renew;
        let (mut stream, _) = connect::open(context.connector(), voter, &hello, wait).await?;
        send(&mut stream, &FromNode::Check(context.directory().history().history())).await?;
        let answer: FromVoter = receive(&mut stream, HELLO_BYTES_MAX).await?;
        Ok::<_, ConnectError>(answer == FromVoter::Behind)
    };
    asking.await.unwrap_or_else(|error| {
        tracing::debug!(voter, %error, "a voter did not check the directory");
        false
    })
}

/// Runs blocking disk I/O on the blocking thread pool.
async fn on_disk(
    context: &Arc<NodeContext>,
    step: impl FnOnce(&NodeContext) -> Result<(), NodeError> + Send + 'static,
) -> Result<(), NodeError> {
    let context = context.clone();
    spawn_blocking(move || step(&context)).await.unwrap_or(Err(NodeError::Stopped))
}
