//! The last act of some seeds: the transfers run through one event that affects all transactions.
//! The cluster must be healthy, and must not have run the transfers before.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use palisade_engine_format::producers::{
    DAY_PRODUCERS_KEPT, IDLE_PRODUCERS_KEPT, PRODUCER_IDLE_MIN,
};
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::client::{AppendOptions, DataClient, TransactionClient};
use palisade_sidecar::types::TRANSACTIONS_STREAM;
use palisade_testkit::{Check, Cluster, Fault};
use palisade_workload::batch_of;
use palisade_workload::clients::{Clients, Plan};
use palisade_workload::pace::Pace;
use palisade_workload::target::{ADMIN_DEADLINE, Target, until};
use palisade_workload::transfers::history::Place;
use palisade_workload::transfers::{OUTPUT, PLACES, TransferWorkload, read_position, read_whole};
use tokio::time::sleep;

use super::Transfers;
use crate::adoption::adopt_all;
use crate::disasters::{admitted, create, end_drains, snapshot_with, stream};
use crate::script::PACE;
use crate::{kafka, node};

/// After a recovery, the clients have this long to create anything before the operator comes.
const OPERATOR_DELAY: Duration = Duration::from_secs(15);

/// Less than the reserve of a simulated disk, and more than the end of a transaction must leave.
const FREE_BYTES: u64 = 48 << 20;
const FILLING_RECORD_BYTES: usize = 40 << 10;
/// The space that a partition has already taken holds fewer.
const FILLING_RECORDS_MAX: usize = 2_000;

/// A crowd has this many more producers than a partition keeps.
const CROWD_MARGIN: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Episode {
    /// All voters are lost, and the snapshot may be older than the coordinators and the streams.
    MetadataRecovery,
    /// The disks of all nodes fill up.
    FullDisks,
    /// Thousands of producers come between a transaction's batches and their retries.
    Crowd,
}

impl Episode {
    pub(crate) const ALL: [Episode; 3] =
        [Episode::MetadataRecovery, Episode::FullDisks, Episode::Crowd];

    pub(crate) fn choose() -> Episode {
        Episode::ALL[fastrand::usize(..Episode::ALL.len())]
    }
}

/// Starts the transfers, runs the episode beside them, and checks their history.
pub(crate) async fn transfer_through(cluster: &Cluster, episode: Episode) -> anyhow::Result<()> {
    cluster.note(format!("the transfers run through the episode {episode:?}"));
    end_drains(cluster).await?;
    let mut snapshots = vec![snapshot_with(cluster, kafka::TOPIC).await?];
    for request in TransferWorkload::creations() {
        until(async || admitted(cluster.admin().configure(&request, ADMIN_DEADLINE).await?))
            .await?;
    }
    if fastrand::bool() {
        // This creates the coordinators of Kafka's groups, but not the storage of their positions.
        until(kafka::read_position).await?;
    }
    snapshots.push(snapshot_with(cluster, OUTPUT.stream).await?);
    let all = Plan::new(Pace::new(PACE), fastrand::u64(..));
    let plan = Plan { logs: Vec::new(), has_group: false, has_queue: false, ..all };
    let clients = Clients::start(&mut Settled(cluster), &plan).await?;
    snapshots.push(cluster.admin().snapshot(ADMIN_DEADLINE).await?.to_vec());
    let workload = clients.transfers().context("the plan has transfers")?;
    let transfers = Transfers::new(cluster, workload.clone());

    let acting = async {
        transfers.wait_for_recovery().await?;
        match episode {
            Episode::MetadataRecovery => {
                recover(cluster, &snapshots[fastrand::usize(..snapshots.len())]).await?;
            }
            Episode::FullDisks => fill_disks(cluster).await?,
            Episode::Crowd => retry_after_crowd(cluster, &transfers.loads).await?,
        }
        clients.wait_for_recovery(&mut Settled(cluster)).await?;
        transfers.wait_for_recovery().await
    };
    tokio::select! {
        acted = acting => acted?,
        () = transfers.run(&plan.pace) => unreachable!("the transfers do not end"),
    }

    let checked = clients.finish_and_check(&Settled(cluster)).await;
    checked.violations.iter().for_each(|text| cluster.fail(Check::Safety, text));
    transfers.check().await;
    Ok(())
}

