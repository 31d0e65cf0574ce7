//! One partition replicated over several engines. Acknowledged records survive any failure of the
//! owner.

mod catch_up;
mod compaction;
mod data_loss;
mod deletions;
mod epoch_start;
mod failover;
mod followers;
mod journals;
mod kept_records;
mod last_writes;
mod lost_replicas;
mod packed_replicas;
mod random_histories;
mod real;
mod removed_replicas;
mod repairs;
mod resets;
mod shared_promises;
mod transactions;
mod truncations;
mod without_majority;

use bytes::Bytes;
use palisade_engine::error::AppendError;
use palisade_engine::{AppendOptions, Durability, Partition};
use palisade_tests::{Cluster, batch, read_log};

/// Appends one record for each name; all must be committed.
pub(crate) async fn append_all(partition: &Partition, names: std::ops::Range<u64>) {
    for name in names {
        let appended = append(partition, name, Durability::Committed).await;
        assert_eq!(appended.expect("an ack quorum is up"), name);
    }
}

/// Submits the record `name` immediately. The future resolves to its offset.
pub(crate) fn append(
    partition: &Partition,
    name: u64,
    durability: Durability,
) -> impl Future<Output = Result<u64, AppendError>> + use<> {
    let options = AppendOptions { durability, ..AppendOptions::default() };
    let record = Bytes::from(format!("record {name}"));
    let appended = partition.append(batch(&[record]), options);
    async move { Ok(appended.await?.base_offset.0) }
}

/// Checks that the committed log of a node is exactly the records with these names, in order.
pub(crate) async fn check_log(cluster: &Cluster, node: usize, names: impl Iterator<Item = u64>) {
    let log = read_log(&cluster.replica(node)).await.expect("the read succeeds");
    let records: Vec<_> = log.whole();
    let expected: Vec<_> = names.map(|name| Bytes::from(format!("record {name}"))).collect();
    assert!(records == expected, "node {node} has {records:?}");
}
