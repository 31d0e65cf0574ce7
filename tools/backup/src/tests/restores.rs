//! A restore is planned, checked, and invisible until it is whole.

use std::time::Duration;

use palisade_engine::error::CreateError;
use palisade_engine::{Offset, Partition, Read, Setting, WallTime};

use super::Fixture;
use crate::{BackupError, RestoreOptions};

async fn append_times(log: &Partition) -> Vec<WallTime> {
    let mut times = Vec::new();
    while (times.len() as u64) < log.watermarks().committed.0 {
        let read = log.read(Read::from(Offset(times.len() as u64))).await.unwrap();
        times.extend(read.batches.iter().map(|it| it.append_time()));
    }
    times
}

#[tokio::test]
async fn mixed_restore_takes_the_newest_copy_of_each_stream_unless_it_was_deleted() {
    let it = Fixture::new();
    it.append("deleted", 1).await;
    it.save().await;
    it.engine.delete_stream("deleted").await.unwrap();
    it.append("orders", 1).await;
    it.append("logs", 1).await;
    let weekly = it.archive.create(&it.site, &[]).await.unwrap().id;
    it.append("orders", 9).await;
    let hourly = it.archive.create(&it.site, &["orders".into()]).await.unwrap().id;
    let new = Fixture::new();

    let options = RestoreOptions { mix_backups: true, ..RestoreOptions::default() };
    let summary = it.archive.restore(&new.site, &options).await.unwrap();

    assert_eq!(summary.sources, [("logs".into(), weekly), ("orders".into(), hourly)].into());
    assert!(summary.notes[0].contains("deleted"), "{:?}", summary.notes);
    assert!(summary.notes[1].contains("may skip records"), "{:?}", summary.notes);
    assert_eq!(new.open("orders").await.watermarks().committed, Offset(10));
    assert_eq!(new.engine.partitions().len(), 2);
}

#[tokio::test]
async fn streams_come_from_one_backup_or_the_restore_is_refused() {
    let it = Fixture::new();
    it.append("orders", 1).await;
    it.append("logs", 1).await;
    let weekly = it.archive.create(&it.site, &[]).await.unwrap().id;
    it.append("orders", 9).await;
    it.archive.create(&it.site, &["orders".into()]).await.unwrap();
    let new = Fixture::new();
    let mut options = RestoreOptions::default();

    let summary = it.archive.plan_restore(&new.site, &options).await.unwrap().summary().clone();
    assert_eq!(Vec::from_iter(summary.sources.values()), [&weekly, &weekly]);
    assert!(summary.notes[0].contains("newer copies of orders"), "{:?}", summary.notes);

    it.append("late", 1).await;
    it.archive.create(&it.site, &["late".into()]).await.unwrap();
    let refusal = it.archive.restore(&new.site, &options).await.unwrap_err().to_string();
    assert!(refusal.contains(&weekly) && refusal.contains("--mix-backups"), "{refusal}");

    options.backup = Some(weekly);
    it.archive.restore(&new.site, &options).await.unwrap();
    assert_eq!(new.open("orders").await.watermarks().committed, Offset(1));
}

#[tokio::test]
async fn interrupted_restore_takes_no_stream_from_a_later_backup() {
    let it = Fixture::new();
    it.append("a", 40).await;
    let first = it.archive.create(&it.site, &[]).await.unwrap().id;
    let new = Fixture::new();
    let options = RestoreOptions::default();
    it.begin(&mut it.archive.restore(&new.site, &options)).await;
    it.append("a", 1).await;
    it.append("b", 1).await;
    it.save().await;

    let summary = it.archive.restore(&new.site, &options).await.unwrap();

    assert_eq!(summary.sources, [("a".into(), first)].into());
}

#[tokio::test]
async fn interrupted_restore_is_hidden_and_continues_with_the_original_times() {
    let it = Fixture::new();
    it.append("a", 1).await;
    let original = it.append("b", 40).await;
    it.save().await;
    let new = Fixture::new();
    let options = RestoreOptions::default();

    it.begin(&mut it.archive.restore(&new.site, &options)).await;

    let name = "a/0".parse().unwrap();
    assert!(matches!(new.engine.open_partition(&name).await, Err(CreateError::Restoring { .. })));
    assert!(new.engine.find(&name).is_none() && new.engine.streams().is_empty());
    it.append("a", 1).await;
    it.save().await;
    it.archive.restore(&new.site, &options).await.unwrap();
    assert_eq!(append_times(&new.open("b").await).await, append_times(&original).await);
    assert!(matches!(it.archive.restore(&new.site, &options).await, Err(BackupError::Refused(_))));
}

#[tokio::test]
async fn foreign_stream_does_not_pass_for_a_finished_one() {
    let it = Fixture::new();
    it.append("a", 40).await;
    it.append("b", 40).await;
    it.save().await;
    let new = Fixture::new();
    let options = RestoreOptions::default();
    it.begin(&mut it.archive.restore(&new.site, &options)).await;

    new.engine.delete_stream("a").await.unwrap();
    new.append("a", 1).await;

    assert!(matches!(it.archive.restore(&new.site, &options).await, Err(BackupError::Refused(_))));
}

#[tokio::test]
async fn stream_that_is_created_after_the_plan_is_left_alone() {
    let it = Fixture::new();
    it.append("s", 3).await;
    it.save().await;
    let new = Fixture::new();
    let options = RestoreOptions::default();
    let plan = it.archive.plan_restore(&new.site, &options).await.unwrap();
    assert_eq!(new.engine.partitions().len(), 0);

    new.append("s", 1).await;

    plan.run().await.unwrap_err();
    assert_eq!(new.open("s").await.watermarks().committed, Offset(1));
}

#[tokio::test]
async fn limit_that_would_delete_restored_records_is_left_off() {
    let it = Fixture::new();
    let log = it.append("s", 40).await;
    log.set(Setting::RetentionAge(Some(Duration::from_hours(1)))).await.unwrap();
    let id = it.archive.create(&it.site, &[]).await.unwrap().id;
    let mut manifest = it.archive.repository.manifest(&id).await.unwrap();
    manifest.streams[0].partitions[0].settings.retention_ms = Some(1);
    it.archive.repository.put_manifest(&manifest).await.unwrap();

    let copy = it.restore("s").await.unwrap();

    assert_eq!(copy.settings().await.unwrap().retention.age_max, None);
}

#[tokio::test]
async fn reserved_name_is_refused() {
    let it = Fixture::new();
    it.append("s", 1).await;
    it.save().await;

    for name in ["x.__groups", "x.__restoring", "a/b"] {
        let options = RestoreOptions { rename: Some(name.into()), ..RestoreOptions::default() };
        let refused = it.archive.restore(&it.site, &options).await;
        assert!(matches!(refused, Err(BackupError::Refused(_))), "{name}: {refused:?}");
    }
}
