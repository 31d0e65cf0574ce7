//! The demo cluster: three voters in this process, and three nodes in child processes. They
//! communicate only over loopback sockets.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use palisade_cli::Io;
use palisade_cluster::{Member, Members, own_command};
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::client::{DataClient, DataClientConfig};
use palisade_sidecar::types::NodeStatus;
use palisade_sidecar::{Timings, Voter};

const VOTERS: usize = 3;
/// The number of data nodes.
pub(crate) const NODES: usize = 3;

/// The time limit for a node to register and open its directory, or to catch up after a failure.
const NODE_READY: Duration = Duration::from_secs(30);
/// How often a node's status is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The nodes' log filter, unless `PALISADE_LOG` is set. Replication errors are expected in the
/// demo, so they are hidden.
const NODE_LOG_FILTER: &str = "error,palisade_engine::replica=off";

/// All voters and nodes, running or stopped.
pub(crate) struct Cluster {
    pub(super) members: Members,
    voters: [Option<Voter>; VOTERS],
    admin: AdminClient,
}

impl Cluster {
    /// Starts all voters and nodes under `directory`, and waits until the nodes are serving.
    pub(crate) async fn start(directory: &Path, io: Io) -> anyhow::Result<Cluster> {
        let mut members = Members::on_loopback(directory, VOTERS, NODES)?;
        members.add_node_flags(&["--shards", "1", "--unpinned", "--io", io.word()]);
        if std::env::var_os("PALISADE_LOG").is_none() {
            members.set_environment("PALISADE_LOG", NODE_LOG_FILTER);
        }
        let admin = AdminClient::new(members.admin_urls());
        let mut cluster = Cluster { members, voters: Default::default(), admin };
        cluster.start_voters(&[0, 1, 2]).await?;
        for node in cluster.members.nodes_mut() {
            node.log_path = None;
            node.start(own_command()?)?;
        }
        for node in cluster.members.nodes() {
            wait_for(node, |node| node.is_serving && node.lease.is_usable).await?;
        }
        Ok(cluster)
    }

    /// Starts the voters with these indexes.
    pub(crate) async fn start_voters(&mut self, indexes: &[usize]) -> anyhow::Result<()> {
        for index in indexes {
            let member = &self.members[*index];
            let slot = &mut self.voters[*index];
            ensure!(slot.is_none(), "voter {} is already running", member.name);
            let voter = Voter::start(member.voter_config(Timings::default())).await;
            *slot = Some(voter.with_context(|| format!("starting voter {}", member.name))?);
        }
        Ok(())
    }

    /// Stops the voters with these indexes, as if their processes had exited.
    pub(crate) async fn stop_voters(&mut self, indexes: &[usize]) -> anyhow::Result<()> {
        for index in indexes {
            let Some(voter) = self.voters[*index].take() else {
                bail!("voter {} is already stopped", self.members[*index].name);
            };
            voter.stop().await;
        }
        Ok(())
    }

    /// Waits until a node is serving and its replicas have reached the committed offsets in `ends`,
    /// which is indexed by partition.
    pub(crate) async fn wait_for_replicas(
        &self,
        name: &str,
        stream: &str,
        ends: &[u64],
    ) -> anyhow::Result<()> {
        let has_all = |node: &NodeStatus| {
            (0_u32..).zip(ends).all(|(partition, end)| {
                let name = format!("{stream}/{partition}");
                let mut replicas = node.partitions.iter();
                replicas.any(|replica| replica.name == name && replica.watermarks.committed >= *end)
            })
        };
        wait_for(self.members.named(name)?, |node| node.is_serving && has_all(node)).await
    }

    /// Stops the nodes gracefully, and then the voters.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
        for node in self.members.nodes_mut() {
            node.process.stop().await?;
        }
        for voter in self.voters.into_iter().flatten() {
            voter.stop().await;
        }
        Ok(())
    }

    /// Returns an admin client for all voters.
    pub(crate) fn admin(&self) -> &AdminClient {
        &self.admin
    }

    /// Returns the name and admin address of each voter.
    pub(crate) fn admin_urls(&self) -> impl Iterator<Item = (&str, String)> {
        self.members.voters().iter().map(|voter| (voter.name.as_str(), voter.admin_url()))
    }

    /// Creates a data client for all nodes.
    pub(crate) fn data_client(&self) -> DataClient {
        let nodes = self.members.data_addresses();
        // This is longer than any outage in the demo.
        let deadline = NODE_READY;
        DataClient::new(DataClientConfig { deadline, ..DataClientConfig::new(nodes) })
    }

    /// Returns the mean on-disk size of a write group, over all nodes so far.
    pub(crate) async fn group_bytes_mean(&self) -> anyhow::Result<f64> {
        let mut bytes = 0;
        let mut groups = 0;
        for node in self.members.nodes() {
            let asked = AdminClient::new(vec![node.admin_url()]);
            let status = asked.node(NODE_READY).await.context("asking a node for its counters")?;
            bytes += status.shards.iter().map(|shard| shard.group_bytes).sum::<u64>();
            groups += status.shards.iter().map(|shard| shard.groups).sum::<u64>();
        }
        Ok(bytes as f64 / (groups as f64).max(1.0))
    }
}

async fn wait_for(node: &Member, is_met: impl Fn(&NodeStatus) -> bool) -> anyhow::Result<()> {
    let asked = AdminClient::new(vec![node.admin_url()]);
    let started = SystemClock.now();
    loop {
        let answer = asked.node(NODE_READY).await;
        if answer.as_ref().is_ok_and(&is_met) {
            return Ok(());
        }
        let waited = SystemClock.now().elapsed_for_holder(started);
        let why = match answer {
            Ok(node) => node.reason.unwrap_or_else(|| "its replicas are lagging".to_owned()),
            Err(error) => error.to_string(),
        };
        ensure!(waited < NODE_READY, "node {} is not ready: {why}", node.name);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
