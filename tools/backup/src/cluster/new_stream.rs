//! The changes of the metadata that create one restored stream, and open it.

use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, AdminError, ConfigureRequest, CreateQueueRequest,
    CreateStreamRequest, PAUSED_RETENTION_LABEL, PausedRetention, RESTORING_LABEL,
    SafeguardRequest,
};
use palisade_sidecar::client::{GroupClient, StoredOffset};
use palisade_sidecar::types::{Policy, QueueConfig};

use super::Cluster;
use crate::Result;
use crate::error::Context;
use crate::manifest::{LogSettings, Replication, SavedStream};
use crate::restore::Mark;
use crate::site::Existing;

/// This many fit into one change, even with the largest metadata.
const POSITIONS_PER_CALL: usize = 256;

pub(super) struct NewStream<'a> {
    cluster: &'a Cluster,
    saved: &'a SavedStream,
}

/// Why the voters would not create a stream.
pub(super) struct Refusal {
    pub(super) is_for_replicas: bool,
    pub(super) message: String,
}

impl<'a> NewStream<'a> {
    pub(super) fn new(cluster: &'a Cluster, saved: &'a SavedStream) -> NewStream<'a> {
        NewStream { cluster, saved }
    }

    /// Also checks the settings that the stream gets only when it is opened.
    pub(super) async fn dry_run(&self) -> Result<Option<Refusal>> {
        let Cluster { admin, deadline, .. } = self.cluster;
        let stream = CreateStreamRequest { dry_run: true, ..self.request() };
        let answer = if let Some(config) = &self.saved.queue {
            // The dead-letter stream may not exist yet.
            let mut config = config.clone();
            config.dead_letter = None;
            admin.create_queue(&CreateQueueRequest::new(stream, config), *deadline).await
        } else {
            let mut request = ConfigureRequest::new(AdminChange::CreateStream(stream));
            request.dry_run = true;
            request.compaction = self.saved.partitions.iter().find_map(|it| it.settings.compaction);
            request.min_replicas = self.saved.replication().min_replicas;
            request
                .labels
                .extend(self.saved.labels.iter().map(|it| (it.0.clone(), Some(it.1.clone()))));
            admin.configure(&request, *deadline).await
        };
        match answer {
            Ok(AdminAnswer::Refused { reason, message, .. }) => {
                let is_for_replicas = matches!(reason.as_str(), "too_few_hosts" | "too_few_nodes");
                Ok(Some(Refusal { is_for_replicas, message }))
            }
            answer => self.admitted(answer).map(|_| None),
        }
    }

    /// Returns the id of the marked stream.
    pub(super) async fn create(&self, mark: Mark, existing: Option<Existing>) -> Result<u128> {
        let stream_id = match (existing, &self.saved.queue) {
            (Some(existing), _) => {
                if existing.mark != Some(mark) {
                    self.set_mark(mark).await?;
                }
                Some(existing.stream_id)
            }
            (None, Some(config)) => self.create_queue(config, mark).await?,
            (None, None) => {
                let mut request = ConfigureRequest::new(AdminChange::CreateStream(self.request()));
                request.labels.extend([label_of(mark)]);
                self.configure(request).await?
            }
        };
        stream_id.ok_or("the voters gave it no id").cannot("create", &self.saved.name)
    }

    pub(super) async fn set_mark(&self, mark: Mark) -> Result<()> {
        let mut request = self.alteration(LogSettings::default(), None);
        request.labels.extend([label_of(mark)]);
        self.configure(request).await.map(drop)
    }

    async fn create_queue(&self, config: &QueueConfig, mark: Mark) -> Result<Option<u128>> {
        let Cluster { admin, deadline, .. } = self.cluster;
        let request = CreateQueueRequest::new(self.request(), config.clone());
        let labelled = SafeguardRequest::create_queue(&request, vec![label_of(mark)]);
        self.admitted(admin.safeguard(&labelled, *deadline).await)
    }

    /// Retention and compaction begin only now, when the logs are whole.
    pub(super) async fn open(&self, pauses_retention: bool) -> Result<()> {
        self.restore_groups().await?;
        let mut settings = self.saved.common_settings().unwrap_or_default();
        let mut labels = self.saved.labels.clone();
        if let Some(ms) = settings.retention_ms.take_if(|_| pauses_retention) {
            let bytes = PausedRetention::of(&labels, [0, 0]).map_or(0, |saved| saved.bytes);
            labels.insert(PAUSED_RETENTION_LABEL.into(), PausedRetention { bytes, ms }.to_label());
        }
        let mut request = self.alteration(settings, Some(self.saved.replication().policy));
        request.min_replicas = self.saved.replication().min_replicas;
        request.labels.extend(labels.into_iter().map(|(key, value)| (key, Some(value))));
        request.labels.insert(RESTORING_LABEL.to_owned(), None);
        self.configure(request).await.map(drop)
    }

    async fn restore_groups(&self) -> Result<()> {
        let SavedStream { name, partitions, groups, .. } = self.saved;
        let client = GroupClient::new(self.cluster.client.clone(), name);
        for (group, positions) in groups {
            let mut offsets = Vec::new();
            let mut unread = Vec::new();
            for (index, offset, metadata) in positions {
                // The stream may have grown, or lost records, while it was saved.
                let Some(log) = partitions.get(*index as usize) else { continue };
                match offset {
                    Some(offset) => offsets.push((
                        *index,
                        Some(StoredOffset::new(log.end().min(*offset), metadata.clone())),
                    )),
                    None => unread.push(*index),
                }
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

    fn request(&self) -> CreateStreamRequest {
        let Replication { replicas, ack_quorum, policy, .. } = self.saved.replication();
        let last = self.saved.partitions.last().expect("the manifest was checked");
        CreateStreamRequest {
            name: self.saved.name.clone(),
            partitions: last.index.saturating_add(1),
            segment_bytes: last.settings.segment_bytes.unwrap_or(0),
            replicas,
            ack_quorum: Some(ack_quorum),
            // A successor that elects itself would not know that the stream is closed.
            policy: Some(if policy == Policy::SelfElect { Policy::ServeSettled } else { policy }),
            // The cluster's default limits would delete restored records.
            retention_bytes: Some(0),
            retention_ms: Some(0),
            ..CreateStreamRequest::default()
        }
    }

    fn alteration(&self, settings: LogSettings, policy: Option<Policy>) -> ConfigureRequest {
        let mut request = ConfigureRequest::new(AdminChange::AlterStream {
            name: self.saved.name.clone(),
            expected_version: None,
            policy,
            segment_bytes: None,
            retention_bytes: settings.retention_bytes,
            retention_ms: settings.retention_ms,
        });
        request.compaction = settings.compaction;
        request
    }

    async fn configure(&self, request: ConfigureRequest) -> Result<Option<u128>> {
        self.admitted(self.cluster.admin.configure(&request, self.cluster.deadline).await)
    }

    fn admitted(&self, answer: Result<AdminAnswer, AdminError>) -> Result<Option<u128>> {
        super::admitted(answer).cannot("create", &self.saved.name)
    }
}

fn label_of(mark: Mark) -> (String, Option<String>) {
    (RESTORING_LABEL.to_owned(), Some(mark.to_string()))
}
