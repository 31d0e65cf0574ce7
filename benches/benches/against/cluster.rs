//! The loads that need voters and nodes as processes. The clients are always those of this build.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use futures_util::future::try_join_all;
use palisade_benches::ratio::is_trial;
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
const WIDE_PARTITIONS: u32 = 10_000;

/// How long the work that the appends have left gets to end.
const SETTLING: Duration = Duration::from_secs(2);
/// This is a multiple of the periods of the nodes' reports and measurements.
const IDLE_WINDOW: Duration = Duration::from_secs(2);

const ADMIN_CLIENTS: u32 = 16;
/// Each client creates and deletes this many streams.
const STREAMS_PER_CLIENT: u32 = 30;

/// Three voters and three nodes, and a stream with a record in each partition. The stream has three
/// replicas, and the policy that the build gives it by default.
struct Written {
    members: Members,
    client: DataClient,
}

impl Written {
    async fn start(program: &Path, directory: &Path, partitions: u32) -> anyhow::Result<Written> {
        let (members, admin) = start(program, directory, 3).await?;
        let name = STREAM.to_owned();
        let request = CreateStreamRequest { name, partitions, replicas: 3, ..Default::default() };
        admitted(admin.create_stream(&request, TIMEOUT).await?)?;
        let config = DataClientConfig::new(members.data_addresses());
        let client = DataClient::new(DataClientConfig { deadline: TIMEOUT, ..config });
        append_to_each(&client, 0..partitions).await?;
        Ok(Written { members, client })
    }

    /// Returns the percentage of one core that all processes use while no client calls them.
    async fn idle_percent(&mut self) -> anyhow::Result<f64> {
        let mut cpu_time = || -> anyhow::Result<Duration> {
            self.members.iter_mut().map(|member| member.process.cpu_time()).sum()
        };
        tokio::time::sleep(SETTLING).await;
        let before = cpu_time()?;
        let clock = Stopwatch::start();
        loop {
            tokio::time::sleep(IDLE_WINDOW).await;
            let used = cpu_time()? - before;
            if !used.is_zero() {
                return Ok(100.0 * used.div_duration_f64(clock.elapsed()));
            }
        }
    }

    /// Kills a node, and returns the time until each of its partitions has acknowledged a new record.
    async fn failover_ms(mut self) -> anyhow::Result<f64> {
        let owners = self.client.owners(STREAM).await?.owners;
        let victim = &owners.first().context("no partition has an owner")?.address;
        let orphans = owners.iter().filter(|owner| owner.address == *victim);

        let clock = Stopwatch::start();
        self.members.listening_at(victim)?.process.kill()?;
        append_to_each(&self.client, orphans.map(|owner| owner.index)).await?;
        Ok(clock.elapsed().as_secs_f64() * 1e3)
    }
}

pub(crate) fn failover_ms(program: &Path, directory: &Path) -> anyhow::Result<Vec<f64>> {
    block_on(async {
        Ok(vec![Written::start(program, directory, PARTITIONS).await?.failover_ms().await?])
    })
}

pub(crate) fn wide_idle_and_failover(program: &Path, directory: &Path) -> anyhow::Result<Vec<f64>> {
    block_on(async {
        let partitions = if is_trial() { PARTITIONS } else { WIDE_PARTITIONS };
        let mut cluster = Written::start(program, directory, partitions).await?;
        Ok(vec![cluster.idle_percent().await?, cluster.failover_ms().await?])
    })
}

/// Returns the rate at which three voters admit creations and deletions through the admin API.
pub(crate) fn changes_per_s(program: &Path, directory: &Path) -> anyhow::Result<Vec<f64>> {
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
        Ok(vec![f64::from(2 * ADMIN_CLIENTS * STREAMS_PER_CLIENT) / clock.elapsed().as_secs_f64()])
    })
}

fn block_on<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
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

async fn append_to_each(
    client: &DataClient,
    partitions: impl Iterator<Item = u32>,
) -> anyhow::Result<()> {
    try_join_all(partitions.map(|partition| append(client, partition))).await.map(drop)
}

async fn append(client: &DataClient, partition: u32) -> anyhow::Result<()> {
    let mut batch = RecordBatch::builder();
    batch.push(b"record")?;
    let mut producer = ProducerClient::new(client.clone(), STREAM, partition);
    producer.append(batch.finish(), AppendOptions::default()).await?;
    Ok(())
}
