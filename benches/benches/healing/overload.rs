//! For ten minutes, clients offer more large and small batches than the disk and the cores take.

use std::cell::Cell;
use std::time::Duration;

use anyhow::ensure;
use futures_util::future::join_all;
use palisade_benches::figure::Goal;
use palisade_benches::machine::BusyTime;
use palisade_benches::ratio::{RatioTable, is_trial, is_wanted};
use palisade_benches::scratch::Scratch;
use palisade_sidecar::admin::CreateStreamRequest;
use palisade_sidecar::client::AppendOptions;
use tokio::time::Instant;

use crate::cluster::{Cluster, STREAM, batch_of};
use crate::row;

const DURATION: Duration = Duration::from_secs(600);
const TRIAL_DURATION: Duration = Duration::from_secs(3);
const PARTITIONS: u32 = 24;
const CLIENTS: usize = 16;
/// Each client has one batch of each size in flight to each partition: 400 MB in all.
const BATCH_BYTES: [usize; 3] = [100, 16 << 10, 1 << 20];

pub(crate) async fn measure(table: &mut RatioTable) -> anyhow::Result<()> {
    let work = "ten minutes of overload";
    if !is_wanted(work) {
        return Ok(());
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let stream = CreateStreamRequest {
        partitions: PARTITIONS,
        segment_bytes: 16 << 20,
        retention_bytes: Some(32 << 20),
        ..Default::default()
    };
    let cluster = Cluster::start(scratch.path(), 3, stream).await?;
    let before = BusyTime::now();
    let first = cluster.partitions().await?;
    let end = Instant::now() + if is_trial() { TRIAL_DURATION } else { DURATION };
    let batches = BATCH_BYTES.map(batch_of);
    let [acknowledged, failed] = &[0u64; 2].map(Cell::new);
    let clients: [_; CLIENTS] = std::array::from_fn(|_| cluster.client());
    let mut writers = Vec::new();
    for (client, partition) in
        clients.iter().flat_map(|it| std::iter::repeat(it).zip(0..PARTITIONS))
    {
        writers.extend(batches.iter().map(|batch| async move {
            while Instant::now() < end {
                let appended =
                    client.append(STREAM, partition, batch.clone(), AppendOptions::default()).await;
                if appended.is_ok() { acknowledged } else { failed }.update(|count| count + 1);
            }
        }));
    }
    join_all(writers).await;
    ensure!(acknowledged.get() > 0, "no append has succeeded");
    table.note(format!(
        "{work}: {} appends succeeded, and {} failed",
        acknowledged.get(),
        failed.get()
    ));
    let last = cluster.partitions().await?;
    let moved: Vec<_> =
        last.iter().zip(&first).filter(|(last, first)| last.epoch != first.epoch).collect();
    moved.iter().for_each(|(last, _)| println!("{}: {:?}", last.name, last.history.last()));
    table.gathered(
        row(format!("{work}, new owners"), "partitions", "", Goal::AtMost(0.0)),
        vec![moved.len() as f64],
        before,
    );
    Ok(())
}
