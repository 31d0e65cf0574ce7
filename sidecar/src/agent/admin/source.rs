//! The node's [`AdminSource`]. It reports the node's own state and its view of the quorum, and
//! forwards changes to a voter.

use palisade_sidecar_admin::{AdminSource, BoxFuture, Readiness, Ready};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use palisade_engine::Engine;
use palisade_engine::cluster::LeaseState;
use palisade_engine::status::PartitionStatus;
use palisade_sidecar_metadata::host::HashSet;
use palisade_sidecar_metadata::net::ports::Ports;
use palisade_sidecar_metadata::security::Access;
use palisade_sidecar_metadata::state::Policy;
use palisade_sidecar_metadata::state::{Duty, Refusal, View};
use palisade_sidecar_metadata::status::node::NodeStatus;
use palisade_sidecar_metadata::status::{Consumers, Finding, QuorumStatus, partitions_of};
use tokio::time::Instant;

use super::metrics;
use super::refusal_cache::RefusalCache;
use super::status::node_status;
use crate::admin::{
    AdminAnswer, AdminClient, AdminError, ChangeRequest, ConfigureRequest, CreateQueueRequest,
    MetricsText, NodeEntry, Page, StatusReport, UserRequest,
};
use crate::agent::health;
use crate::agent::lifecycle::Phase;
use crate::agent::sync::lock;
use crate::agent::wiring::Components;

/// The data behind a node's admin server.
#[derive(Debug)]
pub(crate) struct NodeAdmin {
    node: Arc<Components>,
    refusal_cache: Mutex<RefusalCache>,
    /// The number of changes that were answered from the refusal cache.
    changes_held_back: AtomicU64,
}

/// How long the voters have to answer a proxied request.
const PROXY_TIMEOUT: Duration = Duration::from_millis(1000);

/// If all followers lag by less than this, the owner has only just been elected and does not count
/// as cut off.
const ELECTION_MS: u64 = 1000;

impl AdminSource for NodeAdmin {
    fn status(&self) -> StatusReport {
        let nodes = self.own_entry().into_iter().collect();
        let mut quorum = self.quorum();
        quorum.stops.extend(self.cut_off());
        StatusReport::new(&self.node.context.config().name, quorum, nodes)
    }

    fn view(&self) -> Option<Arc<View>> {
        None
    }

