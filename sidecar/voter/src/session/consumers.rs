//! Answers a node's questions about queues and consumer groups, on a lookup connection.

use palisade_sidecar_metadata::state::{Creation, NewStream, OperationId};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::wire::consumers::{LookupAnswerV12, LookupV12};
use uuid::Uuid;

use super::server::SessionContext;

pub(super) async fn answer(context: &SessionContext, request: LookupV12) -> LookupAnswerV12 {
    match request {
        LookupV12::QueueConfig { stream } => {
            let config = context.role.view().queue_config(Uuid::from_u128(stream)).cloned();
            config.map_or(LookupAnswerV12::Unknown, LookupAnswerV12::QueueConfig)
        }
        LookupV12::CreateGroups { of } => {
            let creation =
                Creation { operation: OperationId::random(), stream: NewStream::Groups { of } };
            match context.role.propose_creation(creation, context.timings.lease).await {
                Answer::Admitted { .. } => LookupAnswerV12::Created,
                Answer::Refused { reason, .. } => LookupAnswerV12::Refused(reason),
                _ => LookupAnswerV12::Unknown,
            }
        }
    }
}
