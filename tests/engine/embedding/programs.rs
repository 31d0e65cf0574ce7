//! The shortest programs are correct: with default settings, without retries and without waiting.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use palisade_engine::blocking::{self, LocalEngine, WaitExt};
use palisade_engine::error::{AppendError, ChangeError, OpenError, ReadError};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{
    AppendOptions, Bytes, Durability, Engine, EngineConfig, ErrorKind, Offset, Partition,
    PartitionSettings, Read, RecordBatch, RetentionLimits, Subscription,
};
use palisade_tests::world::name;
use palisade_tests::{RealWorld, SimulatedWorld, World, batch};

use crate::TARGET;

type Outcome = Result<(), palisade_engine::Error>;

fn text(value: &str) -> RecordBatch {
    RecordBatch::single(value.as_bytes()).expect("it is small")
}

fn accepted() -> AppendOptions {
    AppendOptions { durability: Durability::Accepted, ..AppendOptions::default() }
}

async fn values(log: &Partition) -> Result<Vec<String>, ReadError> {
    let mut records = log.records(log.watermarks().log_start..log.stable_offset());
    let mut values = Vec::new();
    while let Some(record) = records.next().await {
        values.push(String::from_utf8_lossy(record?.value()).trim().to_owned());
    }
    Ok(values)
}

fn kept_for(seconds: u64) -> PartitionSettings {
    let age_max = Some(Duration::from_secs(seconds));
    PartitionSettings {
        retention: RetentionLimits { bytes_max: None, age_max },
        ..Default::default()
    }
}

#[test]
fn truncation_takes_its_place_among_appends_that_nobody_awaits() -> Outcome {
    let world = RealWorld::new(TARGET);
    let log = world.partition(&world.open());
    let large = text(&format!("old{}", " ".repeat(300_000)));

    drop(log.append(text("kept"), AppendOptions::default()));
    (0..12).for_each(|_| drop(log.append(large.clone(), AppendOptions::default())));
    drop(log.truncate(Offset(1)));
    drop(log.append(text("new"), accepted()));

    assert_eq!(world.run(log.sync())?, Offset(2));
    assert_eq!(world.run(values(&log))?, ["kept", "new"]);
    Ok(())
}

#[test]
fn idle_engine_refuses_no_call() -> Outcome {
    let world = RealWorld::new(TARGET);
    let engine = world.open_as(|config| config.limits.mailbox_slots = 8)?;
    let log = world.partition(&engine);
    let large = RecordBatch::single(&[0; 100_000])?;

    let appends = Vec::from_iter((0..200).map(|_| log.append(large.clone(), Default::default())));
    let offsets = world.run(try_join_all(appends))?.into_iter().map(|it| it.base_offset.0);
    let reads = world.run(try_join_all((0..200).map(|at| log.get(Offset(at)))))?;

    assert!(offsets.eq(0..200));
    assert!(reads.into_iter().map(|record| record.unwrap().offset().0).eq(0..200));
    Ok(())
}

#[test]
fn replay_reaches_its_end_or_fails() -> Outcome {
    let world = SimulatedWorld::new(1);
    let engine = world.open();
    let log = world.partition(&engine);
    let records = ["a", "b", "c"].map(Bytes::from);
    world.run(log.append(batch(&records), AppendOptions::default()))?;
    let all = async |range: std::ops::Range<u64>| {
        let stream = log.records(Offset(range.start)..Offset(range.end));
        let items: Vec<_> = futures_util::StreamExt::collect(stream).await;
        Vec::from_iter(items.into_iter().map(|item| item.map(|record| record.offset().0)))
    };

    assert!(matches!(world.run(all(1..2))[..], [Ok(1)]));
    assert!(matches!(world.run(all(2..5))[..], [Ok(2), Err(ReadError::BeyondEnd { .. })]));
    world.run(engine.close())?;
    assert!(matches!(world.run(all(0..3))[..], [Err(ReadError::Closed)]));
    Ok(())
}

