//! The producers and consumers of the benchmark.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use palisade_benches::load::AppendWork;
use palisade_sidecar::client::{DataClient, GroupMember, QueueClient, RecordBatch, Settlement};
use tokio::task::JoinSet;

pub(crate) const BATCH_RECORDS: u32 = 100;
pub(crate) const CONSUMERS: u32 = 8;
const LONG_POLL: Duration = Duration::from_secs(5);

/// A stream, and the client that reaches it.
#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) client: DataClient,
    pub(crate) name: &'static str,
    pub(crate) partitions: u32,
}

impl Target {
    /// Appends `count` batches to the partitions in turn, with `window` in flight.
    pub(crate) async fn produce(self, batch: RecordBatch, count: u64, window: usize) {
        let work = AppendWork { count, window };
        crate::cluster::append(&self.client, (self.name, self.partitions), &batch, work).await;
    }

    /// Starts one reader for each partition at its end. Together they read `records` records.
    pub(crate) async fn start_readers(&self, records: u64) -> JoinSet<()> {
        let mut readers = JoinSet::new();
        for partition in 0..self.partitions {
            let Target { client, name, partitions } = self.clone();
            let mut next =
                client.watermarks(name, partition).await.expect("the nodes are up").committed;
            let end = next + records / u64::from(partitions);
            readers.spawn(async move {
                while next < end {
                    let read = client
                        .read(name, partition, next, 1 << 20, LONG_POLL)
                        .await
                        .expect("no fault occurs");
                    next += read
                        .batches
                        .iter()
                        .map(|batch| batch.records().count() as u64)
                        .sum::<u64>();
                }
            });
        }
        readers
    }

    /// Has competing consumers receive and acknowledge `records` records, a batch at a time.
    pub(crate) async fn drain(self, records: u64) {
        let unclaimed = Arc::new(AtomicU64::new(records));
        let mut consumers = JoinSet::new();
        for _ in 0..CONSUMERS {
            let mut queue = QueueClient::new(self.client.clone(), self.name);
            let unclaimed = unclaimed.clone();
            let claim = move || {
                unclaimed.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |it| {
                    it.checked_sub(BATCH_RECORDS.into())
                })
            };
            consumers.spawn(async move {
                while claim().is_ok() {
                    let mut wanted = BATCH_RECORDS as usize;
                    while wanted > 0 {
                        let received =
                            queue.receive(wanted, LONG_POLL).await.expect("no fault occurs");
                        let receipts: Vec<_> =
                            received.iter().map(|record| record.receipt).collect();
                        queue
                            .settle(&receipts, Settlement::Acknowledge)
                            .await
                            .expect("no lock expires");
                        wanted -= receipts.len();
                    }
                }
            });
        }
        consumers.join_all().await;
    }
}

/// Has each member commit `rounds` times, with one commit in flight for each list of members.
pub(crate) async fn commit(lists: Vec<Vec<GroupMember>>, rounds: u64) {
    let mut tasks = JoinSet::new();
    for mut members in lists {
        tasks.spawn(async move {
            for offset in 0..rounds {
                for member in &mut members {
                    member.commit(&[(0, offset)]).await.expect("no fault occurs");
                }
            }
        });
    }
    tasks.join_all().await;
}
