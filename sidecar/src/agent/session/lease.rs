//! Renews the node's lease, on a thread of its own that is never a shard.
//!
//! The clocks are read before a renewal is sent: the lease counts from there.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine::engine::Lease;
use palisade_engine::io::clock::ClockReading;
use tokio::net::TcpStream;

use super::connect;
use super::state::{SessionEnd, SessionState, SessionTarget};
use crate::agent::assignments::state::Assignments;
use crate::agent::context::NodeContext;
use crate::agent::load::LoadMeter;
use crate::net::backoff::Backoff;
use crate::wire::WireError;
use crate::wire::frame::{RENEWAL_BYTES_MAX, receive, send, within};
use crate::wire::hello::{Hello, Lane};
use crate::wire::session::{
    MetadataPoint, NotLeading, Renewal, RenewalAnswer, RenewalOutcome, ShardProgress,
};

/// The components that the lease thread uses.
#[derive(Clone, Debug)]
pub(crate) struct LeaseRenewer {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) session: Arc<SessionState>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) load: Arc<LoadMeter>,
}

/// Renews for as long as the node runs. Each session has its own lane; without one nothing is renewed.
pub(crate) async fn run(renewer: LeaseRenewer) {
    let mut targets = renewer.session.watch_target();
    let mut stopping = renewer.context.lifecycle().watch_stop();
    let mut backoff = Backoff::new(renewer.context.timings().renew);
    loop {
        let target = targets.borrow_and_update().clone();
        let Some(target) = target else {
            tokio::select! {
                changed = targets.changed() => if changed.is_err() { return },
                _ = stopping.changed() => return,
            }
            continue;
        };
        backoff.limit(target.renew_every);
        let outcome = tokio::select! {
            outcome = renew_at(&renewer, &target, &mut backoff) => outcome,
            changed = targets.changed() => if changed.is_ok() { continue } else { return },
            _ = stopping.changed() => return,
        };
        let end = match outcome {
            Ok(end) => end,
            Err(error) => {
                tracing::info!(voter = target.address, %error, "the lease lane ended");
                SessionEnd::Lost
            }
        };
        // The control session decides where to go on; it publishes another target then.
        renewer.session.end(target.generation, end);
        tokio::time::sleep(backoff.next(fastrand::f64())).await;
    }
}

async fn renew_at(
    renewer: &LeaseRenewer,
    target: &SessionTarget,
    backoff: &mut Backoff,
) -> Result<SessionEnd, connect::LinkError> {
    let hello = Hello {
        lane: Lane::Lease,
        cluster: Some(target.cluster),
        name: renewer.context.config().name.clone(),
        node: Some(target.node),
        incarnation: target.incarnation,
    };
    let patience = patience_of(target.lease, target.renew_every);
    let opening = connect::open(renewer.context.resolver(), &target.address, &hello, patience);
    let (mut stream, _welcome) = opening.await?;
    let mut was_put_off = false;
    for sequence in 1.. {
        let sent = renewer.context.now();
        let answer = ask(renewer, &mut stream, sequence, patience).await?;
        match answer.outcome {
            RenewalOutcome::Renewed { at, lease_us } => {
                backoff.reset();
                was_put_off = false;
                // Not longer than what was agreed at registration: the voters count on that.
                use_lease(
                    &renewer.context,
                    &renewer.session,
                    sent,
                    at,
                    Duration::from_micros(lease_us).min(target.lease),
                );
            }
            // It still leads as far as anybody knows. Twice in a row, and the rest of the lease is for finding another.
            RenewalOutcome::Later if !was_put_off => {
                was_put_off = true;
                continue;
            }
            RenewalOutcome::NotLeading(NotLeading { leader }) => {
                return Ok(SessionEnd::NotLeading(leader));
            }
            RenewalOutcome::NotRegistered | RenewalOutcome::Later => return Ok(SessionEnd::Lost),
            RenewalOutcome::DeclaredGone => return Ok(SessionEnd::DeclaredGone),
        }
        let spent = renewer.context.now().elapsed_for_holder(sent);
        tokio::time::sleep(target.renew_every.saturating_sub(spent)).await;
    }
    Ok(SessionEnd::Lost)
}

async fn ask(
    renewer: &LeaseRenewer,
    stream: &mut TcpStream,
    sequence: u64,
    patience: Duration,
) -> Result<RenewalAnswer, WireError> {
    // Measured by another thread: this one waits for nothing but its voter.
    let load = renewer.load.latest();
    let shards = shard_progress(&renewer.context);
    let renewal = Renewal { sequence, applied: renewer.assignments.applied(), shards, load };
    let asking = async {
        send(stream, &renewal).await?;
        let answer: RenewalAnswer = receive(stream, RENEWAL_BYTES_MAX).await?;
        Ok(answer)
    };
    let answer = within(patience, asking).await?;
    if answer.sequence != sequence {
        return Err(WireError::Unexpected { expected: "the answer to this renewal" });
    }
    Ok(answer)
}

/// A voter that does not answer within half a lease is of no use: the rest is for finding another.
pub(crate) fn patience_of(lease: Duration, renew_every: Duration) -> Duration {
    (lease / 4).max(renew_every)
}

/// Puts a lease to use that lasts `duration` from `sent`, when its renewal or registration was sent.
pub(crate) fn use_lease(
    context: &NodeContext,
    session: &SessionState,
    sent: ClockReading,
    at: MetadataPoint,
    duration: Duration,
) {
    session.record_confirmation(sent);
    if let Some(engine) = context.engine() {
        let lease = Lease { sent, duration, lineage: at.lineage, index: at.index };
        if !matches!(engine.gate().renew(lease), palisade_engine::partition::Renewal::Dropped) {
            session.count_renewal();
        }
    }
}

fn shard_progress(context: &NodeContext) -> Vec<ShardProgress> {
    let Some(engine) = context.engine() else { return Vec::new() };
    let now = context.now().boottime;
    let progress = |shard: &palisade_engine::engine::ShardMetrics| ShardProgress {
        turns: shard.turns,
        oldest_io_us: shard.oldest_write.map_or(0, |since| {
            u64::try_from(now.saturating_sub(since).as_micros()).unwrap_or(u64::MAX)
        }),
    };
    engine.metrics().shards.iter().map(progress).collect()
}
