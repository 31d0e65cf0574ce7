//! The control session: finds the metadata leader, registers, applies pushes and sends reports.
//!
//! There is one session at a time. When it ends, the node reconnects at once or after a bounded
//! backoff.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use palisade_engine::Engine;
use palisade_engine::io::clock::ClockReading;
use palisade_sidecar_metadata::net::backoff::Backoff;
use palisade_sidecar_metadata::state::{Inventory, Stamp};
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::frame::{MESSAGE_BYTES_MAX, receive, send};
use palisade_sidecar_metadata::wire::hello::HelloRefusal;
use palisade_sidecar_metadata::wire::session::{FromNode, FromVoter, Push};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};

use super::connect::ConnectError;
use super::quorum_view::QuorumView;
use super::registration::{Session, SessionError, register};
use super::stale_pushes::StalePushes;
use super::state::{SessionEnd, SessionState};
use super::voter_choice::VoterChoice;
use crate::agent::assignments::promises::by_shard;
use crate::agent::assignments::state::Assignments;
use crate::agent::assignments::{
    apply_loop, deleted_streams, failed_replicas, inventory, learners, promises, reports,
    stray_replicas, watchdog,
};
use crate::agent::config::NodeError;
use crate::agent::context::NodeContext;
use crate::agent::directory::rollback;
use crate::agent::health::Health;
use crate::agent::lifecycle::Phase;
use crate::agent::peers::PeerTable;
use crate::agent::start::EngineStarter;

/// The most pushes that are queued while one is being applied.
const PUSHES_MAX: usize = 64;
/// The most messages that are queued for the voter.
const REPORTS_MAX: usize = 64;

/// The components that the control session and its tasks use.
#[derive(Clone, Debug)]
pub(crate) struct ControlSession {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) session: Arc<SessionState>,
    pub(crate) quorum: Arc<QuorumView>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) peers: Arc<PeerTable>,
    pub(crate) health: Arc<Health>,
    pub(crate) starter: EngineStarter,
}

/// Keeps a session open until the node stops or fails permanently, and then releases its epochs.
/// Deletions are carried out between sessions too.
pub(crate) async fn run(control: ControlSession) {
    let ControlSession { context, assignments, health, .. } = &control;
    tokio::select! {
        () = keep_session_open(&control) => {}
        () = deleted_streams::carry_out(context, assignments, health) => {}
    }
}

