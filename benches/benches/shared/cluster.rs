//! A voter and some nodes in this process, and a client on the calling thread.

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use palisade_benches::load::AppendWork;
use palisade_cluster::InProcess;
use palisade_sidecar::NodeConfig;
use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest};
use palisade_sidecar::client::{AppendOptions, DataClient, DataClientConfig, RecordBatch};
use palisade_sidecar::security::Security;
use palisade_sidecar::types::StreamKind;
use tokio::runtime::{Builder, Runtime};

const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Cluster {
    pub(crate) members: InProcess,
    pub(crate) client: DataClient,
    pub(crate) admin: AdminClient,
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
        let credentials = security_of("v1").credentials();
        let configure = |config: &mut NodeConfig| {
            config.shards = shards;
            config.scrub_bytes_per_second = 0;
        };
        let starting = InProcess::start(directory, nodes.into(), configure, security_of);
        let members = voter_runtime.block_on(starting).expect("the cluster starts");
        let addresses =
            members.nodes.iter().map(|node| node.data_address().expect("it listens").to_string());
        let client = DataClient::with_credentials(
            DataClientConfig::new(addresses.collect()),
            credentials.clone(),
        );
        let admin = AdminClient::with_credentials(members.admin_urls(), credentials);
        let client_runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        Cluster { members, client, admin, client_runtime, voter_runtime }
    }

    /// Creates a stream with a replica on every node.
    pub(crate) fn create(&self, name: &str, kind: StreamKind, partitions: u32) {
        let replicas = u8::try_from(self.members.nodes.len()).expect("there are few nodes");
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
        self.voter_runtime.block_on(self.members.stop()).expect("the cluster stops");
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
    let mut turns = (0..partitions).cycle().zip(0..work.count);
    let options = AppendOptions::default();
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
