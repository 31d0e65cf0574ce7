//! The streams of a run and their clients: one stream for each policy, and a queue.

#![expect(clippy::missing_errors_doc, reason = "every error fails the run")]

use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure};
use palisade_sidecar::admin::{AdminAnswer, CreateQueueRequest, CreateStreamRequest};
use palisade_sidecar::client::{AppendOptions, Durability, QueueClient};
use palisade_sidecar::types::{Policy, QueueConfig};
use tokio::task::JoinSet;

use crate::log_history::LogFault;
use crate::log_workload::{LogWorkload, read_all};
use crate::queue_history::QueueRule;
use crate::queue_workload::QueueWorkload;
use crate::target::{ADMIN_DEADLINE, RECOVERY_WAIT, Target, check_redundant, until};

pub const STREAMS: [(&str, Policy); 3] = [
    ("fail-closed", Policy::FailClosed),
    ("serve-settled", Policy::ServeSettled),
    ("self-elect", Policy::SelfElect),
];
pub const QUEUE: &str = "jobs";
const DEAD_LETTERS: &str = "dead-jobs";
pub const PARTITIONS: u32 = 2;
const CONSUMERS: u64 = 4;
const VISIBILITY_MS: u64 = 1_000;
const DELIVERIES_MAX: u32 = 4;

/// The shortest pause between two batches of the queue's producer.
const QUEUE_PACE_MIN: Duration = Duration::from_millis(50);

/// How far the clients had got at one moment.
#[derive(Debug)]
pub struct Progress {
    acknowledged: Vec<Vec<usize>>,
    settled: u64,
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
    pub violations: Vec<String>,
}

