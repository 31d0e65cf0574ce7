//! Tests transactions through the Rust client, on real nodes that fail and lose their voters.

use std::time::Duration;

use palisade_sidecar::client::{
    ClientError, DataClient, DataClientConfig, DataError, Decision, GroupClient, TransactionCalls,
    TransactionClient, TransactionState,
};
use palisade_sidecar::types::{Policy, Refusal, TRANSACTIONS_STREAM};
use palisade_sidecar_metadata::state::Command;
use palisade_sidecar_metadata::status::Answer;
use tokio::time::{Instant, sleep};

use crate::harness::cluster::{Cluster, append, append_retrying, batch, read_all};
use crate::harness::{TIMEOUT, TWO_SECONDS, admit, register};

/// Three nodes with the stream `out`, whose two partitions each have the record `first`.
async fn cluster_with_stream() -> (Cluster, DataClient) {
    let cluster = Cluster::formed(3).await;
    cluster.create_replicated("out", 2, Policy::SelfElect, (3, 2)).await;
    let client = cluster.client();
    for partition in 0..2 {
        append_retrying(&client, "out", partition, "first").await;
    }
    (cluster, client)
}

async fn both(client: &DataClient) -> [Vec<String>; 2] {
    [read_all(client, "out", 0).await, read_all(client, "out", 1).await]
}

fn refusal<T: std::fmt::Debug>(result: Result<T, ClientError>) -> DataError {
    match result {
        Err(ClientError::Data(error)) => error,
        other => panic!("not refused: {other:?}"),
    }
}