async fn keep_session_open(control: &ControlSession) {
    let mut stopping = control.context.lifecycle().watch_stop();
    let start = fastrand::usize(..control.context.config().sidecars.len().max(1));
    let mut voters = VoterChoice::new(control.context.config().sidecars.clone(), start);
    let mut backoff = Backoff::new(control.context.timings().renew);
    let mut stale = StalePushes::default();
    let mut in_use_since = None;
    loop {
        let Some(voter) = voters.next() else {
            let what = "no voter is configured; name at least one".to_owned();
            control.context.lifecycle().set_phase(Phase::Failed(NodeError::Config { what }));
            return;
        };
        let sessions_before = control.session.sessions();
        // The session returns when the node stops.
        let outcome = session(control, &voter, &mut stale).await;
        if *stopping.borrow() {
            return;
        }
        if control.session.sessions() > sessions_before {
            backoff = Backoff::new(control.context.timings().renew);
            voters.succeeded(&voter);
        }
        if matches!(outcome, Err(SessionError::Behind)) {
            return rollback::stop_after_rollback(&control.context).await;
        }
        let outcome =
            outcome.and_then(|end| check_name_conflict(&control.context, end, &mut in_use_since));
        let pause = match retry_delay(&control.context, &mut voters, &voter, outcome, &mut backoff)
        {
            Ok(pause) => pause,
            Err(error) => {
                // The caller gets the error from `NodeAgent::failed` and reports it.
                tracing::info!(%error, "the node has failed permanently");
                // Another incarnation may have replaced this one, so it must stop acknowledging.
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

/// Fails once another process holds the node's name. A newly started process first waits for two
/// lease periods, because the other process may be its predecessor, whose connection has not closed
/// yet.
fn check_name_conflict(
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
         a copy of the other's directory, or under the wrong name; stop the one that does not \
         belong"
    );
    Err(NodeError::Refused { reason }.into())
}

/// Returns the delay before the next attempt, or the error that ends the node.
fn retry_delay(
    context: &NodeContext,
    voters: &mut VoterChoice,
    voter: &str,
    outcome: Result<SessionEnd, SessionError>,
    backoff: &mut Backoff,
) -> Result<Duration, NodeError> {
    let reason = match &outcome {
        Ok(SessionEnd::Later { reason, .. }) => format!("{voter}: {reason}"),
        Ok(SessionEnd::NotLeading(None)) => format!("{voter}: this voter knows no leader"),
        Ok(SessionEnd::NotLeading(Some(leader))) => format!("{voter}: {} leads", leader.name),
        Ok(SessionEnd::InUse { address }) => {
            format!("{voter}: a process with this name may still be running at {address}")
        }
        Ok(SessionEnd::Lost) => format!("{voter}: the session was lost"),
        Ok(SessionEnd::DeclaredGone) => format!("{voter}: this incarnation was declared gone"),
        Ok(SessionEnd::Again) => format!("{voter}: registering again with the open data port"),
        Err(error) => format!("{voter}: {error}"),
    };
    tracing::info!(voter, reason, "a session ended");
    context.lifecycle().set_phase(Phase::Waiting { reason });
    match outcome {
        Ok(SessionEnd::Again) => Ok(Duration::ZERO),
        Ok(SessionEnd::NotLeading(Some(leader))) => {
            if voters.follow(leader.address) {
                Ok(Duration::ZERO)
            } else {
                Ok(backoff.next(fastrand::f64()))
            }
        }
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
            voters.mark_silent(voter);
            Ok(backoff.next(fastrand::f64()))
        }
        Err(SessionError::Final(error)) => Err(error),
        // A newer incarnation of this node is registered, so this process is obsolete.
        Err(SessionError::Link(ConnectError::Refused(
            refusal @ HelloRefusal::Incarnation { .. },
        ))) => Err(NodeError::Refused { reason: refusal.to_string() }),
        Err(error) => {
            tracing::debug!(%error, "trying the next voter");
            voters.mark_silent(voter);
            Ok(backoff.next(fastrand::f64()))
        }
    }
}

async fn session(
    control: &ControlSession,
    voter: &str,
    stale: &mut StalePushes,
) -> Result<SessionEnd, SessionError> {
    let mut stopping = control.context.lifecycle().watch_stop();
    let session = tokio::select! {
        registered = register(&control.context, &control.session, voter) => match registered? {
            Ok(session) => session,
            Err(end) => return Ok(end),
        },
        () = raised(&mut stopping) => return Ok(SessionEnd::Lost),
    };
    control.quorum.record_session();
    let generation = session.generation;
    let outcome = serve(control, session, stale).await;
    control.session.end(generation, SessionEnd::Lost);
    outcome
}

async fn serve(
    control: &ControlSession,
    session: Session,
    stale: &mut StalePushes,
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
    if control.assignments.deletions.begin_session(session.lineage) {
        engine.gate().set_deleted_streams(control.assignments.deletions.streams());
    }
    let (reader, writer) = session.stream.into_split();
    let (sender, mut messages) = mpsc::channel(PUSHES_MAX);
    let (outbox, outgoing) = mpsc::channel(REPORTS_MAX);
    let mut writer_task = JoinSet::new();
    let stamps = control.context.directory().history().stamps();
    let inventory = if session.takes_inventory { inventory::parts(&engine) } else { Vec::new() };
    let writer_abort =
        writer_task.spawn(write_messages(writer, inventory, outgoing, stamps).boxed());
    // Receiving is not cancel safe, so it has its own task. Only this task outlives the session.
    let mut reader_task = JoinSet::new();
    reader_task.spawn(read_messages(reader, control.assignments.clone(), sender).boxed());
    let mut tasks = JoinSet::new();
    spawn_session_tasks(control, &engine, &outbox, &mut tasks);
    let (pushes, mut queued_pushes) = mpsc::channel(PUSHES_MAX);
    let push_queue = pushes.clone();
    let (over, is_over) = watch::channel(false);
    tasks.spawn(
        abort_writer_when_over(control.context.clone(), writer_abort, is_over.clone()).boxed(),
    );
    let dispatching = async {
        let dispatch = dispatch(control, &engine, &mut messages, pushes, &outbox, &mut tasks);
        let outcome = tokio::select! {
            outcome = dispatch => outcome,
            end = control.session.ended(session.generation) => Ok(end),
            // A push could not be applied. The error is returned below.
            () = push_queue.closed() => Ok(SessionEnd::Lost),
            () = raised(&mut stopping) => Ok(SessionEnd::Lost),
        };
        over.send_replace(true);
        outcome
    };
    let ControlSession { context, assignments, health, .. } = control;
    let applying = apply_loop::run(
        context,
        assignments,
        health,
        &engine,
        &mut queued_pushes,
        outbox.clone(),
        is_over,
    );
    let (outcome, applied) = tokio::join!(dispatching, applying);
    stale.count(assignments.clone(), queued_pushes, messages, reader_task);
    if control.context.lifecycle().is_stopping() {
        tasks.shutdown().await;
        release_and_report(control, outbox, writer_task).await;
    }
    match outcome {
        // The error from applying a push is more informative.
        Ok(SessionEnd::Lost) => applied.map(|()| SessionEnd::Lost).map_err(SessionError::from),
        outcome => outcome,
    }
}

/// Aborts the writer task when the session has ended. A stopping node first gets one lease period
/// to send its final reports. Without the abort, senders would block forever on a dead machine,
/// which neither reads nor closes the connection.
async fn abort_writer_when_over(
    context: Arc<NodeContext>,
    writer_abort: AbortHandle,
    mut is_over: watch::Receiver<bool>,
) {
    // This also returns if the session has been dropped.
    raised(&mut is_over).await;
    if context.lifecycle().is_stopping() {
        tokio::time::sleep(context.timings().lease).await;
    }
    writer_abort.abort();
}

/// Spawns the tasks that run for the duration of a session.
fn spawn_session_tasks(
    control: &ControlSession,
    engine: &Engine,
    outbox: &mpsc::Sender<FromNode>,
    tasks: &mut JoinSet<()>,
) {
    let ControlSession { context, assignments, .. } = control;
    tasks.spawn(reports::run(assignments.clone(), engine.clone(), outbox.clone()).boxed());
    tasks.spawn(
        deleted_streams::keep_asking(
            context.clone(),
            assignments.clone(),
            engine.clone(),
            outbox.clone(),
        )
        .boxed(),
    );
    tasks.spawn(stray_replicas::run(context.clone(), engine.clone(), outbox.clone()).boxed());
    tasks.spawn(
        failed_replicas::run(context.clone(), assignments.clone(), engine.clone(), outbox.clone())
            .boxed(),
    );
    tasks.spawn(
        learners::run(context.clone(), assignments.clone(), engine.clone(), outbox.clone()).boxed(),
    );
    tasks.spawn(watchdog::run(context.clone(), engine.clone(), outbox.clone()).boxed());
}

/// Dispatches each message from the voter to its handler, without waiting for the handler.
async fn dispatch(
    control: &ControlSession,
    engine: &Engine,
    messages: &mut mpsc::Receiver<Result<FromVoter, WireError>>,
    pushes: mpsc::Sender<Push>,
    outbox: &mpsc::Sender<FromNode>,
    tasks: &mut JoinSet<()>,
) -> Result<SessionEnd, SessionError> {
    let in_flight = promises::PromisesInFlight::default();
    // Capacity is reserved first: a push held here when the session ends would not be counted as
    // dropped.
    while let Ok(permit) = pushes.reserve().await {
        let Some(message) = messages.recv().await else { break };
        while tasks.try_join_next().is_some() {}
        match message? {
            FromVoter::Push(push) => permit.send(push),
            // Promises do not queue behind pushes, because the next push may grant the term that
            // they fence.
            FromVoter::Promise(terms) => {
                for terms in by_shard(engine, terms.expand()?, |term| term.partition) {
                    let in_flight = in_flight.clone();
                    let outbox = outbox.clone();
                    tasks.spawn(promises::answer(engine.clone(), terms, in_flight, outbox).boxed());
                }
            }
            FromVoter::Peers(peers) => control.peers.update(peers),
            FromVoter::Describe(partitions) => {
                for partitions in by_shard(engine, partitions, |partition| *partition) {
                    tasks.spawn(
                        promises::describe(engine.clone(), partitions, outbox.clone()).boxed(),
                    );
                }
            }
            FromVoter::Remove(terms) => {
                tasks.spawn(stray_replicas::remove(engine.clone(), terms).boxed());
            }
            FromVoter::Deleted(streams) => control.assignments.deletions.order(streams),
            FromVoter::NotLeading(not_leading) => {
                return Ok(SessionEnd::NotLeading(not_leading.leader));
            }
            _ => return Err(WireError::Unexpected { expected: "a push" }.into()),
        }
    }
    Ok(SessionEnd::Lost)
}

/// Releases the node's epochs and notifies the leader, which then need not wait for the lease to
/// expire.
async fn release_and_report(
    control: &ControlSession,
    outbox: mpsc::Sender<FromNode>,
    mut writer_task: JoinSet<()>,
) {
    let released = apply_loop::release_all(&control.context, &control.assignments).await;
    let final_reports = async {
        if let Err(error) = apply_loop::send_reports(&outbox, released).await {
            tracing::debug!(%error, "cannot tell the leader that the node is stopping");
        }
        drop(outbox);
        // The writer ends when it has sent everything.
        writer_task.join_next().await
    };
    if tokio::time::timeout(control.context.timings().renew, final_reports).await.is_err() {
        tracing::debug!("timed out sending the final reports");
    }
}

async fn read_messages<R: AsyncRead + Unpin>(
    mut reader: R,
    assignments: Arc<Assignments>,
    sender: mpsc::Sender<Result<FromVoter, WireError>>,
) {
    loop {
        let message = match receive(&mut reader, MESSAGE_BYTES_MAX).await {
            Ok(FromVoter::Compaction { at, streams }) => {
                assignments.set_compactions(at, streams);
                continue;
            }
            Ok(FromVoter::Restoring { at, streams }) => {
                // The grants that follow must find the list on the disk.
                assignments.restoring.replace(at, streams).await;
                continue;
            }
            Ok(FromVoter::Unclaimed(streams)) => {
                assignments.set_unclaimed(streams);
                continue;
            }
            message => message,
        };
        let is_over = message.is_err();
        if sender.send(message).await.is_err() || is_over {
            return;
        }
    }
}

/// Sends the inventory, then reports in order, and each new directory stamp. When the connection
/// breaks, senders find `outgoing` closed.
async fn write_messages<W: AsyncWrite + Unpin>(
    mut writer: W,
    inventory: Vec<Inventory>,
    mut outgoing: mpsc::Receiver<FromNode>,
    mut stamps: watch::Receiver<Stamp>,
) {
    for part in inventory {
        if let Err(error) = send(&mut writer, &FromNode::Inventory(part)).await {
            tracing::debug!(%error, "the inventory could not be sent to the voter");
            return;
        }
    }
    loop {
        let message = tokio::select! {
            report = outgoing.recv() => match report {
                Some(report) => report,
                None => return,
            },
            Ok(()) = stamps.changed() => FromNode::Advanced(*stamps.borrow_and_update()),
        };
        if let Err(error) = send(&mut writer, &message).await {
            tracing::debug!(%error, "a report could not be sent to the voter");
            return;
        }
    }
}