    fn change(&self, request: ChangeRequest, deadline: Duration) -> BoxFuture<'_, AdminAnswer> {
        Box::pin(self.forward(move |voters| async move { voters.change(&request, deadline).await }))
    }

    fn create_queue(
        &self,
        request: CreateQueueRequest,
        deadline: Duration,
    ) -> BoxFuture<'_, AdminAnswer> {
        Box::pin(
            self.forward(
                move |voters| async move { voters.create_queue(&request, deadline).await },
            ),
        )
    }

    fn configure(
        &self,
        request: ConfigureRequest,
        deadline: Duration,
    ) -> BoxFuture<'_, AdminAnswer> {
        Box::pin(
            self.forward(move |voters| async move { voters.configure(&request, deadline).await }),
        )
    }

    fn configure_many(
        &self,
        requests: Vec<ConfigureRequest>,
        deadline: Duration,
    ) -> BoxFuture<'_, Vec<AdminAnswer>> {
        Box::pin(async move {
            let until = Instant::now() + deadline;
            let mut answers = Vec::new();
            while let rest @ [_, ..] = &requests[answers.len()..] {
                let left = until.saturating_duration_since(Instant::now());
                let send =
                    |voters: AdminClient| async move { voters.configure_many(rest, left).await };
                answers.extend(self.forward_many(rest.len(), send).await);
            }
            answers
        })
    }

    fn safeguard(
        &self,
        request: crate::admin::SafeguardRequest,
        deadline: Duration,
    ) -> BoxFuture<'_, AdminAnswer> {
        Box::pin(
            self.forward(move |voters| async move { voters.safeguard(&request, deadline).await }),
        )
    }

    fn change_user(&self, request: UserRequest, deadline: Duration) -> BoxFuture<'_, AdminAnswer> {
        Box::pin(
            self.forward(move |voters| async move { voters.change_user(&request, deadline).await }),
        )
    }

    fn access(&self) -> Access {
        self.node.users.access(&self.node.context)
    }

    fn consumers(&self) -> Consumers {
        self.node.consumers.measured()
    }

    fn advertised(&self) -> Option<String> {
        Some(self.node.context.addresses().advertised_admin())
    }

    fn readiness(&self) -> Readiness {
        let phase = self.node.context.lifecycle().phase();
        let majority = self.quorum().majority;
        let live = majority.live;
        let needed = majority.needed;
        let missing = majority.missing.join(", ");
        let voters = format!("{live} of {needed} voters needed are live; missing {missing}");
        let stalled_s = self.node.health.report().disk_stalled_ms.map(|ms| ms / 1000);
        let data = match phase {
            Phase::Serving | Phase::Waiting { .. } if let Some(stalled_s) = stalled_s => {
                Ready::No { reason: format!("its disk has not answered for {stalled_s} s") }
            }
            Phase::Serving | Phase::Waiting { .. }
                if self.node.health.reachability().is_unreachable() =>
            {
                let reason =
                    "no other node can reach its data port, or it can reach none of theirs";
                Ready::No { reason: reason.to_owned() }
            }
            Phase::Serving | Phase::Waiting { .. }
                if let Some((port, _)) = self.node.health.client_ports().blocked() =>
            {
                Ready::No { reason: format!("no other node can connect to its port {port}") }
            }
            Phase::Serving => self.readiness_of_owner(),
            // Without voters, the node keeps serving the partitions that it owns.
            Phase::Waiting { .. } if self.can_acknowledge(self.owned()) => Ready::Yes,
            // The last voter's error is only a symptom of the lost majority.
            Phase::Waiting { reason } if live < needed => {
                let reason = self.cut_off().unwrap_or(reason);
                Ready::No { reason: format!("no metadata majority: {voters} ({reason})") }
            }
            Phase::Waiting { reason } => Ready::No { reason: self.cut_off().unwrap_or(reason) },
            Phase::Failed(error) => Ready::No { reason: error.to_string() },
        };
        let admin = if majority.held { Ready::Yes } else { Ready::No { reason: voters } };
        Readiness { data, admin, voter: Ready::NotHere }
    }

    fn metrics(&self, text: &mut MetricsText) {
        metrics::write(&self.node, text);
        text.consumers(&self.consumers());
        let held_back = self.changes_held_back.load(Ordering::Relaxed);
        let help = "Changes refused locally because a voter had asked to retry later";
        text.counter("changes_held_back_total", help, held_back);
        self.node.health.program_metrics().iter().for_each(|metrics| metrics.write(text));
    }

    fn elsewhere(&self, path: String) -> BoxFuture<'_, Option<Page>> {
        Box::pin(async move { self.voters().proxy(&path, PROXY_TIMEOUT).await.ok() })
    }

    fn node(&self) -> Option<NodeStatus> {
        Some(node_status(&self.node))
    }

    fn engine(&self) -> Option<Engine> {
        self.node.context.engine().cloned()
    }

    fn ports(&self) -> &Ports {
        self.node.health.ports()
    }

    fn own_findings(&self) -> Vec<Finding> {
        self.node.health.report().findings.clone()
    }

    fn node_health(&self) -> Option<serde_json::Value> {
        let mut health = health::describe(&self.node.context, &self.node.health, &self.node.peers);
        let unfinished = self.node.assignments.restoring.unfinished().into_iter();
        let ids = unfinished.map(|stream| uuid::Uuid::from_u128(stream).to_string());
        health["unfinished_restores"] = ids.collect();
        Some(health)
    }
}

impl NodeAdmin {
    pub(crate) fn new(node: Arc<Components>) -> NodeAdmin {
        NodeAdmin { node, refusal_cache: Mutex::default(), changes_held_back: AtomicU64::new(0) }
    }

    fn owned(&self) -> Vec<PartitionStatus> {
        let mut owned =
            self.node.context.engine().map_or_else(Vec::new, |engine| engine.partitions());
        owned.retain(|partition| partition.owned.is_some());
        owned
    }

    /// A node with a session is ready, unless it owns partitions and none can acknowledge appends.
    fn readiness_of_owner(&self) -> Ready {
        let mut owned = self.owned();
        if self.node.health.report().lagging.iter().all(|peer| peer.lag_ms < ELECTION_MS) {
            owned.retain(|partition| !partition.is_cut_off);
        }
        if owned.is_empty() || self.can_acknowledge(owned) {
            return Ready::Yes;
        }
        let otherwise = || {
            "no partition that it owns accepts appends: the disk is full or has failed, or the \
             lease has ended"
                .to_owned()
        };
        Ready::No { reason: self.cut_off().unwrap_or_else(otherwise) }
    }

