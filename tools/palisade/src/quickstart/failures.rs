//! The failure steps of the demo: an owner fails, with or without a metadata majority, and another
//! replica takes over.

use std::time::Duration;

use anyhow::Context;
use palisade_cluster::own_command;
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_sidecar::client::{AppendOptions, DataClient, ProducerClient, RecordBatch};

use super::cluster::Cluster;
use super::input::Input;
use super::load::AckHistory;

/// How an owner fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// The process is killed, so its connections close.
    Closed,
    /// The process is paused, so its connections stay open but get no responses.
    Silent,
}

/// A failed owner and the outage that it caused.
#[derive(Debug)]
pub(super) struct Failed {
    pub(super) node: String,
    /// The time from the failure until all of its partitions had acknowledged a new record.
    pub(super) gap: Duration,
}

/// Makes the owner of partition 0 fail, and appends one record to each partition that it owned.
pub(super) async fn fail_owner(
    cluster: &mut Cluster,
    client: &DataClient,
    stream: &str,
    failure: Failure,
    input: &Input,
    history: &mut AckHistory,
) -> anyhow::Result<Failed> {
    let owners = client.owners(stream).await.context("looking up the partition owners")?.owners;
    let first = owners.iter().find(|owner| owner.index == 0).context("partition 0 has no owner")?;
    let same_node = owners.iter().filter(|owner| owner.address == first.address);
    let partitions: Vec<u32> = same_node.map(|owner| owner.index).collect();
    let node = cluster.members.listening_at(&first.address)?;
    let name = node.name.clone();

    let failed = SystemClock.now();
    match failure {
        Failure::Closed => node.process.kill()?,
        Failure::Silent => node.process.set_paused(true)?,
    }
    let appends = partitions.iter().map(|partition| append_one(client, stream, *partition, input));
    let offsets = futures_util::future::try_join_all(appends).await?;
    let gap = SystemClock.now().elapsed_for_holder(failed);

    for (partition, offset) in partitions.into_iter().zip(offsets) {
        history.note_ack(partition, offset, vec![0]);
    }
    Ok(Failed { node: name, gap })
}

/// Appends the first record of the input and returns its offset. The producer is idempotent, so
/// retries do not duplicate it.
async fn append_one(
    client: &DataClient,
    stream: &str,
    partition: u32,
    input: &Input,
) -> anyhow::Result<u64> {
    let mut batch = RecordBatch::builder();
    batch.push(input.record(0)).context("the first record")?;
    let mut producer = ProducerClient::new(client.clone(), stream, partition);
    let appended = producer.append(batch.finish(), AppendOptions::default()).await;
    let appended = appended.with_context(|| {
        format!("{stream}/{partition} accepts no appends after its owner failed")
    })?;
    Ok(appended.base_offset)
}

/// Restarts or resumes a failed node, and waits until its replicas have caught up.
pub(super) async fn bring_back(
    cluster: &mut Cluster,
    stream: &str,
    failed: &Failed,
    failure: Failure,
    history: &mut AckHistory,
) -> anyhow::Result<()> {
    let node = cluster.members.named_mut(&failed.node)?;
    match failure {
        Failure::Closed => node.start(own_command()?)?,
        Failure::Silent => node.process.set_paused(false)?,
    }
    cluster.wait_for_replicas(&failed.node, stream, &history.ends()).await
}
