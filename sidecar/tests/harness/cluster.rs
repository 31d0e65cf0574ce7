//! A whole cluster in one process over real sockets and disks: voters with their session servers,
//! nodes, a client.

use std::path::PathBuf;
use std::time::Duration;

use palisade_engine::IoChoice;
use palisade_sidecar::client::{AppendOptions, DataClient, DataClientConfig, RecordBatch};
use palisade_sidecar::types::{Policy, StreamKind};
use palisade_sidecar::{NodeAgent, NodeConfig, Timings};
use palisade_sidecar_metadata::state::{Command, CreateStream, StreamSettings};
use palisade_sidecar_voter::session::SessionServer;
use tokio::time::Instant;

use crate::harness::{TIMEOUT, Voters, admit, timings};

/// Voters with their session servers, and nodes.
pub struct Cluster {
    pub voters: Voters,
    pub servers: Vec<Option<SessionServer>>,
    pub nodes: Vec<NodeAgent>,
}

impl Cluster {
    pub async fn formed(nodes: usize) -> Cluster {
        Cluster::formed_with(nodes, timings()).await
    }

    /// Like `formed`, with other timeouts.
    pub async fn formed_with(nodes: usize, timings: Timings) -> Cluster {
        let voters = Voters::formed_with(3, timings).await;
        let servers =
            voters.live().map(|voter| Some(SessionServer::start(voter.clone()))).collect();
        let mut cluster = Cluster { voters, servers, nodes: Vec::new() };
        for position in 0..nodes {
            cluster.nodes.push(cluster.start_node(position).await);
        }
        cluster
    }

    pub fn node_directory(&self, position: usize) -> PathBuf {
        self.voters.directory.path().join(format!("n{position}"))
    }

    pub fn node_config(&self, position: usize) -> NodeConfig {
        let sidecars = self.voters.configs.iter().map(|config| config.listen.to_string()).collect();
        let mut config =
            NodeConfig::new(&format!("n{position}"), self.node_directory(position), sidecars);
        config.timings = self.voters.configs[0].timings;
        config.arena_bytes = 16 << 20;
        // The three nodes differ: one shard, two shards, and blocking I/O instead of io_uring.
        config.shards = 1 + position % 2;
        config.io = if position == 2 { IoChoice::Blocking } else { IoChoice::Auto };
        config
    }

    pub async fn start_node(&self, position: usize) -> NodeAgent {
        let node = NodeAgent::start(self.node_config(position)).await.unwrap();
        node.ready(TIMEOUT).await.unwrap();
        node
    }

    pub async fn stop_voter(&mut self, position: usize) {
        self.servers[position].take().unwrap().stop().await;
        self.voters.stop(position).await;
    }

    pub async fn start_voter(&mut self, position: usize) {
        self.voters.start(position).await;
        let server = SessionServer::start(self.voters.voter(position).clone());
        self.servers[position] = Some(server);
    }

    pub fn client(&self) -> DataClient {
        let nodes = self.nodes.iter().map(|node| node.data_address().unwrap().to_string());
        DataClient::new(DataClientConfig::new(nodes.collect()))
    }

    pub async fn create(&self, name: &str, partitions: u32, policy: Policy) {
        self.create_replicated(name, partitions, policy, (1, 1)).await;
    }

    /// Creates a stream with the given replica count and ack quorum.
    pub async fn create_replicated(
        &self,
        name: &str,
        partitions: u32,
        policy: Policy,
        (replicas, ack_quorum): (u8, u8),
    ) {
        let command = Command::CreateStream(CreateStream {
            name: name.into(),
            kind: StreamKind::Log,
            partitions,
            replicas,
            ack_quorum,
            policy,
            settings: StreamSettings::default(),
        });
        admit(self.voters.live().next().unwrap(), command).await;
    }

    pub async fn stop(self) {
        for node in self.nodes {
            node.stop().await.unwrap();
        }
    }
}

pub fn batch(records: &[&[u8]]) -> RecordBatch {
    let mut builder = RecordBatch::builder();
    for record in records {
        builder.push(record).unwrap();
    }
    builder.finish()
}

pub async fn append(client: &DataClient, stream: &str, partition: u32, record: &str) -> u64 {
    let batch = batch(&[record.as_bytes()]);
    let appended = client.append(stream, partition, batch, AppendOptions::default()).await;
    appended.unwrap().base_offset
}

/// Retries an append until it is acknowledged, because a new stream has no owners at first.
pub async fn append_retrying(
    client: &DataClient,
    stream: &str,
    partition: u32,
    record: &str,
) -> u64 {
    let started = Instant::now();
    loop {
        let batch = batch(&[record.as_bytes()]);
        match client.append(stream, partition, batch, AppendOptions::default()).await {
            Ok(appended) => return appended.base_offset,
            Err(error) => assert!(started.elapsed() < TIMEOUT, "{error}"),
        }
    }
}

pub async fn read_all(client: &DataClient, stream: &str, partition: u32) -> Vec<String> {
    let mut records = Vec::new();
    let mut from = 0;
    loop {
        let read = client.read(stream, partition, from, 1 << 20, Duration::ZERO).await.unwrap();
        for batch in &read.batches {
            let text = batch.records().map(|(_, record)| String::from_utf8(record.to_vec()));
            records.extend(text.map(Result::unwrap));
        }
        if read.next_offset >= read.watermarks.committed {
            return records;
        }
        from = read.next_offset;
    }
}
