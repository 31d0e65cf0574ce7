//! Consumer groups. The owners of an internal stream coordinate them, so a coordinator is elected,
//! fenced and replaced like any other owner, also without a majority.

mod classic;
pub(crate) mod consumer;
pub(crate) mod consumer_protocol;
mod coordinator;
mod directory;
mod expiry;
mod group;
mod guard;
pub(crate) mod member_sessions;
mod name;
mod offset_cache;
pub(crate) mod positions;
pub(crate) mod record;
mod store;
mod table;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use palisade_sidecar::admin::{AdminChange, ConfigureRequest, CreateStreamRequest};
use palisade_sidecar::types::{AUTOMATIC_POLICY_LABEL, Policy, REPLICAS_TARGET_LABEL};
use palisade_sidecar::{KAFKA_COORDINATOR_PARTITIONS, RoutingTable, StreamRoute};
use tokio::task::JoinSet;
use tokio::time::timeout;

use self::consumer::Subscription;
use self::coordinator::Coordinators;
pub(crate) use self::group::{Group, Summary};
pub(crate) use self::guard::GroupTopics;
use self::member_sessions::MemberSessions;
pub(crate) use self::name::GroupName;
use self::positions::{Positions, has_storage};
use self::usage::Retention;
use crate::admin::{configure, topics};
use crate::cluster::topic_defaults::TopicDefaults;
use crate::cluster::{COORDINATOR_STREAM, Cluster, topic};
use crate::wire::{ErrorCode, Failure};

/// The two values of `group.protocol`.
pub(crate) const CLASSIC: &str = "classic";
pub(crate) const CONSUMER: &str = "consumer";
const MEMBERS_MAX: usize = 2_000;
/// How long a group without members is remembered. Its committed offsets stay.
const EMPTY_RETENTION: Duration = Duration::from_secs(600);
/// How long a request waits for a coordinator that is about to start. The admin client of
/// librdkafka 2.16 crashes if OffsetFetch gets `NOT_COORDINATOR`.
const START_WAIT: Duration = Duration::from_secs(1);

/// The client that joins a group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Client {
    pub(crate) id: String,
    pub(crate) host: String,
    /// Whether it joins again when it is first only told its member id.
    pub(crate) takes_member_id: bool,
    /// Whether it can lead a group without computing a new assignment (KIP-814).
    pub(crate) can_skip_assignment: bool,
}

/// The sender of a request, as it describes itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller<'a> {
    pub(crate) member_id: &'a str,
    pub(crate) instance_id: Option<&'a str>,
    pub(crate) generation: i32,
}

/// Returns the subscription to `names`, with those that exist and with the `matched` topics.
pub(crate) fn find_topics(
    table: &RoutingTable,
    names: BTreeSet<String>,
    matched: Vec<&StreamRoute>,
) -> Subscription {
    let found = names.iter().filter_map(|name| topic(table, name)).chain(matched);
    let count = |it: &StreamRoute| it.partitions.len().try_into().expect("an index is a u32");
    let topics = found.map(|it| (it.name.clone(), (it.id, count(it)))).collect();
    let found_at = (table.at().lineage, table.at().index);
    Subscription { names, pattern: String::new(), topics, found_at }
}

/// This broker's coordinators, and its client for committed offsets.
#[derive(Debug)]
pub(crate) struct Groups {
    cluster: Arc<Cluster>,
    pub(crate) coordinators: Arc<Coordinators>,
    pub(crate) positions: Positions,
    pub(crate) sessions: MemberSessions,
}

impl Groups {
    /// Also spawns the coordinators, and the expiry of offsets.
    pub(crate) fn start(cluster: Arc<Cluster>, tasks: &mut JoinSet<()>) -> Arc<Groups> {
        let positions = Positions::new(cluster.clone());
        let coordinators = Arc::<Coordinators>::default();
        cluster.node.set_kafka_coordinators(&coordinators);
        tasks.spawn(coordinators.clone().run(cluster.clone()));
        let sessions = MemberSessions::default();
        let groups = Arc::new(Groups { cluster, coordinators, positions, sessions });
        if let Some(retention) = groups.cluster.config.offsets_retention {
            tasks.spawn(expiry::run(groups.clone(), Retention(retention)));
        }
        groups
    }

    pub(crate) fn is_prepared_for(table: &RoutingTable, topic: &str) -> bool {
        has_storage(table, topic) && table.stream(COORDINATOR_STREAM).is_some()
    }

