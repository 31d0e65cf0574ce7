//! `prune` beside backups, on a store that is slow, fails and loses answers.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::Offset;
use palisade_object_store::{Faults, SimulatedStore};

use super::Fixture;
use crate::object_sizes::ObjectSizes;
use crate::{Archive, BackupError, PruneOptions, RestoreOptions};

#[tokio::test]
async fn prune_leaves_the_objects_that_a_running_backup_reuses() {
    let it = Fixture::new();
    it.append("s", 40).await;
    it.save().await;
    // The next backup reuses objects that no manifest names.
    std::fs::remove_file(it.files("manifests").remove(0)).unwrap();
    it.append("t", 1).await;
    it.archive.create(&it.site, &["t".into()]).await.unwrap();
    it.append("s", 40).await;
    let mut backup = it.archive.create(&it.site, &[]);
    it.begin(&mut backup).await;

    let pruned = it.archive.prune(NonZeroUsize::MIN).await.unwrap();

    assert_eq!((pruned.bytes, pruned.notes.len()), (0, 1));
    backup.await.unwrap();
    assert_eq!(it.restore("s").await.unwrap().watermarks().committed, Offset(80));
    assert_eq!(it.files("locks").len(), 0);
}

#[tokio::test]
async fn prune_leaves_the_objects_that_a_running_restore_reads() {
    let it = Fixture::new();
    let log = it.append("s", 40).await;
    it.save().await;
    let new = Fixture::new();
    let options = RestoreOptions::default();
    let mut restore = it.archive.restore(&new.site, &options);
    it.begin(&mut restore).await;
    log.trim(Offset(40)).await.unwrap();
    it.save().await;

    let pruned = it.archive.prune(NonZeroUsize::MIN).await.unwrap();

    assert_eq!((pruned.backups.len(), pruned.bytes), (1, 0));
    restore.await.unwrap();
    assert_eq!(new.open("s").await.watermarks().committed, Offset(40));
    assert_eq!(it.files("locks").len(), 0);
}

#[tokio::test]
async fn last_copy_of_a_deleted_stream_stays_until_it_is_forgotten() {
    let it = Fixture::new();
    it.append("gone", 2).await;
    let log = it.append("s", 2).await;
    it.save().await;
    it.engine.delete_stream("gone").await.unwrap();
    log.trim(Offset(2)).await.unwrap();
    it.save().await;
    let mut options = PruneOptions::new(NonZeroUsize::MIN);

    let pruned = it.archive.prune(options.clone()).await.unwrap();

    assert_eq!((pruned.backups.len(), pruned.bytes), (0, 200));
    assert_eq!(it.restore("gone").await.unwrap().watermarks().committed, Offset(2));
    options.forget = vec!["mistyped".into()];
    assert!(matches!(it.archive.prune(options.clone()).await, Err(BackupError::Refused(_))));
    options.forget = vec!["gone".into()];
    assert_eq!(it.archive.prune(options).await.unwrap().bytes, 200);
}

#[tokio::test]
async fn every_listed_backup_is_whole_after_failures_and_lost_answers() {
    let store = Arc::new(SimulatedStore::new(3));
    let mut it = Fixture { archive: Archive::in_store(store.clone()), ..Fixture::new() };
    it.archive.sizes = ObjectSizes::new(800);
    it.append("s", 1).await;
    it.save().await;
    let mut faults = Faults::default();
    faults.failures = 0.02;
    faults.lost_answers = 0.02;
    faults.delay_max = Duration::from_millis(1);
    let mut outcomes = [0, 0];

    for _ in 0..60 {
        it.append("s", 1).await;
        store.set_faults(faults);
        let both = async {
            tokio::join!(it.archive.create(&it.site, &[]), it.archive.prune(NonZeroUsize::MIN))
        };
        // A lock that could not be deleted would hold a backup up for minutes.
        let ended = tokio::time::timeout(Duration::from_secs(1), both).await;
        outcomes[usize::from(ended.is_ok_and(|(created, _)| created.is_ok()))] += 1;

        store.set_faults(Faults::default());
        it.archive.verify(None).await.unwrap();
        for lock in it.archive.repository.store.list("locks").await.unwrap().keys() {
            it.archive.repository.store.delete(lock).await.unwrap();
        }
    }

    assert!(outcomes[0] > 0 && outcomes[1] > 0, "{outcomes:?}");
}
