//! A queue and keyed state on three replicas, while the owner changes or is cut off.

use palisade_engine::Freshness;
use palisade_engine::error::ReadError;
use palisade_engine::keyed::{KeyedState, StateError};
use palisade_engine::queue::{Queue, QueueError, QueueSettings, Settlement};
use palisade_tests::Cluster;
use palisade_tests::cluster::PARTITION;

use super::{NOW, Outcome, SECOND, batch, counts, seen};

async fn elect(cluster: &Cluster, owner: usize, asked: &[usize]) {
    let elected = cluster.elect(owner, &cluster.set(&[0, 1, 2], 2), asked).await;
    cluster.ready(owner, elected.expect("the grant is the newest").epoch).await;
}

/// Opens a queue in which every delivery is the last one.
async fn open(cluster: &Cluster, owner: usize) -> Queue {
    let mut settings = QueueSettings::default();
    settings.deliveries_max = 1;
    Queue::open(cluster.replica(owner), settings).await.expect("the node is the owner")
}

async fn hand_over(cluster: &Cluster, from: usize, to: usize) {
    let epoch = cluster.replica(from).epoch().expect("the node is the owner");
    cluster.engine(from).gate().revoke(PARTITION, epoch).await.expect("no fault occurs");
    elect(cluster, to, &[0, 1, 2]).await;
}

#[test]
fn planned_handovers_keep_locks_and_a_failure_ends_them() -> Outcome {
    let cluster = Cluster::new(1, 3);
    cluster.run(async {
        elect(&cluster, 0, &[0, 1, 2]).await;
        let first = open(&cluster, 0).await;
        first.send(batch(&["done", "extended", "abandoned"])).await?;
        let held = first.receive(3, NOW).await?;
        first.settle(vec![held[1].receipt], Settlement::Extend(Some(900 * SECOND))).await?;
        cluster.sleep(20 * SECOND).await;

        // Node 1 never opens the queue.
        hand_over(&cluster, 0, 1).await;
        hand_over(&cluster, 1, 2).await;
        let second = open(&cluster, 2).await;
        assert_eq!(counts(second.stats().await?), [0, 3, 0, 0]);
        hand_over(&cluster, 2, 0).await;
        let third = open(&cluster, 0).await;

        third.settle(vec![held[0].receipt], Settlement::Acknowledge).await?;
        cluster.sleep(11 * SECOND).await;
        assert_eq!(counts(third.stats().await?), [0, 1, 0, 1]);
        cluster.isolate(0, true);
        elect(&cluster, 1, &[1, 2]).await;
        assert_eq!(counts(open(&cluster, 1).await.stats().await?), [0, 0, 0, 2]);
        Ok(())
    })
}

/// Without a pause, the owner still believes in its quorum, and writes the delivery.
#[test]
fn receive_without_a_quorum_uses_up_no_delivery() -> Outcome {
    for (pause, next_owner) in [(NOW, None), (5 * SECOND, None), (5 * SECOND, Some(1))] {
        let cluster = Cluster::new(2, 3);
        cluster.run(async {
            elect(&cluster, 0, &[0, 1, 2]).await;
            let mut queue = open(&cluster, 0).await;
            queue.send(batch(&["job"])).await?;
            cluster.sleep(pause).await;
            cluster.isolate(0, true);
            let outage = async {
                cluster.sleep(40 * SECOND).await;
                cluster.isolate(0, false);
                cluster.sleep(20 * SECOND).await;
            };

            let (refused, ()) = futures_util::future::join(queue.receive(1, NOW), outage).await;

            assert!(
                matches!(&refused, Err(QueueError::State(it)) if is_unconfirmed(it)),
                "{refused:?}"
            );
            if let Some(owner) = next_owner {
                elect(&cluster, owner, &[0, 1, 2]).await;
                queue = open(&cluster, owner).await;
            }
            assert_eq!(seen(&queue.receive(1, NOW).await?), ["job#1"]);
            Outcome::Ok(())
        })?;
    }
    Ok(())
}

fn is_unconfirmed(error: &StateError) -> bool {
    matches!(error, StateError::Read(ReadError::NotConfirmed { .. }))
}

#[test]
fn deposed_owner_answers_only_reads_that_may_be_stale() -> Outcome {
    let cluster = Cluster::new(3, 3);
    cluster.run(async {
        elect(&cluster, 0, &[0, 1, 2]).await;
        let old = KeyedState::open(cluster.replica(0)).await?;
        old.put("key", "old").await?;
        cluster.isolate(0, true);
        elect(&cluster, 1, &[1, 2]).await;
        let new = KeyedState::open(cluster.replica(1)).await?;
        new.put("key", "new").await?;

        let read = old.get("key").await;
        let compared = old.compare_and_set("key", Some(b"new"), None).await;

        assert!(read.as_ref().is_err_and(is_unconfirmed), "{read:?}");
        assert!(compared.as_ref().is_err_and(is_unconfirmed), "{compared:?}");
        assert_eq!(old.with_freshness(Freshness::Known).get("key").await?, Some("old".into()));
        assert_eq!(new.get("key").await?, Some("new".into()));
        Ok(())
    })
}
