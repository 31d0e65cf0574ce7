//! Backups of standalone engines, on real disks.

mod costs;
mod cuts;
mod prunes;
mod random_histories;
mod restores;
mod transactions;

use std::fs;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use palisade_engine::keyed::KeyedState;
use palisade_engine::queue::{Queue, QueueSettings, Settlement};
use palisade_engine::{AppendOptions, Engine, IoChoice, Offset, Partition, RecordBatch, Setting};

use crate::log::{LocalLog, Log};
use crate::manifest::Manifest;
use crate::object_sizes::ObjectSizes;
use crate::restore::fill::restore_log;
use crate::{Archive, BackupError, RestoreOptions, Result, Site};

struct Fixture {
    engine: Engine,
    site: Site,
    archive: Archive,
    directory: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Fixture {
        let directory =
            tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
        let engine = Engine::builder(directory.path().join("data"))
            .shards(1)
            .io(IoChoice::Auto)
            .open()
            .unwrap();
        let mut archive = Archive::in_directory(directory.path());
        archive.sizes = ObjectSizes::new(200);
        Fixture { site: Site::engine(engine.clone()), engine, archive, directory }
    }

    async fn open(&self, stream: &str) -> Partition {
        self.engine.open_partition(&format!("{stream}/0").parse().unwrap()).await.unwrap()
    }

    /// Each record takes 100 bytes.
    async fn append(&self, stream: &str, count: u8) -> Partition {
        let log = self.open(stream).await;
        for number in 0..count {
            log.append(RecordBatch::single(&[number; 16]).unwrap(), AppendOptions::default())
                .await
                .unwrap();
        }
        log
    }

    /// Returns the bytes written.
    async fn save(&self) -> u64 {
        let before = self.archive.transferred_bytes();
        self.archive.create(&self.site, &[]).await.unwrap();
        self.archive.transferred_bytes() - before
    }

    async fn restore(&self, stream: &str) -> Result<Partition> {
        self.engine.delete_stream("copy").await.unwrap();
        let options = RestoreOptions {
            streams: vec![stream.into()],
            rename: Some("copy".into()),
            ..RestoreOptions::default()
        };
        self.archive.restore(&self.site, &options).await?;
        Ok(self.open("copy").await)
    }

    /// Polls `work` until it has transferred an object.
    async fn begin<T>(&self, work: &mut BoxFuture<'_, T>) {
        let before = self.archive.transferred_bytes();
        while self.archive.transferred_bytes() == before {
            assert!(work.now_or_never().is_none());
            tokio::task::yield_now().await;
        }
    }

    fn files(&self, folder: &str) -> Vec<PathBuf> {
        fs::read_dir(self.directory.path().join(folder))
            .unwrap()
            .map(|it| it.unwrap().path())
            .collect()
    }
}

#[tokio::test]
async fn only_what_the_archive_lacks_is_written() {
    let it = Fixture::new();
    it.append("s", 6).await;
    assert_eq!([it.save().await, it.save().await], [600, 0]);

    it.files("manifests").into_iter().for_each(|file| fs::remove_file(file).unwrap());
    fs::remove_file(&it.files("batches")[1]).unwrap();
    let log = it.append("s", 1).await;
    assert_eq!(it.save().await, 300);

    log.trim(Offset(3)).await.unwrap();
    assert_eq!(it.save().await, 0);
    assert_eq!(it.archive.prune(NonZeroUsize::MIN).await.unwrap().bytes, 200);
    let marks = it.restore("s").await.unwrap().watermarks();
    assert_eq!((marks.log_start, marks.committed), (Offset(3), Offset(7)));
}

