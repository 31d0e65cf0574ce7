//! The lease connection. Each renewal is answered only after a leader check that began after the
//! renewal arrived.
//!
//! Renewals have their own connection so that neither pushes nor admin requests can delay them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::frame::{RENEWAL_BYTES_MAX, receive, send};
use palisade_sidecar_metadata::wire::hello::Hello;
use palisade_sidecar_metadata::wire::session::{
    MetadataPoint, NotLeading, Renewal, RenewalAnswer, RenewalOutcome,
};

use super::server::SessionContext;
use crate::controller::{NotRenewed, Reading, Run};

/// Answers the renewals of one node incarnation until it disconnects or falls silent.
pub(super) async fn serve(
    context: &Arc<SessionContext>,
    mut stream: Stream,
    hello: &Hello,
) -> Result<(), WireError> {
    let node = hello.node.ok_or(WireError::Unexpected { expected: "a registered node" })?;
    let run = Run { node, incarnation: hello.incarnation };
    let idle_timeout = context.timings.lease * 2;
    loop {
        let renewal: Renewal = palisade_sidecar_metadata::wire::frame::within(
            idle_timeout,
            receive(&mut stream, RENEWAL_BYTES_MAX),
        )
        .await?;
        let sequence = renewal.sequence;
        note_health(context, run, &renewal);
        let outcome = decide(context, run).await;
        let counter = match outcome {
            RenewalOutcome::Renewed { .. } => &context.counters.renewals,
            _ => &context.counters.renewals_refused,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        send(&mut stream, &RenewalAnswer { sequence, outcome }).await?;
    }
}

async fn decide(context: &Arc<SessionContext>, run: Run) -> RenewalOutcome {
    if let Err(not_leading) = context.confirm().await {
        return if context.is_elected() {
            RenewalOutcome::Later
        } else {
            RenewalOutcome::NotLeading(not_leading)
        };
    }
    renew(context, run)
}

/// Renews the lease of a node incarnation. Call it only after a leader check that began after the
/// request arrived.
pub(super) fn renew(context: &SessionContext, run: Run) -> RenewalOutcome {
    // Both the lease table and the metadata must know the incarnation. The table keeps an old one
    // until its lease has expired, and another voter may have admitted a newer one.
    let view = context.role.view();
    let grants_index = match view.node(run.node) {
        // A later incarnation has replaced this one, which must not take the next number and evict
        // it in turn. When it registers again, it learns why it is refused.
        Some(node) if node.incarnation > run.incarnation => return RenewalOutcome::NotRegistered,
        Some(node) if node.gone => return RenewalOutcome::DeclaredGone,
        None => return RenewalOutcome::NotRegistered,
        Some(node) => node.grants_index,
    };
    match context.leases().renew(run, Reading::now()) {
        Ok(()) => RenewalOutcome::Renewed {
            // The node's grants are the same at every index from this one to the present, so
            // changes to other nodes delay no lease. See
            // `docs/PROTOCOL.md#the-metadata-raft-group`.
            at: MetadataPoint { lineage: view.lineage, index: grants_index },
            lease_us: micros(context.timings.lease),
        },
        Err(NotRenewed::NotLeading) => RenewalOutcome::NotLeading(NotLeading::default()),
        Err(NotRenewed::NotRegistered) => RenewalOutcome::NotRegistered,
        Err(NotRenewed::Condemned) => RenewalOutcome::DeclaredGone,
    }
}

fn note_health(context: &SessionContext, run: Run, renewal: &Renewal) {
    let oldest_io_us = renewal.shards.iter().map(|shard| shard.oldest_io_us).max().unwrap_or(0);
    context.note_health(run, |health| {
        health.applied = renewal.applied;
        health.oldest_io_us = oldest_io_us;
        health.load = renewal.load;
    });
}

pub(super) fn micros(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
