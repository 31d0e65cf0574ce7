//! The loads that need voters and nodes as processes. The clients are always those of this build.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use futures_util::future::try_join_all;
use palisade_benches::stopwatch::Stopwatch;
use palisade_cluster::Members;
use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest};
use palisade_sidecar::client::{
    AppendOptions, DataClient, DataClientConfig, ProducerClient, RecordBatch,
};

const TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

const STREAM: &str = "failover";
/// With this many partitions, the work of a failover outweighs the clients' pauses between retries.
const PARTITIONS: u32 = 300;

const ADMIN_CLIENTS: u32 = 16;
/// Each client creates and deletes this many streams.
const STREAMS_PER_CLIENT: u32 = 30;

/// Kills one of three nodes, and returns the time until each of its partitions has acknowledged a
/// new record.
pub(crate) fn failover_ms(program: &Path, directory: &Path) -> anyhow::Result<f64> {
    block_on(async {
        let (mut members, admin) = start(program, directory, 3).await?;
        let request = CreateStreamRequest {
            name: STREAM.to_owned(),
            partitions: PARTITIONS,
            replicas: 3,
            ..Default::default()
        };
        admitted(admin.create_stream(&request, TIMEOUT).await?)?;
        let config = DataClientConfig::new(members.data_addresses());
        let client = DataClient::new(DataClientConfig { deadline: TIMEOUT, ..config });
        try_join_all((0..PARTITIONS).map(|partition| append(&client, partition))).await?;
        let owners = client.owners(STREAM).await?.owners;
        let victim = &owners.first().context("no partition has an owner")?.address;
        let orphans = owners.iter().filter(|owner| owner.address == *victim);

        let clock = Stopwatch::start();
        members.listening_at(victim)?.process.kill()?;
        try_join_all(orphans.map(|owner| append(&client, owner.index))).await?;
        Ok(clock.elapsed().as_secs_f64() * 1e3)
    })
}

/// Returns the rate at which three voters admit creations and deletions through the admin API.
pub(crate) fn changes_per_s(program: &Path, directory: &Path) -> anyhow::Result<f64> {
    block_on(async {
        let (_members, admin) = start(program, directory, 1).await?;
        let create_and_delete = async |client: u32| {
            for number in 0..STREAMS_PER_CLIENT {
                let name = format!("s{client}-{number}");
                let request = CreateStreamRequest { name, partitions: 1, ..Default::default() };
                admitted(admin.create_stream(&request, TIMEOUT).await?)?;
                admitted(admin.delete_stream(&request.name, None, TIMEOUT).await?)?;
            }
            anyhow::Ok(())
        };

        let clock = Stopwatch::start();
        try_join_all((0..ADMIN_CLIENTS).map(create_and_delete)).await?;
        Ok(f64::from(2 * ADMIN_CLIENTS * STREAMS_PER_CLIENT) / clock.elapsed().as_secs_f64())
    })
}

fn block_on(work: impl Future<Output = anyhow::Result<f64>>) -> anyhow::Result<f64> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}

/// Starts three voters and the nodes, waits until the nodes serve, and connects to the leader.
async fn start(
    program: &Path,
    directory: &Path,
    nodes: usize,
) -> anyhow::Result<(Members, AdminClient)> {
    let mut members = Members::on_loopback(directory, 3, nodes)?;
    members.add_node_flags(&["--shards", "1", "--unpinned"]);
    for member in members.iter_mut() {
        member.start(Command::new(program))?;
    }
    let clock = Stopwatch::start();
    for node in members.nodes() {
        let admin = AdminClient::new(vec![node.admin_url()]);
        while !admin.node(TIMEOUT).await.is_ok_and(|it| it.is_serving && it.lease.is_usable) {
            ensure!(clock.elapsed() < TIMEOUT, "{} does not serve: {}", node.name, node.log()?);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    // A follower would forward each change, and the figure would depend on who won the election.
    let status = AdminClient::new(members.admin_urls()).status(TIMEOUT).await?;
    let leader = members.named(&status.majority.leader.context("the voters have no leader")?)?;
    let admin = AdminClient::new(vec![leader.admin_url()]);
    Ok((members, admin))
}

fn admitted(answer: AdminAnswer) -> anyhow::Result<()> {
    match answer {
        AdminAnswer::Admitted { .. } => Ok(()),
        other => bail!("a change was not admitted: {other:?}"),
    }
}

async fn append(client: &DataClient, partition: u32) -> anyhow::Result<()> {
    let mut batch = RecordBatch::builder(0);
    batch.push(b"record")?;
    let mut producer = ProducerClient::new(client.clone(), STREAM, partition);
    producer.append(batch.finish(), AppendOptions::default()).await?;
    Ok(())
}
