//! A member that runs but cannot serve gives way, and `doctor` names it. Times are virtual.

use std::net::SocketAddr;
use std::time::Duration;

use palisade_engine::{AppendOptions, RecordBatch};
use palisade_sidecar::admin::{AdminAnswer, AdminChange, ChangeRequest};
use palisade_sidecar::types::{Policy, VoterChange};
use palisade_sidecar::{NodeAgent, NodeConfig};
use palisade_testkit::{Cluster, Error, Fault, Listener, Member, Report, Simulation};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::example::{LineClient, PORT, start};
use crate::lines::{read_latest, serve};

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
fn voter_in_maintenance_takes_over_only_if_no_other_can() {
    for is_other_cut_off in [false, true] {
        let script = simulation(Policy::FailClosed).script(async move |cluster| {
            let faulty = leader(cluster).await?;
            let followers =
                Vec::from_iter((1..=3).map(Member::Voter).filter(|voter| *voter != faulty));
            let [other, in_maintenance] = followers[..] else { unreachable!("there are three") };
            let change = VoterChange::Maintain { name: in_maintenance.to_string(), on: true };
            let request = ChangeRequest::new(AdminChange::Voters(change));
            let answer = cluster.admin().change(&request, WAIT).await?;
            assert!(matches!(answer, AdminAnswer::Admitted { .. }), "{answer:?}");

            cluster.inject(Fault::CutFromNodes, faulty).await;
            if is_other_cut_off {
                cluster.inject(Fault::CutFromNodes, other).await;
            }
            sleep(WAIT / 2).await;

            let expected = if is_other_cut_off { in_maintenance } else { other };
            assert_eq!(leader(cluster).await?, expected);
            cluster.wait_until_served(WAIT).await
        });

        assert_eq!(script.run_seed(1).violations, []);
    }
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

/// Runs the script until its `LargeFramesDropped` affects only the connections that a node opens.
fn run_until_large_requests_are_dropped(script: &Simulation) {
    let is_one_way = |report: &Report| report.events.concat().contains("that it opens");

    let mut reports = (0..20).map(|seed| script.run_seed(seed));

    assert!(reports.any(|report| {
        assert_eq!(report.violations, []);
        is_one_way(&report)
    }));
}

#[test]
fn owner_that_cannot_send_large_frames_is_replaced() {
    let script = simulation(Policy::ServeSettled).script(async |cluster| {
        let faulty = cluster.owner();
        cluster.inject(Fault::LargeFramesDropped, faulty).await;
        sleep(WAIT / 2).await;
        cluster.wait_until_served(WAIT).await?;
        assert_ne!(cluster.owner(), faulty);
        assert_found(cluster, "node_unreachable", faulty).await
    });

    run_until_large_requests_are_dropped(&script);
}

#[test]
fn owner_with_a_different_fault_towards_each_follower_is_replaced() {
    for has_majority in [true, false] {
        let script = simulation(Policy::SelfElect).script(async move |cluster| {
            if !has_majority {
                cluster.lose_majority().await;
            }
            let faulty = cluster.owner();
            let mut nodes =
                cluster.members().into_iter().filter(|it| !matches!(it, Member::Voter(_)));
            cluster.cut(faulty, nodes.find(|it| *it != faulty).ok_or("no follower")?);
            cluster.inject(Fault::LargeFramesDropped, faulty).await;
            sleep(WAIT).await;
            cluster.wait_until_served(WAIT).await?;
            assert_ne!(cluster.owner(), faulty, "majority: {has_majority}");
            assert_found(cluster, "node_unreachable", faulty).await
        });

        run_until_large_requests_are_dropped(&script);
    }
}

#[test]
fn owner_whose_client_port_is_closed_is_replaced_with_and_without_the_majority() {
    thread_local! {
        static CLOSED: watch::Sender<String> = watch::Sender::default();
    }
    let broker = async |config: NodeConfig| -> Result<(), Error> {
        let address = SocketAddr::new(config.listen.ip(), PORT + 1);
        let name = config.name.clone();
        let node = NodeAgent::start(config).await?;
        let probed = async {
            let listener = Listener::bind(address).unwrap();
            node.set_client_port("other", Some(address.to_string()));
            let mut closed = CLOSED.with(watch::Sender::subscribe);
            while *closed.borrow_and_update() != name {
                tokio::select! {
                    _ = closed.changed() => {}
                    _ = listener.accept() => {}
                }
            }
        };
        let owned = || node.engine().and_then(|it| it.partition(&it.owned("lines").first()?.0));
        let put = async |record: &str| {
            let batch = RecordBatch::single(record.as_bytes())?;
            let Some(log) = owned() else { return Ok(None) };
            Ok(Some(log.append(batch, AppendOptions::default()).await?.base_offset))
        };
        let get = async |from| read_latest(&owned().ok_or("not the owner")?, from).await;
        tokio::join!(probed, serve(address.ip(), 0, put, get)).1
    };
    for has_majority in [true, false] {
        let simulation = Simulation::new(broker, || LineClient).stream("lines", Policy::SelfElect);
        let script = simulation.script(async move |cluster| {
            if !has_majority {
                cluster.lose_majority().await;
            }
            let faulty = cluster.owner();
            CLOSED.with(|closed| closed.send_replace(faulty.to_string()));
            sleep(WAIT).await;
            cluster.wait_until_served(WAIT).await?;
            assert_ne!(cluster.owner(), faulty);
            assert_found(cluster, "client_port_unreachable", faulty).await
        });

        assert_eq!(script.run_seed(1).violations, [], "majority: {has_majority}");
    }
}
