//! The last act of some seeds: an event that affects the whole cluster, and after which nothing may
//! be deleted by mistake. The cluster must be healthy.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use palisade_sidecar::admin::{AdminAnswer, AdminChange, ChangeRequest, CreateStreamRequest};
use palisade_sidecar::client::{AppendOptions, ProducerClient};
use palisade_sidecar::types::{Duty, OperationId};
use palisade_testkit::{Check, Cluster, Fault};
use palisade_workload::batch_of;
use palisade_workload::log_workload::read_all;
use palisade_workload::target::{ADMIN_DEADLINE, RECOVERY_WAIT, until};
use tokio::time::sleep;

use crate::adoption::adopt_all;
use crate::node;
use crate::operator::replace_after;

/// These fill several segments.
const RECORDS: usize = 6;
const RECORD_BYTES: usize = 40 << 10;
const SEGMENT_BYTES: u64 = 64 << 10;
const TIME_LEARNT_WITHIN: Duration = Duration::from_secs(4);
/// Retention has run on a new owner after this time.
const RETAINED_WITHIN: Duration = Duration::from_secs(15);

/// All clocks jump past a stream's limit of age, and another replica takes the stream over. The
/// nodes may have restarted in between.
pub(crate) async fn jump_clocks(cluster: &Cluster) -> anyhow::Result<()> {
    const STREAM: &str = "aging";

    end_drains(cluster).await?;
    create(cluster, CreateStreamRequest { retention_ms: Some(3_600_000), ..stream(STREAM, 3) })
        .await?;
    write(cluster, STREAM).await?;
    cluster.set_clocks_ahead(Duration::from_hours(2));
    sleep(TIME_LEARNT_WITHIN).await;
    // A node that has just booted would also distrust a time far ahead of its newest record.
    write(cluster, STREAM).await?;
    if fastrand::bool() {
        for node in node::all(cluster) {
            node::stop(node);
            sleep(TIME_LEARNT_WITHIN).await;
        }
    }
    cluster.inject(Fault::Kill, node::owner_of(cluster, STREAM).await?).await;
    sleep(RETAINED_WITHIN).await;
    check_records(cluster, STREAM, 2 * RECORDS).await;
    has_finding(cluster, "clock_jumped").await
}

/// After the last snapshot, a limit is lifted, a stream is created, and a single replica moves.
pub(crate) async fn restore_metadata(cluster: &Cluster) -> anyhow::Result<()> {
    const LIMITED: &str = "limited";
    const MOVED: &str = "moved";
    const LATE: &str = "late";

    end_drains(cluster).await?;
    // Otherwise the replica would leave its new node again, if that has crashed often.
    change(cluster, replace_after("never")).await?;
    create(cluster, CreateStreamRequest { retention_bytes: Some(1), ..stream(LIMITED, 3) }).await?;
    create(cluster, stream(MOVED, 1)).await?;
    write(cluster, MOVED).await?;
    let snapshot = snapshot_with(cluster, MOVED).await?;
    let lift = AdminChange::AlterStream {
        name: LIMITED.to_owned(),
        expected_version: None,
        policy: None,
        segment_bytes: None,
        retention_bytes: Some(0),
        retention_ms: None,
    };
    change(cluster, lift).await?;
    create(cluster, stream(LATE, fastrand::u8(1..=3))).await?;
    write(cluster, LIMITED).await?;
    write(cluster, LATE).await?;
    move_away(cluster, MOVED).await?;

    cluster.restore_metadata(&snapshot);

    sleep(RETAINED_WITHIN).await;
    for code in ["retention_paused", "streams_unclaimed"] {
        until(async || has_finding(cluster, code).await).await?;
    }
    check_not_replaced(cluster, stream(LATE, 1)).await?;
    adopt_all(cluster).await?;
    for stream in [LIMITED, MOVED, LATE] {
        check_records(cluster, stream, RECORDS).await;
    }
    Ok(())
}

/// Returns a snapshot of the metadata that has the stream `name`.
pub(crate) async fn snapshot_with(cluster: &Cluster, name: &str) -> anyhow::Result<Vec<u8>> {
    until(async || {
        let streams = cluster.admin().streams(ADMIN_DEADLINE).await?;
        ensure!(streams.iter().any(|stream| stream.name == name), "the voter lags");
        Ok(cluster.admin().snapshot(ADMIN_DEADLINE).await?.to_vec())
    })
    .await
}

