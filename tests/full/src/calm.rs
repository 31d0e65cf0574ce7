//! The last act of some seeds: a fault that leaves the owner of Kafka's topic its quorum. A
//! `serve-settled` topic would go on, so a `self-elect` one must too, and nobody may depose the
//! owner. The cluster must be healthy.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use palisade_sidecar::Timings;
use palisade_sidecar::admin::PartitionEntry;
use palisade_sidecar::types::{Policy, Reason, ReplicaState};
use palisade_testkit::{Check, Cluster, Fault, Member};
use palisade_workload::target::{ADMIN_DEADLINE, until};
use tokio::time::sleep;

use crate::{kafka, node};

/// The fault lasts for this many leases, so that every timeout passes.
const LEASES: usize = 3;

const SERVED_WITHIN: Duration = Duration::from_secs(2);

pub(crate) async fn disturb_a_follower(cluster: &Cluster) -> anyhow::Result<()> {
    let stream = cluster.admin().stream(kafka::TOPIC, ADMIN_DEADLINE).await?;
    if stream.is_none_or(|it| it.policy != Policy::SelfElect) {
        return Ok(());
    }
    let before = until(async || settled(cluster).await).await?;
    if before.replicas.len() <= before.ack_quorum.into() {
        return Ok(());
    }
    let mut members = node::all(cluster);
    members.retain(|it| before.replicas.contains(&it.to_string()));
    let (owner, followers): (Vec<_>, Vec<_>) =
        members.into_iter().partition(|it| before.owner == Some(it.to_string()));
    let follower = fastrand::choice(followers).context("no follower")?;

    if fastrand::bool() {
        cluster.lose_majority().await;
    }
    inject(cluster, owner[0], follower).await;
    let mut outages = Vec::new();
    for lease in 0..=LEASES {
        if lease == LEASES {
            cluster.heal(follower);
        }
        sleep(Timings::default().lease).await;
        outages.extend(cluster.wait_until_served(SERVED_WITHIN).await.err());
    }
    cluster.heal_all();

    let after = until(async || settled(cluster).await).await?;
    // The voters may record an earlier election late, so a higher index proves nothing.
    let mut elections = after.history.iter().skip_while(|it| it.epoch != before.epoch);
    // The operator's settings may have the owner or a replica move.
    match elections.nth(1).map(|it| it.reason.clone()) {
        Some(reason @ (Reason::SelfElected | Reason::OwnerFailed)) => {
            let text = format!("the healthy owner {} was deposed: {reason:?}", owner[0]);
            cluster.fail(Check::Liveness, text);
        }
        Some(_) => {}
        None => outages.iter().for_each(|outage| {
            cluster.fail(Check::Liveness, format!("although the owner had its quorum, {outage}"));
        }),
    }
    Ok(())
}

async fn inject(cluster: &Cluster, owner: Member, follower: Member) {
    use Fault::{BlockedPorts, CutFromNodes, Isolation, Kill, Pause};

    if fastrand::bool() {
        cluster.cut(follower, owner);
    } else {
        let faults = [BlockedPorts, CutFromNodes, Isolation, Kill, Pause];
        cluster.inject(faults[fastrand::usize(..faults.len())], follower).await;
    }
}

/// Returns the topic's partition, if all its replicas are in sync and its owner has the writer.
async fn settled(cluster: &Cluster) -> anyhow::Result<PartitionEntry> {
    let admin = cluster.admin();
    ensure!(admin.status(ADMIN_DEADLINE).await?.majority.held, "the majority is lost");
    let found = admin.partition_health(Some(kafka::TOPIC), Some(0), ADMIN_DEADLINE).await?.pop();
    let found = found.context("the topic is missing")?;
    let is_in_sync = found.replica_states.iter().all(|it| it.state == ReplicaState::InSync);
    ensure!(is_in_sync && found.entry.joining.is_empty(), "the replicas are not in sync");
    ensure!(found.entry.owner == Some(cluster.owner().to_string()), "the writer is elsewhere");
    Ok(found.entry)
}
