//! The demo cluster: three voters in this process, and three nodes in child processes. They
//! communicate only over loopback sockets.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::agent::NodeStatus;
use palisade_sidecar::client::{DataClient, DataClientConfig};
use palisade_sidecar::role::{Timings, VoterConfig};
use palisade_sidecar::voter::Voter;

use super::node_process::NodeProcess;
use crate::cli::Io;
use crate::local::{ChildProcess, free_addresses};

const VOTERS: usize = 3;
/// The number of data nodes.
pub(crate) const NODES: usize = 3;

/// The time limit for a node to register and open its directory, or to catch up after a failure.
const NODE_READY: Duration = Duration::from_secs(30);
/// How often a node's status is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// All voters and nodes, running or stopped.
pub(crate) struct Cluster {
    voters: Vec<VoterSlot>,
    nodes: Vec<NodeProcess>,
    admin: AdminClient,
}

struct VoterSlot {
    config: VoterConfig,
    running: Option<Voter>,
}

impl Cluster {
    /// Starts all voters and nodes under `directory`, and waits until the nodes are serving.
    pub(crate) async fn start(directory: &Path, io: Io) -> anyhow::Result<Cluster> {
        let ports = free_addresses(2 * (VOTERS + NODES))?;
        let (of_voters, of_nodes) = ports.split_at(2 * VOTERS);
        let (listen, admin_listen) = of_voters.split_at(VOTERS);
        let sidecars: Vec<String> = listen.iter().map(ToString::to_string).collect();
        let nodes = (1..).zip(of_nodes.chunks(2)).map(|(number, addresses)| NodeProcess {
            name: format!("n{number}"),
            directory: directory.join(format!("n{number}")),
            listen: addresses[0],
            admin: addresses[1],
            sidecars: sidecars.join(","),
            io,
            process: ChildProcess::new(&format!("n{number}")),
        });
        let urls = admin_listen.iter().map(|address| format!("http://{address}")).collect();
        let mut cluster = Cluster {
            voters: voters(directory, listen, admin_listen),
            nodes: nodes.collect(),
            admin: AdminClient::new(urls),
        };
        cluster.start_voters(&[0, 1, 2]).await?;
        for index in 0..NODES {
            cluster.nodes[index].start()?;
        }
        for index in 0..NODES {
            cluster.wait_for(index, |node| node.is_serving && node.lease.is_usable).await?;
        }
        Ok(cluster)
    }

    /// Starts the voters with these indexes.
    pub(crate) async fn start_voters(&mut self, indexes: &[usize]) -> anyhow::Result<()> {
        for index in indexes {
            let slot = &mut self.voters[*index];
            ensure!(slot.running.is_none(), "voter {} is already running", slot.config.name);
            let voter = Voter::start(slot.config.clone())
                .await
                .with_context(|| format!("starting voter {}", slot.config.name))?;
            slot.running = Some(voter);
        }
        Ok(())
    }

    /// Stops the voters with these indexes, as if their processes had exited.
    pub(crate) async fn stop_voters(&mut self, indexes: &[usize]) -> anyhow::Result<()> {
        for index in indexes {
            let slot = &mut self.voters[*index];
            let Some(voter) = slot.running.take() else {
                bail!("voter {} is already stopped", slot.config.name);
            };
            voter.stop().await;
        }
        Ok(())
    }

    /// Finds a node by name.
    pub(crate) fn node(&mut self, name: &str) -> anyhow::Result<&mut NodeProcess> {
        let found = self.nodes.iter_mut().find(|node| node.name == name);
        found.with_context(|| format!("there is no node {name}"))
    }

    /// Finds a node by its data address.
    pub(crate) fn node_at(&mut self, address: &str) -> anyhow::Result<&mut NodeProcess> {
        let mut nodes = self.nodes.iter_mut();
        let found = nodes.find(|node| node.listen.to_string() == address);
        found.with_context(|| format!("no node listens at {address}"))
    }

    /// Waits until a node is serving and its replicas have reached the committed offsets in `ends`,
    /// which is indexed by partition.
    pub(crate) async fn wait_for_replicas(
        &self,
        name: &str,
        stream: &str,
        ends: &[u64],
    ) -> anyhow::Result<()> {
        let index = self.nodes.iter().position(|node| node.name == name);
        let index = index.with_context(|| format!("there is no node {name}"))?;
        let has_all = |node: &NodeStatus| {
            (0_u32..).zip(ends).all(|(partition, end)| {
                let name = format!("{stream}/{partition}");
                let mut replicas = node.partitions.iter();
                replicas.any(|replica| replica.name == name && replica.watermarks.committed >= *end)
            })
        };
        self.wait_for(index, |node| node.is_serving && has_all(node)).await
    }

    async fn wait_for(
        &self,
        index: usize,
        is_met: impl Fn(&NodeStatus) -> bool,
    ) -> anyhow::Result<()> {
        let node = &self.nodes[index];
        let asked = AdminClient::new(vec![format!("http://{}", node.admin)]);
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

    /// Stops the nodes gracefully, and then the voters.
    pub(crate) async fn stop(self) -> anyhow::Result<()> {
        for mut node in self.nodes {
            node.process.stop().await?;
        }
        for voter in self.voters.into_iter().filter_map(|slot| slot.running) {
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
        self.voters
            .iter()
            .map(|slot| (slot.config.name.as_str(), format!("http://{}", slot.config.admin_listen)))
    }

    /// Creates a data client for all nodes.
    pub(crate) fn data_client(&self) -> DataClient {
        let nodes = self.nodes.iter().map(|node| node.listen.to_string()).collect();
        // This is longer than any outage in the demo.
        let deadline = NODE_READY;
        DataClient::new(DataClientConfig { deadline, ..DataClientConfig::new(nodes) })
    }

    /// Returns the mean on-disk size of a write group, over all nodes so far.
    pub(crate) async fn group_bytes_mean(&self) -> anyhow::Result<f64> {
        let (mut bytes, mut groups) = (0, 0);
        for node in &self.nodes {
            let asked = AdminClient::new(vec![format!("http://{}", node.admin)]);
            let status = asked.node(NODE_READY).await.context("asking a node for its counters")?;
            bytes += status.shards.iter().map(|shard| shard.group_bytes).sum::<u64>();
            groups += status.shards.iter().map(|shard| shard.groups).sum::<u64>();
        }
        Ok(bytes as f64 / (groups as f64).max(1.0))
    }
}

fn voters(directory: &Path, listen: &[SocketAddr], admin_listen: &[SocketAddr]) -> Vec<VoterSlot> {
    let peers: Vec<(String, String)> = (1..)
        .zip(listen)
        .map(|(number, address)| (format!("v{number}"), address.to_string()))
        .collect();
    let slot = |((name, _), (listen, admin_listen)): (&(String, String), (&_, &_))| VoterSlot {
        config: VoterConfig {
            name: name.clone(),
            data_directory: directory.join(name),
            listen: *listen,
            admin_listen: *admin_listen,
            peers: peers.clone(),
            failure_domain: String::new(),
            timings: Timings::default(),
        },
        running: None,
    };
    peers.iter().zip(listen.iter().zip(admin_listen)).map(slot).collect()
}
