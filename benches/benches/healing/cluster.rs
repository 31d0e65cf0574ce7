//! A cluster of processes with one `self-elect` stream of three replicas, and its writers.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use palisade_benches::built_program;
use palisade_cluster::{Members, PrivateNetwork};
use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest, PartitionEntry};
use palisade_sidecar::client::{
    AppendOptions, DataClient, DataClientConfig, ProducerClient, RecordBatch,
};
use palisade_sidecar::types::Policy;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

pub(crate) const STREAM: &str = "bench";
/// The timeout for any step.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time between the starts of a writer's appends. It does not make up for a delay.
const PACE: Duration = Duration::from_millis(10);

pub(crate) struct Cluster {
    pub(crate) members: Members,
    pub(crate) admin: AdminClient,
}

/// One acknowledged append.
pub(crate) struct Ack {
    pub(crate) at: Instant,
    pub(crate) latency: Duration,
    pub(crate) epoch: u64,
}

impl Cluster {
    pub(crate) async fn start(
        directory: &Path,
        nodes: usize,
        stream: CreateStreamRequest,
    ) -> anyhow::Result<Cluster> {
        Cluster::start_in(None, directory, nodes, stream).await
    }

    /// In a `network`, each process gets the group by which the firewall knows its packets.
    pub(crate) async fn start_in(
        network: Option<&PrivateNetwork>,
        directory: &Path,
        nodes: usize,
        stream: CreateStreamRequest,
    ) -> anyhow::Result<Cluster> {
        let mut members = Members::on_loopback(directory, 3, nodes)?;
        members.add_node_flags(&["--shards", "1", "--unpinned"]);
        for (index, member) in members.iter_mut().enumerate() {
            let mut command = built_program("palisade");
            if network.is_some() {
                command.gid(PrivateNetwork::group_of(index));
            }
            member.start(command)?;
        }
        let cluster = Cluster { admin: AdminClient::new(members.admin_urls()), members };
        until("the nodes", async || {
            Ok(cluster.admin.nodes(TIMEOUT).await.is_ok_and(|found| found.len() == nodes))
        })
        .await?;
        let stream = CreateStreamRequest {
            name: STREAM.to_owned(),
            replicas: 3,
            policy: Some(Policy::SelfElect),
            ..stream
        };
        let answer = cluster.admin.create_stream(&stream, TIMEOUT).await?;
        ensure!(matches!(answer, AdminAnswer::Admitted { .. }), "{answer:?}");
        until("the owners", async || {
            let owned = cluster.partitions().await?.into_iter().filter(|it| it.owner.is_some());
            Ok(owned.count() == stream.partitions as usize)
        })
        .await?;
        Ok(cluster)
    }

    pub(crate) async fn partitions(&self) -> anyhow::Result<Vec<PartitionEntry>> {
        Ok(self.admin.partitions(Some(STREAM), TIMEOUT).await?)
    }

    /// Returns a client with the default settings.
    pub(crate) fn client(&self) -> DataClient {
        DataClient::new(DataClientConfig::new(self.members.data_addresses()))
    }

    /// Appends at a steady pace until `is_done` with the acknowledgements so far.
    pub(crate) async fn write(
        &self,
        partition: u32,
        bytes: usize,
        is_done: impl Fn(&[Ack]) -> bool,
    ) -> anyhow::Result<Vec<Ack>> {
        let mut producer = ProducerClient::new(self.client(), STREAM, partition);
        let batch = batch_of(bytes);
        let mut acks = Vec::new();
        let mut ticks = interval(PACE);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        while !is_done(&acks) {
            ticks.tick().await;
            let began = Instant::now();
            let epoch = loop {
                match producer.append(batch.clone(), AppendOptions::default()).await {
                    Ok(appended) => break appended.epoch,
                    Err(error) => ensure!(began.elapsed() < TIMEOUT, error),
                }
                ticks.tick().await;
            };
            acks.push(Ack { at: Instant::now(), latency: began.elapsed(), epoch });
        }
        Ok(acks)
    }
}

/// Returns a batch with one record of this size.
pub(crate) fn batch_of(bytes: usize) -> RecordBatch {
    let mut batch = RecordBatch::builder();
    batch.push(&vec![7; bytes]).expect("the record fits");
    batch.finish()
}

pub(crate) async fn until(
    awaited: &str,
    is_there: impl AsyncFn() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let polling = async {
        while !is_there().await? {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    };
    timeout(TIMEOUT, polling).await.with_context(|| format!("waiting for {awaited}"))?
}
