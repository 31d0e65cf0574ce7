//! The group coordinators of this broker: one task for each partition of the coordinators' stream
//! that it owns. A task applies calls to its groups one at a time, and stores before it responds.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_engine::groups::CommitOrder;
use palisade_engine::keyed::StateError;
use palisade_engine::{Epoch, OwnershipEvent, Partition};
use palisade_sidecar::types::Finding;
use palisade_sidecar::{KafkaCoordinators, NodeAgent};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use super::group::{Group, Summary};
use super::name::GroupName;
use super::table::GroupTable;
use super::usage::Usage;
use crate::cluster::{COORDINATOR_STREAM, Cluster};
use crate::wire::ErrorCode;

const CALLS_QUEUED_MAX: usize = 1_024;
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const TICK: Duration = Duration::from_millis(100);

type Work = Box<dyn FnOnce(&mut Group, Duration, CommitOrder) + Send>;

enum Call {
    Group(GroupName, Work),
    List(oneshot::Sender<Vec<(String, Summary)>>),
    Due(oneshot::Sender<Vec<(GroupName, Usage)>>),
}

type Inboxes = BTreeMap<u32, (mpsc::Sender<Call>, Partition)>;

#[derive(Debug, Default)]
pub(crate) struct Coordinators {
    inboxes: Mutex<Inboxes>,
    started: Notify,
}

impl Coordinators {
    /// Runs `work` on a group, and returns once its changes are stored.
    pub(super) async fn call<T: Send + 'static>(
        &self,
        name: &GroupName,
        work: impl FnOnce(&mut Group, Duration) -> Result<T, ErrorCode> + Send + 'static,
    ) -> Result<T, ErrorCode> {
        Ok(self.call_in_order(name, work).await?.0)
    }

    /// Like [`call`](Self::call), and also returns the call's place among all calls on the group.
    pub(crate) async fn call_in_order<T: Send + 'static>(
        &self,
        name: &GroupName,
        work: impl FnOnce(&mut Group, Duration) -> Result<T, ErrorCode> + Send + 'static,
    ) -> Result<(T, CommitOrder), ErrorCode> {
        let call = |sender| {
            let work = move |group: &mut Group, now, order| {
                let result = work(group, now).map(|it| (it, order));
                group.respond(sender, result);
            };
            Call::Group(name.clone(), Box::new(work))
        };
        self.send(name.partition(), call).await?
    }

    pub(super) fn has(&self, partition: u32) -> bool {
        self.inboxes().contains_key(&partition)
    }

    /// Waits until this broker has the coordinator of a partition.
    pub(super) async fn wait_for(&self, partition: u32) {
        loop {
            let started = self.started.notified();
            if self.has(partition) {
                return;
            }
            started.await;
        }
    }

    pub(super) fn partitions(&self) -> Vec<u32> {
        self.inboxes().keys().copied().collect()
    }

    pub(super) async fn list(&self, partition: u32) -> Result<Vec<(String, Summary)>, ErrorCode> {
        self.send(partition, Call::List).await
    }

    pub(super) async fn due(&self, partition: u32) -> Result<Vec<(GroupName, Usage)>, ErrorCode> {
        self.send(partition, Call::Due).await
    }

    async fn send<T>(
        &self,
        partition: u32,
        call: impl FnOnce(oneshot::Sender<T>) -> Call,
    ) -> Result<T, ErrorCode> {
        // A coordinator without its quorum may have been replaced. Its members would keep the
        // partitions that the successor gives away.
        let inbox =
            self.inboxes().get(&partition).filter(|it| !it.1.lacks_quorum()).map(|it| it.0.clone());
        let (sender, receiver) = oneshot::channel();
        let call = call(sender);
        let calling = async {
            inbox?.send(call).await.ok()?;
            receiver.await.ok()
        };
        timeout(CALL_TIMEOUT, calling).await.ok().flatten().ok_or(ErrorCode::NOT_COORDINATOR)
    }

    fn inboxes(&self) -> MutexGuard<'_, Inboxes> {
        self.inboxes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Follows the node's ownerships until its engine closes.
    pub(super) async fn run(self: Arc<Self>, cluster: Arc<Cluster>) {
        let mut events = cluster.engine.ownership_events();
        let mut tasks = JoinSet::new();
        let mut running = BTreeMap::new();
        while let Some(event) = events.next().await {
            match event {
                OwnershipEvent::Gained { partition: id, epoch } => {
                    let is_ours = |it: &Partition| it.name().stream.as_str() == COORDINATOR_STREAM;
                    if let Some(partition) = cluster.engine.partition(&id).filter(is_ours) {
                        let (inbox, calls) = mpsc::channel(CALLS_QUEUED_MAX);
                        self.inboxes().insert(id.index.0, (inbox, partition.clone()));
                        self.started.notify_waiters();
                        running.insert(
                            id,
                            tasks.spawn(coordinate(cluster.clone(), partition, epoch, calls)),
                        );
                    }
                }
                OwnershipEvent::Lost { partition: id, .. } => {
                    // The members that wait for this task are told to find the new coordinator.
                    if let Some(task) = running.remove(&id) {
                        self.inboxes().remove(&id.index.0);
                        task.abort();
                    }
                }
                _ => {}
            }
            while tasks.try_join_next().is_some() {}
        }
    }
}

