//! Opens the queues, the consumer groups and the transaction coordinators of the partitions that
//! this node owns, and keeps them open for the data port.

pub(crate) mod errors;
pub(crate) mod groups;
pub(crate) mod kafka_members;
mod queue;
pub(crate) mod transactions;
pub(crate) mod voters;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use futures_util::FutureExt;
use palisade_engine::queue::Queue;
use palisade_engine::transactions::coordinator::TransactionCoordinator;
use palisade_engine::{OwnershipEvent, Partition, PartitionId, PartitionName, RecordLayout};
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::state::{StreamRole, TRANSACTIONS_STREAM};
use palisade_sidecar_metadata::status::{Consumers, Finding};
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::data::DataError;
use tokio::runtime::Handle;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

use self::groups::GroupService;
use super::context::NodeContext;
use super::health::held_back::Hold;
use super::sync::lock;
use crate::client::{DataClient, DataClientConfig};

/// The pause before state that has failed is opened again.
const REOPEN_PAUSE: Duration = Duration::from_millis(250);
/// How often the counts for the status and the metrics are refreshed.
const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// How long the node's own client retries a call to another partition's owner.
const CLIENT_DEADLINE: Duration = Duration::from_secs(3);

/// The open state of one partition.
#[derive(Clone, Debug)]
pub(crate) enum Hosted {
    Queue(Queue),
    Groups(Arc<GroupService>),
    Transactions(TransactionCoordinator),
}

/// The queues and groups of this node. Any thread may use it.
#[derive(Debug, Default)]
pub(crate) struct ConsumerHost {
    /// The state of each partition, or why it is not open.
    hosted: RwLock<HashMap<PartitionId, Result<Hosted, DataError>>>,
    measured: Mutex<HashMap<PartitionId, Consumers>>,
    /// The queue partitions that deliver no new records.
    stalled: Mutex<BTreeMap<PartitionId, PartitionName>>,
    /// The streams whose groups have little room for more positions, by the partition of those.
    crowded: Mutex<BTreeMap<PartitionId, String>>,
    /// The groups with a position that waits for its transaction, by the partition of those.
    waiting: Mutex<BTreeMap<PartitionId, Vec<Hold>>>,
    /// The runtime of the session thread, because a shard must never wait for another process.
    runtime: OnceLock<Handle>,
    remote: transactions::Remote,
    pub(crate) kafka_members: kafka_members::KafkaMembers,
    pub(super) routes: Arc<super::routing::feed::RouteFeed>,
}

/// What the task of one partition uses.
#[derive(Clone, Debug)]
struct Hosting {
    host: Arc<ConsumerHost>,
    context: Arc<NodeContext>,
    partition: Partition,
}

impl ConsumerHost {
    /// Returns `None` if the state is still being opened, or if this node is not the owner.
    pub(crate) fn get(&self, id: &PartitionId) -> Option<Result<Hosted, DataError>> {
        self.hosted.read().unwrap_or_else(PoisonError::into_inner).get(id).cloned()
    }

    /// Returns the routing table. The first call makes the node follow it.
    pub(crate) fn routes(&self) -> crate::Routes {
        self.routes.subscribe()
    }

    fn publish(&self, id: PartitionId, hosted: Result<Hosted, DataError>) {
        self.hosted.write().unwrap_or_else(PoisonError::into_inner).insert(id, hosted);
    }

    /// Returns the last measurement of every queue and group.
    pub(crate) fn measured(&self) -> Consumers {
        Consumers::merge(lock(&self.measured).values())
    }

    fn forget_measured(&self, id: &PartitionId) {
        lock(&self.measured).remove(id);
        lock(&self.stalled).remove(id);
        lock(&self.crowded).remove(id);
        lock(&self.waiting).remove(id);
    }

    /// Returns the groups that open transactions held back when they were last measured.
    pub(crate) fn waiting_groups(&self) -> Vec<Hold> {
        lock(&self.waiting).values().flatten().cloned().collect()
    }

    pub(crate) fn findings(&self) -> impl Iterator<Item = Finding> {
        self.stalled_queues().into_iter().chain(self.crowded_groups())
    }

    fn crowded_groups(&self) -> Option<Finding> {
        let crowded = lock(&self.crowded);
        let first = crowded.values().next()?;
        let count = crowded.len();
        let what = format!(
            "the consumer groups of {first} have nearly filled their storage, after which new \
             groups cannot commit; such streams on its node: {count}"
        );
        let advice = "delete unused groups with `palisade group delete`, or lower the brokers' \
                      --kafka-offsets-retention";
        Some(Finding::new("groups_nearly_full", what, advice))
    }

    /// Reports the queues that deliver no new records.
    fn stalled_queues(&self) -> Option<Finding> {
        let stalled = lock(&self.stalled);
        let first = stalled.values().next()?;
        let count = stalled.len();
        let what = format!(
            "queue {first} delivers no new records, because too many of its batches are delayed, \
             in flight or dead; such partitions on its node: {count}"
        );
        let advice = "`palisade queue show` has the counts; redrive dead records, or wait until \
                      delayed ones are due";
        Some(Finding::new("queue_stalled", what, advice))
    }

