//! Renews the node's lease on a dedicated thread that is never a shard.
//!
//! The lease counts from the clock reading taken before the renewal is sent.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine::cluster::Lease;
use palisade_engine::io::clock::ClockReading;
use palisade_sidecar_metadata::net::backoff::Backoff;
use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::frame::{RENEWAL_BYTES_MAX, receive, send, within};
use palisade_sidecar_metadata::wire::hello::{Hello, Lane};
use palisade_sidecar_metadata::wire::session::{
    MetadataPoint, NotLeading, Renewal, RenewalAnswer, RenewalOutcome, ShardProgress,
};

use super::connect;
use super::state::{SessionEnd, SessionState, SessionTarget};
use crate::agent::assignments::state::Assignments;
use crate::agent::context::NodeContext;
use crate::agent::load::LoadMeter;

/// The components that the lease thread uses.
#[derive(Clone, Debug)]
pub(crate) struct LeaseRenewer {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) session: Arc<SessionState>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) load: Arc<LoadMeter>,
}

/// Renews the lease until the node stops. Each session has its own lease connection, and nothing is
/// renewed between sessions.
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
                tracing::info!(voter = target.address, %error, "the lease connection ended");
                SessionEnd::Lost
            }
        };
        // The control session chooses the next voter, and then publishes a new target.
        renewer.session.end(target.generation, end);
        tokio::time::sleep(backoff.next(fastrand::f64())).await;
    }
}

async fn renew_at(
    renewer: &LeaseRenewer,
    target: &SessionTarget,
    backoff: &mut Backoff,
) -> Result<SessionEnd, connect::ConnectError> {
    let hello = Hello {
        lane: Lane::Lease,
        cluster: Some(target.cluster),
        name: renewer.context.config().name.clone(),
        node: Some(target.node),
        incarnation: target.incarnation,
    };
    let timeout = renewal_timeout(target.lease, target.renew_every);
    let opening = connect::open(renewer.context.connector(), &target.address, &hello, timeout);
    let (mut stream, _welcome) = opening.await?;
    let mut was_deferred = false;
    for sequence in 1.. {
        let sent = renewer.context.now();
        let answer = ask(renewer, &mut stream, sequence, timeout).await?;
        match answer.outcome {
            RenewalOutcome::Renewed { at, lease_us } => {
                backoff.reset();
                was_deferred = false;
                // The voters rely on the lease being no longer than agreed at registration.
                use_lease(
                    &renewer.context,
                    &renewer.session,
                    sent,
                    at,
                    Duration::from_micros(lease_us).min(target.lease),
                );
            }
            // The voter is probably still the leader. After a second deferral in a row, the rest of
            // the lease is needed to find another voter.
            RenewalOutcome::Later if !was_deferred => {
                was_deferred = true;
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
    stream: &mut Stream,
    sequence: u64,
    timeout: Duration,
) -> Result<RenewalAnswer, WireError> {
    // Another thread measures the load, so that this thread only ever waits for its voter.
    let load = renewer.load.latest();
    let shards = shard_progress(&renewer.context);
    let renewal = Renewal { sequence, applied: renewer.assignments.applied(), shards, load };
    let asking = async {
        send(stream, &renewal).await?;
        let answer: RenewalAnswer = receive(stream, RENEWAL_BYTES_MAX).await?;
        Ok(answer)
    };
    let answer = within(timeout, asking).await?;
    if answer.sequence != sequence {
        return Err(WireError::Unexpected { expected: "the answer to this renewal" });
    }
    Ok(answer)
}

/// Returns the timeout for one renewal. Two attempts take about half a lease, which leaves the
/// other half for finding another voter.
pub(crate) fn renewal_timeout(lease: Duration, renew_every: Duration) -> Duration {
    (lease / 4).max(renew_every)
}

/// Gives the engine a lease that lasts `duration` from `sent`, the time at which the renewal or
/// registration was sent.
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
        if !matches!(engine.gate().renew(lease), palisade_engine::cluster::Renewal::Dropped) {
            session.count_renewal();
        }
    }
}

fn shard_progress(context: &NodeContext) -> Vec<ShardProgress> {
    let Some(engine) = context.engine() else { return Vec::new() };
    let now = context.now().boottime;
    let progress = |shard: &palisade_engine::status::ShardMetrics| ShardProgress {
        turns: shard.turns,
        oldest_io_us: shard.oldest_write.map_or(0, |since| {
            u64::try_from(now.saturating_sub(since).as_micros()).unwrap_or(u64::MAX)
        }),
    };
    engine.metrics().shards.iter().map(progress).collect()
}
