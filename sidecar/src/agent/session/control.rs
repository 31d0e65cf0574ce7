//! The node's control session: finds the voter that leads, registers, takes up pushes, reports.
//!
//! One session at a time. Whatever ends it, the next is tried at once or after a short, capped pause.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine::engine::Engine;
use palisade_engine::io::clock::ClockReading;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};

use super::connect::LinkError;
use super::registration::{Session, SessionError, register};
use super::stale_pushes::LatePushes;
use super::state::{SessionEnd, SessionState};
use super::voter_choice::VoterChoice;
use crate::agent::assignments::promises::by_shard;
use crate::agent::assignments::state::Assignments;
use crate::agent::assignments::{
    apply_loop, deleted_streams, failed_replicas, learners, promises, reports, stray_replicas,
    watchdog,
};
use crate::agent::config::NodeError;
use crate::agent::context::NodeContext;
use crate::agent::directory::rollback;
use crate::agent::health::Health;
use crate::agent::lifecycle::Phase;
use crate::agent::peers::PeerTable;
use crate::agent::start::EngineStarter;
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

/// The components that the control session and its tasks use.
#[derive(Clone, Debug)]
pub(crate) struct ControlSession {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) session: Arc<SessionState>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) peers: Arc<PeerTable>,
    pub(crate) health: Arc<Health>,
    pub(crate) starter: EngineStarter,
}

