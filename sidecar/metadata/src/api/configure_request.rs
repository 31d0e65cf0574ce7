//! The request that creates or alters a stream together with its labels.

use super::AdminChange;
use std::collections::BTreeMap;

use crate::state::{
    Command, CompactionConfig, OperationId, REPLICAS_TARGET_LABEL, Refusal, ReplicationChange,
    StreamChange, View,
};
use serde::{Deserialize, Serialize};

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
    /// The new number of replicas of every partition. They are added or dropped in the background.
    /// An ack quorum that was a majority stays a majority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u8>,
    /// If too few replicas are left for the ack quorum, the voters let this many continue alone.
    /// 0 turns that off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_replicas: Option<u8>,
    /// Turns compaction by key on, or changes its settings. It cannot be turned off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compaction: Option<CompactionConfig>,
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
        ConfigureRequest {
            change,
            ack_quorum: None,
            replicas: None,
            min_replicas: None,
            compaction: None,
            labels,
            dry_run: false,
            operation_id: None,
        }
    }

    /// Fills in what a creation leaves to the cluster, and makes a named count final.
    #[doc(hidden)]
    pub fn fill_in(&mut self, view: &View) {
        if self.replicas.is_some() && matches!(self.change, AdminChange::AlterStream { .. }) {
            // Until layout 11 is in force, the voters would leave this label beside a named count.
            self.labels.entry(REPLICAS_TARGET_LABEL.to_owned()).or_insert(None);
        }
        if let AdminChange::CreateStream(stream) = &mut self.change {
            let is_compacted = self.compaction.is_some()
                || self.labels.keys().any(|key| CompactionConfig::is_label(key));
            self.labels.extend(stream.fill_in(view, is_compacted));
        }
    }

    /// Combines `command`, the translation of `change`, with the rest of the request.
    #[doc(hidden)]
    pub fn configuration(self, command: Command) -> Result<Command, Refusal> {
        let ConfigureRequest { replicas, ack_quorum, min_replicas, .. } = self;
        let stream = match command {
            Command::CreateStream(create) if replicas.or(ack_quorum).is_none() => {
                match min_replicas {
                    Some(min_replicas) => StreamChange::CreateDeclared { create, min_replicas },
                    None => StreamChange::Create(create),
                }
            }
            Command::AlterStream(alter) if replicas.or(min_replicas).is_none() => {
                StreamChange::Alter { alter, ack_quorum }
            }
            Command::AlterStream(alter) => StreamChange::Declare {
                alter,
                replication: ReplicationChange { replicas, ack_quorum, min_replicas },
            },
            _ => {
                let rule = "expected alter_stream, or create_stream without a second ack_quorum \
                            or replicas";
                return Err(Refusal::BadChange { rule: rule.to_owned() });
            }
        };
        let compaction = self.compaction.into_iter().flat_map(CompactionConfig::to_labels);
        Ok(Command::Configure {
            stream,
            labels: self.labels.into_iter().chain(compaction).collect(),
        })
    }
}
