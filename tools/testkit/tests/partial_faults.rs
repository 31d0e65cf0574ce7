//! A member that runs but cannot serve gives way, and `doctor` names it. Times are virtual.

use std::time::Duration;

use palisade_sidecar::types::Policy;
use palisade_testkit::{Cluster, Error, Fault, Member, Simulation};
use tokio::time::sleep;

use crate::example::{LineClient, start};

const WAIT: Duration = Duration::from_secs(20);

fn simulation(policy: Policy) -> Simulation {
    Simulation::new(start, || LineClient).stream("lines", policy)
}

async fn assert_found(cluster: &Cluster, code: &str, member: Member) -> Result<(), Error> {
    let found = cluster.admin().doctor(WAIT).await?;
    let name = member.to_string();
    assert!(found.iter().any(|it| it.code == code && it.what.contains(&name)), "{found:?}");
    Ok(())
}

async fn leader(cluster: &Cluster) -> Result<Member, Error> {
    let name = cluster.admin().status(WAIT).await?.majority.leader;
    Ok(cluster.members().into_iter().find(|it| Some(it.to_string()) == name).ok_or("no leader")?)
}

#[test]
fn unreachable_owner_is_replaced_for_good_with_and_without_the_majority() {
    for fault in [Fault::BlockedPorts, Fault::LargeFramesDropped] {
        for has_majority in [true, false] {
            let script = simulation(Policy::SelfElect).script(async move |cluster| {
                if !has_majority {
                    cluster.lose_majority().await;
                }
                let faulty = cluster.owner();
                cluster.inject(fault, faulty).await;
                sleep(WAIT / 2).await;
                for _ in 0..5 {
                    cluster.wait_until_served(WAIT).await?;
                    assert_ne!(cluster.owner(), faulty);
                    sleep(Duration::from_secs(2)).await;
                }
                assert_eq!(cluster.admin().cluster_status(WAIT).await?.survives[0].nodes, 0);
                assert_found(cluster, "node_unreachable", faulty).await
            });

            assert_eq!(script.run_seed(1).violations, [], "{fault:?}, majority: {has_majority}");
        }
    }
}

#[test]
fn leader_that_the_nodes_cannot_reach_hands_over() {
    let script = simulation(Policy::FailClosed).script(async |cluster| {
        let faulty = leader(cluster).await?;
        cluster.inject(Fault::CutFromNodes, faulty).await;
        sleep(WAIT / 2).await;
        assert_ne!(leader(cluster).await?, faulty);
        cluster.wait_until_served(WAIT).await
    });

    assert_eq!(script.run_seed(1).violations, []);
}

#[test]
fn voter_with_a_hung_disk_is_a_finding() {
    let script = simulation(Policy::FailClosed).script(async |cluster| {
        let faulty = Member::Voter(if leader(cluster).await? == Member::Voter(3) { 2 } else { 3 });
        cluster.inject(Fault::HungDisk, faulty).await;
        sleep(WAIT / 2).await;
        assert_found(cluster, "voter_stalled", faulty).await
    });

    assert_eq!(script.run_seed(1).violations, []);
}