impl KafkaCoordinators for Coordinators {
    fn has_members(&self, group: String, stream: String) -> BoxFuture<'_, Option<bool>> {
        let inspect = move |group: &mut Group, _| {
            // A successor may have admitted members.
            group.require_confirmation();
            Ok(group.subscribed_topics().is_none_or(|topics| topics.contains(&stream)))
        };
        Box::pin(async move { self.call(&GroupName::from_stored(group), inspect).await.ok() })
    }
}

async fn coordinate(
    cluster: Arc<Cluster>,
    partition: Partition,
    epoch: Epoch,
    mut calls: mpsc::Receiver<Call>,
) {
    let mut pause = TICK;
    let report = FailureReport(&cluster.node, partition.name().to_string());
    while let Err(error) = serve(&cluster, &partition, epoch, &report, &mut calls).await {
        match error {
            StateError::InUse | StateError::NotOwner | StateError::Closed => {}
            // Release 0.2.0 has let clients append to the stream, and retention trim it.
            StateError::Foreign { .. } | StateError::SnapshotMissing { .. } => {
                tracing::warn!(
                    partition = %partition.name(), %error,
                    "discarding the stored groups; their members will join again"
                );
                if let Err(error) = partition.trim(partition.watermarks().committed).await {
                    report.raise(&error);
                }
            }
            error => report.raise(&error),
        }
        sleep(pause).await;
        pause = CALL_TIMEOUT.min(2 * pause);
    }
}

/// Tells `palisade doctor` why the coordinator of the named partition does not work.
struct FailureReport<'a>(&'a NodeAgent, String);

impl FailureReport<'_> {
    fn raise(&self, error: &dyn std::error::Error) {
        let FailureReport(node, partition) = self;
        tracing::warn!(%partition, %error, "cannot coordinate groups");
        let finding = Finding {
            code: "kafka_coordinator_failed".to_owned(),
            what: format!("the Kafka groups of {partition} have no coordinator: {error}"),
            advice: format!(
                "remove the cause, or run `palisade stream delete {COORDINATOR_STREAM}`; groups \
                 then rebalance, and keep their offsets"
            ),
        };
        node.set_finding(partition, Some(finding));
    }

    fn withdraw(&self) {
        self.0.set_finding(&self.1, None);
    }
}

impl Drop for FailureReport<'_> {
    fn drop(&mut self) {
        self.withdraw();
    }
}

async fn serve(
    cluster: &Cluster,
    partition: &Partition,
    epoch: Epoch,
    report: &FailureReport<'_>,
    calls: &mut mpsc::Receiver<Call>,
) -> Result<(), StateError> {
    let mut groups = GroupTable::open(cluster, partition.clone()).await?;
    report.withdraw();
    let mut order = first_order(partition, epoch, cluster.now());
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let call = tokio::select! {
            call = calls.recv() => call,
            _ = ticks.tick(), if groups.has_timeouts() => {
                groups.tick().await?;
                continue;
            }
        };
        match call {
            None => return Ok(()),
            Some(Call::List(sender)) => drop(sender.send(groups.list())),
            Some(Call::Due(sender)) => drop(sender.send(groups.due())),
            Some(Call::Group(name, work)) => {
                order.sequence += 1;
                groups.call(name, |group, now| work(group, now, order)).await?;
            }
        }
    }
}

/// The epochs start again if the stream is recreated, so its id names the writer. A broker can
/// restart within an epoch, so the sequence starts at the clock, which rises faster.
fn first_order(partition: &Partition, epoch: Epoch, now: Duration) -> CommitOrder {
    let low = |it: u128| u64::try_from(it & u128::from(u64::MAX)).expect("it was masked");
    CommitOrder::new(low(partition.id().stream.0), epoch.packed(), low(now.as_nanos()))
}
