//! Describes the streams of a cluster.

mod dead_letters;
mod new_stream;
mod space;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::Duration;

use chrono::{DateTime, Utc};
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use palisade_engine::transfer::Held;
use palisade_sidecar::admin::{
    AdminAnswer, AdminClient, AdminError, Catalog, CatalogEntry, RESTORING_LABEL, SafeguardRequest,
    StreamEntry, ToolChange,
};
use palisade_sidecar::client::{ClientError, DataClient, GroupClient, TransferClient};
use palisade_sidecar::types::{CompactionConfig, GROUPS_SUFFIX, KAFKA_GROUPS_STREAM};
use palisade_sidecar_metadata::state::{StreamRole, TRANSACTION_PARTITIONS, TRANSACTIONS_STREAM};

use crate::error::Context;
use crate::log::Log;
use crate::manifest::{LogSettings, Replication, SavedLog, SavedStream};
use crate::site::{Description, Source};
use crate::{BackupError, Result};

/// A backup does not need the voters' majority, so it does not wait long for them.
const RECORDING_DEADLINE: Duration = Duration::from_secs(2);
/// Commits may wait while the groups are loaded.
const GROUPS_AT_ONCE: usize = 128;

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) admin: AdminClient,
    pub(crate) client: DataClient,
    pub(crate) deadline: Duration,
}

impl Cluster {
    async fn catalog(&self) -> Result<Catalog> {
        self.admin.catalog(self.deadline).await.cannot("list", "the streams")
    }

    fn partition(&self, stream: &str, stream_id: u128, partition: u32) -> TransferClient {
        let stream = stream.to_owned();
        TransferClient { client: self.client.clone(), stream, stream_id, partition }
    }

    fn log(&self, stream: &str, stream_id: u128, partition: u32) -> Log {
        Log::Remote(self.partition(stream, stream_id, partition))
    }

    async fn hold_all(&self, length: Duration) -> Result<Vec<Held>, ClientError> {
        let stream_id = match self.client.known_stream_id(TRANSACTIONS_STREAM).await {
            Ok(id) if StreamRole::of(id) == StreamRole::Groups => id,
            Ok(_) | Err(ClientError::UnknownStream { .. }) => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        let holds = (0..TRANSACTION_PARTITIONS).map(|index| async move {
            self.partition(TRANSACTIONS_STREAM, stream_id, index).hold_commits(length).await
        });
        join_all(holds).await.into_iter().collect()
    }

    async fn add_groups(&self, saved: &mut SavedStream) -> Result<(), ClientError> {
        saved.groups.clear();
        let groups = GroupClient::new(self.client.clone(), &saved.name);
        // A failed lookup must not pass for a stream without groups.
        self.client.watermarks(&format!("{}{GROUPS_SUFFIX}", saved.name), 0).await?;
        let listed = groups.positions(None).await?;
        let by_group = Vec::from_iter(listed.chunk_by(|one, next| one.group == next.group));
        let loads =
            Vec::from_iter(by_group.iter().map(|positions| groups.load(&positions[0].group)));
        let loaded: Vec<_> = stream::iter(loads).buffered(GROUPS_AT_ONCE).try_collect().await?;
        for (positions, mut offsets) in by_group.into_iter().zip(loaded) {
            let name = &positions[0].group;
            let positions = positions.iter().map(|it| match offsets.remove(&it.partition) {
                Some(stored) => (it.partition, Some(stored.offset), stored.metadata),
                None => (it.partition, None, Vec::new()),
            });
            saved.groups.insert(name.clone(), positions.collect());
        }
        Ok(())
    }
}

impl Source for Cluster {
    fn describe<'a>(&'a self, chosen: &'a [String]) -> BoxFuture<'a, Result<Description>> {
        Box::pin(async move {
            let mut catalog = self.catalog().await?;
            let id =
                catalog.cluster.ok_or("it has not formed yet").cannot("save", "the cluster")?;
            let mut description =
                Description { source: format!("cluster {id}"), ..Default::default() };
            if !catalog.has_majority {
                let note = "the voters had no majority, so the newest streams may be missing";
                description.notes.push(note.to_owned());
            }
            let unclaimed = note_unclaimed(&mut description, &catalog, chosen);
            catalog.streams.sort_unstable_by(|one, other| one.stream.name.cmp(&other.stream.name));
            let (groups, streams): (Vec<_>, Vec<_>) =
                catalog.streams.iter().partition(|it| it.stores_groups);
            description.has_coordinators =
                groups.iter().any(|entry| entry.stream.name == TRANSACTIONS_STREAM);
            let groups = groups.iter().filter_map(|it| it.stream.name.strip_suffix(GROUPS_SUFFIX));
            let with_groups: BTreeSet<_> = groups.collect();
            for entry in streams {
                let name = &entry.stream.name;
                if !is_wanted(name, chosen) || unclaimed.contains(name) {
                    continue;
                }
                if entry.labels.contains_key(RESTORING_LABEL) {
                    let why = BackupError::Refused(format!("the restore of {name} has not ended"));
                    description.omitted.push((name.clone(), why));
                    continue;
                }
                let saved =
                    SavedStream { has_groups: with_groups.contains(&**name), ..settings_of(entry) };
                let log = |it: &SavedLog| self.log(name, entry.stream.uuid.as_u128(), it.index);
                let logs = saved.partitions.iter().map(log).collect();
                description.streams.push((saved, logs));
            }
            Ok(description)
        })
    }

