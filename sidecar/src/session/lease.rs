//! The lease lane: renewals, each answered only after a majority round that began after it came in.
//!
//! Apart from everything else, so that neither pushes nor admin load can delay a lease.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::net::TcpStream;

use super::server::Shared;
use crate::controller::{NotRenewed, Reading, Run};
use crate::wire::WireError;
use crate::wire::frame::{RENEWAL_BYTES_MAX, receive, send};
use crate::wire::hello::Hello;
use crate::wire::session::{MetadataPoint, NotLeading, Renewal, RenewalAnswer, RenewalOutcome};

/// Answers the renewals of one run until it closes or falls silent.
pub(super) async fn serve(
    shared: &Arc<Shared>,
    mut stream: TcpStream,
    hello: &Hello,
) -> Result<(), WireError> {
    let node = hello.node.ok_or(WireError::Unexpected { expected: "a registered node" })?;
    let run = Run { node, incarnation: hello.incarnation };
    let patience = shared.timings.lease * 2;
    loop {
        let renewal: Renewal =
            crate::wire::frame::within(patience, receive(&mut stream, RENEWAL_BYTES_MAX)).await?;
        let sequence = renewal.sequence;
        note_health(shared, run, &renewal);
        let outcome = decide(shared, run).await;
        let counter = match outcome {
            RenewalOutcome::Renewed { .. } => &shared.counters.renewals,
            _ => &shared.counters.renewals_refused,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        send(&mut stream, &RenewalAnswer { sequence, outcome }).await?;
    }
}

async fn decide(shared: &Arc<Shared>, run: Run) -> RenewalOutcome {
    if let Err(not_leading) = shared.confirm().await {
        return match shared.is_elected() {
            true => RenewalOutcome::Later,
            false => RenewalOutcome::NotLeading(not_leading),
        };
    }
    renew(shared, run)
}

/// Renews the lease of a run. To be called after a majority round that began after the run asked.
pub(super) fn renew(shared: &Shared, run: Run) -> RenewalOutcome {
    // The table and the metadata must both know the run: the table forgets nothing it still owes a wait,
    // and a newer run of the node may have been admitted through another voter.
    let view = shared.role.view();
    let grants_index = match view.node(crate::state::NodeId(run.node)) {
        // A later run has its place. It must not take the next incarnation and throw that one out: when it registers
        // again it learns why it is refused.
        Some(node) if node.incarnation > run.incarnation => return RenewalOutcome::NotRegistered,
        Some(node) if node.gone => return RenewalOutcome::DeclaredGone,
        None => return RenewalOutcome::NotRegistered,
        Some(node) => node.grants_index,
    };
    match shared.leases().renew(run, Reading::now()) {
        Ok(()) => RenewalOutcome::Renewed {
            // Every state from there to now grants this node the same: others' changes delay no lease (ADR-0018).
            at: MetadataPoint { lineage: view.lineage, index: grants_index },
            lease_us: micros(shared.timings.lease),
        },
        Err(NotRenewed::NotLeading) => RenewalOutcome::NotLeading(NotLeading::default()),
        Err(NotRenewed::NotRegistered) => RenewalOutcome::NotRegistered,
        Err(NotRenewed::Condemned) => RenewalOutcome::DeclaredGone,
    }
}

fn note_health(shared: &Shared, run: Run, renewal: &Renewal) {
    let oldest_io_us = renewal.shards.iter().map(|shard| shard.oldest_io_us).max().unwrap_or(0);
    shared.note_health(run, |health| {
        health.applied = renewal.applied;
        health.oldest_io_us = oldest_io_us;
        health.load = renewal.load;
    });
}

pub(super) fn micros(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
