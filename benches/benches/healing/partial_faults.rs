//! The disk of an owner hangs or fills, or its port is blocked. Each node owns one partition.

use std::cell::OnceCell;
use std::ops::Range;
use std::time::Duration;

use anyhow::Context;
use futures_util::future::{try_join, try_join_all};
use palisade_benches::figure::Goal;
use palisade_benches::machine::BusyTime;
use palisade_benches::ratio::{RatioTable, is_wanted, rounds};
use palisade_benches::scratch::Scratch;
use palisade_cluster::{Filter, PrivateNetwork, Volume};
use palisade_sidecar::admin::CreateStreamRequest;
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::{Ack, Cluster, TIMEOUT};
use crate::row;

const FAULTY: &str = "n1";
/// Large enough to use up the space that a node has allocated before its disk fills.
const BATCH_BYTES: usize = 32 << 10;
const WARM_UP: Duration = Duration::from_secs(1);
const BASELINE: Duration = Duration::from_secs(2);
/// How long the writers continue with the new owner.
const AFTERMATH: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    HungDisk,
    FullDisk,
    BlockedPort,
}

pub(crate) async fn measure(
    table: &mut RatioTable,
    network: &PrivateNetwork,
) -> anyhow::Result<()> {
    let faults = [
        (Fault::HungDisk, "hung disk"),
        (Fault::FullDisk, "full disk"),
        (Fault::BlockedPort, "blocked port"),
    ];
    for (fault, name) in faults {
        for (has_majority, with) in [(true, "with"), (false, "without")] {
            let work = format!("{name} {with} the majority");
            if !is_wanted(&work) {
                continue;
            }
            let before = BusyTime::now();
            let mut samples = Vec::new();
            for _ in 0..rounds() {
                samples.push(round(network, fault, has_majority).await.context(work.clone())?);
            }
            let [gaps, during, usual] =
                [0, 1, 2].map(|column| samples.iter().map(|it| it[column]).collect());
            table.gathered(
                row(format!("{work}, longest gap"), "s", "", Goal::AtMost(5.0)),
                gaps,
                before,
            );
            let others = row(
                format!("{work}, other partitions"),
                "appends/s",
                "before",
                Goal::RelationAtLeast(0.9),
            );
            table.gathered_beside(others, during, usual, before);
        }
    }
    Ok(())
}

/// Returns the longest gap of the faulty owner's partition, and the rates of the other partitions
/// during the fault and before it.
async fn round(
    network: &PrivateNetwork,
    fault: Fault,
    has_majority: bool,
) -> anyhow::Result<[f64; 3]> {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let volume = Volume::mount(network, &scratch.join(FAULTY))?;
    let stream =
        CreateStreamRequest { partitions: 3, segment_bytes: 8 << 20, ..Default::default() };
    let mut cluster = Cluster::start(scratch.path(), 3, stream).await?;
    let owned =
        cluster.partitions().await?.into_iter().find(|it| it.owner.as_deref() == Some(FAULTY));
    let affected = owned.context("the node owns no partition")?.index;
    // The voters must first have told every node of the stream.
    try_join_all((0..3).map(|index| cluster.write(index, BATCH_BYTES, |acks| acks.len() > 20)))
        .await?;
    if !has_majority {
        cluster.members[1..3].iter_mut().try_for_each(|voter| voter.process.kill())?;
    }
    let replaced = OnceCell::new();
    let writers = (0..3).map(|index| {
        let replaced = &replaced;
        cluster.write(index, BATCH_BYTES, move |acks| {
            if let [first, .., last] = acks
                && index == affected
                && first.epoch != last.epoch
            {
                replaced.get_or_init(|| last.at);
            }
            replaced.get().is_some_and(|at| at.elapsed() > AFTERMATH)
        })
    });
    let injecting = async {
        sleep(WARM_UP + BASELINE).await;
        let began = Instant::now();
        let node = cluster.members.named(FAULTY)?;
        let frozen = (fault == Fault::HungDisk).then(|| volume.freeze()).transpose()?;
        let filler = (fault == Fault::FullDisk).then(|| volume.fill()).transpose()?;
        if fault == Fault::BlockedPort {
            network
                .cut_off(Some((Filter::Inbound, 0, [node.listen.port(), node.admin.port()])), 0)?;
        }
        Ok((began, frozen, filler))
    };
    let running = timeout(TIMEOUT, try_join(try_join_all(writers), injecting));
    let (mut acks, (began, ..)) = running.await.context("the owner was not replaced")??;
    network.cut_off(None, 0)?;
    let replaced =
        *replaced.get().filter(|at| **at > began).context("the owner moved too early")?;
    let gap = acks.remove(affected as usize).windows(2).map(|it| it[1].at - it[0].at).max();
    Ok([
        gap.context("no appends")?.as_secs_f64(),
        rate(&acks, began..replaced + AFTERMATH),
        rate(&acks, began - BASELINE..began),
    ])
}

fn rate(acks: &[Vec<Ack>], within: Range<Instant>) -> f64 {
    let count = acks.iter().flatten().filter(|ack| within.contains(&ack.at)).count();
    count as f64 / (within.end - within.start).as_secs_f64()
}
