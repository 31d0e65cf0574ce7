//! The streams of a run and their clients: logs, a consumer group, a queue and transfers.

#![expect(clippy::missing_errors_doc, reason = "every error fails the run")]

use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure};
use palisade_sidecar::admin::{AdminAnswer, CreateQueueRequest, CreateStreamRequest};
use palisade_sidecar::client::{AppendOptions, Durability, QueueClient};
use palisade_sidecar::types::{GROUPS_SUFFIX, Policy, QueueConfig};
use tokio::task::JoinSet;

use crate::group_workload::GroupWorkload;
use crate::log_history::LogFault;
use crate::log_workload::{LogWorkload, read_all};
use crate::pace::Pace;
use crate::queue_history::QueueRule;
use crate::queue_workload::QueueWorkload;
use crate::target::{ADMIN_DEADLINE, RECOVERY_WAIT, Target, check_redundant, until};
use crate::transfers::history::{TransferFault, Violation};
use crate::transfers::{Commits, TransferWorkload};

pub const LOGS: [(&str, Policy); 3] = [
    ("fail-closed", Policy::FailClosed),
    ("serve-settled", Policy::ServeSettled),
    ("self-elect", Policy::SelfElect),
];
pub const QUEUE: &str = "jobs";
pub const DEAD_LETTERS: &str = "dead-jobs";
const PARTITIONS: u32 = 2;
const CONSUMERS: u64 = 4;
const VISIBILITY_MS: u64 = 1_000;
const DELIVERIES_MAX: u32 = 4;

/// The shortest pause of the queue's producer, of the group's consumer and of the transfers.
const SLOW_PACE_MIN: Duration = Duration::from_millis(50);

/// What the clients do.
#[derive(Clone, Debug)]
pub struct Plan {
    pub logs: Vec<CreateStreamRequest>,
    /// Whether a group reads the first log.
    pub has_group: bool,
    pub has_queue: bool,
    pub has_transfers: bool,
    pub durability: Durability,
    pub pace: Pace,
    pub seed: u64,
}

impl Plan {
    /// Returns the plan with a log for each policy, a group, a queue and transfers.
    #[must_use]
    pub fn new(pace: Pace, seed: u64) -> Plan {
        let logs = LOGS.map(|(name, policy)| stream(name, policy)).into();
        Plan {
            logs,
            has_group: true,
            has_queue: true,
            has_transfers: true,
            durability: Durability::Committed,
            pace,
            seed,
        }
    }
}

/// How far the clients had got at one moment.
#[derive(Debug)]
pub struct Progress {
    acknowledged: Vec<Vec<usize>>,
    commits: u64,
    settled: u64,
    transfers: Commits,
}

/// The result of checking all histories.
#[derive(Debug, Default)]
pub struct Checked {
    /// The records of the streams and of the queue.
    pub acknowledged: usize,
    pub lost: usize,
    pub duplicated: usize,
    pub reordered: usize,
    /// See [`QueueHistory::coverage`](crate::queue_history::QueueHistory::coverage).
    pub queue_coverage: [usize; 3],
    /// The transactions that have taken effect.
    pub transactions: usize,
    pub aborted_reads: usize,
    pub torn: usize,
    pub violations: Vec<String>,
}

impl Checked {
    fn add(&mut self, partition: &str, faults: Vec<(LogFault, String)>) {
        for (fault, text) in faults {
            match fault {
                LogFault::Lost => self.lost += 1,
                LogFault::Duplicated => self.duplicated += 1,
                LogFault::Reordered => self.reordered += 1,
                LogFault::Unexpected | LogFault::ShortRead => {}
            }
            self.violations.push(format!("{partition}: {text}"));
        }
    }

    fn add_transfers(&mut self, violations: Vec<Violation>) {
        for (fault, text) in violations {
            match fault {
                TransferFault::AbortedRead => self.aborted_reads += 1,
                TransferFault::Torn => self.torn += 1,
                TransferFault::Lost | TransferFault::Skipped => self.lost += 1,
                TransferFault::ProcessedTwice => self.duplicated += 1,
                TransferFault::Misplaced | TransferFault::TwoOutcomes => {}
            }
            self.violations.push(format!("the transfers have the fault {fault:?}: {text}"));
        }
    }

    fn add_queue(&mut self, coverage: [usize; 3], violations: Vec<(QueueRule, String)>) {
        self.queue_coverage = coverage;
        self.acknowledged += coverage[0];
        for (rule, text) in violations {
            self.lost += usize::from(rule == QueueRule::Finished);
            self.duplicated += usize::from(rule == QueueRule::AcknowledgementIsFinal);
            self.violations.push(format!("the queue breaks the rule {rule:?}: {text}"));
        }
    }
}

