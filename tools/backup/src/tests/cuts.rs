//! A backup is one cut, and saves what it can.

use std::time::Duration;

use palisade_engine::queue::{Queue, QueueSettings, Settlement};
use palisade_engine::{Offset, Partition};

use super::Fixture;
use crate::{BackupError, RestoreOptions};

fn records(log: &Partition) -> u64 {
    log.watermarks().committed.0 - log.watermarks().log_start.0
}

#[tokio::test]
async fn job_that_finishes_during_a_backup_is_there_or_has_its_result() {
    let it = Fixture::new();
    it.append("a-results", 1).await;
    for index in 0..40 {
        it.append(&format!("ballast-{index}"), 6).await;
    }
    let queue = Queue::open(it.append("jobs", 5).await, QueueSettings::default()).await.unwrap();
    let jobs = queue.receive(5, Duration::from_secs(30)).await.unwrap();
    let mut backup = it.archive.create(&it.site, &[]);
    it.begin(&mut backup).await;

    it.append("a-results", 5).await;
    queue
        .settle(jobs.iter().map(|it| it.receipt).collect(), Settlement::Acknowledge)
        .await
        .unwrap();
    backup.await.unwrap();

    let results = records(&it.restore("a-results").await.unwrap()) - 1;
    let left =
        Queue::reopen(it.restore("jobs").await.unwrap()).await.unwrap().stats().await.unwrap();
    assert!(results + left.ready + left.in_flight >= 5, "{results} results, and {left:?}");
}

#[tokio::test]
async fn record_that_is_trimmed_during_a_backup_has_its_result_in_a_new_stream() {
    let it = Fixture::new();
    let outbox = it.append("outbox", 100).await;
    let mut backup = it.archive.create(&it.site, &[]);
    it.begin(&mut backup).await;

    it.append("sent", 90).await;
    outbox.trim(Offset(90)).await.unwrap();
    let summary = backup.await.unwrap();

    assert_eq!(summary.notes, [""; 0]);
    assert_eq!(records(&it.restore("outbox").await.unwrap()), 10);
    assert_eq!(records(&it.restore("sent").await.unwrap()), 90);
}

#[tokio::test]
async fn partition_that_is_closed_before_or_during_a_backup_is_saved() {
    let it = Fixture::new();
    it.append("before", 3).await.close_partition().await.unwrap();
    let during = it.append("during", 100).await;
    let mut backup = it.archive.create(&it.site, &[]);
    it.begin(&mut backup).await;

    during.close_partition().await.unwrap();
    backup.await.unwrap();

    assert_eq!(records(&it.restore("before").await.unwrap()), 3);
    assert_eq!(records(&it.restore("during").await.unwrap()), 100);
}

#[tokio::test]
async fn stream_that_cannot_be_saved_is_named_and_the_others_are_saved() {
    let it = Fixture::new();
    it.append("s", 20).await;
    it.save().await;
    let options = RestoreOptions { rename: Some("half".into()), ..RestoreOptions::default() };
    it.begin(&mut it.archive.restore(&it.site, &options)).await;
    it.append("s", 1).await;

    let Err(BackupError::Incomplete { saved }) = it.archive.create(&it.site, &[]).await else {
        panic!("the backup counts as complete");
    };

    assert_eq!((saved.streams, saved.omitted), (vec!["s".into()], vec!["half".into()]));
    assert_eq!(records(&it.restore("s").await.unwrap()), 21);
}
