//! Answers a node's questions about queues and consumer groups, on a lookup connection.

use palisade_sidecar_metadata::state::Command;
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::wire::lookup::LookupAnswer;
use uuid::Uuid;

use super::server::SessionContext;

pub(super) fn queue_config(context: &SessionContext, stream: u128) -> LookupAnswer {
    let config = context.role.view().queue_config(Uuid::from_u128(stream)).cloned();
    config.map_or(LookupAnswer::ConsumersUnknown, LookupAnswer::QueueConfig)
}

pub(super) async fn create_groups(context: &SessionContext, of: String) -> LookupAnswer {
    match context.role.propose(Command::CreateGroups { of }, context.timings.lease).await {
        Answer::Admitted { .. } => LookupAnswer::GroupsCreated,
        Answer::Refused { reason, .. } => LookupAnswer::GroupsRefused(reason),
        _ => LookupAnswer::ConsumersUnknown,
    }
}
