//! The node's control session: finds the voter that leads, registers, takes up pushes, reports.
//!
//! One session at a time. Whatever ends it, the next is tried at once or after a short, capped pause.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use palisade_engine::engine::Engine;
use palisade_engine::io::clock::ClockReading;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};

use super::connect::LinkError;
use super::registration::{Session, register};
use super::stale_pushes::LatePushes;
use super::voter_choice::VoterChoice;
use crate::agent::assignments::promises::by_shard;
use crate::agent::assignments::{
    apply_loop, deleted_streams, failed_replicas, learners, promises, reports, stray_replicas,
    watchdog,
};
use crate::agent::config::NodeError;
use crate::agent::context::{NodeState, Phase, SessionEnd};
use crate::agent::directory::rollback;
use crate::agent::start;
use crate::net::backoff::Backoff;
use crate::state::Stamp;
use crate::stop_flag::raised;
use crate::wire::WireError;
use crate::wire::directory::{DirectoryRequest, NodeMessage};
use crate::wire::frame::{MESSAGE_BYTES_MAX, receive};
use crate::wire::hello::HelloRefusal;
use crate::wire::session::{FromNode, FromVoter, Push};

/// Pushes that may wait while one is taken up.
const PUSHES_MAX: usize = 64;
/// Messages to the voter that may wait for the connection.
const REPORTS_MAX: usize = 64;

/// Why a session could not go on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SessionError {
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error("the data directory is an old copy")]
    Behind,
    /// Nothing will get better by itself.
    #[error(transparent)]
    Final(#[from] NodeError),
}

/// Keeps a session until the node stops or fails for good; then gives back what it owns.
pub(crate) async fn run(state: Arc<NodeState>) {
    let mut stopping = state.stopping.subscribe();
    let start = fastrand::usize(..state.config.sidecars.len().max(1));
    let mut voters = VoterChoice::new(state.config.sidecars.clone(), start);
    let mut backoff = Backoff::new(state.timings().renew);
    let mut late = LatePushes::default();
    let mut in_use_since = None;
    loop {
        let Some(voter) = voters.next() else {
            let what = "no voter is configured; name at least one".to_owned();
            state.set_phase(Phase::Failed(NodeError::Config { what }));
            return;
        };
        let sessions_before = state.sessions.load(Ordering::Relaxed);
        // Ends by itself when the node stops.
        let outcome = session(&state, &voter, &mut late).await;
        if *stopping.borrow() {
            return;
        }
        if state.sessions.load(Ordering::Relaxed) > sessions_before {
            backoff = Backoff::new(state.timings().renew);
            voters.succeeded(&voter);
        }
        if matches!(outcome, Err(SessionError::Behind)) {
            return rollback::stop_as_behind(&state).await;
        }
        let outcome = outcome.and_then(|end| yield_to_rival(&state, end, &mut in_use_since));
        let pause = match judge(&state, &mut voters, &voter, outcome, &mut backoff) {
            Ok(pause) => pause,
            Err(error) => {
                // Whoever runs the node learns it from `NodeAgent::failed`, and says it.
                tracing::info!(%error, "the node gives up");
                // Another run may have its place by now: nothing is acknowledged here any more.
                apply_loop::release_all(&state).await;
                state.set_phase(Phase::Failed(error));
                return;
            }
        };
        if !pause.is_zero() {
            state.sessions_held_back.fetch_add(1, Ordering::Relaxed);
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = raised(&mut stopping) => return,
        }
    }
}

/// Gives up once another process keeps the node's name. A process that has just started waits for
/// two leases first: the other one may be its predecessor, whose connection has not closed yet.
fn yield_to_rival(
    state: &NodeState,
    end: SessionEnd,
    in_use_since: &mut Option<ClockReading>,
) -> Result<SessionEnd, SessionError> {
    let SessionEnd::InUse { address } = &end else {
        // Only the leader knows whether the name is free.
        in_use_since.take_if(|_| !matches!(end, SessionEnd::NotLeading(_)));
        return Ok(end);
    };
    let now = state.clock.now();
    let waited = now.elapsed_for_waiter(*in_use_since.get_or_insert(now));
    if !state.history.is_admitted() && waited <= state.timings().lease * 2 {
        return Ok(end);
    }
    let reason = format!(
        "another process with this name is running at {address}; one of the two was started from \
         a copy of the other's directory, or under the wrong name; stop the one that does not belong"
    );
    Err(NodeError::Refused { reason }.into())
}

