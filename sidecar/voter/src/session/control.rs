//! The control connection. A node registers on it, and then receives its grants as ordered pushes.
//!
//! Pushes carry only applied metadata. Their metadata point orders them, whichever voter sent them
//! (I8).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::FutureExt;
use palisade_engine::cluster::LogPoint;
use palisade_engine::id::StorageId;
use palisade_engine::{Epoch, Offset};
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::state::{Command, Duty, Inventory, Node, View};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::wire::frame::{
    MESSAGE_BYTES_MAX, RENEWAL_BYTES_MAX, receive, send, within,
};
use palisade_sidecar_metadata::wire::hello::Hello;
use palisade_sidecar_metadata::wire::session::{
    FromNode, FromVoter, GrantReport, GrantReportOutcome, MetadataPoint, NotLeading, Peer,
    PromiseOutcome, PromiseReport, RegistrationRefusal,
};
use palisade_sidecar_metadata::wire::{OLDEST_VERSION, UPGRADE_STEP, WireError};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};

use super::compactions::SentCompactions;
use super::convert::{id_of, point_of, reported_terms_of};
use super::registration;
use super::sent_grants::SentGrants;
use super::server::SessionContext;
use super::stream_lists::SentStreamLists;
use crate::controller::{EpochEvent, Promise, Reading, Run, chunk_grants};

/// The number of messages from the node that may wait to be handled.
const MESSAGES_MAX: usize = 64;

/// Serves one control connection until it ends.
pub(super) async fn serve(
    context: Arc<SessionContext>,
    mut stream: Stream,
    hello: Hello,
) -> Result<(), WireError> {
    let registration = match within(context.timings.lease, receive(&mut stream, RENEWAL_BYTES_MAX))
        .await
    {
        Ok(FromNode::Register(registration)) if registration.version >= OLDEST_VERSION => {
            registration
        }
        Ok(FromNode::Register(_)) | Err(WireError::UnknownMessage { .. }) => {
            let reason = format!("this node is older than release 0.4.0; {UPGRADE_STEP}");
            tracing::warn!(node = hello.name, reason, "refused a session");
            // After a final refusal, the node would also stop serving its settled partitions.
            let retry_after_ms = millis(context.timings.lease);
            let refusal = RegistrationRefusal::Later { reason, retry_after_ms };
            return send(&mut stream, &FromVoter::Refused(refusal)).await;
        }
        Ok(FromNode::Check(history)) => {
            let is_behind = context.role.view().is_behind(&hello.name, hello.incarnation, &history);
            let answer = if is_behind { FromVoter::Behind } else { FromVoter::NotBehind };
            return send(&mut stream, &answer).await;
        }
        Ok(_) => return Err(WireError::Unexpected { expected: "a registration" }),
        Err(error) => return Err(error),
    };
    if registration.name != hello.name || registration.incarnation != hello.incarnation {
        return Err(WireError::Unexpected { expected: "a registration that matches the hello" });
    }
    let known_as = hello.node;
    let registered = match registration::register(&context, &registration, known_as).await {
        Ok(registered) => registered,
        Err(refusal) => return send(&mut stream, &refusal).await,
    };
    let run = Run { node: registered.node, incarnation: registered.incarnation };
    let since = registered.at;
    if let Err(error) = send(&mut stream, &FromVoter::Registered(registered)).await {
        context.leases().disconnect(run);
        return Err(error);
    }
    let (changes, requests) = context.take_control(run.node);
    context.elector().connect(run, Reading::now());
    context.elector_wakeup.notify_one();
    tracing::info!(node = hello.name, incarnation = run.incarnation, "session");
    let version = registration.version;
    let outcome = tokio::select! {
        outcome = run_session(&context, stream, run, since, changes.clone(), requests) => outcome,
        never = super::transactions::record_version(&context, run, version) => match never {},
    };
    // If a newer connection has replaced this one, its end says nothing about the node.
    if context.drop_control(run.node, &changes) {
        context.leases().disconnect(run);
        context.elector().disconnect(run, Reading::now());
        context.elector_wakeup.notify_one();
    }
    outcome
}

async fn run_session(
    context: &Arc<SessionContext>,
    stream: Stream,
    run: Run,
    since: MetadataPoint,
    changes: watch::Receiver<()>,
    requests: mpsc::Receiver<FromVoter>,
) -> Result<(), WireError> {
    let (reader, writer) = stream.into_split();
    let (sender, mut messages) = mpsc::channel(MESSAGES_MAX);
    // Receiving is not cancel safe, so it runs in its own task. The task ends with the connection
    // or when this function returns.
    let mut listening = tokio::task::JoinSet::new();
    listening.spawn(listen(reader, sender).boxed());
    let reports = async {
        while let Some(message) = messages.recv().await {
            take_message(context, run, since, message?).await?;
        }
        Ok(())
    };
    tokio::select! {
        outcome = reports => outcome,
        outcome = push(context, writer, run, since, changes.clone(), requests) => outcome,
        () = superseded(changes) => Ok(()),
    }
}