#[test]
fn reads_start_at_the_requested_record() -> Outcome {
    let world = SimulatedWorld::new(1);
    let log = world.partition(&world.open());
    world.run(async {
        assert!(log.last().await?.is_none());
        let records = ["trimmed", "b", "c"].map(Bytes::from);
        log.append(batch(&records), AppendOptions::default()).await?;
        log.trim(Offset(1)).await?;
        let mut subscription = Subscription::new();
        subscription.insert(0, &log, Offset(2));

        let read = log.read(Read::from(Offset(1))).await?;
        let delivered = subscription.next().await.remove(0).result?;

        assert!(read.batches[0].iter().map(|(offset, _)| offset.0).eq([1, 2]));
        assert!(delivered.batches[0].iter().map(|(offset, _)| offset.0).eq([2]));
        assert_eq!(log.get(Offset(1)).await?.unwrap().value(), "b");
        assert_eq!(log.last().await?.unwrap().value(), "c");
        assert!(log.get(Offset(3)).await?.is_none() && log.get(Offset(9)).await?.is_none());
        assert!(matches!(log.get(Offset(0)).await, Err(ReadError::BelowLogStart { .. })));
        let single = log.get(Offset(2)).await?.unwrap();
        assert!(!read.batches[0].bytes().as_ptr_range().contains(&single.value().as_ptr()));
        Ok(())
    })
}

#[test]
fn lookups_on_disk_find_records_of_any_size_inside_large_groups() -> Outcome {
    let world = SimulatedWorld::new(1);
    let open = || world.open_as(|config| config.settings = PartitionSettings::default());
    let mut random = fastrand::Rng::with_seed(1);
    let value = |at: u64| format!("{at}{}", " ".repeat(random.usize(..4) * random.usize(..3_000)));
    let written = Vec::from_iter((0..2_000).map(value));
    let engine = open()?;
    let log = world.partition(&engine);
    world.run(try_join_all(written.iter().map(|it| log.append(text(it), Default::default()))))?;
    world.close(engine);
    let log = world.partition(&open()?);

    for at in (0..2_000).map(|step| step * 7 % 2_000) {
        let record = world.run(log.get(Offset(at as u64)))?;
        assert_eq!(record.unwrap().value(), &written[at]);
    }
    Ok(())
}

#[test]
fn every_call_of_a_bound_handle_ends_with_its_epoch() -> Outcome {
    let world = SimulatedWorld::new(1);
    let log = world.partition(&world.open());
    world.run(async {
        let bound =
            log.clone().in_epoch(log.append(text("first"), Default::default()).await?.epoch);
        bound.append(text("mine"), accepted()).await?;
        assert_eq!(bound.sync().await?, Offset(2));
        assert_eq!(bound.last().await?.unwrap().value(), "mine");
        let mut subscription = Subscription::new();

        log.truncate(Offset(1)).await?;
        log.append(text("other"), AppendOptions::default()).await?;

        assert!(matches!(bound.sync().await, Err(AppendError::Fenced { .. })));
        let changes =
            [bound.trim(Offset(1)).await, bound.truncate(Offset(0)).await, bound.roll().await];
        assert!(
            changes.iter().all(|it| matches!(it, Err(ChangeError::Fenced { .. }))),
            "{changes:?}"
        );
        assert!(matches!(bound.alter(kept_for(1)).await, Err(ChangeError::Fenced { .. })));
        assert!(matches!(bound.get(Offset(1)).await, Err(ReadError::NotOwner)));
        assert!(matches!(bound.wait_for(Offset(1)).await, Err(ReadError::NotOwner)));
        subscription.insert(0, &bound, Offset(0));
        assert!(matches!(subscription.next().await[0].result, Err(ReadError::NotOwner)));
        assert_eq!(values(&log).await?, ["first", "other"]);
        Ok(())
    })
}

#[test]
fn raised_limit_deletes_nothing_and_an_unopened_log_expires_later() -> Outcome {
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(|config| config.settings = kept_for(100))?;
    for log in ["raised/0", "unopened/0"] {
        world.run(
            world.run(engine.open_partition(&name(log)))?.append(text("tea"), Default::default()),
        )?;
    }
    world.close(engine);
    // In the first hour after a boot, retention does not trust the clock.
    world.runtime().run_for(Duration::from_secs(4_000));

    let engine = world.open();
    world.run(world.runtime().sleep(Duration::from_secs(30)));
    let raised = world.run(engine.open_partition_with(&name("raised/0"), kept_for(86_400)))?;
    world.run(world.runtime().sleep(Duration::from_secs(60)));

    assert_eq!(world.run(values(&raised))?, ["tea"]);
    assert_eq!(engine.find(&name("unopened/0")).unwrap().watermarks().log_start, Offset(1));
    Ok(())
}

#[test]
fn open_follows_a_close_or_deletion_that_nobody_awaits() -> Outcome {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let open_and_append = async || {
        let log = engine.open_partition(&name("log/0")).await?;
        let offset = log.append(text("tea"), Default::default()).await?.base_offset;
        Ok::<_, palisade_engine::Error>((log, offset))
    };
    world.run(async {
        drop(open_and_append().await?.0.close_partition());
        let (log, offset) = open_and_append().await?;
        assert_eq!(offset, Offset(1));

        drop(engine.delete_partition(log.id()));
        assert_eq!(open_and_append().await?.1, Offset(0));
        Ok(())
    })
}