/// Says how long to pause before the next attempt, or why there is none.
fn judge(
    state: &NodeState,
    voters: &mut VoterChoice,
    voter: &str,
    outcome: Result<SessionEnd, SessionError>,
    backoff: &mut Backoff,
) -> Result<Duration, NodeError> {
    let reason = match &outcome {
        Ok(SessionEnd::Later { reason, .. }) => format!("{voter}: {reason}"),
        Ok(SessionEnd::NotLeading(None)) => format!("{voter}: it knows no leader"),
        Ok(SessionEnd::NotLeading(Some(leader))) => format!("{voter}: {} leads", leader.name),
        Ok(SessionEnd::InUse { address }) => {
            format!("{voter}: a process with this name may still be running at {address}")
        }
        Ok(SessionEnd::Lost) => format!("{voter}: the session was lost"),
        Ok(SessionEnd::DeclaredGone) => format!("{voter}: this run was declared gone"),
        Ok(SessionEnd::Again) => format!("{voter}: registering again with the open data port"),
        Err(error) => format!("{voter}: {error}"),
    };
    tracing::info!(voter, reason, "a session ended");
    state.set_phase(Phase::Waiting { reason });
    match outcome {
        Ok(SessionEnd::Again) => Ok(Duration::ZERO),
        Ok(SessionEnd::NotLeading(Some(leader))) => match voters.follow(leader.address) {
            true => Ok(Duration::ZERO),
            false => Ok(backoff.next(fastrand::f64())),
        },
        Ok(SessionEnd::DeclaredGone) => {
            state.next_run()?;
            Ok(backoff.next(fastrand::f64()))
        }
        Ok(SessionEnd::Later { pause, .. }) => Ok(pause.max(backoff.next(fastrand::f64()))),
        Ok(SessionEnd::InUse { .. }) => Ok(backoff.next(fastrand::f64())),
        Ok(SessionEnd::NotLeading(None)) => {
            voters.failed();
            Ok(backoff.next(fastrand::f64()))
        }
        Ok(SessionEnd::Lost) => {
            voters.fell_silent(voter);
            Ok(backoff.next(fastrand::f64()))
        }
        Err(SessionError::Final(error)) => Err(error),
        // A later run of this node is registered: this process is a leftover.
        Err(SessionError::Link(LinkError::Refused(refusal @ HelloRefusal::Incarnation { .. }))) => {
            Err(NodeError::Refused { reason: refusal.to_string() })
        }
        Err(error) => {
            tracing::debug!(%error, "trying the next voter");
            voters.fell_silent(voter);
            Ok(backoff.next(fastrand::f64()))
        }
    }
}

async fn session(
    state: &Arc<NodeState>,
    voter: &str,
    late: &mut LatePushes,
) -> Result<SessionEnd, SessionError> {
    let mut stopping = state.stopping.subscribe();
    let session = tokio::select! {
        registered = register(state, voter) => match registered? {
            Ok(session) => session,
            Err(end) => return Ok(end),
        },
        () = raised(&mut stopping) => return Ok(SessionEnd::Lost),
    };
    let generation = session.generation;
    let outcome = serve(state, session, late).await;
    state.end_session(generation, SessionEnd::Lost);
    outcome
}