    /// Refuses a batch that its queue may be unable to deliver. A queue that is still being opened
    /// has a margin for the batches of that time.
    pub(crate) fn admit(&self, id: &PartitionId, layout: RecordLayout) -> Result<(), DataError> {
        match self.hosted.read().unwrap_or_else(PoisonError::into_inner).get(id) {
            Some(Ok(Hosted::Queue(queue))) => {
                queue.admit_layout(layout).map_err(errors::queue_failed)
            }
            _ => Ok(()),
        }
    }

    /// Runs `work` on the session thread.
    pub(crate) async fn off_shard<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, DataError>> + Send + 'static,
    ) -> Result<T, DataError> {
        let runtime = self.runtime.get().ok_or(DataError::Busy { retry_after_ms: 10 })?;
        runtime.spawn(work).await.unwrap_or(Err(DataError::Stopping))
    }

    /// Follows the node's ownerships until it stops. The queues stay open after that, so that they
    /// hand their locks over when the node releases its epochs.
    pub(crate) async fn run(self: &Arc<Self>, context: &Arc<NodeContext>) {
        self.runtime.get_or_init(Handle::current);
        let mut stopping = context.lifecycle().watch_stop();
        tokio::select! {
            () = self.follow_ownership(context) => {}
            () = raised(&mut stopping) => {}
        }
    }

    pub(crate) fn close(&self) {
        self.hosted.write().unwrap_or_else(PoisonError::into_inner).clear();
        self.remote.disconnect();
        self.kafka_members.disconnect();
    }

    async fn follow_ownership(self: &Arc<Self>, context: &Arc<NodeContext>) {
        let engine = loop {
            match context.engine().filter(|_| context.addresses().bound_data().is_some()) {
                Some(open) => break open,
                None => sleep(REOPEN_PAUSE / 10).await,
            }
        };
        let mut events = engine.ownership_events();
        let mut tasks = JoinSet::new();
        let mut running = HashMap::<PartitionId, AbortHandle>::default();
        while let Some(event) = events.next().await {
            match event {
                OwnershipEvent::Gained { partition: id, .. }
                    if StreamRole::of(id.stream.0) != StreamRole::Log =>
                {
                    let Some(partition) = engine.partition(&id) else { continue };
                    let host = self.clone();
                    let context = context.clone();
                    running.insert(
                        id,
                        tasks.spawn(Hosting { host, context, partition }.run().boxed()),
                    );
                }
                OwnershipEvent::Lost { partition: id, .. } => {
                    let Some(task) = running.remove(&id) else { continue };
                    task.abort();
                    let hosted =
                        self.hosted.write().unwrap_or_else(PoisonError::into_inner).remove(&id);
                    self.forget_measured(&id);
                    tasks.spawn(close(hosted).boxed());
                }
                _ => {}
            }
            while tasks.try_join_next().is_some() {}
        }
    }
}

fn new_client(context: &NodeContext) -> DataClient {
    let config = DataClientConfig::new(vec![context.addresses().advertised_data()]);
    let name = context.config().name.clone();
    let config = DataClientConfig { name, deadline: CLIENT_DEADLINE, ..config };
    DataClient::with_credentials(config, context.security().credentials())
}

/// Requests in flight hold clones of the handle, which would keep the state open.
async fn close(hosted: Option<Result<Hosted, DataError>>) {
    match hosted {
        Some(Ok(Hosted::Queue(queue))) => queue.close().await,
        Some(Ok(Hosted::Groups(service))) => service.groups.close().await,
        Some(Ok(Hosted::Transactions(coordinator))) => coordinator.close().await,
        Some(Err(_)) | None => {}
    }
}

impl Hosting {
    /// Keeps the partition's state open until the task is aborted.
    async fn run(self) {
        let id = self.partition.id();
        let warning = RareWarning::default();
        loop {
            let failure = match StreamRole::of(id.stream.0) {
                StreamRole::Queue => queue::host(&self).await,
                _ if self.partition.name().stream.as_str() == TRANSACTIONS_STREAM => {
                    transactions::host(&self).await
                }
                _ => groups::host(&self).await,
            };
            if matches!(
                failure,
                DataError::Stopped { .. } | DataError::Corrupt { .. } | DataError::DiskFull { .. }
            ) && warning.is_due()
            {
                let partition = self.partition.name();
                tracing::warn!(%partition, %failure, "cannot serve a queue, groups or transactions");
            }
            self.publish(Err(failure));
            self.host.forget_measured(&id);
            sleep(REOPEN_PAUSE).await;
        }
    }

    /// Returns a client that reaches other streams. It connects on first use.
    fn new_client(&self) -> DataClient {
        new_client(&self.context)
    }

    fn publish(&self, hosted: Result<Hosted, DataError>) {
        self.host.publish(self.partition.id(), hosted);
    }

    fn publish_waiting(&self, groups: Vec<Hold>) {
        let mut waiting = lock(&self.host.waiting);
        if groups.is_empty() {
            waiting.remove(&self.partition.id());
        } else {
            waiting.insert(self.partition.id(), groups);
        }
    }

    fn publish_measured(&self, measured: Consumers) {
        lock(&self.host.measured).insert(self.partition.id(), measured);
    }
}