/// A node is away at first, so that some commits have reached only a part of their partitions.
async fn recover(cluster: &Cluster, snapshot: &[u8]) -> anyhow::Result<()> {
    let read_native = async || read_position(&node::new_client(cluster)).await;
    let native_before = until(read_native).await?;
    let kafka_before = until(kafka::read_position).await?;
    let away = fastrand::choice(node::all(cluster)).context("the cluster has nodes")?;
    cluster.inject(if fastrand::bool() { Fault::Kill } else { Fault::Isolation }, away).await;
    cluster.restore_metadata(snapshot);
    sleep(OPERATOR_DELAY.mul_f64(fastrand::f64())).await;
    cluster.heal(away);
    sleep(OPERATOR_DELAY).await;
    for (now, before) in
        [(read_native().await, native_before), (kafka::read_position().await, kafka_before)]
    {
        if let Some(now) = now.ok().filter(|now| *now < before) {
            cluster.fail(Check::Safety, format!("a position has gone from {before} back to {now}"));
        }
    }
    adopt_all(cluster).await?;
    let catalog = cluster.admin().catalog(ADMIN_DEADLINE).await?;
    let has_coordinators =
        catalog.streams.iter().any(|entry| entry.stream.name == TRANSACTIONS_STREAM);
    ensure!(has_coordinators, "the coordinators are not back");
    Ok(())
}

/// One transaction fills the disks, and is aborted. Another, which began before, commits.
async fn fill_disks(cluster: &Cluster) -> anyhow::Result<()> {
    const FILLED: Place = Place { stream: "filled", partition: 0 };

    create(cluster, stream(FILLED.stream, 3)).await?;
    let client = node::new_client(cluster);
    let start =
        |name| TransactionClient::start_with_timeout(client.clone(), name, Duration::from_hours(1));
    let mut small_producer = start("small").await?;
    let mut large_producer = start("large").await?;
    let small = small_producer.begin().await?;
    let large = large_producer.begin().await?;
    large.append(FILLED.stream, 0, batch_of(["aborted"])).await?;
    small.append(FILLED.stream, 0, batch_of(["committed"])).await?;
    client.append(FILLED.stream, 0, batch_of(["behind"]), AppendOptions::default()).await?;

    node::all(cluster).into_iter().for_each(|node| cluster.fill_disk(node, FREE_BYTES));
    let batch = batch_of([".".repeat(FILLING_RECORD_BYTES)]);
    let mut appended = 0;
    while large.append(FILLED.stream, 0, batch.clone()).await.is_ok() {
        appended += 1;
        if appended == FILLING_RECORDS_MAX {
            bail!("{FILLED} takes records without end on a full disk");
        }
    }

    small.commit().await.context("a transaction cannot commit on a full disk")?;
    large.abort().await.context("a transaction cannot be aborted on a full disk")?;
    let records = until(async || read_whole(&client, FILLED).await).await?;
    if !records.values().eq(["committed", "behind"]) {
        cluster.fail(Check::Safety, format!("{FILLED} has {} records, not 2", records.len()));
    }
    for place in PLACES {
        until(async || read_whole(&client, place).await).await.context("on a full disk")?;
    }
    cluster.heal_all();
    Ok(())
}

/// The producer counts as idle by then, and another replica may have taken over.
async fn retry_after_crowd(cluster: &Cluster, loads: &kafka::Loads) -> anyhow::Result<()> {
    let meanwhile = async {
        // A day would exceed the transaction's timeout, so only a large crowd displaces a producer.
        let kept = if fastrand::u8(..4) == 0 { DAY_PRODUCERS_KEPT } else { IDLE_PRODUCERS_KEPT };
        cluster.set_clocks_ahead(PRODUCER_IDLE_MIN + Duration::from_mins(5));
        kafka::send_crowd(kept + CROWD_MARGIN).await?;
        if fastrand::bool() {
            let owner = node::owner_of(cluster, kafka::LOADS).await?;
            cluster.inject(Fault::Kill, owner).await;
            cluster.heal(owner);
        }
        Ok(())
    };
    loads.retry_after(cluster, meanwhile).await
}

/// A cluster whose redundancy is not checked, because a recovery leaves it only one voter.
struct Settled<'a>(&'a Cluster);

impl Target for Settled<'_> {
    fn admin(&self) -> &AdminClient {
        self.0.admin()
    }

    fn new_client(&self) -> DataClient {
        node::new_client(self.0)
    }

    fn names(&self) -> Vec<String> {
        Vec::new()
    }
}
