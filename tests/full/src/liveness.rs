//! While a fault lasts, a partition with enough healthy replicas is served as its policy promises.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt as _;
use palisade_sidecar::Timings;
use palisade_sidecar::admin::{AdminClient, PartitionEntry};
use palisade_sidecar::types::Policy;
use palisade_testkit::{Check, Cluster, Fault, Member};
use palisade_workload::clients::Clients;
use palisade_workload::target::ADMIN_DEADLINE;
use tokio::time::{Instant, sleep};

use crate::{kafka, truth};

/// A failover takes up to a lease, and a client may first wait out one request's deadline.
const SERVED_WITHIN: Duration = Duration::from_secs(20);

const POLL: Duration = Duration::from_millis(500);

/// Checks liveness, and then truth if any client is not served.
pub(crate) async fn check(cluster: &Cluster, clients: &Clients) -> anyhow::Result<()> {
    let deadline = Instant::now() + SERVED_WITHIN;
    // The leases from before the fault would hide a cluster that cannot renew them.
    sleep(Timings::default().lease).await;
    let mut faults = cluster.faults();
    faults.retain(|(fault, _)| *fault != Fault::WrongClock);
    let faulty: BTreeSet<_> = faults.iter().map(|(_, member)| *member).collect();
    let Some(voter) = (1..=3).map(Member::Voter).find(|it| !faulty.contains(it)) else {
        return Ok(());
    };
    let admin = AdminClient::new(vec![format!("http://{}", voter.admin_address())]);
    let before = clients.progress();
    if (1..=3).filter(|it| faults.contains(&(Fault::Kill, Member::Voter(*it)))).count() > 1 {
        check_closed(cluster, clients, &admin).await?;
    }
    let topic = cluster.wait_until_served(2 * SERVED_WITHIN).map(|it| it.is_ok()).shared();
    loop {
        let is_topic_served = topic.clone().now_or_never() == Some(true);
        let mut unserved = clients.unserved(&before);
        unserved.extend((!is_topic_served).then(|| vec![format!("{}/0", kafka::TOPIC)]));
        if unserved.is_empty() {
            return Ok(());
        }
        let promised = promised(&admin, &faulty).await?;
        unserved.retain(|needed| needed.iter().all(|partition| promised.contains(partition)));
        let is_late = Instant::now() >= deadline;
        if unserved.is_empty() || is_late {
            // If the policies allow the outage, any of the faults explains it.
            let untrue = truth::check_outage(&admin, &faults, !unserved.is_empty()).await?;
            if is_late || untrue.is_none() {
                untrue.into_iter().for_each(|text| cluster.fail(Check::Truth, text));
                return report_outage(cluster, &admin, &unserved.concat()).await;
            }
        }
        sleep(POLL).await;
    }
}

async fn report_outage(
    cluster: &Cluster,
    admin: &AdminClient,
    unserved: &[String],
) -> anyhow::Result<()> {
    let faults = truth::describe(&cluster.faults());
    for partition in admin.partitions(None, ADMIN_DEADLINE).await? {
        let PartitionEntry { name, owner, replicas, joining, .. } = partition;
        if unserved.contains(&name) {
            let owner = owner.as_deref().unwrap_or("none");
            let state = format!("owner {owner}, replicas {replicas:?}, joining {joining:?}");
            cluster
                .fail(Check::Liveness, format!("during {faults}, {name} is not served: {state}"));
        }
    }
    Ok(())
}

/// One lease after the loss of the majority, a `fail-closed` stream acknowledges nothing.
async fn check_closed(
    cluster: &Cluster,
    clients: &Clients,
    admin: &AdminClient,
) -> anyhow::Result<()> {
    let streams = admin.streams(ADMIN_DEADLINE).await?;
    for log in clients.logs() {
        if streams.iter().any(|it| it.name == log.stream && it.policy == Policy::FailClosed) {
            let before = log.acknowledged();
            sleep(POLL).await;
            if log.acknowledged() != before {
                cluster.fail(Check::Safety, format!("{} is served without a lease", log.stream));
            }
        }
    }
    Ok(())
}

/// Returns the partitions that must be served without the `faulty` members.
async fn promised(admin: &AdminClient, faulty: &BTreeSet<Member>) -> anyhow::Result<Vec<String>> {
    let has_majority = faulty.iter().filter(|it| matches!(it, Member::Voter(_))).count() < 2;
    let is_healthy = |name: &String| faulty.iter().all(|member| member.to_string() != *name);
    let streams = admin.streams(ADMIN_DEADLINE).await?;
    let is_promised = |partition: &PartitionEntry| {
        let replicas = partition.replicas.iter();
        let (count, quorum) = (replicas.len(), usize::from(partition.ack_quorum));
        let needed = quorum.max((count + 1).saturating_sub(quorum));
        let is_allowed =
            match streams.iter().find(|it| it.uuid == partition.stream).map(|it| it.policy) {
                Some(Policy::SelfElect) => true,
                Some(Policy::ServeSettled) => {
                    has_majority || partition.owner.iter().any(is_healthy)
                }
                _ => has_majority,
            };
        is_allowed && replicas.filter(|it| is_healthy(it)).count() >= needed
    };
    let partitions = admin.partitions(None, ADMIN_DEADLINE).await?;
    Ok(partitions.into_iter().filter(is_promised).map(|partition| partition.name).collect())
}