/// The operator's last drain can outlast the faults, and a drained node takes no new replica.
pub(crate) async fn end_drains(cluster: &Cluster) -> anyhow::Result<()> {
    for node in node::all(cluster).iter().map(ToString::to_string) {
        let serve = AdminChange::SetDuty { node, duty: Duty::Serving, expected_version: None };
        change(cluster, serve).await?;
    }
    Ok(())
}

pub(crate) fn stream(name: &str, replicas: u8) -> CreateStreamRequest {
    CreateStreamRequest {
        name: name.to_owned(),
        replicas,
        segment_bytes: SEGMENT_BYTES,
        ..Default::default()
    }
}

pub(crate) async fn create(cluster: &Cluster, request: CreateStreamRequest) -> anyhow::Result<()> {
    change(cluster, AdminChange::CreateStream(request)).await
}

async fn change(cluster: &Cluster, change: AdminChange) -> anyhow::Result<()> {
    let request =
        ChangeRequest { operation_id: Some(OperationId::random()), ..ChangeRequest::new(change) };
    until(async || admitted(cluster.admin().change(&request, ADMIN_DEADLINE).await?)).await
}

pub(crate) fn admitted(answer: AdminAnswer) -> anyhow::Result<()> {
    match answer {
        AdminAnswer::Admitted { .. } => Ok(()),
        answer => bail!("a change was not admitted: {answer:?}"),
    }
}

async fn write(cluster: &Cluster, stream: &str) -> anyhow::Result<()> {
    let mut producer = ProducerClient::new(node::new_client(cluster), stream, 0);
    for _ in 0..RECORDS {
        let batch = batch_of([".".repeat(RECORD_BYTES)]);
        until(async || Ok(producer.append(batch.clone(), AppendOptions::default()).await?)).await?;
    }
    Ok(())
}

/// Returns once the replica's first node has deleted its records.
async fn move_away(cluster: &Cluster, stream: &str) -> anyhow::Result<()> {
    let (old, new): (Vec<_>, Vec<_>) =
        node::all(cluster).into_iter().partition(|it| node::replica(*it, stream).is_some());
    // A fourth node may be on the host of the first.
    let target = new.iter().map(ToString::to_string).find(|it| it == "n2" || it == "n3");
    let replicas = vec![target.context("no node can take the replica")?];
    let partition = format!("{stream}/0");
    change(cluster, AdminChange::ChangeReplicas { partition, replicas, expected_epoch: None })
        .await?;
    until(async || {
        let marks = node::replica(old[0], stream).map(|it| it.watermarks());
        if marks.is_some_and(|it| it.log_start < it.log_end) {
            let entries = cluster.admin().partitions(Some(stream), ADMIN_DEADLINE).await?;
            bail!("{} still has the records of {entries:?}", old[0]);
        }
        Ok(())
    })
    .await
}

/// A new stream must not take the name of one that only the nodes know.
async fn check_not_replaced(cluster: &Cluster, stream: CreateStreamRequest) -> anyhow::Result<()> {
    let request = ChangeRequest::new(AdminChange::CreateStream(stream));
    until(async || match cluster.admin().change(&request, ADMIN_DEADLINE).await? {
        AdminAnswer::Admitted { .. } => {
            cluster.fail(Check::Safety, "a new stream has replaced an unclaimed one".to_owned());
            Ok(())
        }
        AdminAnswer::Refused { message, .. } if message.contains("stream adopt") => Ok(()),
        answer => bail!("the refusal does not name the remedy: {answer:?}"),
    })
    .await
}

async fn has_finding(cluster: &Cluster, code: &str) -> anyhow::Result<()> {
    let findings = cluster.admin().doctor(ADMIN_DEADLINE).await?;
    ensure!(findings.iter().any(|it| it.code == code), "doctor does not report {code}");
    Ok(())
}

async fn check_records(cluster: &Cluster, stream: &str, count: usize) {
    let read = until(async || {
        let log = read_all(&node::new_client(cluster), stream, 0, RECOVERY_WAIT).await?;
        ensure!(log.len() >= count, "it has {} of {count}", log.len());
        Ok(())
    });
    if let Err(error) = read.await {
        cluster.fail(Check::Safety, format!("{stream} has lost records: {error:#}"));
    }
}