/// Keeps a session until the node stops or fails for good; then gives back what it owns.
pub(crate) async fn run(control: ControlSession) {
    let mut stopping = control.context.lifecycle().watch_stop();
    let start = fastrand::usize(..control.context.config().sidecars.len().max(1));
    let mut voters = VoterChoice::new(control.context.config().sidecars.clone(), start);
    let mut backoff = Backoff::new(control.context.timings().renew);
    let mut late = LatePushes::default();
    let mut in_use_since = None;
    loop {
        let Some(voter) = voters.next() else {
            let what = "no voter is configured; name at least one".to_owned();
            control.context.lifecycle().set_phase(Phase::Failed(NodeError::Config { what }));
            return;
        };
        let sessions_before = control.session.sessions();
        // Ends by itself when the node stops.
        let outcome = session(&control, &voter, &mut late).await;
        if *stopping.borrow() {
            return;
        }
        if control.session.sessions() > sessions_before {
            backoff = Backoff::new(control.context.timings().renew);
            voters.succeeded(&voter);
        }
        if matches!(outcome, Err(SessionError::Behind)) {
            return rollback::stop_as_behind(&control.context).await;
        }
        let outcome =
            outcome.and_then(|end| yield_to_rival(&control.context, end, &mut in_use_since));
        let pause = match judge(&control.context, &mut voters, &voter, outcome, &mut backoff) {
            Ok(pause) => pause,
            Err(error) => {
                // Whoever runs the node learns it from `NodeAgent::failed`, and says it.
                tracing::info!(%error, "the node gives up");
                // Another run may have its place by now: nothing is acknowledged here any more.
                apply_loop::release_all(&control.context, &control.assignments).await;
                control.context.lifecycle().set_phase(Phase::Failed(error));
                return;
            }
        };
        if !pause.is_zero() {
            control.session.count_backoff();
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
    context: &NodeContext,
    end: SessionEnd,
    in_use_since: &mut Option<ClockReading>,
) -> Result<SessionEnd, SessionError> {
    let SessionEnd::InUse { address } = &end else {
        // Only the leader knows whether the name is free.
        in_use_since.take_if(|_| !matches!(end, SessionEnd::NotLeading(_)));
        return Ok(end);
    };
    let now = context.now();
    let waited = now.elapsed_for_waiter(*in_use_since.get_or_insert(now));
    if !context.directory().history().is_admitted() && waited <= context.timings().lease * 2 {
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
    context: &NodeContext,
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
    context.lifecycle().set_phase(Phase::Waiting { reason });
    match outcome {
        Ok(SessionEnd::Again) => Ok(Duration::ZERO),
        Ok(SessionEnd::NotLeading(Some(leader))) => match voters.follow(leader.address) {
            true => Ok(Duration::ZERO),
            false => Ok(backoff.next(fastrand::f64())),
        },
        Ok(SessionEnd::DeclaredGone) => {
            context.directory().next_incarnation()?;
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
    control: &ControlSession,
    voter: &str,
    late: &mut LatePushes,
) -> Result<SessionEnd, SessionError> {
    let mut stopping = control.context.lifecycle().watch_stop();
    let session = tokio::select! {
        registered = register(&control.context, &control.session, voter) => match registered? {
            Ok(session) => session,
            Err(end) => return Ok(end),
        },
        () = raised(&mut stopping) => return Ok(SessionEnd::Lost),
    };
    let generation = session.generation;
    let outcome = serve(control, session, late).await;
    control.session.end(generation, SessionEnd::Lost);
    outcome
}

async fn serve(
    control: &ControlSession,
    session: Session,
    late: &mut LatePushes,
) -> Result<SessionEnd, SessionError> {
    let mut stopping = control.context.lifecycle().watch_stop();
    // The lease is renewed meanwhile; pushes wait in the socket.
    tokio::select! {
        opened = control.starter.open_once() => opened?,
        () = raised(&mut stopping) => return Ok(SessionEnd::Lost),
    }
    let Some(engine) = control.context.engine().cloned() else { return Ok(SessionEnd::Again) };
    if control.context.addresses().advertised_data() != session.data_address {
        return Ok(SessionEnd::Again);
    }
    control.assignments.begin_session();
    let (reader, writer) = session.stream.into_split();
    let (sender, mut messages) = mpsc::channel(PUSHES_MAX);
    let (outbox, outgoing) = mpsc::channel(REPORTS_MAX);
    let mut speaking = JoinSet::new();
    let stamps = session.takes_stamps.then(|| control.context.directory().history().stamps());
    let speaker = speaking.spawn(speak(writer, outgoing, stamps));
    // Receiving is not cancel safe, so it has a task of its own, the only one that outlasts the session.
    let mut listening = JoinSet::new();
    listening.spawn(listen(reader, sender));
    let mut lanes = JoinSet::new();
    look_after(control, &engine, &outbox, &mut lanes);
    let (pushes, mut to_take_up) = mpsc::channel(PUSHES_MAX);
    let taken = pushes.clone();
    let (over, is_over) = watch::channel(false);
    lanes.spawn(hush(control.context.clone(), speaker, is_over.clone()));
    let sorting = async {
        let sort = sort(control, &engine, &mut messages, pushes, &outbox, &mut lanes);
        let outcome = tokio::select! {
            outcome = sort => outcome,
            end = control.session.ended(session.generation) => Ok(end),
            // A push could not be taken up: why is told below.
            () = taken.closed() => Ok(SessionEnd::Lost),
            () = raised(&mut stopping) => Ok(SessionEnd::Lost),
        };
        over.send_replace(true);
        outcome
    };
    let ControlSession { context, assignments, health, .. } = control;
    let taking_up = apply_loop::run(
        context,
        assignments,
        health,
        &engine,
        &mut to_take_up,
        outbox.clone(),
        is_over,
    );
    let (outcome, taken_up) = tokio::join!(sorting, taking_up);
    late.count(assignments.clone(), to_take_up, messages, listening);
    if control.context.lifecycle().is_stopping() {
        lanes.shutdown().await;
        leave(control, outbox, speaking).await;
    }
    match outcome {
        // Why a push could not be taken up says more.
        Ok(SessionEnd::Lost) => taken_up.map(|()| SessionEnd::Lost).map_err(SessionError::from),
        outcome => outcome,
    }
}

/// Ends the speaker of a session that is over, a moment later if the node is stopping and has a last word: a machine that is
/// gone takes no more and closes nothing, and whoever still has something to say would wait for it.
async fn hush(context: Arc<NodeContext>, speaker: AbortHandle, mut is_over: watch::Receiver<bool>) {
    // An error means that the session has ended altogether.
    raised(&mut is_over).await;
    if context.lifecycle().is_stopping() {
        tokio::time::sleep(context.timings().lease).await;
    }
    speaker.abort();
}

/// Starts what goes on for as long as a session lasts.
fn look_after(
    control: &ControlSession,
    engine: &Engine,
    outbox: &mpsc::Sender<FromNode>,
    lanes: &mut JoinSet<()>,
) {
    let ControlSession { context, assignments, .. } = control;
    lanes.spawn(reports::tell(assignments.clone(), engine.clone(), outbox.clone()));
    lanes.spawn(deleted_streams::keep_asking(
        context.clone(),
        assignments.clone(),
        engine.clone(),
        outbox.clone(),
    ));
    lanes.spawn(stray_replicas::keep_asking(context.clone(), engine.clone(), outbox.clone()));
    lanes.spawn(failed_replicas::keep_telling(
        context.clone(),
        assignments.clone(),
        engine.clone(),
        outbox.clone(),
    ));
    lanes.spawn(learners::bring_up(
        context.clone(),
        assignments.clone(),
        engine.clone(),
        outbox.clone(),
    ));
    lanes.spawn(watchdog::tell(context.clone(), engine.clone(), outbox.clone()));
}

/// Hands each message to whom it concerns, and waits for none of them.
async fn sort(
    control: &ControlSession,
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
            FromVoter::Peers(peers) => control.peers.update(peers),
            FromVoter::Describe(partitions) => {
                for partitions in by_shard(engine, partitions, |partition| *partition) {
                    lanes.spawn(promises::describe(engine.clone(), partitions, outbox.clone()));
                }
            }
            FromVoter::Remove(terms) => {
                lanes.spawn(stray_replicas::remove(engine.clone(), terms));
            }
            FromVoter::Deleted(streams) => {
                lanes.spawn(deleted_streams::delete(
                    control.assignments.clone(),
                    engine.clone(),
                    streams,
                ));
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
async fn leave(
    control: &ControlSession,
    outbox: mpsc::Sender<FromNode>,
    mut speaking: JoinSet<()>,
) {
    let released = apply_loop::release_all(&control.context, &control.assignments).await;
    let last_word = async {
        if let Err(error) = apply_loop::tell(&outbox, released).await {
            tracing::debug!(%error, "the voters find out by themselves that the node has stopped");
        }
        drop(outbox);
        // It ends when everything has been said.
        speaking.join_next().await
    };
    if tokio::time::timeout(control.context.timings().renew, last_word).await.is_err() {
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
