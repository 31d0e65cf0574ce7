//! The labels of nodes and streams (metadata layout 4). Palisade reads only those whose keys
//! begin with `palisade.`.

use std::collections::BTreeMap;
use std::sync::Arc;

use palisade_engine::id::NodeId;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::refusal::Refusal;
use super::shared_map::SharedMap;

/// The most bytes in the keys and values of one node or stream. Each label counts 8 more.
pub const LABEL_BYTES_MAX: usize = 4096;

/// The label of a stream whose restore has not ended.
#[doc(hidden)]
pub const RESTORING_LABEL: &str = "palisade.restoring";

const LABEL_OVERHEAD_BYTES: usize = 8;

/// A change to the labels of one node or stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelChange {
    #[doc(hidden)]
    pub target: LabelTarget,
    /// Whether the labels that `changes` does not name are removed.
    #[doc(hidden)]
    pub replaces_all: bool,
    /// Each key with its new value, or `None` to remove it.
    #[doc(hidden)]
    pub changes: Vec<(String, Option<String>)>,
}

/// The name of a node or a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum LabelTarget {
    Node(String),
    Stream(String),
}

/// The id of a node or a stream. A stream that is created again starts without labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum Labelled {
    Node(NodeId),
    Stream(Uuid),
}

/// All labels.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "LabelTable", into = "LabelTable")]
pub(super) struct Labels {
    table: LabelTable,
    /// The streams with [`RESTORING_LABEL`]. The leader lists them after every change, and most
    /// streams have other labels.
    restoring: SharedMap<Uuid, ()>,
}

type LabelTable = SharedMap<Labelled, Arc<BTreeMap<String, String>>>;

impl From<LabelTable> for Labels {
    fn from(table: LabelTable) -> Labels {
        let all = Labels { table, restoring: SharedMap::default() };
        let restoring = all.streams_with(RESTORING_LABEL).map(|(stream, _)| (stream, ())).collect();
        Labels { restoring, ..all }
    }
}

impl From<Labels> for LabelTable {
    fn from(labels: Labels) -> LabelTable {
        labels.table
    }
}

impl LabelChange {
    /// Returns the labels after this change.
    #[doc(hidden)]
    pub fn applied_to(
        &self,
        before: Option<&BTreeMap<String, String>>,
    ) -> Result<BTreeMap<String, String>, Refusal> {
        let mut labels = before.filter(|_| !self.replaces_all).cloned().unwrap_or_default();
        for (key, value) in &self.changes {
            match value {
                Some(value) => labels.insert(key.clone(), value.clone()),
                None => labels.remove(key),
            };
        }
        let size = |key: &String, value: Option<&String>| {
            key.len() + value.map_or(0, String::len) + LABEL_OVERHEAD_BYTES
        };
        let stored: usize = labels.iter().map(|(key, value)| size(key, Some(value))).sum();
        let sent: usize = self.changes.iter().map(|(key, value)| size(key, value.as_ref())).sum();
        if stored > LABEL_BYTES_MAX || sent > 2 * LABEL_BYTES_MAX {
            let limit = "label bytes".to_owned();
            let value = LABEL_BYTES_MAX as u64;
            return Err(Refusal::LimitReached { limit, value });
        }
        Ok(labels)
    }
}

impl Labels {
    pub(super) fn of(&self, labelled: Labelled) -> Option<&BTreeMap<String, String>> {
        self.table.get(&labelled).map(Arc::as_ref)
    }

    /// Returns each stream that has the label `key`, with its value.
    pub(super) fn streams_with(&self, key: &str) -> impl Iterator<Item = (Uuid, &String)> {
        self.table.iter().filter_map(move |(labelled, labels)| match labelled {
            Labelled::Stream(stream) => Some((*stream, labels.get(key)?)),
            Labelled::Node(_) => None,
        })
    }

    /// Returns each stream that has [`RESTORING_LABEL`], with its value.
    pub(super) fn restoring(&self) -> impl Iterator<Item = (Uuid, &String)> {
        self.restoring.keys().filter_map(|stream| {
            Some((*stream, self.of(Labelled::Stream(*stream))?.get(RESTORING_LABEL)?))
        })
    }

    pub(super) fn set(&mut self, labelled: Labelled, labels: BTreeMap<String, String>) {
        if let Labelled::Stream(stream) = labelled {
            if labels.contains_key(RESTORING_LABEL) {
                self.restoring.insert(stream, ());
            } else {
                self.restoring.remove(&stream);
            }
        }
        if labels.is_empty() {
            self.table.remove(&labelled)
        } else {
            self.table.insert(labelled, Arc::new(labels))
        };
    }
}
