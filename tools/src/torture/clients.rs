//! The streams of a run and their clients: one stream for each policy, and a queue.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure};
use palisade_sidecar::admin::{AdminAnswer, CreateQueueRequest, CreateStreamRequest};
use palisade_sidecar::client::{AppendOptions, Durability, QueueClient};
use palisade_sidecar::types::{Policy, QueueConfig};
use palisade_workload::log_workload::{LogWorkload, read_all};
use palisade_workload::queue_history::QueueRule;
use palisade_workload::queue_workload::QueueWorkload;
use tokio::task::JoinSet;

use super::cluster::{ADMIN_DEADLINE, Cluster};
use super::verdict::Verdict;
use super::{RECOVERY_WAIT, until};

const STREAMS: [(&str, Policy); 3] = [
    ("fail-closed", Policy::FailClosed),
    ("serve-settled", Policy::ServeSettled),
    ("self-elect", Policy::SelfElect),
];
pub(super) const QUEUE: &str = "jobs";
const DEAD_LETTERS: &str = "dead-jobs";
const PARTITIONS: u32 = 2;
const CONSUMERS: u64 = 4;
const VISIBILITY_MS: u64 = 1_000;
const DELIVERIES_MAX: u32 = 4;

/// The pauses between two appends of one writer. The history of the whole run stays in memory.
const LOG_PACE: Duration = Duration::from_millis(5);
const QUEUE_PACE: Duration = Duration::from_millis(50);

pub(super) struct Clients {
    logs: Vec<Arc<LogWorkload>>,
    queue: Arc<QueueWorkload>,
    producers: JoinSet<()>,
    consumers: JoinSet<String>,
}

impl Clients {
    /// Creates the streams, and returns once all of them are in use.
    pub(super) async fn start(
        cluster: &mut Cluster,
        durability: Durability,
        seed: u64,
    ) -> anyhow::Result<Clients> {
        for (name, policy) in STREAMS.into_iter().chain([(DEAD_LETTERS, Policy::SelfElect)]) {
            admitted(cluster.admin.create_stream(&stream(name, policy), RECOVERY_WAIT).await?)?;
        }
        let mut config = QueueConfig::default();
        (config.visibility_ms, config.max_deliveries) = (VISIBILITY_MS, DELIVERIES_MAX);
        (config.retry_backoff_ms, config.dead_letter) = (50, Some(DEAD_LETTERS.to_owned()));
        let request = CreateQueueRequest::new(stream(QUEUE, Policy::SelfElect), config);
        // The voters refuse a queue until they have learned each other's releases.
        until(async || admitted(cluster.admin.create_queue(&request, ADMIN_DEADLINE).await?))
            .await?;

        let (mut producers, mut consumers) = (JoinSet::new(), JoinSet::new());
        let logs = STREAMS.map(|(name, _)| Arc::new(LogWorkload::new(name, PARTITIONS)));
        for log in logs.clone() {
            let (client, options) =
                (cluster.new_client(), AppendOptions { durability, ..Default::default() });
            producers.spawn(async move { log.run(&client, options, LOG_PACE).await });
        }
        let queue = QueueWorkload::new(cluster.new_client(), QUEUE);
        producers.spawn(queue.clone().produce(PARTITIONS, QUEUE_PACE));
        (0..CONSUMERS)
            .for_each(|number| drop(consumers.spawn(queue.clone().consume(seed ^ number))));
        let clients = Clients { logs: logs.into(), queue, producers, consumers };
        clients.wait_for_recovery(cluster).await?;
        Ok(clients)
    }

    pub(super) fn logs(&self) -> &[Arc<LogWorkload>] {
        &self.logs
    }

    /// Waits until all clients make progress, and the cluster could survive the next fault.
    pub(super) async fn wait_for_recovery(&self, cluster: &mut Cluster) -> anyhow::Result<()> {
        let before: Vec<_> = self.logs.iter().map(|log| log.acknowledged()).collect();
        let settled_before = self.queue.settled();
        let recovered = until(async || {
            if let Err(ended) = cluster.check_running() {
                return Ok(Err(ended));
            }
            for (log, before) in self.logs.iter().zip(&before) {
                // The first acknowledgement may be for a record that was in flight already.
                let is_served =
                    log.acknowledged().iter().zip(before).all(|(now, it)| *now > it + 1);
                ensure!(is_served, "a partition of {} takes no appends", log.stream);
            }
            ensure!(self.queue.settled() > settled_before + CONSUMERS, "the queue is not served");
            cluster.check_redundant().await.map(Ok)
        });
        recovered.await?
    }

    /// Stops the producers, lets the consumers drain the queue, and checks every history.
    pub(super) async fn finish_and_check(mut self, cluster: &Cluster, verdict: &mut Verdict) {
        self.logs.iter().for_each(|log| log.stop());
        self.queue.stop_producing();
        while let Some(ended) = self.producers.join_next().await {
            verdict.violations.extend(ended.err().map(|error| error.to_string()));
        }
        let client = cluster.new_client();
        for log in &self.logs {
            for index in 0..PARTITIONS {
                let name = format!("{}/{index}", log.stream);
                verdict.acknowledged += log.acknowledged()[index as usize];
                match read_all(&client, &log.stream, index, RECOVERY_WAIT).await {
                    Ok(stored) => {
                        verdict.add(&name, log.histories()[index as usize].check(&stored))
                    }
                    Err(error) => {
                        verdict.violations.push(format!("{name} cannot be read: {error}"))
                    }
                }
            }
        }
        let drained = until(async || self.check_drained(cluster).await).await;
        verdict.violations.extend(drained.err().map(|error| format!("{error:#}")));
        while let Some(ended) = self.consumers.try_join_next() {
            verdict.violations.push(ended.unwrap_or_else(|error| error.to_string()));
        }
        let history = self.queue.history();
        verdict.add_queue(history.coverage(), history.check(lock(), DELIVERIES_MAX));
    }

    /// Fails while the queue holds a record, including a dead letter that is not forwarded yet.
    async fn check_drained(&self, cluster: &Cluster) -> anyhow::Result<()> {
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
