//! A voter and one node in this process, and the loads of a client on the calling thread.

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_benches::load::AppendWork;
use palisade_benches::stopwatch::Stopwatch;
use palisade_engine::{Engine, Partition};
use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest};
use palisade_sidecar::client::{AppendOptions, DataClient, DataClientConfig, RecordBatch};
use palisade_sidecar::{NodeAgent, NodeConfig, Timings, Voter, VoterConfig};
use tokio::runtime::{Builder, Runtime};

const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Node {
    pub(crate) agent: NodeAgent,
    pub(crate) engine: Engine,
    pub(crate) address: String,
    voter: Voter,
    client: DataClient,
    client_runtime: Runtime,
    voter_runtime: Runtime,
}

impl Node {
    pub(crate) fn start(directory: &Path, shards: usize) -> Node {
        let voter_runtime =
            Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        let free = std::net::TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr());
        let listen = free.expect("a free port");
        let voter = Voter::start(VoterConfig {
            name: "v1".to_owned(),
            data_directory: directory.join("v1"),
            listen,
            admin_listen: ([127, 0, 0, 1], 0).into(),
            peers: vec![("v1".to_owned(), listen.to_string())],
            failure_domain: String::new(),
            timings: Timings::default(),
        });
        let voter = voter_runtime.block_on(voter).expect("the voter starts");
        let config = NodeConfig::new("n1", directory.join("n1"), vec![listen.to_string()]);
        let agent = NodeAgent::start(NodeConfig { shards, scrub_bytes_per_second: 0, ..config });
        let agent = voter_runtime.block_on(agent).expect("the node starts");
        voter_runtime.block_on(agent.ready(TIMEOUT)).expect("the node gets a lease");
        let address = agent.data_address().expect("the node listens").to_string();
        Node {
            engine: agent.engine().expect("the engine is open"),
            client: DataClient::new(DataClientConfig::new(vec![address.clone()])),
            client_runtime: Builder::new_current_thread().enable_all().build().expect("a runtime"),
            agent,
            address,
            voter,
            voter_runtime,
        }
    }

    /// Creates a stream, and returns its partitions once they have taken an append.
    pub(crate) fn create(&self, stream: &str, partitions: u32) -> Vec<Partition> {
        let admin = AdminClient::new(vec![format!("http://{}", self.voter.admin_address())]);
        let request =
            CreateStreamRequest { name: stream.to_owned(), partitions, ..Default::default() };
        let answer = self.voter_runtime.block_on(admin.create_stream(&request, TIMEOUT));
        assert!(matches!(answer, Ok(AdminAnswer::Admitted { .. })), "{answer:?}");
        let work = AppendWork { count: partitions.into(), window: 1 };
        self.append((stream, partitions), &palisade_benches::load::batch_of(1, 1), work);
        self.engine.stream_partitions(stream)
    }

    /// Appends to the partitions in turn, and returns the time that it took.
    pub(crate) fn append(
        &self,
        (stream, partitions): (&str, u32),
        batch: &palisade_engine::RecordBatch,
        work: AppendWork,
    ) -> Duration {
        let (batch, options) = (RecordBatch::from(batch.clone()), AppendOptions::default());
        let (client, stream) = (self.client.clone(), stream.to_owned());
        // A task of its own, because tokio polls its sockets between two polls of the main future.
        let appending = self.client_runtime.spawn(async move {
            let (mut in_flight, clock) = (VecDeque::with_capacity(work.window), Stopwatch::start());
            let mut turns = (0..partitions).cycle().zip(0..work.count);
            loop {
                while in_flight.len() < work.window
                    && let Some((partition, _)) = turns.next()
                {
                    let pending = client.submit(&stream, partition, batch.clone(), options).await;
                    in_flight.push_back(pending.expect("the node is up"));
                }
                let Some(oldest) = in_flight.pop_front() else { return clock.elapsed() };
                oldest.acknowledged().await.expect("no fault occurs");
            }
        });
        self.client_runtime.block_on(appending).expect("the appends succeed")
    }

    /// Has `readers` readers read partition 0 from `from` to its end, `passes` times each. Returns
    /// the time that it took, and the bytes of the records.
    pub(crate) fn read(
        &self,
        stream: &str,
        from: u64,
        readers: usize,
        passes: u64,
    ) -> (Duration, u64) {
        let reader = async |_| {
            let (mut next, mut passes, mut bytes) = (from, passes, 0);
            while passes > 0 {
                let read = self.client.read(stream, 0, next, 1 << 20, Duration::ZERO).await;
                let read = read.expect("no fault occurs");
                bytes +=
                    read.batches.iter().map(|it| u64::from(it.head().payload_bytes)).sum::<u64>();
                next = read.next_offset;
                if next == read.watermarks.committed {
                    (next, passes) = (from, passes - 1);
                }
            }
            bytes
        };
        let clock = Stopwatch::start();
        let bytes = self.client_runtime.block_on(join_all((0..readers).map(reader)));
        (clock.elapsed(), bytes.into_iter().sum())
    }

    pub(crate) fn stop(self) {
        self.voter_runtime.block_on(self.agent.stop()).expect("the node stops");
        self.voter_runtime.block_on(self.voter.stop());
    }
}
