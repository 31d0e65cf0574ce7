//! Applies the leader's pushes one at a time and reports the results. Releases all epochs when the
//! node stops.
//!
//! When a session ends, grants in flight complete, and the rest wait for the next session's first
//! push. Applying thousands of grants takes seconds, and the lease is not renewed without a
//! session.

use std::collections::BTreeSet;

use palisade_engine::Engine;
use palisade_engine::cluster::RetentionGate;
use palisade_engine::id::PartitionId;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::session::{
    FromNode, GrantFrame, GrantReport, GrantReportOutcome, Push, Revocation, SealSet,
};
use tokio::sync::{mpsc, watch};

use super::apply::{self, Deferred};
use super::inbox::OutOfSequence;
use super::state::{Assignments, is_release};
use crate::agent::context::NodeContext;
use crate::agent::health::Health;
use crate::agent::lifecycle::Phase;

/// Applies pushes until the session ends.
///
/// # Errors
///
/// [`WireError`]: the voter violated the protocol, or the connection is closed. `pushes` is then
/// closed too.
pub(crate) async fn run(
    context: &NodeContext,
    assignments: &Assignments,
    health: &Health,
    engine: &Engine,
    pushes: &mut mpsc::Receiver<Push>,
    outbox: mpsc::Sender<FromNode>,
    mut is_over: watch::Receiver<bool>,
) -> Result<(), WireError> {
    loop {
        let next = async {
            health.until_time_is_known(context.timings().lease / 2).await;
            pushes.recv().await
        };
        let push = tokio::select! {
            biased;
            _ = is_over.wait_for(|is_over| *is_over) => return Ok(()),
            push = next => push,
        };
        let Some(push) = push else { return Ok(()) };
        apply_push(context, assignments, engine, push, &outbox, &is_over)
            .await
            .inspect_err(|_| pushes.close())?;
    }
}

async fn apply_push(
    context: &NodeContext,
    assignments: &Assignments,
    engine: &Engine,
    push: Push,
    outbox: &mpsc::Sender<FromNode>,
    is_over: &watch::Receiver<bool>,
) -> Result<(), WireError> {
    let effect = assignments.receive(push);
    let effect = effect.map_err(|_out_of_sequence: OutOfSequence| WireError::Unexpected {
        expected: "a full set of grants first",
    })?;
    let Some(effect) = effect else { return Ok(()) };
    let has_change = !(effect.revoked.is_empty() && effect.granted.is_empty());
    let is_revoking = !effect.revoked.is_empty();
    if has_change {
        let revoked = effect.revoked.len();
        let granted = effect.granted.len();
        tracing::debug!(revoked, granted, "applying a push");
    }
    // The next owners are waiting for these releases, so they are reported before any grant is
    // applied.
    let released = apply::revoke_all(&engine.gate(), effect.revoked).await;
    assignments.record_revocations(&released, &effect.granted);
    let sent = send_reports(outbox, released).await;
    if is_revoking {
        assignments.notify_revoked();
    }
    let is_to_settle = |grant: &&GrantFrame| grant.seal_sets.iter().any(|set| !is_own(set, grant));
    let to_settle: BTreeSet<_> =
        effect.granted.iter().filter(is_to_settle).map(|grant| grant.partition).collect();
    let mut reports = Vec::new();
    for outcome in
        apply::apply_grants(assignments, engine, effect.granted, effect.at, is_over).await
    {
        match outcome {
            Ok(report) => reports.push(report),
            Err(Deferred::Untried(partition)) => mark_unapplied(assignments, engine, partition),
            Err(Deferred::Unknown(partition)) => assignments.mark_unknown(partition),
        }
    }
    for report in &reports {
        record_result(assignments, engine, report, to_settle.contains(&report.partition));
    }
    if !reports.is_empty() {
        tracing::debug!(granted = reports.len(), "applied grants");
    }
    assignments.set_applied(effect.at);
    context.lifecycle().set_phase(Phase::Serving);
    sent?;
    send_reports(outbox, reports).await?;
    // A point that changed nothing is reported with the next lease renewal.
    if has_change {
        let applied = outbox.send(FromNode::Applied(effect.at)).await;
        applied.map_err(|_unsent: mpsc::error::SendError<FromNode>| WireError::Closed)?;
    }
    Ok(())
}

/// Records the result of one grant. A grant that failed is offered again with the next push.
/// `must_settle` says whether the leader still has to settle the grant's term.
fn record_result(
    assignments: &Assignments,
    engine: &Engine,
    report: &GrantReport,
    must_settle: bool,
) {
    match &report.outcome {
        // A sole replica reports readiness only in response to its grant, and the leader may
        // fail before it has settled the term.
        GrantReportOutcome::Ready if must_settle => {
            assignments.retain_ready(report);
            assignments.clear_disk_full(report.partition);
            return;
        }
        GrantReportOutcome::Failed { reason } => {
            tracing::error!(partition = ?report.partition, reason, "cannot apply a grant");
        }
        GrantReportOutcome::DiskFull => {
            let is_new = assignments.mark_disk_full(report.partition);
            if is_new {
                tracing::error!(
                    partition = ?report.partition,
                    "the disk is full; the partition is read-only"
                );
            }
        }
        _ => {
            assignments.clear_disk_full(report.partition);
            return;
        }
    }
    mark_unapplied(assignments, engine, report.partition);
}

/// Has the next push offer a grant again. An unapplied grant is never revoked, so its retention
/// limits must not stay behind.
fn mark_unapplied(assignments: &Assignments, engine: &Engine, partition: PartitionId) {
    assignments.mark_unapplied(partition);
    RetentionGate::enable(&engine.gate()).clear(partition);
}

/// Returns whether a seal set equals the grant's own replica set.
fn is_own(set: &SealSet, grant: &GrantFrame) -> bool {
    set.replicas == grant.replicas && set.ack_quorum == grant.ack_quorum
}

/// Sends reports to the voter.
///
/// # Errors
///
/// [`WireError::Closed`]: the connection is over.
pub(crate) async fn send_reports(
    outbox: &mpsc::Sender<FromNode>,
    reports: Vec<GrantReport>,
) -> Result<(), WireError> {
    if reports.is_empty() {
        return Ok(());
    }
    let sent = outbox.send(FromNode::Reports(reports)).await;
    sent.map_err(|_unsent: mpsc::error::SendError<FromNode>| WireError::Closed)
}

/// Releases every epoch that this node owns, including self-elected ones, and drops the lease.
/// Afterwards the node acknowledges no appends.
pub(crate) async fn release_all(
    context: &NodeContext,
    assignments: &Assignments,
) -> Vec<GrantReport> {
    let Some(engine) = context.engine() else { return Vec::new() };
    let owned = engine.partitions().into_iter().filter_map(|partition| {
        let epoch = partition.owned?.packed();
        Some(Revocation { partition: partition.id, epoch })
    });
    let gate = engine.gate();
    let reports = apply::revoke_all(&gate, owned.collect()).await;
    gate.drop_lease();
    let released = reports.iter().filter(|report| is_release(report));
    assignments.count_released(released.count());
    reports
}
