//! The voters' part in transactions: they record which nodes support them, create the stream of
//! the coordinators, and prove that a participant was deleted.

use std::convert::Infallible;

use palisade_sidecar_metadata::state::{
    DirectoryCommand, NodeId, OperationId, SafeguardChange, SafeguardCommand, TRANSACTIONS_LAYOUT,
};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::wire::transactions::{LookupAnswerV17, LookupV17};
use palisade_sidecar_metadata::wire::version::VERSION_17;
use tokio::time::sleep;
use uuid::Uuid;

use super::server::SessionContext;
use crate::controller::Run;

pub(super) async fn answer(context: &SessionContext, request: LookupV17) -> LookupAnswerV17 {
    let view = context.role.view();
    match request {
        LookupV17::IsDeleted { stream } => match view.tombstone(Uuid::from_u128(stream)) {
            Some(_) => LookupAnswerV17::Yes,
            None => LookupAnswerV17::Unknown,
        },
        LookupV17::CreateCoordinators if view.has_transactions() => LookupAnswerV17::Yes,
        LookupV17::CreateCoordinators => {
            let change = SafeguardChange::CreateCoordinators;
            let command = SafeguardCommand { operation: OperationId::random(), change };
            match context.role.propose_safeguard(command, context.timings.lease).await {
                Answer::Admitted { .. } => LookupAnswerV17::Yes,
                Answer::Refused { reason, .. } => LookupAnswerV17::Refused(reason),
                _ => LookupAnswerV17::Unknown,
            }
        }
    }
}

/// Records the wire version of a session's node, as soon as every voter can read that. During a
/// rolling upgrade, this may be long after the node has registered.
pub(super) async fn record_version(context: &SessionContext, run: Run, version: u8) -> Infallible {
    let node = NodeId(run.node);
    loop {
        let view = context.role.view();
        let is_recorded = view.node(node).is_none_or(|node| view.wire_version(node).is_some());
        if version < VERSION_17 || is_recorded || view.has_transactions() {
            drop(view);
            return std::future::pending().await;
        }
        let is_readable =
            view.layout().max(context.role.layout_read_by_all()) >= TRANSACTIONS_LAYOUT;
        drop(view);
        if is_readable && let Ok(confirmed) = context.confirm().await {
            let note =
                DirectoryCommand::NoteVersion { node, incarnation: run.incarnation, version };
            // The next turn sees whether it was committed.
            context.role.propose_directory_in(confirmed.term, note, context.timings.lease).await;
        }
        sleep(context.timings.renew).await;
    }
}
