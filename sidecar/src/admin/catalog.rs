//! `GET /v1/catalog`: all that is needed to create the streams again.

use std::collections::BTreeMap;

use palisade_sidecar_metadata::state::{Labelled, QueueConfig, Stream, StreamRole, View};
use palisade_sidecar_metadata::status::Finding;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::messages::StreamEntry;

pub(super) const CATALOG_PATH: &str = "/v1/catalog";
/// The label of a stream whose restore has not ended.
#[doc(hidden)]
pub const RESTORING_LABEL: &str = "palisade.restoring";

/// The streams of a cluster, as one voter knows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Catalog {
    /// The cluster's id, once it has one.
    pub cluster: Option<Uuid>,
    /// The index of the last metadata change that this includes.
    pub index: u64,
    /// Whether the voter has a majority. If not, it may lack the newest streams.
    pub has_majority: bool,
    /// All streams.
    pub streams: Vec<CatalogEntry>,
}

/// A stream with all of its settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CatalogEntry {
    /// The settings that every stream has.
    pub stream: StreamEntry,
    /// The fewest replicas on which a partition continues.
    pub min_replicas: Option<u8>,
    /// The labels, which include the compaction settings.
    pub labels: BTreeMap<String, String>,
    /// The settings of a queue.
    pub queue: Option<QueueConfig>,
    /// Whether it holds the positions of another stream's consumer groups.
    pub stores_groups: bool,
}

impl Catalog {
    pub(super) fn of(view: &View, has_majority: bool) -> Catalog {
        let entry = |stream: &Stream| CatalogEntry {
            stream: stream.into(),
            stores_groups: StreamRole::of(stream.uuid.as_u128()) == StreamRole::Groups,
            min_replicas: view.min_replicas(stream.uuid),
            labels: view.labels(Labelled::Stream(stream.uuid)).cloned().unwrap_or_default(),
            queue: view.queue_config(stream.uuid).cloned(),
        };
        let streams = view.streams().map(entry).collect();
        Catalog { cluster: view.cluster, index: view.index, has_majority, streams }
    }
}

pub(super) fn check_restores(view: &View) -> Option<Finding> {
    let mut unfinished = view.streams().filter(|it| {
        view.labels(Labelled::Stream(it.uuid)).is_some_and(|it| it.contains_key(RESTORING_LABEL))
    });
    let first = &unfinished.next()?.name;
    let count = unfinished.count() + 1;
    let what = format!("the restore of {first} has not ended; such streams: {count}");
    let advice =
        "keep clients away; if `palisade restore` has stopped, run it again or delete them";
    Some(Finding::new("restore_unfinished", what, advice))
}
