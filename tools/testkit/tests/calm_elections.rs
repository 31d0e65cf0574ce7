//! An election needs a reason, and the status knows of the successor. Times are virtual.

use std::time::Duration;

use palisade_sidecar::admin::{AdminChange, ChangeRequest, PartitionEntry};
use palisade_sidecar::types::{Policy, Reason};
use palisade_testkit::{Cluster, Error, Fault, Member, Simulation};
use tokio::time::sleep;

use crate::example::{LineClient, start};

const WAIT: Duration = Duration::from_secs(20);

fn simulation() -> Simulation {
    Simulation::new(start, || LineClient).stream("lines", Policy::SelfElect)
}

async fn partition(cluster: &Cluster) -> Result<PartitionEntry, Error> {
    Ok(cluster.admin().partitions(Some("lines"), WAIT).await?.remove(0))
}

fn followers(cluster: &Cluster) -> Vec<Member> {
    (1..=3).map(Member::Node).filter(|node| *node != cluster.owner()).collect()
}

#[test]
fn follower_that_returns_from_isolation_deposes_nobody() {
    let script = simulation().script(async |cluster| {
        let before = partition(cluster).await?.epoch;
        cluster.inject(Fault::Isolation, followers(cluster)[0]).await;
        sleep(WAIT).await;
        cluster.heal_all();
        sleep(WAIT / 2).await;
        assert_eq!(partition(cluster).await?.epoch, before);
        Ok(())
    });

    assert_eq!(script.run_seed(1).violations, []);
}

#[test]
fn broken_link_deposes_nobody_and_delays_no_later_failover() {
    for follower in 0..2 {
        let script = simulation().script(async move |cluster| {
            let owner = cluster.owner();
            cluster.lose_majority().await;
            cluster.cut(followers(cluster)[follower], owner);
            sleep(WAIT).await;
            cluster.wait_until_served(WAIT / 10).await?;
            assert_eq!(cluster.owner(), owner);

            cluster.inject(Fault::Kill, owner).await;
            cluster.wait_until_served(WAIT / 4).await
        });

        assert_eq!(script.run_seed(1).violations, []);
    }
}

#[test]
fn successor_gets_the_consent_of_a_member_that_still_has_the_majority() {
    let script = simulation().script(async |cluster| {
        cluster.inject(Fault::CutFromVoters, followers(cluster)[0]).await;
        sleep(WAIT / 2).await;
        cluster.inject(Fault::Kill, cluster.owner()).await;
        cluster.wait_until_served(WAIT).await
    });

    assert_eq!(script.run_seed(1).violations, []);
}

#[test]
fn status_shows_the_successor_while_the_majority_is_lost() {
    let script = simulation().script(async |cluster| {
        cluster.lose_majority().await;
        cluster.inject(Fault::CutFromNodes, cluster.owner()).await;
        sleep(WAIT / 2).await;
        cluster.wait_until_served(WAIT).await?;

        let stops = cluster.admin().status(WAIT).await?.stops;
        assert!(!stops.iter().any(|it| it.starts_with("appends")), "{stops:?}");
        assert_eq!(partition(cluster).await?.owner, Some(cluster.owner().to_string()));
        Ok(())
    });

    assert_eq!(script.run_seed(1).violations, []);
}

#[test]
fn node_that_keeps_crashing_is_reported_and_replaced_across_a_change_of_the_leader() {
    let script = simulation().nodes(4).script(async |cluster| {
        let admin = cluster.admin();
        let change = AdminChange::SetConfig {
            key: "replicas.replace".into(),
            value: "20s".into(),
            expected_version: None,
        };
        admin.change(&ChangeRequest { change, dry_run: false, operation_id: None }, WAIT).await?;
        let crashing = cluster.owner();
        for crash in 0..7 {
            cluster.inject(Fault::Kill, crashing).await;
            if crash == 3 {
                let leader = admin.status(WAIT).await?.majority.leader;
                let mut members = cluster.members().into_iter();
                cluster
                    .inject(
                        Fault::Pause,
                        members.find(|it| Some(it.to_string()) == leader).unwrap(),
                    )
                    .await;
            }
            sleep(Duration::from_secs(2)).await;
            cluster.heal_all();
            sleep(Duration::from_secs(3)).await;
        }

        assert!(admin.doctor(WAIT).await?.iter().any(|it| it.code == "node_crashing"));
        let after = partition(cluster).await?;
        assert!(!after.replicas.contains(&crashing.to_string()), "{after:?}");
        assert!(after.history.iter().any(|it| it.reason == Reason::ReplicasChanged));
        Ok(())
    });

    assert_eq!(script.run_seed(1).violations, []);
}
