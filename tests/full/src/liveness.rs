//! While a fault lasts, a partition with enough healthy replicas is served as its policy promises.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt as _;
use palisade_sidecar::Timings;
use palisade_sidecar::admin::{AdminClient, PartitionEntry, PartitionHealth};
use palisade_sidecar::types::Policy;
use palisade_testkit::{Check, Cluster, Fault, Member};
use palisade_workload::clients::Clients;
use palisade_workload::target::ADMIN_DEADLINE;
use tokio::time::{Instant, sleep};

use crate::operator::stream_of;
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
        let promised = promised(&admin, &unserved.concat(), &faulty).await?;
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

/// Returns the `asked` partitions that must be served without the `faulty` members.
async fn promised(
    admin: &AdminClient,
    asked: &[String],
    faulty: &BTreeSet<Member>,
) -> anyhow::Result<Vec<String>> {
    let has_majority = faulty.iter().filter(|it| matches!(it, Member::Voter(_))).count() < 2;
    let is_healthy = |name: &String| faulty.iter().all(|member| member.to_string() != *name);
    let healthy = |nodes: &[String]| nodes.iter().filter(|it| is_healthy(it)).count();
    let can_seal =
        |nodes: &[String], quorum: u8| healthy(nodes) + usize::from(quorum) > nodes.len();
    let mut promised = Vec::new();
    for PartitionHealth { entry, previous_sets, .. } in
        admin.partition_health(None, None, ADMIN_DEADLINE).await?
    {
        if !asked.contains(&entry.name) {
            continue;
        }
        let Some(stream) = admin.stream_health(&stream_of(&entry.name), ADMIN_DEADLINE).await?
        else {
            continue;
        };
        let is_allowed = match stream.entry.policy {
            Policy::SelfElect => true,
            Policy::ServeSettled => has_majority || entry.owner.iter().any(is_healthy),
            Policy::FailClosed => has_majority,
        };
        let fallback = stream.min_replicas.filter(|_| has_majority).unwrap_or(u8::MAX);
        if is_allowed
            && healthy(&entry.replicas) >= entry.ack_quorum.min(fallback).into()
            && can_seal(&entry.replicas, entry.ack_quorum)
            && previous_sets.iter().all(|(nodes, quorum)| can_seal(nodes, *quorum))
        {
            promised.push(entry.name);
        }
    }
    Ok(promised)
}
