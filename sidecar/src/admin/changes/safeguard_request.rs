//! The request for a command of metadata layout 9. It has no stable API.

use palisade_sidecar_metadata::state::{Command, OperationId, SafeguardChange};
use serde::{Deserialize, Serialize};

use super::queue_request::CreateQueueRequest;

pub(crate) const SAFEGUARDS_PATH: &str = "/v1/safeguards";

/// The body of `POST /v1/safeguards`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
#[doc(hidden)]
pub struct SafeguardRequest {
    pub change: SafeguardChange,
    #[serde(default)]
    pub dry_run: bool,
    #[serde(default)]
    pub operation_id: Option<OperationId>,
}

impl SafeguardRequest {
    #[must_use]
    pub fn new(change: SafeguardChange) -> SafeguardRequest {
        SafeguardRequest { change, dry_run: false, operation_id: None }
    }

    /// Requests a queue that has labels from the start.
    #[must_use]
    pub fn create_queue(
        request: &CreateQueueRequest,
        labels: Vec<(String, Option<String>)>,
    ) -> SafeguardRequest {
        let Command::CreateStream(create) = request.stream.command() else {
            unreachable!("this request creates a stream")
        };
        let config = request.config.clone();
        SafeguardRequest::new(SafeguardChange::CreateQueue { create, config, labels })
    }
}