/// Commits `record` to both partitions exactly once, however many attempts that takes.
async fn commit_once(producer: &mut TransactionClient, record: &str) {
    let started = Instant::now();
    loop {
        let attempt = async {
            let transaction = producer.begin().await?;
            let append = |index| transaction.append("out", index, batch(&[record.as_bytes()]));
            tokio::try_join!(append(0), append(1))?;
            transaction.commit().await
        };
        let error = match attempt.await {
            Ok(()) | Err(ClientError::CommitUnfinished { .. }) => return,
            Err(error) => error,
        };
        assert!(started.elapsed() < 2 * TIMEOUT, "{error}");
        if error.may_have_committed() && producer.settle().await.unwrap() == Some(Decision::Commit)
        {
            return;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_and_positions_take_effect_together_or_not_at_all() {
    let (cluster, client) = cluster_with_stream().await;
    let groups = GroupClient::new(client.clone(), "out");
    let member = groups.join("copier", &[0]).await.unwrap();
    assert_eq!(TransactionClient::list(client.clone()).await.unwrap(), []);
    let mut producer = TransactionClient::start(client.clone(), "copier").await.unwrap();
    let position = async || groups.positions(Some("copier")).await.unwrap()[0].offset;

    for (record, decision) in [("aborted", Decision::Abort), ("committed", Decision::Commit)] {
        let before = both(&client).await;
        let transaction = producer.begin().await.unwrap();
        let batches =
            futures_util::stream::iter([(); 8].map(|()| (batch(&[record.as_bytes()]), ())));
        transaction.append_all("out", 0, batches, |(), _| {}).await.unwrap();
        transaction.append("out", 1, batch(&[record.as_bytes()])).await.unwrap();
        transaction.store(&member, &[(0, 1)]).await.unwrap();
        append(&client, "out", 1, "plain").await;

        assert_eq!((both(&client).await, position().await), (before, None));
        assert_eq!(groups.pending("copier").await.unwrap(), [0]);
        let [open] = &TransactionClient::list(client.clone()).await.unwrap()[..] else { panic!() };
        assert_eq!((&*open.id, open.state, open.partitions), ("copier", TransactionState::Open, 3));
        match decision {
            Decision::Commit => transaction.commit().await.unwrap(),
            Decision::Abort => transaction.abort().await.unwrap(),
        }
    }

    let [first, second] = both(&client).await;
    assert_eq!(first, [&["first"][..], &["committed"; 8]].concat());
    assert_eq!(second, ["first", "plain", "committed", "plain"]);
    assert_eq!(position().await, Some(1));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fenced_expired_and_dropped_transactions_are_aborted() {
    let (cluster, client) = cluster_with_stream().await;
    let mut zombie = TransactionClient::start(client.clone(), "job").await.unwrap();
    let fenced = zombie.begin().await.unwrap();
    fenced.append("out", 0, batch(&[b"fenced"])).await.unwrap();

    let timeout = Duration::from_secs(2);
    let successor = TransactionClient::start_with_timeout(client.clone(), "job", timeout);
    let mut successor = successor.await.unwrap();

    for partition in 0..2 {
        let late = fenced.append("out", partition, batch(&[b"late"])).await;
        assert_eq!(refusal(late), DataError::TransactionFenced);
    }
    assert!(matches!(fenced.commit().await, Err(ClientError::TransactionBroken)));
    assert_eq!(refusal(zombie.begin().await), DataError::TransactionFenced);

    let expired = successor.begin().await.unwrap();
    let offset = expired.append("out", 0, batch(&[b"expired"])).await.unwrap().base_offset;
    client.read("out", 0, offset, 1, TIMEOUT).await.unwrap();
    assert_eq!(refusal(expired.commit().await), DataError::TransactionExpired);

    let mut producer = TransactionClient::start(client.clone(), "job").await.unwrap();
    let dropped = producer.begin().await.unwrap();
    let offset = dropped.append("out", 1, batch(&[b"dropped"])).await.unwrap().base_offset;
    drop(dropped);
    assert!(client.read("out", 1, offset, 1, TIMEOUT).await.unwrap().next_offset > offset);
    commit_once(&mut producer, "committed").await;
    assert_eq!(both(&client).await, [["first", "committed"]; 2]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_go_on_without_the_majority_and_their_coordinator() {
    let (mut cluster, client) = cluster_with_stream().await;
    let mut producer = TransactionClient::start(client.clone(), "job").await.unwrap();
    commit_once(&mut producer, "with the majority").await;
    // This waits until every coordinator serves.
    TransactionClient::list(client.clone()).await.unwrap();
    let owners = client.owners(TRANSACTIONS_STREAM).await.unwrap().owners;
    let coordinator = &owners[TransactionCalls::partition_of("job") as usize].address;

    cluster.stop_voter(0).await;
    cluster.stop_voter(1).await;
    commit_once(&mut producer, "without it").await;
    let open = producer.begin().await.unwrap();
    open.append("out", 0, batch(&[b"across the failure"])).await.unwrap();
    let is_coordinator =
        |it: &palisade_sidecar::NodeAgent| it.data_address().unwrap().to_string() == *coordinator;
    let index = cluster.nodes.iter().position(is_coordinator).unwrap();
    cluster.nodes.remove(index).stop().await.unwrap();
    drop(open);
    let started = Instant::now();
    while let Err(error) = producer.settle().await {
        assert!(started.elapsed() < TIMEOUT, "{error}");
    }
    commit_once(&mut producer, "with its successor").await;

    let expected = ["first", "with the majority", "without it", "with its successor"];
    while both(&client).await != [expected; 2] {
        assert!(started.elapsed() < 2 * TIMEOUT, "{:?}", both(&client).await);
        sleep(Duration::from_millis(50)).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_participant_does_not_block_the_commit() {
    let (cluster, client) = cluster_with_stream().await;
    let voter = cluster.voters.voter(0);
    let mut producer = TransactionClient::start(client.clone(), "job").await.unwrap();
    cluster.create("gone", 3, Policy::ServeSettled).await;
    let transaction = producer.begin().await.unwrap();
    transaction.append("out", 0, batch(&[b"kept"])).await.unwrap();
    for partition in 0..3 {
        transaction.append("gone", partition, batch(&[b"deleted"])).await.unwrap();
    }
    let delete = |name| {
        let stream = voter.view().stream_by_name(name).unwrap().uuid;
        Command::DeleteStream { stream, expected_version: None }
    };
    admit(voter, delete("gone")).await;
    cluster.create("gone", 3, Policy::ServeSettled).await;

    transaction.commit().await.unwrap();

    assert_eq!(read_all(&client, "out", 0).await, ["first", "kept"]);
    let client = cluster.client();
    let mut producer = TransactionClient::start(client.clone(), "job").await.unwrap();
    let transaction = producer.begin().await.unwrap();
    for partition in 0..3 {
        transaction.append("gone", partition, batch(&[b"new"])).await.unwrap();
    }
    transaction.commit().await.unwrap();
    assert_eq!(read_all(&client, "gone", 2).await, ["new"]);
    let answer = voter.propose(delete(TRANSACTIONS_STREAM), TIMEOUT).await;
    assert!(matches!(answer, Answer::Refused { reason: Refusal::BadChange { .. }, .. }));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_producer_is_refused_while_a_node_is_older() {
    let cluster = Cluster::formed(1).await;
    admit(cluster.voters.voter(0), register("old", 1)).await;

    let refused = refusal(TransactionClient::start(cluster.client(), "job").await);

    let DataError::TransactionsNotCreated { code, reason } = refused else { panic!("{refused}") };
    assert_eq!(code, "node_too_old");
    assert!(reason.contains("node old"), "{reason}");
    for (name, timeout) in [("", TIMEOUT), (&"x".repeat(1001), TIMEOUT)] {
        let started = TransactionClient::start_with_timeout(cluster.client(), name, timeout).await;
        assert!(matches!(refusal(started), DataError::Invalid { .. }));
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_that_has_waited_for_a_position_is_not_fenced_by_its_own_attempts() {
    let (cluster, client) = cluster_with_stream().await;
    let member = GroupClient::new(client.clone(), "out").join("copier", &[0]).await.unwrap();
    let mut producer = TransactionClient::start(client.clone(), "copier").await.unwrap();
    let transaction = producer.begin().await.unwrap();
    transaction.store(&member, &[(0, 1)]).await.unwrap();
    let nodes = cluster.nodes.iter().map(|node| node.data_address().unwrap().to_string());
    let config =
        DataClientConfig { deadline: TWO_SECONDS, ..DataClientConfig::new(nodes.collect()) };
    let impatient = GroupClient::new(DataClient::new(config), "out");

    let started = Instant::now();
    while !impatient
        .join("copier", &[0])
        .await
        .unwrap_err()
        .to_string()
        .contains("open transaction")
    {
        assert!(started.elapsed() < TIMEOUT, "the error never names the transaction");
    }
    transaction.commit().await.unwrap();

    let mut successor = GroupClient::new(client, "out").join("copier", &[0]).await.unwrap();
    assert_eq!(successor.position(0), Some(1));
    successor.commit(&[(0, 1)]).await.unwrap();
    cluster.stop().await;
}