#[derive(Debug, Default)]
pub struct Clients {
    logs: Vec<Arc<LogWorkload>>,
    group: Option<Arc<GroupWorkload>>,
    queue: Option<Arc<QueueWorkload>>,
    transfers: Option<Arc<TransferWorkload>>,
    producers: JoinSet<()>,
    consumers: JoinSet<String>,
}

impl Clients {
    /// Creates the streams, and returns once all of them are in use.
    pub async fn start(cluster: &mut dyn Target, plan: &Plan) -> anyhow::Result<Clients> {
        let mut clients = Clients::default();
        let options = AppendOptions { durability: plan.durability, ..Default::default() };
        for request in &plan.logs {
            admitted(cluster.admin().create_stream(request, RECOVERY_WAIT).await?)?;
            let log = Arc::new(LogWorkload::new(&request.name, request.partitions));
            let client = cluster.new_client();
            let pace = plan.pace.clone();
            clients.logs.push(log.clone());
            clients.producers.spawn(async move { log.run(&client, options, &pace).await });
        }
        let pace = plan.pace.at_least(SLOW_PACE_MIN);
        if plan.has_group {
            let group = GroupWorkload::new(cluster.new_client(), &plan.logs[0].name, pace.clone());
            clients.consumers.spawn(clients.group.insert(group).clone().consume());
        }
        if plan.has_transfers {
            clients.start_transfers(cluster, pace.clone(), plan.seed).await?;
        }
        if plan.has_queue {
            clients.start_queue(cluster, pace, plan.seed).await?;
        }
        clients.wait_for_recovery(cluster).await?;
        Ok(clients)
    }

    async fn start_transfers(
        &mut self,
        cluster: &dyn Target,
        pace: Pace,
        seed: u64,
    ) -> anyhow::Result<()> {
        for request in TransferWorkload::creations() {
            // The voters refuse compaction until they have learned each other's releases.
            until(async || admitted(cluster.admin().configure(&request, ADMIN_DEADLINE).await?))
                .await?;
        }
        let transfers = Arc::new(TransferWorkload::new(cluster.new_client(), pace));
        self.transfers = Some(transfers.clone());
        self.producers.spawn(async move { transfers.run(seed).await });
        Ok(())
    }

    async fn start_queue(
        &mut self,
        cluster: &dyn Target,
        pace: Pace,
        seed: u64,
    ) -> anyhow::Result<()> {
        let letters = stream(DEAD_LETTERS, Policy::SelfElect);
        admitted(cluster.admin().create_stream(&letters, RECOVERY_WAIT).await?)?;
        let mut config = QueueConfig::default();
        (config.visibility_ms, config.max_deliveries) = (VISIBILITY_MS, DELIVERIES_MAX);
        (config.retry_backoff_ms, config.dead_letter) = (50, Some(DEAD_LETTERS.to_owned()));
        let request = CreateQueueRequest::new(stream(QUEUE, Policy::SelfElect), config);
        // The voters refuse a queue until they have learned each other's releases.
        until(async || admitted(cluster.admin().create_queue(&request, ADMIN_DEADLINE).await?))
            .await?;
        let queue = self.queue.insert(QueueWorkload::new(cluster.new_client(), QUEUE));
        for number in 0..CONSUMERS {
            self.consumers.spawn(queue.clone().consume(seed ^ number, pace.clone()));
        }
        self.producers.spawn(queue.clone().produce(PARTITIONS, pace));
        Ok(())
    }

    pub fn logs(&self) -> &[Arc<LogWorkload>] {
        &self.logs
    }

    pub fn queue(&self) -> Option<&Arc<QueueWorkload>> {
        self.queue.as_ref()
    }

    pub fn transfers(&self) -> Option<&Arc<TransferWorkload>> {
        self.transfers.as_ref()
    }

    pub fn progress(&self) -> Progress {
        let acknowledged = self.logs.iter().map(|log| log.acknowledged()).collect();
        let commits = self.group.as_ref().map_or(0, |group| group.commits());
        let settled = self.queue.as_ref().map_or(0, |queue| queue.settled());
        let transfers = self.transfers.as_ref().map(|it| it.commits()).unwrap_or_default();
        Progress { acknowledged, commits, settled, transfers }
    }

    /// For each client that has not been served since `before`, returns the partitions it needs.
    pub fn unserved(&self, before: &Progress) -> Vec<Vec<String>> {
        // A client's first answer may be for a request that was in flight already.
        let mut unserved = Vec::new();
        for (log, before) in self.logs.iter().zip(&before.acknowledged) {
            for (index, (now, before)) in log.acknowledged().iter().zip(before).enumerate() {
                if *now <= before + 1 {
                    unserved.push(vec![format!("{}/{index}", log.stream)]);
                }
            }
        }
        if let Some(group) = self.group.as_ref().filter(|it| it.commits() <= before.commits + 1) {
            unserved.push([GROUPS_SUFFIX, ""].map(|it| format!("{}{it}/0", group.stream)).into());
        }
        if self.queue.as_ref().is_some_and(|it| it.settled() <= before.settled + CONSUMERS) {
            unserved.push((0..PARTITIONS).map(|index| format!("{QUEUE}/{index}")).collect());
        }
        unserved.extend(self.transfers.as_ref().and_then(|it| it.unserved(before.transfers)));
        unserved
    }

