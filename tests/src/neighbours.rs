//! Partitions that append alongside a scenario's partition, on an engine with one shard. A
//! partition that appends alone never uses the journal.

use std::cell::Cell;

use futures_util::future::{join, join_all};
use palisade_engine::error::AppendError;
use palisade_engine::{AppendOptions, Engine, Partition};

use crate::workload::batch;
use crate::world::name;

/// Two busy partitions, enough for the shard to create its journal before the scenario begins.
#[derive(Debug)]
pub struct Neighbours {
    engine: Engine,
    partitions: Vec<Partition>,
    /// An upper bound on the journal groups that the neighbours wrote.
    groups_max: Cell<u64>,
}

impl Neighbours {
    /// A journal size that is quick to create and soon wraps around.
    pub const JOURNAL_BYTES: u64 = 1 << 20;

    /// Opens the partitions, and appends until the journal has written a frame.
    pub async fn start(engine: &Engine) -> Neighbours {
        let mut partitions = Vec::new();
        for text in ["s/1", "s/2"] {
            partitions.push(engine.open_partition(&name(text)).await.expect("the disk has space"));
        }
        let neighbours =
            Neighbours { engine: engine.clone(), partitions, groups_max: Cell::new(0) };
        while engine.metrics().shards[0].journal_frames == 0 {
            neighbours.append().await;
        }
        neighbours.groups_max.set(engine.metrics().shards[0].journal_groups);
        neighbours
    }

    /// Keeps the neighbours appending until `work` completes.
    ///
    /// # Panics
    ///
    /// If the journal contains only the neighbours' groups.
    pub async fn run_alongside<T>(&self, work: impl Future<Output = T>) -> T {
        let is_done = Cell::new(false);
        let busy = async { while !is_done.get() && self.append().await {} };
        let working = async {
            let output = work.await;
            is_done.set(true);
            output
        };
        let ((), output) = join(busy, working).await;
        let shard = self.engine.metrics().shards[0];
        assert!(
            shard.journal_groups > self.groups_max.get(),
            "the scenario did not use the journal: {shard:?}"
        );
        output
    }

    /// Appends once to each neighbour. Returns false if all appends failed with a full disk.
    async fn append(&self) -> bool {
        let append = |it: &Partition| it.append(batch(&["busy".into()]), AppendOptions::default());
        let before = self.groups_max.get();
        for answer in join_all(self.partitions.iter().map(append)).await {
            match answer {
                Ok(_) => self.groups_max.set(self.groups_max.get() + 1),
                Err(error) => assert!(matches!(error, AppendError::DiskFull { .. }), "{error}"),
            }
        }
        self.groups_max.get() > before
    }
}