    /// Returns whether any of these owned partitions accepts appends now.
    fn can_acknowledge(&self, mut able: Vec<PartitionStatus>) -> bool {
        let Some(engine) = self.node.context.engine() else { return false };
        able.retain(|it| !it.is_cut_off && !it.is_disk_full && it.stopped.is_none());
        if matches!(engine.gate().status().lease, LeaseState::Usable { .. }) {
            return !able.is_empty();
        }
        let closed: HashSet<_> = {
            let inbox = self.node.assignments.inbox();
            let closed = inbox.held().filter(|grant| grant.policy == Policy::FailClosed);
            closed.map(|grant| grant.partition).collect()
        };
        able.iter().any(|partition| !closed.contains(&partition.id))
    }

    /// Describes the partitions that cannot acknowledge because this node reaches too few replicas.
    /// The voters may not know about them.
    fn cut_off(&self) -> Option<String> {
        let mut cut_off = self.node.context.engine()?.partitions();
        cut_off.retain(|partition| partition.is_cut_off);
        let streams: BTreeSet<_> = cut_off.iter().map(|it| it.name.stream.to_string()).collect();
        let names = Vec::from_iter(streams);
        (!names.is_empty()).then(|| {
            let partitions = partitions_of(cut_off.len() as u64, &names, names.len() as u64);
            let node = &self.node.context.config().name;
            format!("appends to {partitions}: {node} reaches too few replicas to acknowledge")
        })
    }

    fn quorum(&self) -> QuorumStatus {
        let now = self.node.context.now();
        let lease = self.node.context.timings().lease;
        self.node.quorum.status(now, &self.node.context.config().sidecars, lease)
    }

    /// Returns a client for the voters that this node believes to be live.
    fn voters(&self) -> AdminClient {
        let voters = self.quorum().voters.into_iter().filter(|voter| voter.live);
        let addresses = voters.filter_map(|voter| voter.admin_address).collect();
        AdminClient::with_credentials(addresses, self.node.context.security().credentials())
    }

    /// Returns this node's entry for the node list. Only the voters know the other entries.
    fn own_entry(&self) -> Option<NodeEntry> {
        let identity = self.node.context.directory().identity();
        let partitions =
            self.node.context.engine().map_or_else(Vec::new, |engine| engine.partitions());
        let owned = partitions.iter().filter(|partition| partition.owned.is_some()).count();
        Some(NodeEntry {
            id: identity.membership?.node.get(),
            name: identity.name,
            rack: self.node.context.config().rack.clone(),
            incarnation: identity.incarnation,
            gone: false,
            silent: false,
            data_address: self.node.context.addresses().advertised_data_if_open()?,
            admin_address: self.node.context.addresses().advertised_admin(),
            partitions_owned: owned,
            replicas: u32::try_from(partitions.len()).unwrap_or(u32::MAX),
            duty: Duty::default(),
            version: 0,
            keeps: Vec::new(),
        })
    }

    async fn forward<F>(&self, send: impl FnOnce(AdminClient) -> F) -> AdminAnswer
    where
        F: Future<Output = Result<AdminAnswer, AdminError>>,
    {
        self.forward_many(1, |voters| async { Ok(vec![send(voters).await?]) }).await.remove(0)
    }

    async fn forward_many<F>(
        &self,
        count: usize,
        send: impl FnOnce(AdminClient) -> F,
    ) -> Vec<AdminAnswer>
    where
        F: Future<Output = Result<Vec<AdminAnswer>, AdminError>>,
    {
        let majority = self.quorum().majority;
        let held_back = lock(&self.refusal_cache).answer(self.node.context.now(), majority.held);
        if let Some(refusal) = held_back {
            self.changes_held_back.fetch_add(count as u64, Ordering::Relaxed);
            return vec![refusal; count];
        }
        let answers = send(self.voters()).await.unwrap_or_else(|error| {
            // Nothing was sent. To this node, unreachable voters are the same as a lost majority.
            tracing::debug!(%error, "cannot forward the change to any voter");
            let retry_after = self.node.context.timings().retry_after.as_millis();
            let retry_after_ms = u64::try_from(retry_after).unwrap_or(u64::MAX);
            vec![AdminAnswer::refused(&Refusal::NoMajority, &majority, retry_after_ms); count]
        });
        if let Some(last) = answers.last() {
            lock(&self.refusal_cache).note(last, self.node.context.now());
        }
        answers
    }
}