async fn serve(
    state: &Arc<NodeState>,
    session: Session,
    late: &mut LatePushes,
) -> Result<SessionEnd, SessionError> {
    let mut stopping = state.stopping.subscribe();
    // The lease is renewed meanwhile; pushes wait in the socket.
    tokio::select! {
        opened = start::open_once(state) => opened?,
        () = raised(&mut stopping) => return Ok(SessionEnd::Lost),
    }
    let Some(engine) = state.engine().cloned() else { return Ok(SessionEnd::Again) };
    if state.advertised_address() != session.data_address {
        return Ok(SessionEnd::Again);
    }
    state.inbox().begin_session();
    let (reader, writer) = session.stream.into_split();
    let (sender, mut messages) = mpsc::channel(PUSHES_MAX);
    let (outbox, outgoing) = mpsc::channel(REPORTS_MAX);
    let mut speaking = JoinSet::new();
    let stamps = session.takes_stamps.then(|| state.history.stamps());
    let speaker = speaking.spawn(speak(writer, outgoing, stamps));
    // Receiving is not cancel safe, so it has a task of its own, the only one that outlasts the session.
    let mut listening = JoinSet::new();
    listening.spawn(listen(reader, sender));
    let mut lanes = JoinSet::new();
    look_after(state, &engine, &outbox, &mut lanes);
    let (pushes, mut to_take_up) = mpsc::channel(PUSHES_MAX);
    let taken = pushes.clone();
    let (over, is_over) = watch::channel(false);
    lanes.spawn(hush(state.clone(), speaker, is_over.clone()));
    let sorting = async {
        let sort = sort(state, &engine, &mut messages, pushes, &outbox, &mut lanes);
        let outcome = tokio::select! {
            outcome = sort => outcome,
            end = ended(state, session.generation) => Ok(end),
            // A push could not be taken up: why is told below.
            () = taken.closed() => Ok(SessionEnd::Lost),
            () = raised(&mut stopping) => Ok(SessionEnd::Lost),
        };
        over.send_replace(true);
        outcome
    };
    let taking_up = apply_loop::run(state, &engine, &mut to_take_up, outbox.clone(), is_over);
    let (outcome, taken_up) = tokio::join!(sorting, taking_up);
    late.count(state.clone(), to_take_up, messages, listening);
    if *state.stopping.borrow() {
        lanes.shutdown().await;
        leave(state, outbox, speaking).await;
    }
    match outcome {
        // Why a push could not be taken up says more.
        Ok(SessionEnd::Lost) => taken_up.map(|()| SessionEnd::Lost).map_err(SessionError::from),
        outcome => outcome,
    }
}

/// Ends the speaker of a session that is over, a moment later if the node is stopping and has a last word: a machine that is
/// gone takes no more and closes nothing, and whoever still has something to say would wait for it.
async fn hush(state: Arc<NodeState>, speaker: AbortHandle, mut is_over: watch::Receiver<bool>) {
    // An error means that the session has ended altogether.
    raised(&mut is_over).await;
    if *state.stopping.borrow() {
        tokio::time::sleep(state.timings().lease).await;
    }
    speaker.abort();
}

/// Starts what goes on for as long as a session lasts.
fn look_after(
    state: &Arc<NodeState>,
    engine: &Engine,
    outbox: &mpsc::Sender<FromNode>,
    lanes: &mut JoinSet<()>,
) {
    lanes.spawn(reports::tell(state.clone(), engine.clone(), outbox.clone()));
    lanes.spawn(deleted_streams::keep_asking(state.clone(), engine.clone(), outbox.clone()));
    lanes.spawn(stray_replicas::keep_asking(state.clone(), engine.clone(), outbox.clone()));
    lanes.spawn(failed_replicas::keep_telling(state.clone(), engine.clone(), outbox.clone()));
    lanes.spawn(learners::bring_up(state.clone(), engine.clone(), outbox.clone()));
    lanes.spawn(watchdog::tell(state.clone(), engine.clone(), outbox.clone()));
}

/// Waits until somebody else ends the session.
async fn ended(state: &NodeState, generation: u64) -> SessionEnd {
    let mut ended = state.ended.subscribe();
    let ended = ended.wait_for(|(which, _)| *which >= generation).await;
    ended.map_or(SessionEnd::Lost, |ended| ended.1.clone())
}