    /// Waits until all clients make progress, and the cluster could survive the next fault.
    pub async fn wait_for_recovery(&self, cluster: &mut dyn Target) -> anyhow::Result<()> {
        let before = self.progress();
        let recovered = until(async || {
            if let Err(ended) = cluster.check_running() {
                return Ok(Err(ended));
            }
            let unserved = self.unserved(&before).concat();
            ensure!(unserved.is_empty(), "not served: {}", unserved.join(", "));
            check_redundant(cluster).await.map(Ok)
        });
        recovered.await?
    }

    /// Stops the producers, lets the consumers drain the queue, and checks every history.
    pub async fn finish_and_check(mut self, cluster: &dyn Target) -> Checked {
        let mut checked = Checked::default();
        self.logs.iter().for_each(|log| log.stop());
        self.queue.iter().for_each(|queue| queue.stop_producing());
        self.transfers.iter().for_each(|transfers| transfers.stop());
        while let Some(ended) = self.producers.join_next().await {
            checked.violations.extend(ended.err().map(|error| error.to_string()));
        }
        let client = cluster.new_client();
        for log in &self.logs {
            for (index, acknowledged) in (0..).zip(log.acknowledged()) {
                let name = format!("{}/{index}", log.stream);
                checked.acknowledged += acknowledged;
                match read_all(&client, &log.stream, index, RECOVERY_WAIT).await {
                    Ok(stored) => {
                        checked.add(&name, log.histories()[index as usize].check(&stored))
                    }
                    Err(error) => {
                        checked.violations.push(format!("{name} cannot be read: {error}"))
                    }
                }
            }
        }
        if let Some(queue) = &self.queue {
            let drained = until(async || check_drained(queue, cluster).await).await;
            checked.violations.extend(drained.err().map(|error| format!("{error:#}")));
            let history = queue.history();
            checked.add_queue(history.coverage(), history.check(lock(), DELIVERIES_MAX));
        }
        if let Some(transfers) = &self.transfers {
            let violations = transfers.check(&cluster.new_operator_client()).await;
            let violations = violations.unwrap_or_else(|error| {
                checked.violations.push(format!("{error:#}"));
                transfers.history().check()
            });
            checked.add_transfers(violations);
            checked.transactions = transfers.history().effective();
        }
        while let Some(ended) = self.consumers.try_join_next() {
            checked.violations.push(ended.unwrap_or_else(|error| error.to_string()));
        }
        checked
    }
}

/// Fails while the queue holds a record, including a dead letter that is not forwarded yet.
async fn check_drained(queue: &QueueWorkload, cluster: &dyn Target) -> anyhow::Result<()> {
    let client = cluster.new_client();
    let counts = QueueClient::new(client.clone(), QUEUE).status().await?.counts;
    let left = counts.ready + counts.in_flight + counts.delayed;
    ensure!(left == 0, "the queue still has {left} records");
    let letters = read_all(&client, DEAD_LETTERS, 0, RECOVERY_WAIT).await?;
    let mut history = queue.history();
    for (_, letter) in letters.into_values() {
        history.dead_lettered(letter.parse()?);
    }
    let violations = history.check(lock(), DELIVERIES_MAX);
    ensure!(violations.iter().all(|it| it.0 != QueueRule::Finished), "the queue has lost records");
    Ok(())
}

fn lock() -> Duration {
    Duration::from_millis(VISIBILITY_MS)
}

/// The `self-elect` streams name neither replicas nor policy, so that the defaults are tested.
fn stream(name: &str, policy: Policy) -> CreateStreamRequest {
    let unnamed =
        CreateStreamRequest { name: name.to_owned(), partitions: PARTITIONS, ..Default::default() };
    match policy {
        Policy::SelfElect => unnamed,
        _ => CreateStreamRequest { replicas: 3, policy: Some(policy), ..unnamed },
    }
}

/// An earlier attempt may have created the stream.
fn admitted(answer: AdminAnswer) -> anyhow::Result<()> {
    match answer {
        AdminAnswer::Admitted { .. } => Ok(()),
        AdminAnswer::Refused { reason, .. } if reason == "stream_exists" => Ok(()),
        answer => bail!("a stream was not created: {answer:?}"),
    }
}
