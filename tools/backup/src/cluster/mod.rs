//! Describes the streams of a cluster.

mod new_stream;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_sidecar::admin::{AdminClient, Catalog, CatalogEntry, RESTORING_LABEL, StreamEntry};
use palisade_sidecar::client::{ClientError, DataClient, GroupClient, TransferClient};
use palisade_sidecar::types::{CompactionConfig, GROUPS_SUFFIX, KAFKA_GROUPS_STREAM};

use crate::error::Context;
use crate::log::Log;
use crate::manifest::{LogSettings, Manifest, Replication, SavedLog, SavedStream};
use crate::site::Streams;
use crate::{Archive, Result};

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

    fn log(&self, stream: &str, stream_id: u128, partition: u32) -> Log {
        Log::Remote(TransferClient {
            client: self.client.clone(),
            stream: stream.to_owned(),
            stream_id,
            partition,
        })
    }

    async fn add_groups(&self, saved: &mut SavedStream) -> Result<(), ClientError> {
        let groups = GroupClient::new(self.client.clone(), &saved.name);
        // A failed lookup must not pass for a stream without groups.
        self.client.watermarks(&format!("{}{GROUPS_SUFFIX}", saved.name), 0).await?;
        for positions in groups.positions(None).await?.chunk_by(|one, next| one.group == next.group)
        {
            let name = &positions[0].group;
            let mut offsets = groups.load(name).await?;
            let positions = positions.iter().map(|it| match offsets.remove(&it.partition) {
                Some(stored) => (it.partition, Some(stored.offset), stored.metadata),
                None => (it.partition, None, Vec::new()),
            });
            saved.groups.insert(name.clone(), positions.collect());
        }
        Ok(())
    }
}

impl Streams for Cluster {
    /// The positions are read before the logs, so that no group skips a record.
    fn describe<'a>(&'a self, manifest: &'a mut Manifest) -> BoxFuture<'a, Result<Vec<Log>>> {
        Box::pin(async move {
            let catalog = self.catalog().await?;
            let mut logs = Vec::new();
            let id =
                catalog.cluster.ok_or("it has not formed yet").cannot("save", "the cluster")?;
            manifest.source = format!("cluster {id}");
            if !catalog.has_majority {
                manifest.notes.push(
                    "the voters had no majority, so the newest streams may be missing".to_owned(),
                );
            }
            let all: BTreeMap<_, _> =
                catalog.streams.iter().map(|it| (&it.stream.name, it)).collect();
            for (&name, &entry) in &all {
                let is_chosen = manifest.chosen.is_empty() || manifest.chosen.contains(name);
                if !is_chosen || name == KAFKA_GROUPS_STREAM || entry.stores_groups {
                    continue;
                }
                if entry.labels.contains_key(RESTORING_LABEL) {
                    manifest.notes.push(format!("{name} was being restored, and is not included"));
                    continue;
                }
                let mut saved = settings_of(entry);
                if all.get(&format!("{name}{GROUPS_SUFFIX}")).is_some_and(|it| it.stores_groups) {
                    self.add_groups(&mut saved).await.cannot("read the groups of", name)?;
                }
                logs.extend(
                    saved
                        .partitions
                        .iter()
                        .map(|it| self.log(name, entry.stream.uuid.as_u128(), it.index)),
                );
                manifest.streams.push(saved);
            }
            Ok(logs)
        })
    }

    fn restore<'a>(
        &'a self,
        archive: &'a Archive,
        manifest: &'a Manifest,
    ) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(new_stream::restore_all(self, archive, manifest))
    }
}

fn settings_of(entry: &CatalogEntry) -> SavedStream {
    let stream @ &StreamEntry { replicas, ack_quorum, policy, .. } = &entry.stream;
    let [segment_bytes, retention_bytes, retention_ms] =
        [stream.segment_bytes, stream.retention_bytes, stream.retention_ms]
            .map(|it| (it > 0).then_some(it));
    let compaction = CompactionConfig::of_labels(&entry.labels);
    let settings = LogSettings { segment_bytes, retention_bytes, retention_ms, compaction };
    SavedStream {
        name: stream.name.clone(),
        replication: Some(Replication {
            replicas,
            ack_quorum,
            policy,
            min_replicas: entry.min_replicas,
        }),
        labels: entry.labels.clone(),
        queue: entry.queue.clone(),
        groups: BTreeMap::new(),
        partitions: (0..)
            .take(stream.partitions)
            .map(|index| SavedLog { index, settings, ..SavedLog::default() })
            .collect(),
    }
}
