//! The voter's `--listen` socket: tells voters from nodes by their first bytes, greets voters, answers their questions.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::handover;
use super::metadata_role::{SESSION_MAGIC, SessionConnection};
use super::voter::Voter;
use crate::descriptors::Descriptors;
use crate::raft::{
    FRAME_BYTES_MAX, FrameError, Greeting, Hello, HelloAnswer, HelloRefusal, PROTOCOL_VERSION,
    Request, Response, VOTER_MAGIC, check_identity, id_of_disk, read_frame, write_frame,
};
use crate::rare_warning::RareWarning;
use crate::wire::port::{Port, http_refusal, say_goodbye};
use crate::wire::strangers::{Strangers, Unknown};
use crate::wire::{WIRE_VERSION, data, frame, hello};

/// How many connections of voters are served at once.
const CONNECTIONS_MAX: usize = 512;
/// How many callers may not have said yet who they are.
const STRANGERS_MAX: usize = 512;
/// How long a hello may be.
const HELLO_BYTES_MAX: u32 = 4096;
/// How long a caller may take to say who it is.
const HELLO_WITHIN: Duration = Duration::from_secs(2);
/// How long to wait when the system has no more descriptors.
const ACCEPT_AGAIN: Duration = Duration::from_millis(50);

/// Accepts for ever.
pub(super) async fn run_listener(voter: Arc<Voter>, listener: TcpListener) {
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut strangers = Strangers::new(Descriptors::of_process().for_strangers(STRANGERS_MAX));
    let (mut connections, not_accepted) = (JoinSet::new(), RareWarning::default());
    loop {
        while connections.try_join_next().is_some() {}
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                if not_accepted.is_due() {
                    tracing::warn!(%error, "a connection was not accepted");
                }
                sleep(ACCEPT_AGAIN).await;
                continue;
            }
        };
        let (voter, places) = (Arc::clone(&voter), Arc::clone(&places));
        strangers.serve(&mut connections, |unknown| async move {
            if let Err(error) = serve(&voter, stream, from, unknown, &places).await {
                tracing::debug!(%from, %error, "a connection ended");
            }
        });
        // Lets the caller speak, and a stranger that gave way close, before the next one is accepted.
        tokio::task::yield_now().await;
    }
}

async fn serve(
    voter: &Arc<Voter>,
    mut stream: TcpStream,
    from: SocketAddr,
    unknown: Unknown,
    places: &Semaphore,
) -> Result<(), FrameError> {
    stream.set_nodelay(true)?;
    let mut magic = [0; 8];
    let Ok(read) = timeout(HELLO_WITHIN, stream.read_exact(&mut magic)).await else {
        return Ok(());
    };
    read?;
    match magic {
        SESSION_MAGIC => {
            // A full queue closes the connection; the node comes again.
            let _ = voter.sessions.try_send(SessionConnection { stream, from });
            Ok(())
        }
        VOTER_MAGIC => serve_voter(voter, stream, unknown, places).await,
        _ => turn_away(voter, stream, magic).await,
    }
}

/// Tells who wanted another port what this one is.
async fn turn_away(voter: &Voter, stream: TcpStream, first: [u8; 8]) -> Result<(), FrameError> {
    let [a, b, c, d, version, ..] = first;
    let reached = Port::Voter;
    match Port::wanted_by([a, b, c, d]) {
        Some(Port::Admin) => {
            let admin = voter.config.admin_listen.to_string();
            say_goodbye(stream, http_refusal(reached, &admin).as_bytes()).await?;
        }
        // The length of a hello, and the version behind it: a client with records.
        None if version == WIRE_VERSION && u32::from_le_bytes([a, b, c, d]) < HELLO_BYTES_MAX => {
            let refusal = hello::HelloRefusal::OtherPort { reached, wanted: Port::Data };
            let answer = data::Response::Hello(hello::HelloAnswer::Refused(refusal));
            let mut word = Vec::new();
            let written = frame::write_frame(&mut word, &[data::head(0, &answer)]).await;
            written.map_err(std::io::Error::other)?;
            say_goodbye(stream, &word).await?;
        }
        _ => {}
    }
    Ok(())
}

async fn serve_voter(
    voter: &Arc<Voter>,
    mut stream: TcpStream,
    unknown: Unknown,
    places: &Semaphore,
) -> Result<(), FrameError> {
    let hello = timeout(HELLO_WITHIN, read_frame(&mut stream, HELLO_BYTES_MAX as usize)).await;
    let Ok(hello) = hello else { return Ok(()) };
    let hello: Hello = hello?;
    if let Some(lineage) = newer_lineage(voter, &hello.greeting) {
        voter.give_way(lineage).await;
    }
    let answer = greet(voter, &hello);
    write_frame(&mut stream, &answer).await?;
    if matches!(answer, HelloAnswer::Refused(_)) {
        return Ok(());
    }
    drop(unknown);
    let Ok(_place) = places.try_acquire() else { return Ok(()) };
    loop {
        let request = read_frame(&mut stream, FRAME_BYTES_MAX).await?;
        // A directory whose history has ended neither votes nor stores anything more.
        if voter.superseded.borrow().is_some() {
            return Ok(());
        }
        let response = answer_to(voter, request).await;
        write_frame(&mut stream, &response).await?;
    }
}

