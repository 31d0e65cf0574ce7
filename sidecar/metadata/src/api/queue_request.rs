//! The request that creates a queue.

use super::{AdminChange, CreateStreamRequest};
use crate::state::{Command, KAFKA_GROUPS_STREAM, QueueConfig, Refusal, StreamKind, View};
use serde::{Deserialize, Serialize};

/// The body of `POST /v1/queues`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CreateQueueRequest {
    /// The queue's name, partitions, replicas and policy. Its `kind` is ignored.
    pub stream: CreateStreamRequest,
    /// The settings that only a queue has.
    #[serde(default)]
    pub config: QueueConfig,
}

impl CreateQueueRequest {
    /// Combines the two parts of a request.
    #[must_use]
    pub fn new(stream: CreateStreamRequest, config: QueueConfig) -> CreateQueueRequest {
        CreateQueueRequest { stream, config }
    }

    #[doc(hidden)]
    pub fn creation(mut self, view: &View) -> Result<Command, Refusal> {
        let names = [Some(self.stream.name.as_str()), self.config.dead_letter.as_deref()];
        if names.contains(&Some(KAFKA_GROUPS_STREAM)) {
            let rule = format!("{KAFKA_GROUPS_STREAM} is reserved for the groups of Kafka clients");
            return Err(Refusal::BadQueue { rule });
        }
        self.stream.kind = StreamKind::Queue;
        let labels = self.stream.fill_in(view, false);
        match AdminChange::CreateStream(self.stream).command(view)? {
            Command::CreateStream(create) => {
                Ok(Command::CreateQueue { create, config: self.config, labels })
            }
            other => unreachable!("a creation was translated to {other:?}"),
        }
    }
}
