//! Scripted faults beside transactions. Times are virtual.

use std::time::Duration;

use palisade_engine::RecordBatch;
use palisade_engine_format::rules::Rules;
use palisade_sidecar::admin::CreateStreamRequest;
use palisade_sidecar::client::{DataClient, DataClientConfig, TransactionClient};
use palisade_sidecar::types::Policy;
use palisade_testkit::{Cluster, Error, Fault, Member, Simulation};
use tokio::time::sleep;

use super::{Episode, transfer_through};
use crate::{kafka, node};

const WAIT: Duration = Duration::from_secs(20);

fn simulation() -> Simulation {
    Simulation::new(|config| node::run(config, Rules::default()), kafka::LogClient::default)
        .stream(kafka::TOPIC, Policy::SelfElect)
}

/// Each node owns one partition of the stream.
async fn create_stream(cluster: &Cluster) -> Result<(), Error> {
    let name = "spread".into();
    let request = CreateStreamRequest { name, partitions: 3, replicas: 3, ..Default::default() };
    cluster.admin().create_stream(&request, WAIT).await?;
    Ok(())
}

async fn commit_on_each_node(cluster: &Cluster) -> Result<(), Error> {
    let mut producer = TransactionClient::start(node::new_client(cluster), "teller").await?;
    let transaction = producer.begin().await?;
    for partition in 0..3 {
        transaction.append("spread", partition, RecordBatch::single(b"tea")?).await?;
    }
    Ok(transaction.commit().await?)
}

#[test]
fn transfers_outlast_each_episode() {
    for episode in Episode::ALL {
        for seed in 1..=3 {
            let script = simulation()
                .script(async move |cluster| Ok(transfer_through(cluster, episode).await?));

            let report = script.run_seed(seed);

            assert_eq!(report.violations, [], "{episode:?}, seed {seed}: {:#?}", report.events);
        }
    }
}

#[test]
fn transactions_go_on_beside_a_broken_link_with_and_without_the_majority() {
    for (one, other) in [(1, 2), (2, 3), (3, 1)] {
        for has_majority in [true, false] {
            let script = simulation().script(async move |cluster| {
                create_stream(cluster).await?;
                commit_on_each_node(cluster).await?;
                sleep(WAIT / 4).await;
                if !has_majority {
                    cluster.lose_majority().await;
                }

                cluster.cut(Member::Node(one), Member::Node(other));
                sleep(WAIT / 2).await;

                commit_on_each_node(cluster).await
            });

            assert_eq!(script.run_seed(1).violations, [], "n{one} to n{other}, {has_majority}");
        }
    }
}

/// Only one of the five nodes has all of its links, and some coordinators have no replica there.
#[test]
fn coordinators_stay_in_service_if_each_of_their_replicas_lacks_a_link() {
    let script = simulation().nodes(5).script(async |cluster| {
        let start = async |id: u32| {
            TransactionClient::start(node::new_client(cluster), &format!("teller-{id}")).await
        };
        start(0).await?;
        sleep(WAIT / 4).await;
        // A surviving voter would still name the owners.
        for voter in 1..=3 {
            cluster.inject(Fault::Kill, Member::Voter(voter)).await;
        }

        for node in 1..=3 {
            cluster.cut(Member::Node(node), Member::Node(5));
        }
        sleep(WAIT / 2).await;

        for id in 0..32 {
            start(id).await?;
        }
        Ok(())
    });

    assert_eq!(script.run_seed(1).violations, []);
}

/// A node's calls to other owners have such a deadline, if they wait for each other's attempts.
#[test]
fn client_finds_the_successor_although_its_deadline_ends_before_an_attempt_to_connect() {
    let script = simulation().script(async |cluster| {
        let owner = cluster.owner();
        let others = node::all(cluster).into_iter().filter(|it| *it != owner);
        let config = DataClientConfig::new(others.map(|it| it.address().to_string()).collect());
        let deadline = config.connect_wait * 9 / 10;
        let client = DataClient::new(DataClientConfig { deadline, ..config });
        client.owners(kafka::TOPIC).await?;
        cluster.inject(Fault::Pause, owner).await;
        cluster.wait_until_served(WAIT).await?;

        client.watermarks(kafka::TOPIC, 0).await?;
        Ok(())
    });

    assert_eq!(script.run_seed(1).violations, []);
}
