//! The queue step of the demo: a queue loses its owner while some of its records are in flight.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, ensure};
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_sidecar::client::{
    AppendOptions, DataClient, QueueClient, QueueRecord, RecordBatch, Settlement,
};
use serde::Serialize;

use super::cluster::Cluster;
use super::failures::Failed;

pub(super) const QUEUE: &str = "quickstart-jobs";
const JOBS: usize = 100;
/// The jobs that are acknowledged, and those that are only received, when the owner is killed.
const DONE: usize = 40;
const IN_FLIGHT: usize = 20;
const RECEIVE_WAIT: Duration = Duration::from_secs(10);

/// What the queue did after its owner was killed.
#[derive(Debug, Serialize)]
pub(crate) struct QueueReport {
    pub(crate) sent: usize,
    /// The records that were locked when the owner was killed.
    pub(crate) in_flight: usize,
    /// The records that the next owner delivered a second time.
    pub(crate) redelivered: usize,
    /// The different records that were acknowledged.
    pub(crate) acknowledged: usize,
}

/// Kills the queue's owner halfway through its jobs, and finishes them on the next owner.
pub(super) async fn lose_owner(
    cluster: &mut Cluster,
    client: &DataClient,
) -> anyhow::Result<(QueueReport, Failed)> {
    let mut batch = RecordBatch::builder();
    (0..JOBS).try_for_each(|job| batch.push(format!("job {job}").as_bytes()))?;
    client
        .append(QUEUE, 0, batch.finish(), AppendOptions::default())
        .await
        .context("sending jobs")?;
    let mut queue = QueueClient::new(client.clone(), QUEUE);
    let mut done = finish(&mut queue, DONE).await?;
    let in_flight = queue.receive(IN_FLIGHT, RECEIVE_WAIT).await.context("receiving jobs")?.len();

    let owners = client.owners(QUEUE).await.context("looking up the queue's owner")?.owners;
    let node =
        cluster.members.listening_at(&owners.first().context("the queue has no owner")?.address)?;
    let killed = SystemClock.now();
    node.process.kill()?;
    let rest = finish(&mut queue, JOBS).await?;
    let failed =
        Failed { node: node.name.clone(), gap: SystemClock.now().elapsed_for_holder(killed) };

    let redelivered = rest.iter().filter(|job| job.deliveries > 1).count();
    done.extend(rest);
    let acknowledged = done.iter().map(|job| &job.value).collect::<BTreeSet<_>>().len();
    ensure!(
        (done.len(), acknowledged) == (JOBS, JOBS),
        "of {JOBS} jobs, {acknowledged} were acknowledged, in {} acknowledgements",
        done.len()
    );
    Ok((QueueReport { sent: JOBS, in_flight, redelivered, acknowledged }, failed))
}

async fn finish(queue: &mut QueueClient, jobs_max: usize) -> anyhow::Result<Vec<QueueRecord>> {
    let jobs = queue.receive(jobs_max, RECEIVE_WAIT).await.context("receiving jobs")?;
    let receipts: Vec<_> = jobs.iter().map(|job| job.receipt).collect();
    queue.settle(&receipts, Settlement::Acknowledge).await.context("acknowledging jobs")?;
    Ok(jobs)
}
