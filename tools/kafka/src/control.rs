//! Answers every request other than Produce, Fetch and those of the login. These requests wait for
//! other processes, so they run on a Tokio runtime and never on a shard.

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use palisade_sidecar::security::{Action, Permissions};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};

use crate::admin::{configs, topics};
use crate::cluster::{Cluster, metadata, topic};
use crate::consumer_session::ConsumerSession;
use crate::groups::Groups;
use crate::offsets;
use crate::protocol::{
    Api, DecodeError, Decoder, ErrorCode, InitProducerIdRequest, InitProducerIdResponse,
    MetadataRequest, MetadataResponse, MetadataTopic, RequestHeader,
};
use crate::security::rights;

/// The most batches that are decompressed at once, which bounds the memory for them.
const DECOMPRESSIONS_MAX: usize = 2;

/// The most topics that one Metadata request creates. The client's next request creates more.
const CREATIONS_MAX: usize = 64;

#[derive(Debug)]
pub(crate) struct Control {
    groups: Arc<Groups>,
    cluster: Arc<Cluster>,
    runtime: Handle,
    stopping: watch::Receiver<()>,
    decompressions: Arc<Semaphore>,
}

impl Control {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        groups: Arc<Groups>,
        stopping: watch::Receiver<()>,
    ) -> Control {
        Control {
            groups,
            cluster,
            runtime: Handle::current(),
            stopping,
            decompressions: Arc::new(Semaphore::new(DECOMPRESSIONS_MAX)),
        }
    }

    /// Returns the response to a request, or `None` if the broker stops first.
    pub(crate) async fn answer(
        self: Arc<Self>,
        api: Api,
        header: RequestHeader,
        body: Decoder,
        (peer, permissions): (IpAddr, Permissions),
        consumer: Arc<ConsumerSession>,
    ) -> Option<Result<Vec<Bytes>, DecodeError>> {
        let (runtime, mut stopping) = (self.runtime.clone(), self.stopping.clone());
        let answering = async move {
            let dispatching = self.dispatch(api, &header, body, (peer, permissions), &consumer);
            tokio::select! {
                response = dispatching => Some(response),
                _ = stopping.changed() => None,
            }
        };
        runtime.spawn(answering).await.ok()?
    }

    /// Runs work that decompresses a batch on a thread that may block. Returns `None` if the
    /// runtime has shut down.
    pub(crate) async fn decompress<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let permit = self.decompressions.clone().acquire_owned().await.ok()?;
        Some(self.runtime.spawn_blocking(move || (work(), permit)).await.ok()?.0)
    }

    async fn dispatch(
        &self,
        api: Api,
        header: &RequestHeader,
        mut body: Decoder,
        (peer, permissions): (IpAddr, Permissions),
        consumer: &ConsumerSession,
    ) -> Result<Vec<Bytes>, DecodeError> {
        let (cluster, groups, version) = (&*self.cluster, &*self.groups, header.api_version);
        if cluster.access.security().tls().is_some()
            && let Some(refusal) = rights::refusal(api, header, body.clone(), (peer, &permissions))?
        {
            return Ok(refusal);
        }
        macro_rules! respond {
            ($response:expr) => {
                header.respond(&$response.await)
            };
        }
        Ok(match api {
            Api::Metadata => respond!(self.metadata(body.read()?, version, (peer, &permissions))),
            Api::InitProducerId => header.respond(&init_producer_id(&body.read()?)),
            Api::ListOffsets => respond!(offsets::list(cluster, self, body.read()?)),
            Api::OffsetForLeaderEpoch => respond!(offsets::epoch_ends(cluster, body.read()?)),
            Api::DeleteRecords => respond!(offsets::delete_records(cluster, body.read()?)),
            Api::CreateTopics => respond!(topics::create_all(cluster, groups, body.read()?)),
            Api::DeleteTopics => respond!(topics::delete_all(cluster, body.read()?)),
            Api::CreatePartitions => respond!(topics::grow_all(cluster, body.read()?)),
            Api::DescribeConfigs => respond!(configs::describe_all(cluster, body.read()?)),
            Api::AlterConfigs => respond!(configs::replace_all(cluster, body.read()?)),
            Api::IncrementalAlterConfigs => respond!(configs::change_all(cluster, body.read()?)),
            Api::FindCoordinator => respond!(groups.find_coordinator(body.read()?)),
            Api::JoinGroup => respond!(groups.join(body.read()?, header, peer)),
            Api::SyncGroup => respond!(groups.sync(body.read()?)),
            Api::Heartbeat => respond!(groups.heartbeat(body.read()?)),
            Api::LeaveGroup => respond!(groups.leave(body.read()?, version)),
            Api::DescribeGroups => respond!(groups.describe(body.read()?)),
            Api::ListGroups => respond!(groups.list(body.read()?)),
            Api::DeleteGroups => respond!(groups.delete(body.read()?)),
            Api::OffsetCommit => respond!(groups.commits().commit(body.read()?, consumer)),
            Api::OffsetFetch => {
                let mut response = groups.commits().fetch(body.read()?, consumer).await;
                response.topics.retain(|it| permissions.check(Action::Describe(&it.name)).is_ok());
                header.respond(&response)
            }
            Api::OffsetDelete => respond!(groups.commits().delete(body.read()?)),
            Api::Produce
            | Api::Fetch
            | Api::ApiVersions
            | Api::SaslHandshake
            | Api::SaslAuthenticate => unreachable!("a shard serves {api:?}"),
        })
    }

    async fn metadata(
        &self,
        request: MetadataRequest,
        version: i16,
        (peer, permissions): (IpAddr, &Permissions),
    ) -> MetadataResponse {
        let cluster = &*self.cluster;
        // Version 0 has no null array, and asks for all topics with an empty one.
        let names = request.topics.filter(|topics| version > 0 || !topics.is_empty());
        let names = names.map(|topics| distinct(topics.into_iter().map(|topic| topic.name)));
        let may_see = |name: &String| permissions.check(Action::Describe(name)).is_ok();
        let (names, denied): (Option<Vec<_>>, Option<Vec<_>>) =
            names.map(|names| names.into_iter().partition(may_see)).unzip();
        let table = cluster.table();
        names.iter().flatten().for_each(|name| self.groups.notice(&table, name));
        let may_create = permissions.check(Action::Administer).is_ok();
        if may_create && cluster.config.creates_topics && request.allow_auto_topic_creation {
            let mut missing: Vec<_> = names.iter().flatten().collect();
            missing.retain(|name| table.stream(name).is_none() && topics::check_name(name).is_ok());
            for name in missing.into_iter().take(CREATIONS_MAX) {
                if cluster.access.security().tls().is_some() {
                    rights::audit(
                        (peer, permissions),
                        Api::Metadata,
                        std::slice::from_ref(name),
                        true,
                    );
                }
                if let Err(failure) = topics::create_on_first_use(cluster, &self.groups, name).await
                {
                    tracing::info!(name, failure.message, "a topic was not created on first use");
                    break;
                }
            }
        }
        let why_missing = |name: &str| {
            let table = cluster.table();
            let is_taken = table.stream(name).is_some() && topic(&table, name).is_none();
            match is_taken || topics::check_name(name).is_err() {
                true => ErrorCode::INVALID_TOPIC_EXCEPTION,
                false => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            }
        };
        let mut response = metadata::describe(cluster, names, why_missing).await;
        response.topics.retain(|topic| may_see(&topic.name));
        let error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        let refused = |name| MetadataTopic { error_code, name, ..Default::default() };
        response.topics.extend(denied.into_iter().flatten().map(refused));
        response
    }
}

/// Producer ids are random, so they need no coordination, and no majority.
fn init_producer_id(request: &InitProducerIdRequest) -> InitProducerIdResponse {
    if request.transactional_id.is_some() {
        let error_code = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        return InitProducerIdResponse { error_code, ..Default::default() };
    }
    // The low half of a version 4 uuid has 62 random bits.
    let random = palisade_sidecar::random_uuid().as_u64_pair().1 & (u64::MAX >> 2);
    InitProducerIdResponse {
        producer_id: random.cast_signed(),
        producer_epoch: 0,
        ..Default::default()
    }
}

/// Drops repeats, with which a small request could ask for a huge response.
pub(crate) fn distinct<T: Clone + Eq + std::hash::Hash>(
    items: impl IntoIterator<Item = T>,
) -> Vec<T> {
    let mut seen = HashSet::new();
    items.into_iter().filter(|item| seen.insert(item.clone())).collect()
}