/// Checks version, names, cluster and directory of a caller.
fn greet(voter: &Voter, hello: &Hello) -> HelloAnswer {
    if hello.version != PROTOCOL_VERSION {
        let supported = PROTOCOL_VERSION;
        return HelloAnswer::Refused(HelloRefusal::OtherVersion { supported });
    }
    if hello.to != voter.name() {
        let name = voter.name().to_owned();
        return HelloAnswer::Refused(HelloRefusal::OtherVoter { name });
    }
    match check_caller(voter, hello) {
        Err(refusal) if !came_while_away(voter, &hello.greeting, &refusal) => {
            HelloAnswer::Refused(refusal)
        }
        _ => HelloAnswer::Welcome(voter.peers.greeting()),
    }
}

/// Whether a caller is the member of its name, as far as this voter knows the members.
fn check_caller(voter: &Voter, hello: &Hello) -> Result<(), HelloRefusal> {
    let members = voter.members();
    let known = members.by_name(&hello.from).map(|member| member.id);
    // A voter that waits to be added knows nobody yet; whoever comes from a cluster may add it.
    let is_waiting = members.all().next().is_none() && hello.greeting.cluster.is_some();
    let view = voter.machine.view();
    let Some(id) = known.or_else(|| is_waiting.then_some(hello.greeting.id)) else {
        // A newer lineage says more than that the name is unknown.
        let refusal = check_identity(&view, hello.greeting.id, &hello.from, &hello.greeting).err();
        let name = crate::state::name::shorten(&hello.from);
        return Err(match refusal {
            Some(refusal @ HelloRefusal::OlderLineage { .. }) => refusal,
            _ => HelloRefusal::UnknownVoter { name },
        });
    };
    check_identity(&view, id, &hello.from, &hello.greeting)
}

/// Whether a caller that is kept out may have been added since this voter last heard of the members: it knows newer ones.
/// It may be the leader, and the only one that can tell. Who was removed knows none that are newer, or is harmless: Raft
/// counts no vote of its own.
fn came_while_away(voter: &Voter, theirs: &Greeting, refusal: &HelloRefusal) -> bool {
    let ours = voter.peers.greeting();
    let is_about_members =
        matches!(refusal, HelloRefusal::UnknownVoter { .. } | HelloRefusal::OtherStorage { .. });
    is_about_members
        && ours.cluster.is_some()
        && (ours.cluster, ours.lineage) == (theirs.cluster, theirs.lineage)
        && theirs.membership > ours.membership
        && theirs.id == id_of_disk(theirs.storage)
}

/// The lineage of a caller from the same cluster, if it is newer than this voter's: the cluster was recovered without it.
fn newer_lineage(voter: &Voter, theirs: &Greeting) -> Option<u64> {
    let ours = voter.peers.greeting();
    let is_same_cluster = ours.cluster.is_some() && ours.cluster == theirs.cluster;
    (is_same_cluster && theirs.lineage > ours.lineage).then_some(theirs.lineage)
}

async fn answer_to(voter: &Arc<Voter>, request: Request) -> Response {
    match request {
        Request::Append(rpc) => Response::Append(voter.raft.append_entries(rpc).await),
        Request::Vote(rpc) => Response::Vote(voter.raft.vote(rpc).await),
        Request::Snapshot(rpc) => Response::Snapshot(voter.raft.install_snapshot(rpc).await),
        Request::Propose { proposal, deadline_ms } => {
            let deadline = Duration::from_millis(deadline_ms);
            Response::Propose(voter.propose_forwarded(proposal, deadline).await)
        }
        Request::Ping(report) => {
            voter.note_report(&report);
            Response::Ping(voter.report())
        }
        Request::ChangeVoters { request, deadline_ms } => {
            let deadline = Duration::from_millis(deadline_ms);
            Response::Propose(voter.change_voters_here(request, deadline).await)
        }
        Request::TakeOver => {
            tokio::spawn(handover::take_over(Arc::clone(voter)));
            Response::Understood
        }
        Request::Drill { for_ms } => {
            voter.drill(Duration::from_millis(for_ms));
            Response::Understood
        }
        Request::WouldVote { last_log } => Response::WouldVote(voter.would_vote(last_log).await),
        Request::Follows => Response::Follows(voter.vote().await),
    }
}
