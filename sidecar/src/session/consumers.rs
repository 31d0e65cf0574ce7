//! Answers a node's questions about queues and consumer groups, on a lookup connection.

use uuid::Uuid;

use super::server::SessionContext;
use crate::role::Answer;
use crate::state::{Creation, NewStream, OperationId};
use crate::wire::consumers::{LookupAnswerV12, LookupV12};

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