/// Hands each message to whom it concerns, and waits for none of them.
async fn sort(
    state: &Arc<NodeState>,
    engine: &Engine,
    messages: &mut mpsc::Receiver<Result<FromVoter, WireError>>,
    pushes: mpsc::Sender<Push>,
    outbox: &mpsc::Sender<FromNode>,
    lanes: &mut JoinSet<()>,
) -> Result<SessionEnd, SessionError> {
    let under_way = promises::UnderWay::default();
    // Room comes first: a push that waited here when the session ends would not be counted.
    while let Ok(room) = pushes.reserve().await {
        let Some(message) = messages.recv().await else { break };
        while lanes.try_join_next().is_some() {}
        match message? {
            FromVoter::Push(push) => room.send(push),
            // Promises wait for no push: what they fence may be what the next one grants.
            FromVoter::Promise(terms) => {
                for terms in by_shard(engine, terms, |term| term.partition) {
                    let (under_way, outbox) = (under_way.clone(), outbox.clone());
                    lanes.spawn(promises::answer(engine.clone(), terms, under_way, outbox));
                }
            }
            FromVoter::Peers(peers) => state.peers.send_modify(|known| {
                known.extend(peers.into_iter().map(|peer| (peer.node, peer)));
            }),
            FromVoter::Describe(partitions) => {
                for partitions in by_shard(engine, partitions, |partition| *partition) {
                    lanes.spawn(promises::describe(engine.clone(), partitions, outbox.clone()));
                }
            }
            FromVoter::Remove(terms) => {
                lanes.spawn(stray_replicas::remove(engine.clone(), terms));
            }
            FromVoter::Deleted(streams) => {
                lanes.spawn(deleted_streams::delete(state.clone(), engine.clone(), streams));
            }
            FromVoter::NotLeading(not_leading) => {
                return Ok(SessionEnd::NotLeading(not_leading.leader));
            }
            FromVoter::Registered(_) | FromVoter::Refused(_) => {
                return Err(WireError::Unexpected { expected: "a push" }.into());
            }
        }
    }
    Ok(SessionEnd::Lost)
}

/// Gives back what the node owns and tells the voters, who need not wait until they miss it.
async fn leave(state: &NodeState, outbox: mpsc::Sender<FromNode>, mut speaking: JoinSet<()>) {
    let released = apply_loop::release_all(state).await;
    let last_word = async {
        if let Err(error) = apply_loop::tell(&outbox, released).await {
            tracing::debug!(%error, "the voters find out by themselves that the node has stopped");
        }
        drop(outbox);
        // It ends when everything has been said.
        speaking.join_next().await
    };
    if tokio::time::timeout(state.timings().renew, last_word).await.is_err() {
        tracing::debug!("the voter takes no last word");
    }
}

async fn listen<R: AsyncRead + Unpin>(
    mut reader: R,
    sender: mpsc::Sender<Result<FromVoter, WireError>>,
) {
    loop {
        let message = receive(&mut reader, MESSAGE_BYTES_MAX).await;
        let is_over = message.is_err();
        if sender.send(message).await.is_err() || is_over {
            return;
        }
    }
}

/// Sends reports in order, and each new stamp of the directory if the voter takes stamps. Once the
/// connection has broken, senders find `outgoing` closed.
async fn speak<W: AsyncWrite + Unpin>(
    mut writer: W,
    mut outgoing: mpsc::Receiver<FromNode>,
    mut stamps: Option<watch::Receiver<Stamp>>,
) {
    loop {
        let next_stamp = async {
            let stamps = stamps.as_mut()?;
            stamps.changed().await.ok()?;
            Some(*stamps.borrow_and_update())
        };
        let message = tokio::select! {
            report = outgoing.recv() => match report {
                Some(report) => NodeMessage::V9(report),
                None => return,
            },
            Some(stamp) = next_stamp => NodeMessage::V10(DirectoryRequest::Advanced(stamp)),
        };
        if let Err(error) = message.send(&mut writer).await {
            tracing::debug!(%error, "a report could not be sent to the voter");
            return;
        }
    }
}
