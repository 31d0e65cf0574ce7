//! `GET /v1/catalog`: all that is needed to create the streams again.

use super::StreamEntry;
use std::collections::BTreeMap;

use crate::host::clock::HostClock;
use crate::state::{Duty, Labelled, PausedRetention, QueueConfig, Stream, StreamRole, View};
use crate::wire::session::health::DiskUsage;
use palisade_engine::io::clock::Clock;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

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
    /// The space that new replicas may take on all nodes together, if every node has reported it.
    #[serde(default)]
    pub free_bytes: Option<u64>,
    /// The space that new replicas may take on each node that has reported it, by the node's name.
    /// Release 0.4.0 reports only the sum.
    #[serde(default)]
    pub room_bytes: BTreeMap<String, u64>,
    /// An id of each node's file system, by the node's name. Nodes with one id share their room.
    #[serde(default)]
    pub file_systems: BTreeMap<String, String>,
    /// The voter's time, in milliseconds since 1970.
    pub time_ms: u64,
    /// The nodes that may get new replicas, but do not report to this voter, or have not measured
    /// their disk yet.
    #[serde(default)]
    pub silent_nodes: Vec<String>,
    /// The names under which nodes have partitions that recovered metadata does not know.
    #[serde(default)]
    pub unclaimed: Vec<String>,
    /// The nodes that have not reported their streams since a metadata recovery.
    #[serde(default)]
    pub unheard_nodes: Vec<String>,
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

impl CatalogEntry {
    /// Returns the retention limits that wait for an operator's consent.
    #[must_use]
    #[doc(hidden)]
    pub fn paused_retention(&self) -> Option<PausedRetention> {
        PausedRetention::of(&self.labels, [self.stream.retention_bytes, self.stream.retention_ms])
    }
}

impl Catalog {
    #[doc(hidden)]
    pub fn of(
        view: &View,
        has_majority: bool,
        disks: BTreeMap<String, DiskUsage>,
        silent_nodes: Vec<String>,
    ) -> Catalog {
        let entry = |stream: &Stream| CatalogEntry {
            stream: StreamEntry::of(view, stream),
            stores_groups: StreamRole::of(stream.uuid.as_u128()) == StreamRole::Groups,
            min_replicas: view.min_replicas(stream.uuid),
            labels: view.labels(Labelled::Stream(stream.uuid)).cloned().unwrap_or_default(),
            queue: view.queue_config(stream.uuid).cloned(),
        };
        let streams = view.streams().map(entry).collect();
        let rooms = disks.iter().map(|(node, disk)| (node.clone(), disk.room_bytes));
        let room_bytes = BTreeMap::from_iter(rooms);
        let file_systems =
            disks.into_iter().filter_map(|(node, disk)| Some((node, disk.file_system?)));
        let nodes = view.nodes().filter(|node| node.duty != Duty::Retired);
        Catalog {
            cluster: view.cluster,
            index: view.index,
            has_majority,
            streams,
            free_bytes: nodes.map(|node| room_bytes.get(&node.name)).sum(),
            room_bytes,
            file_systems: file_systems.collect(),
            silent_nodes,
            unclaimed: view.unclaimed().names(view).map(str::to_owned).collect(),
            unheard_nodes: view.unclaimed().awaited(view).map(|node| node.name.clone()).collect(),
            time_ms: HostClock.wall().0 / 1000,
        }
    }
}
