//! Restores streams to a cluster.

use std::collections::BTreeMap;

use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, AdminError, ConfigureRequest, CreateQueueRequest,
    CreateStreamRequest, RESTORING_LABEL,
};
use palisade_sidecar::client::{GroupClient, StoredOffset};
use palisade_sidecar::types::{Duty, Policy, QueueConfig};

use super::Cluster;
use crate::error::Context;
use crate::manifest::{LogSettings, Manifest, Replication, SavedStream};
use crate::restore::{restore_jobs, restore_log};
use crate::site::stream_exists;
use crate::{Archive, BackupError, Result, run_all};

/// The replicas that `self-elect` needs, and that a standalone engine's streams get.
const REPLICAS: u8 = 3;
/// This many fit into one change, even with the largest metadata.
const POSITIONS_PER_CALL: usize = 256;

pub(super) async fn restore_all(
    cluster: &Cluster,
    archive: &Archive,
    manifest: &Manifest,
) -> Result<Vec<String>> {
    let catalog = cluster.catalog().await?;
    let existing: BTreeMap<_, _> = catalog.streams.iter().map(|it| (&it.stream.name, it)).collect();
    let nodes = cluster.admin.nodes(cluster.deadline).await.cannot("list", "the nodes")?;
    let nodes = nodes.iter().filter(|it| it.duty == Duty::default()).count();
    let mut notes = Vec::new();
    let mut logs = Vec::new();
    let mut queues = Vec::new();
    for saved in &manifest.streams {
        let mut new =
            NewStream::plan(cluster, saved, nodes.try_into().unwrap_or(u8::MAX), &mut notes);
        match existing.get(&saved.name) {
            // Jobs get new offsets, so a queue does not show how far its restore had come.
            Some(it)
                if it.queue.is_none() && it.labels.get(RESTORING_LABEL) == Some(&new.label()) =>
            {
                new.id = Some(it.stream.uuid.as_u128())
            }
            Some(_) => return Err(stream_exists(&saved.name)),
            None => drop(new.create(true).await?),
        }
        match &saved.queue {
            Some(config) => queues.push((new, config)),
            None => logs.push(new),
        }
    }
    for new in &logs {
        new.restore_logs(archive).await?;
    }
    // A dead-letter stream must exist before its queue.
    while !queues.is_empty() {
        let waits = |config: &QueueConfig| {
            queues.iter().any(|it| config.dead_letter.as_ref() == Some(&it.0.saved.name))
        };
        let (new, config) = queues.remove(queues.iter().position(|it| !waits(it.1)).unwrap_or(0));
        new.restore_queue(archive, config).await?;
    }
    run_all(logs.iter().map(NewStream::finish).collect()).await.map(|_| notes)
}

struct NewStream<'a> {
    cluster: &'a Cluster,
    saved: &'a SavedStream,
    replication: Replication,
    /// The stream that an interrupted restore has left.
    id: Option<u128>,
}

impl<'a> NewStream<'a> {
    fn plan(
        cluster: &'a Cluster,
        saved: &'a SavedStream,
        nodes: u8,
        notes: &mut Vec<String>,
    ) -> Self {
        let replication =
            saved.replication.filter(|it| it.replicas <= nodes).unwrap_or_else(|| {
                let (wanted, policy) = saved
                    .replication
                    .map_or((REPLICAS, Policy::ServeSettled), |it| (it.replicas, it.policy));
                let replicas = wanted.min(nodes).max(1);
                let policy = if policy == Policy::SelfElect && replicas < REPLICAS {
                    Policy::ServeSettled
                } else {
                    policy
                };
                notes.push(format!(
                    "to fit this cluster, {} has --replicas {replicas} --policy {}",
                    saved.name,
                    serde_json::json!(policy)
                ));
                Replication { replicas, ack_quorum: replicas / 2 + 1, min_replicas: None, policy }
            });
        if !saved.partitions.is_sorted_by(|one, next| one.settings == next.settings) {
            notes.push(format!(
                "{} has no retention or compaction, because its partitions had different settings",
                saved.name
            ));
        }
        NewStream { cluster, saved, replication, id: None }
    }

    /// Names the content, so that only the same restore continues in the stream.
    fn label(&self) -> String {
        let content = serde_json::to_vec(self.saved).expect("all keys are strings");
        format!("{:08x}", crc32fast::hash(&content))
    }

    fn request(&self) -> CreateStreamRequest {
        let Replication { replicas, ack_quorum, policy, .. } = self.replication;
        let last = self.saved.partitions.last().expect("the manifest was checked");
        CreateStreamRequest {
            name: self.saved.name.clone(),
            partitions: last.index.saturating_add(1),
            segment_bytes: last.settings.segment_bytes.unwrap_or(0),
            replicas,
            ack_quorum: Some(ack_quorum),
            policy,
            ..CreateStreamRequest::default()
        }
    }

