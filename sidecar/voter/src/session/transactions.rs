//! The voters' part in transactions: they record which nodes support them, create the stream of
//! the coordinators, and prove that a participant was deleted.

use std::convert::Infallible;

use palisade_sidecar_metadata::state::Command;
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::wire::lookup::LookupAnswer;
use tokio::time::sleep;
use uuid::Uuid;

use super::server::SessionContext;
use crate::controller::Run;

pub(super) fn confirm_deletion(context: &SessionContext, stream: u128) -> LookupAnswer {
    match context.role.view().tombstone(Uuid::from_u128(stream)) {
        Some(_) => LookupAnswer::Confirmed,
        None => LookupAnswer::Unconfirmed,
    }
}

pub(super) async fn create_coordinators(context: &SessionContext) -> LookupAnswer {
    if context.role.view().has_transactions() {
        return LookupAnswer::Confirmed;
    }
    match context.role.propose(Command::CreateCoordinators, context.timings.lease).await {
        Answer::Admitted { .. } => LookupAnswer::Confirmed,
        Answer::Refused { reason, .. } => LookupAnswer::CoordinatorsRefused(reason),
        _ => LookupAnswer::Unconfirmed,
    }
}

/// Records the wire version of a session's node. A voter of release 0.4.0 creates no coordinators
/// without it.
pub(super) async fn record_version(context: &SessionContext, run: Run, version: u8) -> Infallible {
    let node = run.node;
    loop {
        let view = context.role.view();
        let is_recorded = view.node(node).is_none_or(|node| view.wire_version(node).is_some());
        if is_recorded || view.has_transactions() {
            drop(view);
            return std::future::pending().await;
        }
        drop(view);
        if let Ok(confirmed) = context.confirm().await {
            let note = Command::NoteVersion { node, incarnation: run.incarnation, version };
            // The next turn sees whether it was committed.
            context.role.propose_in(confirmed.term, note, context.timings.lease).await;
        }
        sleep(context.timings.renew).await;
    }
}