#[tokio::test]
async fn any_damage_is_refused_by_the_name_of_its_object() {
    let it = Fixture::new();
    let mut random = fastrand::Rng::with_seed(1);
    it.append("s", 4).await;
    it.save().await;
    let files = [it.files("batches"), it.files("manifests")].concat();

    for round in 0..600 {
        let file = &files[round % 3];
        let intact = fs::read(file).unwrap();
        let mut bytes = intact.clone();
        let at = random.usize(..intact.len());
        match round % 5 {
            0 => bytes.truncate(at / 100 * 100),
            1 => bytes = fs::read(&files[(round + 1) % 3]).unwrap(),
            2 => bytes.insert(at, random.u8(..)),
            _ => bytes[at] ^= random.u8(1..),
        }
        fs::write(file, bytes).unwrap();

        let error = if round < 15 {
            it.restore("s").await.err()
        } else {
            it.archive.verify(None).await.err()
        };
        assert!(
            matches!(&error, Some(BackupError::BadObject { name, .. }) if file.ends_with(name)),
            "{error:?}"
        );
        fs::write(file, intact).unwrap();
    }
}

/// The files are sparse, and larger than any memory.
#[tokio::test]
async fn huge_file_is_refused_without_being_read_whole() {
    let it = Fixture::new();
    it.append("s", 1).await;
    it.save().await;

    for file in [it.files("batches"), it.files("manifests")].concat() {
        let intact = fs::read(&file).unwrap();
        for kept in [0, intact.len() / 2, intact.len()] {
            fs::write(&file, &intact[..kept]).unwrap();
            fs::File::options().write(true).open(&file).unwrap().set_len(1 << 40).unwrap();

            let error = it.archive.verify(None).await.unwrap_err();

            assert!(matches!(error, BackupError::BadObject { .. }), "{error:?}");
        }
        fs::write(&file, intact).unwrap();
    }
}

#[tokio::test]
async fn manifest_that_takes_several_reads_is_whole() {
    let it = Fixture::new();
    let notes = vec!["é".repeat(9 << 20)];
    let manifest = Manifest { id: "1-Z".to_owned(), notes, ..Manifest::default() };
    it.archive.repository.put_manifest(&manifest).await.unwrap();

    assert!(it.archive.repository.manifest("1-Z").await.unwrap().notes == manifest.notes);
}

/// The checksum is corrected, so that the changes reach the parser and the restore.
#[tokio::test]
async fn forged_manifest_is_refused_or_restores_the_saved_records() {
    let it = Fixture::new();
    let mut random = fastrand::Rng::with_seed(2);
    let mut restored = 0;
    it.append("s", 4).await;
    it.save().await;
    let file = it.files("manifests").remove(0);
    let intact = fs::read_to_string(&file).unwrap();
    let fields: Vec<_> =
        intact.split_once('\n').unwrap().1.split_inclusive([':', ',', '-']).collect();

    for _ in 0..1000 {
        let mut forged = fields.clone();
        forged[random.usize(..fields.len())] = if random.bool() {
            fields[random.usize(..fields.len())]
        } else {
            random.choice(["", "0,", "3,", "4294967295,", "18446744073709551615,"]).unwrap()
        };
        let body = forged.concat();
        let crc = crc32fast::hash(body.as_bytes());
        fs::write(&file, format!("palisade-backup 1 {crc:08x}\n{body}")).unwrap();

        if it.restore("s").await.is_ok() {
            let copies = it.engine.stream_partitions("copy");
            assert!(copies.iter().any(|it| it.watermarks().committed == Offset(4)), "{body}");
            restored += 1;
        }
    }
    assert!((1..500).contains(&restored), "{restored}");
}

#[tokio::test]
async fn nothing_is_overwritten_mixed_or_pruned_by_mistake() {
    let it = Fixture::new();
    let other = Fixture::new();
    for stream in ["a", "b"] {
        it.append(stream, 1).await;
        it.archive.create(&it.site, &[stream.into()]).await.unwrap();
    }
    fs::write(it.directory.path().join("batches/notes.new"), "not ours").unwrap();

    for refused in [
        it.archive.restore(&it.site, &RestoreOptions::default()).await,
        it.archive.create(&other.site, &[]).await,
        it.archive.create(&it.site, &["c".into()]).await,
    ] {
        assert!(matches!(refused, Err(BackupError::Refused(_))), "{refused:?}");
    }
    it.archive.create(&it.site, &["b".into()]).await.unwrap();
    let pruned = it.archive.prune(NonZeroUsize::MIN).await.unwrap();
    assert_eq!((pruned.backups.len(), pruned.bytes), (1, 0));
}