/// Commits what the metadata lacks of a part of a node's streams. A failure ends the session, and
/// the node reports again in its next one.
async fn take_inventory(
    context: &SessionContext,
    run: Run,
    part: Inventory,
) -> Result<(), WireError> {
    let node = run.node;
    let view = context.role.view();
    // Only a recovery by an earlier release leaves an earlier layout in force.
    let news = view.unclaimed().news_in(&view, node, part);
    let Some(part) = news.filter(|_| view.has_defaults()) else { return Ok(()) };
    drop(view);
    let term = context.confirm().await.or(Err(WireError::Closed))?.term;
    let command = Command::TakeInventory { node, incarnation: run.incarnation, part };
    match context.role.propose_in(term, command, context.timings.lease).await {
        Answer::Admitted { .. } => Ok(()),
        answer => {
            tracing::warn!(node = context.name_of(run), ?answer, "cannot record a node's streams");
            Err(WireError::Closed)
        }
    }
}

/// Waits until a newer control connection of the node has replaced this one.
async fn superseded(mut changes: watch::Receiver<()>) {
    while changes.changed().await.is_ok() {}
}

async fn listen<R: AsyncRead + Unpin>(
    mut reader: R,
    sender: mpsc::Sender<Result<FromNode, WireError>>,
) {
    loop {
        let message = receive(&mut reader, MESSAGE_BYTES_MAX).await;
        let is_over = message.is_err();
        if sender.send(message).await.is_err() || is_over {
            return;
        }
    }
}

async fn take_message(
    context: &SessionContext,
    run: Run,
    since: MetadataPoint,
    message: FromNode,
) -> Result<(), WireError> {
    match message {
        FromNode::Inventory(part) => take_inventory(context, run, part).await?,
        FromNode::Advanced(stamp) => context.stamps.report(run, stamp),
        FromNode::Applied(point) => context.note_health(run, |health| health.applied = point),
        FromNode::Reports(reports) => note_reports(context, run, &reports),
        FromNode::Promised(answers) => note_promises(context, run, answers),
        FromNode::Described(reports) => {
            let mut elector = context.elector();
            for report in reports {
                elector.describe(run, id_of(report.partition), reported_terms_of(report));
            }
            drop(elector);
            context.elector_wakeup.notify_one();
        }
        FromNode::Copies(reports) => {
            let mut elector = context.elector();
            for report in reports {
                let following = report.following.into_iter().collect();
                elector.follow(
                    id_of(report.partition),
                    Epoch::from_packed(report.epoch),
                    following,
                );
            }
            drop(elector);
            context.elector_wakeup.notify_one();
        }
        FromNode::Holds(streams) => {
            let view = context.role.view();
            let deleted = context.unknown_streams.sort(run.node, streams, &view);
            if !deleted.is_empty() {
                context.send_request(run.node, FromVoter::Deleted(deleted));
            }
        }
        // Metadata from before the registration might not show that the node has rejoined a replica
        // set.
        FromNode::HasCopies(copies) if point_of(&context.role.view()) >= since => {
            for part in chunk_grants(context.stray_replicas(run.node, copies)) {
                context.send_request(run.node, FromVoter::Remove(part));
            }
        }
        FromNode::HasCopies(_) => {}
        FromNode::Failed(copies) => {
            let failed = copies.into_iter().map(|copy| (id_of(copy.partition), copy.fault));
            context.replica_health().record(run, failed.collect());
            context.elector_wakeup.notify_one();
        }
        FromNode::Register(_) | FromNode::Check(_) => {
            return Err(WireError::Unexpected { expected: "a report" });
        }
    }
    Ok(())
}

