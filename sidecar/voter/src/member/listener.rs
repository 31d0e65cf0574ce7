//! The voter's `--listen` socket. It tells voters from nodes by their first bytes, performs the
//! handshake with voters and answers their requests.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use palisade_sidecar_metadata::host::net::{Listener, Socket};
use palisade_sidecar_metadata::net::connection_limit::{ConnectionLimit, ConnectionSlot};
use palisade_sidecar_metadata::net::descriptors::Descriptors;
use palisade_sidecar_metadata::net::handshakes::serve_handshake;
use palisade_sidecar_metadata::net::refusals::log_refusal;
use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::wire::connector::HANDSHAKE_TIMEOUT;
use palisade_sidecar_metadata::wire::hello::{self, SESSION_MAGIC};
use palisade_sidecar_metadata::wire::port::{Port, http_refusal, send_and_drain};
use palisade_sidecar_metadata::wire::{HELLO_VERSION, data, frame};
use tokio::io::AsyncReadExt as _;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::context::VoterContext;
use super::leadership::transfer;
use super::membership::handshake::Caller;
use crate::raft::{
    FRAME_BYTES_MAX, FrameError, HelloRefusal, PingDetails, Request, Response, VOTER_MAGIC,
    read_frame, read_hello, write_answer, write_frame,
};

/// The number of connections from voters that are served at once.
const CONNECTIONS_MAX: usize = 512;
/// The number of connections that may be waiting for their handshake.
const PENDING_HANDSHAKES_MAX: usize = 512;
/// The maximum size of a hello message.
const HELLO_BYTES_MAX: u32 = 4096;
/// The time that a caller has for each step of its handshake.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay after a failed `accept`, which usually means that no file descriptor is free.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Accepts connections until the task is aborted.
pub(super) async fn run_listener(voter: Arc<VoterContext>, listener: Listener) {
    let slots = voter.ports.add_limit("voter", CONNECTIONS_MAX);
    let handshakes_max = Descriptors::of_process().for_handshakes(PENDING_HANDSHAKES_MAX);
    let handshakes = voter.ports.add_limit("voter", handshakes_max);
    let mut connections = JoinSet::new();
    let not_accepted = RareWarning::default();
    loop {
        while connections.try_join_next().is_some() {}
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                if not_accepted.is_due() {
                    tracing::warn!(%error, "cannot accept a connection");
                }
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        let voter = Arc::clone(&voter);
        let slots = slots.clone();
        serve_handshake(&handshakes, &mut connections, |handshake| async move {
            if let Err(error) = serve(&voter, stream, from, handshake, &slots).await {
                tracing::debug!(%from, %error, "a connection ended");
            }
        })
        .await;
    }
}

async fn serve(
    voter: &Arc<VoterContext>,
    socket: Socket,
    from: SocketAddr,
    handshake: ConnectionSlot,
    slots: &ConnectionLimit,
) -> Result<(), FrameError> {
    let accepting = timeout(HANDSHAKE_TIMEOUT, Stream::accept(socket, voter.security.tls()));
    let Ok(accepted) = accepting.await else { return Ok(()) };
    let mut stream = accepted.inspect_err(|error| log_refusal(from, error))?;
    let mut magic = [0; 8];
    let Ok(read) = timeout(HELLO_TIMEOUT, stream.read_exact(&mut magic)).await else {
        return Ok(());
    };
    read?;
    match magic {
        // Closing the connection makes the node try another voter.
        SESSION_MAGIC if voter.directory.is_halted() => Ok(()),
        SESSION_MAGIC => {
            voter.sessions.push(stream, from);
            Ok(())
        }
        VOTER_MAGIC => serve_voter(voter, (stream, from), handshake, slots).await,
        _ => reject_wrong_port(voter, stream, magic).await,
    }
}

/// Tells a client that meant to reach another port which port it has reached.
async fn reject_wrong_port(
    voter: &VoterContext,
    stream: Stream,
    first: [u8; 8],
) -> Result<(), FrameError> {
    let [a, b, c, d, version, ..] = first;
    let reached = Port::Voter;
    match Port::wanted_by([a, b, c, d]) {
        Some(Port::Admin) => {
            send_and_drain(stream, http_refusal(reached, &voter.admin_address).as_bytes()).await?;
        }
        // A frame length followed by the wire version identifies a data client.
        None if version == HELLO_VERSION && u32::from_le_bytes([a, b, c, d]) < HELLO_BYTES_MAX => {
            let refusal = hello::HelloRefusal::OtherPort { reached, wanted: Port::Data };
            let answer = data::Response::Hello(hello::HelloAnswer::Refused(refusal));
            let mut word = Vec::new();
            let written = frame::write_frame(&mut word, &[data::head(0, &answer)]).await;
            written.map_err(std::io::Error::other)?;
            send_and_drain(stream, &word).await?;
        }
        _ => {}
    }
    Ok(())
}

