//! A voter and some nodes in this process, and a client on the calling thread.

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use palisade_benches::load::AppendWork;
use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest};
use palisade_sidecar::client::{AppendOptions, DataClient, DataClientConfig, RecordBatch};
use palisade_sidecar::security::Security;
use palisade_sidecar::types::StreamKind;
use palisade_sidecar::{
    NodeAgent, NodeConfig, NodeOptions, Timings, Voter, VoterConfig, VoterOptions,
};
use tokio::runtime::{Builder, Runtime};

const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<NodeAgent>,
    pub(crate) client: DataClient,
    pub(crate) admin: AdminClient,
    voter: Voter,
    pub(crate) client_runtime: Runtime,
    pub(crate) voter_runtime: Runtime,
}

impl Cluster {
    pub(crate) fn start(directory: &Path, nodes: u8, shards: usize) -> Cluster {
        Cluster::start_with(directory, nodes, shards, |_name| Security::default())
    }

    /// `security_of` has the settings of each member. The client acts as the voter.
    pub(crate) fn start_with(
        directory: &Path,
        nodes: u8,
        shards: usize,
        security_of: impl Fn(&str) -> Security,
    ) -> Cluster {
        let voter_runtime =
            Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        let free = std::net::TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr());
        let listen = free.expect("a free port");
        let mut options = VoterOptions::default();
        options.security = security_of("v1");
        let credentials = options.security.credentials();
        let config = VoterConfig {
            name: "v1".to_owned(),
            data_directory: directory.join("v1"),
            listen,
            admin_listen: ([127, 0, 0, 1], 0).into(),
            peers: vec![("v1".to_owned(), listen.to_string())],
            failure_domain: String::new(),
            timings: Timings::default(),
        };
        let voter =
            voter_runtime.block_on(Voter::start_with(config, options)).expect("the voter starts");
        let start = |number| {
            let name = format!("n{number}");
            let config = NodeConfig::new(&name, directory.join(&name), vec![listen.to_string()]);
            // Engines on one machine would all be pinned to the same core.
            let config = NodeConfig {
                shards,
                pin_shards: config.pin_shards && nodes == 1,
                scrub_bytes_per_second: 0,
                ..config
            };
            let mut options = NodeOptions::default();
            options.security = security_of(&name);
            let node = voter_runtime
                .block_on(NodeAgent::start_with(config, options))
                .expect("the node starts");
            voter_runtime.block_on(node.ready(TIMEOUT)).expect("the node gets a lease");
            node
        };
        let nodes: Vec<_> = (1..=nodes).map(start).collect();
        let addresses =
            nodes.iter().map(|node| node.data_address().expect("it listens").to_string());
        let client = DataClient::with_credentials(
            DataClientConfig::new(addresses.collect()),
            credentials.clone(),
        );
        let admin =
            AdminClient::with_credentials(vec![voter.admin_address().to_string()], credentials);
        let client_runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        Cluster { nodes, client, admin, voter, client_runtime, voter_runtime }
    }

    /// Creates a stream with a replica on every node.
    pub(crate) fn create(&self, name: &str, kind: StreamKind, partitions: u32) {
        let replicas = u8::try_from(self.nodes.len()).expect("there are few nodes");
        let request = CreateStreamRequest {
            name: name.to_owned(),
            kind,
            partitions,
            replicas,
            ..Default::default()
        };
        let answer = self.voter_runtime.block_on(self.admin.create_stream(&request, TIMEOUT));
        assert!(matches!(answer, Ok(AdminAnswer::Admitted { .. })), "{answer:?}");
    }

    /// Runs clients on the calling thread. They get a task of their own, because tokio polls its
    /// sockets between two polls of the main future.
    pub(crate) fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        self.client_runtime.block_on(self.client_runtime.spawn(work)).expect("no fault occurs")
    }

    pub(crate) fn stop(self) {
        drop(self.client_runtime);
        for node in self.nodes {
            self.voter_runtime.block_on(node.stop()).expect("the node stops");
        }
        self.voter_runtime.block_on(self.voter.stop());
    }
}

/// Appends copies of a batch to the partitions in turn.
pub(crate) async fn append(
    client: &DataClient,
    (stream, partitions): (&str, u32),
    batch: &RecordBatch,
    work: AppendWork,
) {
    let mut in_flight = VecDeque::with_capacity(work.window);
    let (mut turns, options) =
        ((0..partitions).cycle().zip(0..work.count), AppendOptions::default());
    loop {
        while in_flight.len() < work.window
            && let Some((partition, _)) = turns.next()
        {
            let pending = client.submit(stream, partition, batch.clone(), options).await;
            in_flight.push_back(pending.expect("the nodes are up"));
        }
        let Some(oldest) = in_flight.pop_front() else { return };
        oldest.acknowledged().await.expect("no fault occurs");
    }
}
