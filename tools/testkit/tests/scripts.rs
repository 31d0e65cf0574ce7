//! Scripted faults on the example broker.

use std::time::Duration;

use palisade_sidecar::admin::{AdminChange, ConfigureRequest, CreateStreamRequest};
use palisade_sidecar::types::Policy;
use palisade_testkit::{Client as _, Cluster, Fault, Member, Outcome, Simulation};
use tokio::time::sleep;

use crate::example::{LineClient, start};

const WAIT: Duration = Duration::from_secs(20);

fn simulation(policy: Policy) -> Simulation {
    Simulation::new(start, || LineClient).stream("lines", policy)
}

fn followers(cluster: &Cluster) -> Vec<Member> {
    (1..=3).map(Member::Node).filter(|node| *node != cluster.owner()).collect()
}

#[test]
fn hung_owner_is_replaced_without_the_majority_only_in_a_self_elect_stream() {
    for policy in [Policy::SelfElect, Policy::FailClosed] {
        let script = simulation(policy).script(async move |cluster| {
            cluster.lose_majority().await;
            cluster.inject(Fault::HungDisk, cluster.owner()).await;
            assert_eq!(cluster.wait_until_served(WAIT).await.is_ok(), policy == Policy::SelfElect);
            Ok(())
        });

        let report = script.run_seed(1);

        assert_eq!(report.violations, []);
        assert!(report.timeline().contains("hung_disk: n"));
    }
}

/// Only the owner and the restored node had the latest records.
#[test]
fn restored_node_and_a_lagging_one_elect_nobody() {
    let script = simulation(Policy::FailClosed).script(async |cluster| {
        let [restored, lagging] = followers(cluster).try_into().unwrap();
        cluster.back_up(restored);
        cluster.inject(Fault::Kill, lagging).await;
        sleep(Duration::from_secs(4)).await;
        cluster.inject(Fault::PowerCut, cluster.owner()).await;
        cluster.inject(Fault::Restore, restored).await;
        cluster.heal(lagging);
        assert!(cluster.wait_until_served(WAIT).await.is_err());
        let findings = cluster.admin().doctor(WAIT).await?;
        assert!(findings.iter().any(|it| it.code == "directory_replaced"), "{findings:?}");

        // The restored node must rejoin, because it is then needed for the quorum.
        cluster.heal_all();
        sleep(WAIT / 2).await;
        assert_eq!(cluster.admin().doctor(WAIT).await?, []);
        cluster.inject(Fault::Kill, lagging).await;
        cluster.wait_until_served(WAIT).await
    });

    assert_eq!(script.run_seed(1).violations, []);
}

#[test]
fn partial_fault_of_all_nodes_stops_appends_until_it_is_healed() {
    for fault in [Fault::BlockedPorts, Fault::CutFromNodes, Fault::CutFromVoters] {
        let script = simulation(Policy::FailClosed).script(async move |cluster| {
            for node in (1..=3).map(Member::Node) {
                cluster.inject(fault, node).await;
            }
            sleep(Duration::from_secs(5)).await;
            assert!(cluster.wait_until_served(WAIT / 4).await.is_err());
            Ok(())
        });

        assert_eq!(script.run_seed(1).violations, [], "{fault:?}");
    }
}

#[test]
fn script_runs_beside_the_random_faults_and_may_append_its_own_records() {
    let name = "lines".to_owned();
    let creation =
        CreateStreamRequest { name, replicas: 3, ack_quorum: Some(3), ..Default::default() };
    let stream = ConfigureRequest::new(AdminChange::CreateStream(creation));
    let script = async |cluster: &Cluster| {
        let owner = cluster.owner();
        let own = LineClient.append(owner.address().ip(), "the script's").await?;
        assert!(matches!(own, Outcome::Acknowledged(_)));
        assert!(matches!(cluster.append(owner).await, Outcome::Acknowledged(_)));
        cluster.before_fault().await;
        Ok(())
    };
    let simulation = Simulation::new(start, || LineClient).stream_with(stream);

    let reports = simulation.script_beside_faults(script).run(0..2).unwrap();

    assert!(reports.iter().all(|report| !report.faults.is_empty()));
}

#[test]
fn script_that_waits_for_a_fault_ends_when_shrinking_has_removed_them_all() {
    let simulation = simulation(Policy::SelfElect).script_beside_faults(async |cluster| {
        cluster.before_fault().await;
        Err("it has given up".into())
    });

    let failure = simulation.run(0..1).map(drop).unwrap_err();

    assert!(failure.report.faults.is_empty(), "{failure}");
    assert!(failure.to_string().contains("it has given up"), "{failure}");
}