#[test]
fn recovery_of_transactions_adds_no_second_end_and_starts_no_retention() -> Outcome {
    for is_committed in [false, true] {
        let world = SimulatedWorld::new(1);
        let engine = world.open_as(|config| config.settings = kept_for(100))?;
        world.run(async {
            let log = engine.open_partition(&name("log/0")).await?;
            log.append(text("tea"), Default::default()).await?;
            let mut producer = engine.producer("p").await?;
            let mut transaction = producer.begin();
            transaction.append(&log, text("pie")).await?;
            if is_committed {
                transaction.commit().await?;
            }
            engine.close().await?;
            Outcome::Ok(())
        })?;
        drop(engine);
        world.runtime().run_for(Duration::from_secs(4_000));

        (0..3).for_each(|_| world.close(world.open()));

        let marks = world.open().find(&name("log/0")).unwrap().watermarks();
        assert_eq!((marks.log_start, marks.log_end), (Offset(0), Offset(3)));
    }
    Ok(())
}

#[test]
fn transaction_refuses_a_fenced_handle_of_a_partition_that_it_includes() -> Outcome {
    let world = SimulatedWorld::new(1);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        let stale = log.clone().in_epoch(log.append(text("old"), Default::default()).await?.epoch);
        log.truncate(Offset(0)).await?;
        let mut producer = engine.producer("p").await?;
        let mut transaction = producer.begin();
        transaction.include([&log]).await?;

        let refused = transaction.append(&stale, text("late")).await.unwrap_err();

        assert_eq!(palisade_engine::Error::from(refused).kind(), ErrorKind::Fenced);
        Ok(())
    })
}

#[test]
fn short_runs_apply_retention() -> Outcome {
    let directory = tempfile::tempdir_in(TARGET).unwrap();
    let mut config = EngineConfig::new(directory.path());
    config.settings.segment_bytes = 1 << 20;
    config.settings.retention.bytes_max = Some(2 << 20);

    for _ in 0..8 {
        let log = LocalEngine::with_config(config.clone())?.open_partition(&name("wal/0"))?;
        log.append(RecordBatch::single(&vec![0; 900_000])?, AppendOptions::default())?;
    }

    let marks = LocalEngine::with_config(config)?.find(&name("wal/0")).unwrap().watermarks();
    assert!((2..=4).contains(&marks.log_end.records_since(marks.log_start)), "{marks:?}");
    Ok(())
}

#[test]
fn last_handle_closes_the_engine_beside_its_state() -> Outcome {
    let directory = tempfile::tempdir_in(TARGET).unwrap();
    for run in 0..5 {
        let engine = blocking::Engine::open(directory.path())?;
        let log = engine.open_partition(&name("log/0"))?;
        assert_eq!(log.watermarks().log_end, Offset(run * 100));
        let handles =
            (engine.state("meta").wait()?, engine.groups("log").wait()?, engine.producer("p")?);
        drop(engine);

        handles.0.put("run", run.to_string()).wait()?;
        let appends = join_all((0..100).map(|_| log.as_async().append(text("entry"), accepted())));
        assert!(appends.wait().iter().all(Result::is_ok));
    }
    Ok(())
}

#[test]
fn misspelt_directory_is_not_created_if_it_must_exist() -> Outcome {
    let scratch = tempfile::tempdir_in(TARGET).unwrap();
    let path = scratch.path().join("data");

    let refused = Engine::builder(&path).must_exist().open();

    assert!(matches!(refused, Err(OpenError::Missing { .. })) && !path.exists());
    assert_eq!(Engine::open(&path)?.shards(), 1);
    Engine::builder(&path).must_exist().open()?;
    Ok(())
}

#[test]
fn idle_shard_has_one_round_a_second() -> Outcome {
    let world = SimulatedWorld::new(1);
    let engine = world.open();
    let log = world.partition(&engine);
    world.run(async {
        let mut producer = engine.producer("p").await?;
        let mut transaction = producer.begin();
        transaction.append(&log, text("tea")).await?;
        transaction.commit().await?;
        world.runtime().sleep(Duration::from_secs(10)).await;
        let before = engine.metrics().shards[0].turns;

        world.runtime().sleep(Duration::from_secs(100)).await;

        let turns = engine.metrics().shards[0].turns - before;
        assert!((99..=120).contains(&turns), "{turns}");
        Ok(())
    })
}
