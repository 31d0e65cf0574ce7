//! The request that creates or alters a stream together with its labels.

use std::collections::BTreeMap;

use palisade_sidecar_metadata::state::{
    Command, Configuration, OperationId, Refusal, StreamChange,
};
use serde::{Deserialize, Serialize};

use super::request::AdminChange;

pub(crate) const CONFIGURE_PATH: &str = "/v1/configure";

/// The body of `POST /v1/configure`. All of it takes effect, or none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ConfigureRequest {
    /// [`AdminChange::CreateStream`] for a log, or [`AdminChange::AlterStream`].
    pub change: AdminChange,
    /// The new ack quorum of an altered stream and its consumer groups. It starts a new term.
    #[serde(default)]
    pub ack_quorum: Option<u8>,
    /// Each label's new value, or `None` to remove it. The stream keeps its other labels.
    #[serde(default)]
    pub labels: BTreeMap<String, Option<String>>,
    /// Validates the change without applying it.
    #[serde(default)]
    pub dry_run: bool,
    /// The idempotency key. Reuse the id of an earlier attempt to get that attempt's outcome.
    #[serde(default)]
    pub operation_id: Option<OperationId>,
}

impl ConfigureRequest {
    /// Creates a request that changes neither labels nor the ack quorum.
    #[must_use]
    pub fn new(change: AdminChange) -> ConfigureRequest {
        let labels = BTreeMap::new();
        ConfigureRequest { change, ack_quorum: None, labels, dry_run: false, operation_id: None }
    }

    /// Combines `command`, the translation of `change`, with the rest of the request.
    pub(crate) fn configuration(
        self,
        operation: OperationId,
        command: Command,
    ) -> Result<Configuration, Refusal> {
        let stream = match (command, self.ack_quorum) {
            (Command::CreateStream(create), None) => StreamChange::Create(create),
            (Command::AlterStream(alter), ack_quorum) => StreamChange::Alter { alter, ack_quorum },
            _ => {
                let rule = "expected alter_stream, or create_stream without a second ack_quorum";
                return Err(Refusal::BadChange { rule: rule.to_owned() });
            }
        };
        Ok(Configuration { operation, stream, labels: self.labels.into_iter().collect() })
    }
}