    fn read_positions<'a>(&'a self, stream: &'a mut SavedStream) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            if !stream.has_groups {
                return Ok(());
            }
            self.add_groups(stream).await.cannot("read the groups of", &stream.name)
        })
    }

    fn hold_commits(&self, length: Duration) -> BoxFuture<'_, Result<Option<Vec<Held>>>> {
        Box::pin(async move {
            match self.hold_all(length).await {
                Err(ClientError::NodeTooOld { .. }) => Ok(None),
                held => held.map(Some).cannot("reach", "the coordinators of its transactions"),
            }
        })
    }

    fn record_backup(&self, began: DateTime<Utc>) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let began_ms = began.timestamp_millis().try_into().unwrap_or(0);
            let request = SafeguardRequest::new(ToolChange::RecordBackup { began_ms });
            let answer =
                self.admin.safeguard(&request, self.deadline.min(RECORDING_DEADLINE)).await;
            admitted(answer).map(drop).cannot("update", "the metric of the last backup")
        })
    }
}

fn is_wanted(name: &str, chosen: &[String]) -> bool {
    name != KAFKA_GROUPS_STREAM && (chosen.is_empty() || chosen.iter().any(|one| one == name))
}

/// Omits what recovered metadata does not know, so that the backup replaces no earlier copy of it.
/// Returns the streams that lack partitions or groups for that reason.
fn note_unclaimed(
    description: &mut Description,
    catalog: &Catalog,
    chosen: &[String],
) -> BTreeSet<String> {
    for node in &catalog.unheard_nodes {
        let why = format!("the node {node} has not reported since the metadata recovery");
        description.note_unnamed(format!("node {node}"), why, chosen.is_empty());
    }
    let names = catalog.unclaimed.iter().filter(|name| *name != TRANSACTIONS_STREAM);
    let names = names.map(|name| name.strip_suffix(GROUPS_SUFFIX).unwrap_or(name));
    let names = BTreeSet::from_iter(names.filter(|name| is_wanted(name, chosen)).map(String::from));
    for name in &names {
        let why = format!(
            "the recovered metadata does not know all of it; run `palisade stream adopt {name}`"
        );
        description.omitted.push((name.clone(), BackupError::Refused(why)));
    }
    names
}

/// Returns the id of the stream that a change has created, if any.
fn admitted(
    answer: Result<AdminAnswer, AdminError>,
) -> Result<Option<u128>, Box<dyn Error + Send + Sync>> {
    match answer? {
        AdminAnswer::Admitted { stream, .. } => Ok(stream.map(|it| it.as_u128())),
        AdminAnswer::Refused { message, .. } => Err(message.into()),
        AdminAnswer::Unknown { .. } => Err("the voters did not answer in time".into()),
    }
}

fn replication_of(entry: &CatalogEntry) -> Replication {
    let StreamEntry { replicas, ack_quorum, policy, .. } = entry.stream;
    Replication { replicas, ack_quorum, policy, min_replicas: entry.min_replicas }
}

fn settings_of(entry: &CatalogEntry) -> SavedStream {
    let stream = &entry.stream;
    let [segment_bytes, retention_bytes, retention_ms] =
        [stream.segment_bytes, stream.retention_bytes, stream.retention_ms]
            .map(|it| (it > 0).then_some(it));
    let compaction = CompactionConfig::of_labels(&entry.labels);
    let settings = LogSettings { segment_bytes, retention_bytes, retention_ms, compaction };
    SavedStream {
        name: stream.name.clone(),
        id: Some(stream.uuid.to_string()),
        replication: Some(replication_of(entry)),
        labels: entry.labels.clone(),
        queue: entry.queue.clone(),
        groups: BTreeMap::new(),
        has_groups: false,
        partitions: (0..)
            .take(stream.partitions)
            .map(|index| SavedLog { index, settings, ..SavedLog::default() })
            .collect(),
    }
}