async fn serve_voter(
    voter: &Arc<VoterContext>,
    (mut stream, from): (Stream, SocketAddr),
    handshake: ConnectionSlot,
    slots: &ConnectionLimit,
) -> Result<(), FrameError> {
    let Ok(hello) = timeout(HELLO_TIMEOUT, read_hello(&mut stream)).await else { return Ok(()) };
    let caller = match hello? {
        Ok((hello, introduction)) => Caller { hello, introduction },
        Err(refusal) => {
            log_refusal(from, &refusal);
            return write_answer(&mut stream, Err(refusal)).await;
        }
    };
    // This comes first, because a greeting alone can make this voter step aside.
    let claimed = Some(caller.hello.from.as_str());
    if let Err(error) = voter.security.check_member(&stream.peer_identity(), claimed) {
        log_refusal(from, &error);
        let refusal = HelloRefusal::Unauthenticated { reason: error.to_string() };
        return write_answer(&mut stream, Err(refusal)).await;
    }
    match caller.greet(voter).await {
        Ok(greeting) => {
            write_answer(&mut stream, Ok((greeting, voter.peers.introduction()))).await?
        }
        Err(refusal) => return write_answer(&mut stream, Err(refusal)).await,
    }
    drop(handshake);
    let Some(slot) = slots.admit(ConnectionLimit::ADMIT_WITHIN, sleep).await else { return Ok(()) };
    loop {
        let request = tokio::select! {
            biased;
            request = read_frame(&mut stream, FRAME_BYTES_MAX) => request?,
            () = slot.evicted() => return Ok(()),
        };
        slot.set_busy(true);
        if !is_served(voter, &caller, &request) {
            return Ok(());
        }
        let response = answer_to(voter, &caller, request).await;
        write_frame(&mut stream, &response).await?;
        slot.set_busy(false);
    }
}

/// Returns whether a request is answered. The facts that the handshake checked may have changed
/// since.
fn is_served(voter: &VoterContext, caller: &Caller, request: &Request) -> bool {
    if voter.directory.is_excluded() || caller.is_duplicate(voter) {
        return false;
    }
    let from = &caller.hello.from;
    match request {
        Request::Ping(_) | Request::Inquire(_) => true,
        _ if voter.contacts.get(from).is_some_and(|contact| contact.differs_at.is_some()) => false,
        Request::Append(rpc) => !voter.refuses_append(from, rpc),
        _ => true,
    }
}

async fn answer_to(voter: &Arc<VoterContext>, caller: &Caller, request: Request) -> Response {
    match request {
        Request::Append(rpc) => Response::Append(voter.node.raft().append_entries(rpc).await),
        Request::Vote(rpc) => Response::Vote(voter.node.raft().vote(rpc).await),
        Request::Snapshot(rpc) => Response::Snapshot(voter.node.raft().install_snapshot(rpc).await),
        Request::Propose { proposal, deadline_ms } => {
            voter.propose_forwarded(proposal, deadline_ms).await
        }
        Request::Create { creation, deadline_ms } => {
            voter.propose_forwarded(creation.into(), deadline_ms).await
        }
        Request::ChangeUser { command, deadline_ms } => {
            voter.propose_forwarded(command.into(), deadline_ms).await
        }
        Request::Configure { configuration, deadline_ms } => {
            voter.propose_forwarded(configuration.into(), deadline_ms).await
        }
        Request::Safeguard { command, deadline_ms } => {
            voter.propose_forwarded(command.into(), deadline_ms).await
        }
        Request::Ping(report) => {
            voter.note_report(&report);
            Response::Ping(voter.report())
        }
        Request::Inquire(report) => {
            let id = caller.hello.greeting.id;
            let introduction = &caller.introduction;
            voter.note_report(&report);
            // Record this with every ping, because a voter that is catching up discards the
            // introductions of members that it does not know yet.
            voter.peers.note_introduction(id, introduction);
            let account = PingDetails {
                history: voter.history(),
                lost_index: voter.node.lost_by(id, introduction.run),
                reaches_you: voter.peers.reached(id),
            };
            Response::Inquire(voter.report(), Box::new(account))
        }
        Request::ChangeVoters { request, deadline_ms } => {
            let deadline = Duration::from_millis(deadline_ms);
            Response::Propose(voter.change_voters_here(request, deadline).await)
        }
        Request::TakeOver => {
            tokio::spawn(transfer::take_over(Arc::clone(voter)).boxed());
            Response::Understood
        }
        Request::Drill { for_ms } => {
            voter.drill.set(Duration::from_millis(for_ms));
            Response::Understood
        }
        Request::WouldVote { last_log } => Response::WouldVote(voter.would_vote(last_log).await),
        Request::Probe { padding } => {
            Response::Probe { nodes: voter.reporting_nodes().len(), padding }
        }
        Request::Follows => Response::Follows(voter.node.vote().await),
    }
}