    /// A dry run also checks that the nodes can hold compacted batches.
    async fn create(&self, dry_run: bool) -> Result<Option<u128>> {
        let mut request = ConfigureRequest::new(AdminChange::CreateStream(self.request()));
        request.dry_run = dry_run;
        request.compaction =
            self.saved.partitions.iter().find_map(|it| it.settings.compaction).filter(|_| dry_run);
        request.labels.insert(RESTORING_LABEL.to_owned(), Some(self.label()));
        match self.cluster.admin.configure(&request, self.cluster.deadline).await {
            Ok(AdminAnswer::Refused { message, .. }) if dry_run => {
                Err(BackupError::Refused(message))
            }
            answer => self.admitted(answer),
        }
    }

    async fn restore_logs(&self, archive: &Archive) -> Result<()> {
        let SavedStream { name, partitions, groups, .. } = self.saved;
        let id = if self.id.is_some() { self.id } else { self.create(false).await? };
        let id = id.ok_or("the voters gave it no id").cannot("create", name)?;
        run_all(
            partitions
                .iter()
                .map(|it| restore_log(archive, it, self.cluster.log(name, id, it.index)))
                .collect(),
        )
        .await?;
        let client = GroupClient::new(self.cluster.client.clone(), name);
        for (group, positions) in groups {
            let mut offsets = Vec::new();
            let mut unread = Vec::new();
            for (index, offset, metadata) in positions {
                // The stream may have grown, or lost records, while it was saved.
                let Some(log) = partitions.get(*index as usize) else { continue };
                let Some(offset) = offset else {
                    unread.push(*index);
                    continue;
                };
                offsets.push((
                    *index,
                    Some(StoredOffset::new(log.end().min(*offset), metadata.clone())),
                ));
            }
            for part in unread.chunks(POSITIONS_PER_CALL) {
                client.join(group, part).await.cannot("restore the groups of", name)?;
            }
            for part in offsets.chunks(POSITIONS_PER_CALL) {
                client.store(group, part.to_vec()).await.cannot("restore the groups of", name)?;
            }
        }
        Ok(())
    }

    async fn restore_queue(&self, archive: &Archive, config: &QueueConfig) -> Result<()> {
        let Cluster { admin, client, deadline } = self.cluster;
        let saved = self.saved;
        self.admitted(
            admin
                .create_queue(&CreateQueueRequest::new(self.request(), config.clone()), *deadline)
                .await,
        )?;
        self.configure(self.alteration(LogSettings::default(), Some(self.label()))).await?;
        run_all(
            saved
                .partitions
                .iter()
                .map(|it| restore_jobs(archive, it, client, &saved.name))
                .collect(),
        )
        .await?;
        self.finish().await
    }

    /// Retention and compaction begin only now, when the logs are whole.
    async fn finish(&self) -> Result<()> {
        let SavedStream { partitions, labels, .. } = self.saved;
        let common = Some(partitions[0].settings)
            .filter(|first| partitions.iter().all(|it| it.settings == *first));
        let mut request = self.alteration(common.unwrap_or_default(), None);
        request.min_replicas = self.replication.min_replicas;
        for (key, value) in labels {
            request.labels.entry(key.clone()).or_insert_with(|| Some(value.clone()));
        }
        self.configure(request).await
    }

    fn alteration(&self, settings: LogSettings, restoring: Option<String>) -> ConfigureRequest {
        let mut request = ConfigureRequest::new(AdminChange::AlterStream {
            name: self.saved.name.clone(),
            expected_version: None,
            policy: None,
            segment_bytes: None,
            retention_bytes: settings.retention_bytes,
            retention_ms: settings.retention_ms,
        });
        request.compaction = settings.compaction;
        request.labels.insert(RESTORING_LABEL.to_owned(), restoring);
        request
    }

    async fn configure(&self, request: ConfigureRequest) -> Result<()> {
        self.admitted(self.cluster.admin.configure(&request, self.cluster.deadline).await).map(drop)
    }

    fn admitted(&self, answer: Result<AdminAnswer, AdminError>) -> Result<Option<u128>> {
        let name = &self.saved.name;
        match answer.cannot("create", name)? {
            AdminAnswer::Admitted { stream, .. } => Ok(stream.map(|it| it.as_u128())),
            AdminAnswer::Refused { message, .. } => Err(message).cannot("create", name),
            AdminAnswer::Unknown { .. } => {
                Err("the voters did not answer in time").cannot("create", name)
            }
        }
    }
}
