//! The link between two of three nodes is cut for a minute. Each node owns one partition.

use std::time::Duration;

use anyhow::Context;
use futures_util::future::{try_join, try_join_all};
use palisade_benches::figure::Goal;
use palisade_benches::machine::BusyTime;
use palisade_benches::ratio::{RatioTable, is_trial, is_wanted, rounds};
use palisade_benches::scratch::Scratch;
use palisade_cluster::PrivateNetwork;
use palisade_sidecar::admin::CreateStreamRequest;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cluster::Cluster;
use crate::row;

const BATCH_BYTES: usize = 1 << 10;
/// The writers run for this long before the cut, and again after it.
const MARGIN: Duration = Duration::from_secs(3);
/// A shorter gap between two acknowledgements is an ordinary delay.
const GAP_MIN: Duration = Duration::from_millis(100);

pub(crate) async fn measure(
    table: &mut RatioTable,
    network: &PrivateNetwork,
) -> anyhow::Result<()> {
    let works = ["with", "without"].map(|it| format!("broken link {it} the majority"));
    if !works.iter().any(|work| is_wanted(work)) {
        return Ok(());
    }
    let before = BusyTime::now();
    let mut samples = Vec::new();
    for _ in 0..rounds() {
        samples.push(round(network).await?);
    }
    for (column, work) in works.iter().enumerate() {
        let lost = row(format!("{work}, time without appends"), "s", "", Goal::AtMost(5.0));
        table.gathered(lost, samples.iter().map(|it| it[column]).collect(), before);
    }
    Ok(())
}

/// Runs a cluster with the majority beside one without it, because both mostly wait. Returns for
/// each how long its worst partition took no appends.
async fn round(network: &PrivateNetwork) -> anyhow::Result<Vec<f64>> {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let mut clusters = Vec::new();
    let mut links = Vec::new();
    for name in ["held", "lost"] {
        let stream = CreateStreamRequest { partitions: 3, ..Default::default() };
        let directory = scratch.join(name);
        std::fs::create_dir(&directory)?;
        let mut cluster = Cluster::start_in(Some(network), &directory, 3, stream).await?;
        // The voters must first have told every node of the stream.
        try_join_all((0..3).map(|index| cluster.write(index, BATCH_BYTES, |acks| acks.len() > 20)))
            .await?;
        if name == "lost" {
            cluster.members[1..3].iter_mut().try_for_each(|voter| voter.process.kill())?;
        }
        // The three voters come first.
        links.push([3, 4].map(|index| (index, cluster.members[index].listen.port())));
        clusters.push(cluster);
    }
    let healed_at =
        Instant::now() + MARGIN + if is_trial() { MARGIN } else { Duration::from_mins(1) };
    let cutting = async {
        sleep(MARGIN).await;
        network.cut_links(&links)?;
        sleep_until(healed_at).await;
        network.cut_links(&[])
    };
    let writing = clusters.iter().map(|cluster| time_without_appends(cluster, healed_at + MARGIN));
    Ok(try_join(try_join_all(writing), cutting).await?.0)
}

async fn time_without_appends(cluster: &Cluster, until: Instant) -> anyhow::Result<f64> {
    let writers =
        (0..3).map(|index| cluster.write(index, BATCH_BYTES, move |_| Instant::now() >= until));
    let lost = try_join_all(writers).await?.into_iter().map(|acks| {
        acks.windows(2)
            .map(|it| it[1].at - it[0].at)
            .filter(|gap| *gap >= GAP_MIN)
            .sum::<Duration>()
    });
    Ok(lost.max().context("no partition")?.as_secs_f64())
}