impl Checked {
    fn add(&mut self, partition: &str, faults: Vec<(LogFault, String)>) {
        for (fault, text) in faults {
            match fault {
                LogFault::Lost => self.lost += 1,
                LogFault::Duplicated => self.duplicated += 1,
                LogFault::Reordered => self.reordered += 1,
                LogFault::Unexpected => {}
            }
            self.violations.push(format!("{partition}: {text}"));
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

#[derive(Debug)]
pub struct Clients {
    logs: Vec<Arc<LogWorkload>>,
    queue: Arc<QueueWorkload>,
    producers: JoinSet<()>,
    consumers: JoinSet<String>,
}

impl Clients {
    /// Creates the streams, and returns once all of them are in use. A writer pauses for `pace`
    /// between two appends.
    pub async fn start(
        cluster: &mut dyn Target,
        durability: Durability,
        pace: Duration,
        seed: u64,
    ) -> anyhow::Result<Clients> {
        for (name, policy) in STREAMS.into_iter().chain([(DEAD_LETTERS, Policy::SelfElect)]) {
            admitted(cluster.admin().create_stream(&stream(name, policy), RECOVERY_WAIT).await?)?;
        }
        let mut config = QueueConfig::default();
        (config.visibility_ms, config.max_deliveries) = (VISIBILITY_MS, DELIVERIES_MAX);
        (config.retry_backoff_ms, config.dead_letter) = (50, Some(DEAD_LETTERS.to_owned()));
        let request = CreateQueueRequest::new(stream(QUEUE, Policy::SelfElect), config);
        // The voters refuse a queue until they have learned each other's releases.
        until(async || admitted(cluster.admin().create_queue(&request, ADMIN_DEADLINE).await?))
            .await?;

        let (mut producers, mut consumers) = (JoinSet::new(), JoinSet::new());
        let logs = STREAMS.map(|(name, _)| Arc::new(LogWorkload::new(name, PARTITIONS)));
        for log in logs.clone() {
            let (client, options) =
                (cluster.new_client(), AppendOptions { durability, ..Default::default() });
            producers.spawn(async move { log.run(&client, options, pace).await });
        }
        let queue = QueueWorkload::new(cluster.new_client(), QUEUE);
        producers.spawn(queue.clone().produce(PARTITIONS, pace.max(QUEUE_PACE_MIN)));
        (0..CONSUMERS)
            .for_each(|number| drop(consumers.spawn(queue.clone().consume(seed ^ number))));
        let clients = Clients { logs: logs.into(), queue, producers, consumers };
        clients.wait_for_recovery(cluster).await?;
        Ok(clients)
    }

    pub fn logs(&self) -> &[Arc<LogWorkload>] {
        &self.logs
    }

    pub fn progress(&self) -> Progress {
        let acknowledged = self.logs.iter().map(|log| log.acknowledged()).collect();
        Progress { acknowledged, settled: self.queue.settled() }
    }

    /// Fails unless all partitions have been served since `before`, or `only` those of one policy.
    pub fn check_progress(&self, before: &Progress, only: Option<Policy>) -> anyhow::Result<()> {
        let is_checked = |policy| only.is_none_or(|only| only == policy);
        for ((log, before), (name, policy)) in
            self.logs.iter().zip(&before.acknowledged).zip(STREAMS)
        {
            // The first acknowledgement may be for a record that was in flight already.
            let is_served = log.acknowledged().iter().zip(before).all(|(now, it)| *now > it + 1);
            ensure!(is_served || !is_checked(policy), "a partition of {name} takes no appends");
        }
        let is_served = self.queue.settled() > before.settled + CONSUMERS;
        ensure!(is_served || !is_checked(Policy::SelfElect), "the queue is not served");
        Ok(())
    }

    /// Waits until all clients make progress, and the cluster could survive the next fault.
    pub async fn wait_for_recovery(&self, cluster: &mut dyn Target) -> anyhow::Result<()> {
        let before = self.progress();
        let recovered = until(async || {
            if let Err(ended) = cluster.check_running() {
                return Ok(Err(ended));
            }
            self.check_progress(&before, None)?;
            check_redundant(cluster).await.map(Ok)
        });
        recovered.await?
    }

    /// Stops the producers, lets the consumers drain the queue, and checks every history.
    pub async fn finish_and_check(mut self, cluster: &dyn Target) -> Checked {
        let mut checked = Checked::default();
        self.logs.iter().for_each(|log| log.stop());
        self.queue.stop_producing();
        while let Some(ended) = self.producers.join_next().await {
            checked.violations.extend(ended.err().map(|error| error.to_string()));
        }
        let client = cluster.new_client();
        for log in &self.logs {
            for index in 0..PARTITIONS {
                let name = format!("{}/{index}", log.stream);
                checked.acknowledged += log.acknowledged()[index as usize];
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
        let drained = until(async || self.check_drained(cluster).await).await;
        checked.violations.extend(drained.err().map(|error| format!("{error:#}")));
        while let Some(ended) = self.consumers.try_join_next() {
            checked.violations.push(ended.unwrap_or_else(|error| error.to_string()));
        }
        let history = self.queue.history();
        checked.add_queue(history.coverage(), history.check(lock(), DELIVERIES_MAX));
        checked
    }

    /// Fails while the queue holds a record, including a dead letter that is not forwarded yet.
    async fn check_drained(&self, cluster: &dyn Target) -> anyhow::Result<()> {
        let client = cluster.new_client();
        let counts = QueueClient::new(client.clone(), QUEUE).status().await?.counts;
        let left = counts.ready + counts.in_flight + counts.delayed;
        ensure!(left == 0, "the queue still has {left} records");
        let letters = read_all(&client, DEAD_LETTERS, 0, RECOVERY_WAIT).await?;
        let mut history = self.queue.history();
        for (_, letter) in letters.into_values() {
            history.dead_lettered(letter.parse()?);
        }
        let violations = history.check(lock(), DELIVERIES_MAX);
        ensure!(
            violations.iter().all(|it| it.0 != QueueRule::Finished),
            "the queue has lost records"
        );
        Ok(())
    }
}

fn lock() -> Duration {
    Duration::from_millis(VISIBILITY_MS)
}

fn stream(name: &str, policy: Policy) -> CreateStreamRequest {
    CreateStreamRequest {
        name: name.to_owned(),
        partitions: PARTITIONS,
        replicas: 3,
        policy,
        ..Default::default()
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
