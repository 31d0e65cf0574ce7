//! The commit rate of a cluster whose voter has stopped, against one whose voter runs.

use std::path::Path;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use palisade_benches::figure::Goal;
use palisade_benches::load::batch_of;
use palisade_benches::ratio::{RatioTable, is_wanted, scaled_time};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::{Stopwatch, pause};
use palisade_cluster::InProcess;
use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest};
use palisade_sidecar::client::{DataClient, DataClientConfig, RecordBatch, TransactionClient};
use palisade_sidecar::security::Security;
use palisade_sidecar::{NodeConfig, Timings};
use tokio::runtime::Builder;

use super::row;

const PRODUCERS: u32 = 16;
const PARTITIONS: u32 = 3;
const ROUND: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(60);

async fn start(directory: &Path) -> (InProcess, Vec<TransactionClient>) {
    let configure = |config: &mut NodeConfig| config.shards = 1;
    let members = InProcess::start(directory, 3, configure, |_name| Security::default()).await;
    let members = members.expect("the cluster starts");
    let request = CreateStreamRequest {
        name: "s".into(),
        partitions: PARTITIONS,
        replicas: 3,
        ..Default::default()
    };
    let answer = AdminClient::new(members.admin_urls()).create_stream(&request, TIMEOUT).await;
    assert!(matches!(answer, Ok(AdminAnswer::Admitted { .. })), "{answer:?}");
    let addresses =
        members.nodes.iter().map(|it| it.data_address().expect("it listens").to_string());
    let client = DataClient::new(DataClientConfig {
        deadline: TIMEOUT,
        ..DataClientConfig::new(addresses.collect())
    });
    let mut producers = Vec::new();
    for number in 0..PRODUCERS {
        let producer = TransactionClient::start(client.clone(), &format!("bench {number}")).await;
        producers.push(producer.expect("no fault occurs"));
    }
    commit_rate(&mut producers).await;
    (members, producers)
}

async fn commit_rate(producers: &mut [TransactionClient]) -> f64 {
    let batch: RecordBatch = batch_of(1, 1024);
    let clock = Stopwatch::start();
    let run = async |producer: &mut TransactionClient| {
        let mut count = 0;
        while count == 0 || clock.elapsed() < scaled_time(ROUND) {
            let transaction = producer.begin().await.expect("no fault occurs");
            let appends =
                (0..PARTITIONS).map(|index| transaction.append("s", index, batch.clone()));
            try_join_all(appends).await.expect("no fault occurs");
            transaction.commit().await.expect("no fault occurs");
            count += 1;
        }
        count
    };
    let count: u32 = join_all(producers.iter_mut().map(run)).await.into_iter().sum();
    f64::from(count) / clock.elapsed().as_secs_f64()
}

pub(crate) fn measure(table: &mut RatioTable) {
    let work = "commits without the majority, three replicas, 16 producers";
    if !is_wanted(work) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.expect("a runtime");
    let (held, mut with_majority) = runtime.block_on(start(&scratch.join("held")));
    let (lost, mut without) = runtime.block_on(start(&scratch.join("lost")));
    runtime.block_on(lost.voter.stop());
    // The leases expire during this pause.
    pause(scaled_time(2 * Timings::default().lease));
    table.alternate(
        row(work, "transactions/s", "with the majority", Some(Goal::RelationAtLeast(0.95))),
        || runtime.block_on(commit_rate(&mut without)),
        || runtime.block_on(commit_rate(&mut with_majority)),
    );
    runtime.block_on(held.stop()).expect("the cluster stops");
    let stopped = runtime.block_on(try_join_all(lost.nodes.iter().map(|node| node.stop())));
    stopped.expect("the nodes stop");
}