fn note_reports(context: &SessionContext, run: Run, reports: &[GrantReport]) {
    for report in reports {
        tracing::debug!(node = %run.node, ?report, "a node reported on a grant");
        context.note_health(run, |health| match report.outcome {
            GrantReportOutcome::Ready | GrantReportOutcome::ReadyWith { .. } => health.ready += 1,
            GrantReportOutcome::Released => health.ready = health.ready.saturating_sub(1),
            _ => {}
        });
        let event = match &report.outcome {
            GrantReportOutcome::Ready => EpochEvent::Ready,
            GrantReportOutcome::ReadyWith { self_elected } => {
                let epochs = self_elected.iter().copied().map(Epoch::from_packed);
                context.elector().tell_self_elected(id_of(report.partition), epochs);
                EpochEvent::Ready
            }
            GrantReportOutcome::Released => EpochEvent::Released,
            GrantReportOutcome::Fenced { promised } => {
                // The replica was reopened, or a learner has rejected the epoch.
                let id = id_of(report.partition);
                let view = context.role.view();
                if *promised == report.epoch
                    || view.partition(id).is_some_and(|it| it.joining.is_some())
                {
                    context.elector().request_term(id, Epoch::from_packed(report.epoch));
                }
                EpochEvent::Fenced
            }
            GrantReportOutcome::Failed { .. } | GrantReportOutcome::DiskFull => EpochEvent::Failed,
            GrantReportOutcome::CutOff => EpochEvent::CutOff,
            GrantReportOutcome::Taken => continue,
        };
        context.elector().tell(
            run,
            id_of(report.partition),
            Epoch::from_packed(report.epoch),
            event,
        );
    }
    context.elector_wakeup.notify_one();
}

fn note_promises(context: &SessionContext, run: Run, answers: Vec<PromiseReport>) {
    let now = Reading::now();
    let mut elector = context.elector();
    for answer in answers {
        let promise = match answer.outcome {
            PromiseOutcome::Given { storage_id, last } => Promise::Given {
                storage: StorageId(storage_id),
                last: LogPoint { epoch: Epoch::from_packed(last.epoch), end: Offset(last.end) },
            },
            PromiseOutcome::Refused { promised } => {
                Promise::Refused { promised: Epoch::from_packed(promised) }
            }
            PromiseOutcome::Unable { reason } => {
                let node = context.name_of(run);
                let partition = answer.partition;
                if context.unable_warning.is_due() {
                    tracing::warn!(node, ?partition, reason, "a replica cannot promise");
                }
                Promise::Unable
            }
        };
        let term = Epoch::from_packed(answer.epoch).term();
        elector.answer(run, id_of(answer.partition), term, promise, now);
    }
    drop(elector);
    context.elector_wakeup.notify_one();
}

/// Pushes the full set of grants and then every change, for as long as this voter leads.
async fn push<W: AsyncWrite + Unpin>(
    context: &Arc<SessionContext>,
    mut writer: W,
    run: Run,
    since: MetadataPoint,
    mut changes: watch::Receiver<()>,
    mut requests: mpsc::Receiver<FromVoter>,
) -> Result<(), WireError> {
    // Metadata from before the registration might lack grants that the node rightly holds.
    if context.role.applied().wait_for(|applied| *applied >= since.index).await.is_err() {
        return Ok(());
    }
    let mut peers_index = 0;
    let mut leading = context.leading.subscribe();
    let mut grants = SentGrants::default();
    let mut compactions = SentCompactions::default();
    let mut lists = SentStreamLists::default();
    loop {
        changes.borrow_and_update();
        let view = context.role.view();
        if let Some(peers) = next_peers(&view, run, &mut peers_index) {
            send(&mut writer, &FromVoter::Peers(peers)).await?;
        }
        let node = run.node;
        let mut messages = compactions.bring_to(&view, node);
        messages.extend(lists.bring_to(&view, context.unknown_streams.of(node, &view)));
        for message in messages {
            send(&mut writer, &message).await?;
        }
        for push in grants.bring_to(&view, run) {
            send(&mut writer, &FromVoter::Push(push)).await?;
            context.counters.pushes.fetch_add(1, Ordering::Relaxed);
        }
        tokio::time::sleep(context.push_pause()).await;
        let is_leading = loop {
            let request = tokio::select! {
                Some(request) = requests.recv() => request,
                changed = changes.changed() => {
                    if changed.is_err() { return Ok(()) }
                    break true
                }
                // Operators see the node's applied index, so advance it periodically even if its
                // grants have not changed.
                () = tokio::time::sleep(context.timings.lease) => break true,
                deposed = leading.wait_for(|leading| !leading) => { drop(deposed); break false }
            };
            send(&mut writer, &request).await?;
        };
        if !is_leading {
            let answer = FromVoter::NotLeading(NotLeading::default());
            return send(&mut writer, &answer).await;
        }
    }
}

/// Returns the addresses of the other nodes that have changed since `peers_index`.
fn next_peers(view: &View, run: Run, peers_index: &mut u64) -> Option<Vec<Peer>> {
    if view.nodes_index() <= *peers_index {
        return None;
    }
    let changed = view.nodes().filter(|node| {
        node.version > *peers_index && node.id != run.node && node.duty != Duty::Waiting
    });
    let peer = |node: &Node| Peer {
        node: node.id,
        address: node.data_address.clone(),
        name: node.name.clone(),
    };
    let peers: Vec<_> = changed.map(peer).collect();
    *peers_index = view.nodes_index();
    Some(peers).filter(|peers| !peers.is_empty())
}
