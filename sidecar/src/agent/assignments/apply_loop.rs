//! Takes up the voters' pushes, one after the other, and reports what became of them; gives everything back at the end.
//!
//! When the session ends, what is being taken up is finished, and the rest left to the next session, whose first push has it
//! again: thousands of grants take seconds, and until then nobody would renew the lease.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use palisade_engine::engine::Engine;
use tokio::sync::{mpsc, watch};

use super::apply::{self, Left};
use super::inbox::OutOfSequence;
use super::reports::{self, is_release};
use crate::agent::context::{NodeState, Phase};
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
    state: &NodeState,
    engine: &Engine,
    pushes: &mut mpsc::Receiver<Push>,
    outbox: mpsc::Sender<FromNode>,
    mut is_over: watch::Receiver<bool>,
) -> Result<(), WireError> {
    loop {
        let next = async {
            state.health.until_time_is_known(state.timings().lease / 2).await;
            pushes.recv().await
        };
        let push = tokio::select! {
            biased;
            _ = is_over.wait_for(|is_over| *is_over) => return Ok(()),
            push = next => push,
        };
        let Some(push) = push else { return Ok(()) };
        take(state, engine, push, &outbox, &is_over).await.inspect_err(|_| pushes.close())?;
    }
}

async fn take(
    state: &NodeState,
    engine: &Engine,
    push: Push,
    outbox: &mpsc::Sender<FromNode>,
    is_over: &watch::Receiver<bool>,
) -> Result<(), WireError> {
    let effect = state.inbox().take(push);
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
    for report in &released {
        state.lacks_room().remove(&report.partition);
    }
    keep_releases(state, &released, &effect.granted);
    let is_told = tell(outbox, released).await;
    if is_revoking {
        state.revoked.notify_one();
    }
    let is_to_settle = |grant: &&GrantFrame| grant.seal_sets.iter().any(|set| !is_own(set, grant));
    let to_settle: BTreeSet<_> =
        effect.granted.iter().filter(is_to_settle).map(|grant| grant.partition).collect();
    let mut reports = Vec::new();
    for outcome in apply::take_up_all(engine, effect.granted, effect.at, is_over).await {
        match outcome {
            Ok(report) => reports.push(report),
            Err(Left::Untried(partition)) => state.inbox().give_back(partition),
            Err(Left::InDoubt(partition)) => state.inbox().doubt(partition),
        }
    }
    for report in &reports {
        match &report.outcome {
            // Only the answer to its grant says so of a lone replica, and a leader that is gone may not have settled the term.
            GrantReportOutcome::Ready if to_settle.contains(&report.partition) => {
                keep_ready(state, report);
                state.lacks_room().remove(&report.partition);
                continue;
            }
            GrantReportOutcome::Failed { reason } => {
                tracing::error!(partition = ?report.partition, reason, "a grant was not taken up");
            }
            GrantReportOutcome::DiskFull => {
                let is_news = state.lacks_room().insert(report.partition);
                if is_news {
                    tracing::error!(partition = ?report.partition, "the disk is full: read only");
                }
            }
            _ => {
                state.lacks_room().remove(&report.partition);
                continue;
            }
        }
        state.inbox().give_back(report.partition);
    }
    if !reports.is_empty() {
        tracing::debug!(granted = reports.len(), "grants were taken up");
    }
    state.set_applied(effect.at);
    state.set_phase(Phase::Serving);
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

/// Keeps releases for later sessions, until their partition is granted again: the leader may be
/// gone before it has named the next owner.
fn keep_releases(state: &NodeState, revoked: &[GrantReport], granted: &[GrantFrame]) {
    let mut standing = state.standing();
    gate_news::keep(&mut standing, revoked.iter().filter(|report| is_release(report)));
    for grant in granted {
        if standing.get(&grant.partition).is_some_and(is_release) {
            standing.remove(&grant.partition);
        }
    }
}

/// Keeps for later sessions that an epoch is ready, unless the engine has said that and more.
fn keep_ready(state: &NodeState, report: &GrantReport) {
    let says_more = |known: &GrantReport| {
        known.epoch == report.epoch && matches!(known.outcome, GrantReportOutcome::ReadyWith { .. })
    };
    let mut standing = state.standing();
    if !standing.get(&report.partition).is_some_and(says_more) {
        standing.insert(report.partition, report.clone());
    }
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
pub(crate) async fn release_all(state: &NodeState) -> Vec<GrantReport> {
    let Some(engine) = state.engine() else { return Vec::new() };
    let owned = engine.partitions().into_iter().filter_map(|partition| {
        let (epoch, id) = (partition.owned?.packed(), partition.id);
        let partition = PartitionKey { stream: id.stream.0, index: id.index.0 };
        Some(Revocation { partition, epoch })
    });
    let gate = engine.gate();
    let reports = apply::revoke_all(&gate, owned.collect()).await;
    gate.drop_lease();
    let released = reports.iter().filter(|report| is_release(report));
    state.released.fetch_add(released.count(), Ordering::Relaxed);
    reports
}