    /// Creates what the groups of a new topic need, so that they will not need the majority. If
    /// that fails, the first group tries again.
    pub(crate) async fn prepare_for(&self, name: &str) {
        if let Some(topic) = topic(&self.cluster.table(), name)
            && let Err(error) = self.positions.prepare(topic).await
        {
            tracing::info!(name, %error, "cannot create the storage of a topic's offsets yet");
        }
        if let Err(failure) = self.create_coordinators().await {
            tracing::info!(failure.message, "cannot create {COORDINATOR_STREAM} yet");
        }
    }

    pub(crate) async fn create_coordinators(&self) -> Result<(), Failure> {
        if self.cluster.table().stream(COORDINATOR_STREAM).is_some() {
            return Ok(());
        }
        let defaults = TopicDefaults::ask(&self.cluster).await;
        let replicas = defaults.replicas;
        let mut request = ConfigureRequest::new(AdminChange::CreateStream(CreateStreamRequest {
            name: COORDINATOR_STREAM.to_owned(),
            partitions: KAFKA_COORDINATOR_PARTITIONS,
            replicas,
            // Commits follow each topic's policy, so the coordinators must be the last to stop,
            // whatever the cluster's default is.
            policy: Some(Policy::default_for(replicas, replicas / 2 + 1)),
            ..Default::default()
        }));
        let target = defaults.replicas_target.map(|target| target.to_string());
        request.labels.insert(REPLICAS_TARGET_LABEL.to_owned(), target);
        request.labels.insert(AUTOMATIC_POLICY_LABEL.to_owned(), Some(String::new()));
        match configure(&self.cluster, &request).await {
            Err(failure) if failure.code != ErrorCode::TOPIC_ALREADY_EXISTS => return Err(failure),
            _ => {
                topics::wait_for_leaders(
                    &self.cluster,
                    COORDINATOR_STREAM,
                    KAFKA_COORDINATOR_PARTITIONS,
                )
                .await
            }
        }
        Ok(())
    }

    /// Runs `work` on a group, and returns once its changes are stored.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        group_id: &str,
        work: impl FnOnce(&mut Group, Duration) -> Result<T, ErrorCode> + Send + 'static,
    ) -> Result<T, ErrorCode> {
        let name = GroupName::of(group_id)?;
        let partition = name.partition();
        if !self.coordinators.has(partition) && self.may_become_coordinator(partition) {
            // After the wait, the call is refused as usual.
            drop(timeout(START_WAIT, self.coordinators.wait_for(partition)).await);
        }
        self.coordinators.call(&name, work).await
    }

    /// Another broker may name this one as the coordinator before the grant arrives here.
    fn may_become_coordinator(&self, partition: u32) -> bool {
        let table = self.cluster.table();
        let owner = table.owner(COORDINATOR_STREAM, partition);
        self.cluster.node.majority().held && owner.is_none_or(|it| it.id == self.cluster.id)
    }

    pub(crate) async fn has_offsets(&self, group_id: &str) -> Result<bool, ErrorCode> {
        let topics = self.topics_of(group_id).await?;
        Ok(!self.positions.load_cached(&GroupName::of(group_id)?, topics).await?.is_empty())
    }

    /// Returns the topics in which a group may have offsets.
    pub(crate) async fn topics_of(&self, group_id: &str) -> Result<Vec<String>, ErrorCode> {
        // These include the last commits through the previous coordinator.
        let used = |group: &mut Group, _| Ok(group.usage().map(|usage| usage.topics.clone()));
        let mut topics = self.call(group_id, used).await?.unwrap_or_default();
        topics.extend(self.positions.topics_of(&GroupName::of(group_id)?).await);
        Ok(Vec::from_iter(topics))
    }

    /// Lists the groups that this broker coordinates. One that has only offsets counts as empty.
    pub(crate) async fn list(&self) -> Result<BTreeMap<String, Summary>, ErrorCode> {
        let with_offsets = self.positions.groups().await?;
        if !with_offsets.is_empty() {
            self.create_coordinators().await.or(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE))?;
        }
        let partitions = self.coordinators.partitions();
        let mut groups = BTreeMap::new();
        for name in &with_offsets {
            if partitions.contains(&name.partition()) {
                let topics = self.positions.topics_of(name).await;
                groups.insert(name.id(), Summary::dormant("", topics));
            }
        }
        for partition in partitions {
            let listed = self.coordinators.list(partition).await;
            let mut listed = listed.or(Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS))?;
            listed.retain(|(id, summary)| !summary.is_dormant || groups.contains_key(id));
            groups.extend(listed);
        }
        Ok(groups)
    }
}
