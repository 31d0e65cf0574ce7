//! Takes up the voters' pushes, one after the other, and reports what became of them; gives everything back at the end.
//!
//! When the session ends, what is being taken up is finished, and the rest left to the next session, whose first push has it
//! again: thousands of grants take seconds, and until then nobody would renew the lease.

use std::collections::BTreeSet;

use palisade_engine::engine::Engine;
use tokio::sync::{mpsc, watch};

use super::apply::{self, Left};
use super::inbox::OutOfSequence;
use super::state::{Assignments, is_release};
use crate::agent::context::NodeContext;
use crate::agent::health::Health;
use crate::agent::lifecycle::Phase;
use crate::wire::WireError;
use crate::wire::session::{
    FromNode, GrantFrame, GrantReport, GrantReportOutcome, PartitionKey, Push, Revocation, SealSet,
};

/// Takes up every push until the session is over.
///
/// # Errors
///
/// [`WireError`]: the voter says what no session says, or cannot be told anything any more. `pushes` is closed then.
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
        take(context, assignments, engine, push, &outbox, &is_over)
            .await
            .inspect_err(|_| pushes.close())?;
    }
}

async fn take(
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
        let (revoked, granted) = (effect.revoked.len(), effect.granted.len());
        tracing::debug!(revoked, granted, "grants are changed");
    }
    // Others wait to be owners: they hear of it before this node turns to what it is to own itself.
    let released = apply::revoke_all(&engine.gate(), effect.revoked).await;
    assignments.record_revocations(&released, &effect.granted);
    let is_told = tell(outbox, released).await;
    if is_revoking {
        assignments.notify_revoked();
    }
    let is_to_settle = |grant: &&GrantFrame| grant.seal_sets.iter().any(|set| !is_own(set, grant));
    let to_settle: BTreeSet<_> =
        effect.granted.iter().filter(is_to_settle).map(|grant| grant.partition).collect();
    let mut reports = Vec::new();
    for outcome in apply::take_up_all(engine, effect.granted, effect.at, is_over).await {
        match outcome {
            Ok(report) => reports.push(report),
            Err(Left::Untried(partition)) => assignments.give_back(partition),
            Err(Left::InDoubt(partition)) => assignments.mark_unknown(partition),
        }
    }
    for report in &reports {
        match &report.outcome {
            // Only the answer to its grant says so of a lone replica, and a leader that is gone may not have settled the term.
            GrantReportOutcome::Ready if to_settle.contains(&report.partition) => {
                assignments.retain_ready(report);
                assignments.clear_disk_full(report.partition);
                continue;
            }
            GrantReportOutcome::Failed { reason } => {
                tracing::error!(partition = ?report.partition, reason, "a grant was not taken up");
            }
            GrantReportOutcome::DiskFull => {
                let is_news = assignments.mark_disk_full(report.partition);
                if is_news {
                    tracing::error!(partition = ?report.partition, "the disk is full: read only");
                }
            }
            _ => {
                assignments.clear_disk_full(report.partition);
                continue;
            }
        }
        assignments.give_back(report.partition);
    }
    if !reports.is_empty() {
        tracing::debug!(granted = reports.len(), "grants were taken up");
    }
    assignments.set_applied(effect.at);
    context.lifecycle().set_phase(Phase::Serving);
    is_told?;
    tell(outbox, reports).await?;
    // A point without a change is told with the next renewal.
    if has_change {
        let applied = outbox.send(FromNode::Applied(effect.at)).await;
        applied.map_err(|_unsent: mpsc::error::SendError<FromNode>| WireError::Closed)?;
    }
    Ok(())
}

/// Tells whether a set to be sealed is the term's own.
fn is_own(set: &SealSet, grant: &GrantFrame) -> bool {
    set.replicas == grant.replicas && set.ack_quorum == grant.ack_quorum
}

/// Sends reports to the voter.
///
/// # Errors
///
/// [`WireError::Closed`]: the connection is over.
pub(crate) async fn tell(
    outbox: &mpsc::Sender<FromNode>,
    reports: Vec<GrantReport>,
) -> Result<(), WireError> {
    if reports.is_empty() {
        return Ok(());
    }
    let told = outbox.send(FromNode::Reports(reports)).await;
    told.map_err(|_unsent: mpsc::error::SendError<FromNode>| WireError::Closed)
}

/// Gives back every epoch this node owns, whoever gave it, and its lease: nothing is acknowledged in them afterwards.
pub(crate) async fn release_all(
    context: &NodeContext,
    assignments: &Assignments,
) -> Vec<GrantReport> {
    let Some(engine) = context.engine() else { return Vec::new() };
    let owned = engine.partitions().into_iter().filter_map(|partition| {
        let (epoch, id) = (partition.owned?.packed(), partition.id);
        let partition = PartitionKey { stream: id.stream.0, index: id.index.0 };
        Some(Revocation { partition, epoch })
    });
    let gate = engine.gate();
    let reports = apply::revoke_all(&gate, owned.collect()).await;
    gate.drop_lease();
    let released = reports.iter().filter(|report| is_release(report));
    assignments.count_released(released.count());
    reports
}
