//! A cluster of one node, and the loads of its client.

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_benches::load::AppendWork;
use palisade_benches::stopwatch::Stopwatch;
use palisade_engine::{Engine, Partition};
use palisade_sidecar::NodeAgent;
use palisade_sidecar::types::StreamKind;

use crate::cluster::{self, Cluster};

pub(crate) struct Node {
    pub(crate) engine: Engine,
    pub(crate) address: String,
    cluster: Cluster,
}

impl Node {
    pub(crate) fn start(directory: &Path, shards: usize) -> Node {
        Node::of(Cluster::start(directory, 1, shards))
    }

    pub(crate) fn of(cluster: Cluster) -> Node {
        let agent = &cluster.members.nodes[0];
        let address = agent.data_address().expect("the node listens").to_string();
        Node { engine: agent.engine().expect("the engine is open"), address, cluster }
    }

    pub(crate) fn agent(&self) -> &NodeAgent {
        &self.cluster.members.nodes[0]
    }

    /// Creates a stream, and returns its partitions once they have taken an append.
    pub(crate) fn create(&self, stream: &str, partitions: u32) -> Vec<Partition> {
        self.cluster.create(stream, StreamKind::Log, partitions);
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
        let batch = batch.clone();
        let client = self.cluster.client.clone();
        let stream = stream.to_owned();
        self.cluster.run(async move {
            let clock = Stopwatch::start();
            cluster::append(&client, (&stream, partitions), &batch, work).await;
            clock.elapsed()
        })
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
            let mut next = from;
            let mut passes = passes;
            let mut bytes = 0;
            while passes > 0 {
                let read = self.cluster.client.read(stream, 0, next, 1 << 20, Duration::ZERO).await;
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
        let bytes = self.cluster.client_runtime.block_on(join_all((0..readers).map(reader)));
        (clock.elapsed(), bytes.into_iter().sum())
    }

    pub(crate) fn stop(self) {
        self.cluster.stop();
    }
}