#[tokio::test]
async fn backup_goes_on_without_a_stream_that_is_deleted_meanwhile() {
    let it = Fixture::new();
    it.append("gone", 100).await;
    it.append("s", 3).await;
    let mut backup = it.archive.create(&it.site, &[]);
    it.begin(&mut backup).await;

    it.engine.delete_stream("gone").await.unwrap();

    assert_eq!(backup.await.unwrap().streams, ["s"]);
    assert_eq!(it.restore("s").await.unwrap().watermarks().committed, Offset(3));
}

#[tokio::test]
async fn restore_continues_after_its_own_batches_only() {
    let it = Fixture::new();
    it.append("s", 5).await;
    it.save().await;
    let file = it.files("manifests").remove(0);
    let manifest =
        Manifest::decode(file.file_name().unwrap().to_str().unwrap(), &fs::read(&file).unwrap())
            .unwrap();

    for (kept, foreign) in [(2, 0), (3, 0), (5, 0), (1, 1), (2, 1), (5, 1)] {
        it.restore("s").await.unwrap().truncate(Offset(kept)).await.unwrap();
        let log = LocalLog::open(&it.engine, it.append("copy", foreign).await).await.unwrap();

        let resumed = restore_log(
            &it.archive.repository,
            &manifest.streams[0].partitions[0],
            &Log::Local(log),
        )
        .await;

        assert_eq!(resumed.is_ok(), foreign == 0, "{kept}: {resumed:?}");
    }
}

#[tokio::test]
async fn restore_fails_if_its_records_were_deleted_meanwhile() {
    let it = Fixture::new();
    it.append("s", 5).await;
    let id = it.archive.create(&it.site, &[]).await.unwrap().id;
    let saved = &it.archive.repository.manifest(&id).await.unwrap().streams[0].partitions[0];
    let copy = it.restore("s").await.unwrap();
    copy.trim(Offset(2)).await.unwrap();
    let log = Log::Local(LocalLog::open(&it.engine, copy).await.unwrap());

    let error = restore_log(&it.archive.repository, saved, &log).await.unwrap_err();

    assert!(crate::error::describe(&error).contains("have been deleted"), "{error:?}");
}

#[tokio::test]
async fn settings_state_and_jobs_are_restored() {
    let it = Fixture::new();
    let empty = it.open("empty").await;
    empty.start_at(Offset(1 << 50)).await.unwrap();
    empty.set(Setting::RetentionAge(Some(Duration::from_hours(1)))).await.unwrap();
    let state = KeyedState::open(it.open("state").await).await.unwrap();
    state.put("key", "value").await.unwrap();
    let queue = Queue::open(it.append("jobs", 3).await, QueueSettings::default()).await.unwrap();
    let first = queue.receive(1, Duration::from_secs(30)).await.unwrap()[0].receipt;
    queue.settle(vec![first], Settlement::Acknowledge).await.unwrap();

    it.save().await;

    let copy = it.restore("empty").await.unwrap();
    assert_eq!(
        (copy.watermarks(), copy.settings().await.unwrap()),
        (empty.watermarks(), empty.settings().await.unwrap())
    );
    let state = KeyedState::open(it.restore("state").await.unwrap()).await.unwrap();
    assert_eq!(state.get("key").await.unwrap().unwrap(), "value");
    let queue = Queue::reopen(it.restore("jobs").await.unwrap()).await.unwrap();
    assert_eq!(queue.stats().await.unwrap().ready, 2);
}

#[tokio::test]
async fn archive_of_version_1_is_restored() {
    let archive = Archive::in_directory(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tests/golden"));
    let it = Fixture { archive, ..Fixture::new() };

    let record =
        it.restore("prices").await.unwrap().records(Offset(0)).next().await.unwrap().unwrap();
    assert_eq!((record.offset(), &record.value()[..]), (Offset(2), &b"4"[..]));
    let queue = Queue::reopen(it.restore("jobs").await.unwrap()).await.unwrap();
    assert_eq!(queue.stats().await.unwrap().ready, 2);
}
