//! A partition that holds state refuses the calls that would damage it, also after a restart.

use std::time::Duration;

use palisade_engine::error::{AppendError, ChangeError, CreateError};
use palisade_engine::queue::{Queue, QueueError, QueueSettings};
use palisade_engine::{AppendOptions, Offset, Partition, PartitionSettings, RecordBatch, Setting};
use palisade_tests::keyed_log::compacted;
use palisade_tests::world::name;
use palisade_tests::{SimulatedWorld, World};

type Outcome = Result<(), palisade_engine::Error>;

fn limited() -> PartitionSettings {
    PartitionSettings::default().with(Setting::RetentionAge(Some(Duration::from_secs(1))))
}

async fn assert_refuses_deletions(log: &Partition) {
    let end = log.watermarks().committed;
    let refusals = [
        log.trim(end).await.err(),
        log.truncate(Offset(0)).await.err(),
        log.start_at(end + 1).await.err(),
        log.alter(limited()).await.err(),
        log.set(Setting::RetentionBytes(Some(0))).await.err(),
        log.set(compacted(Duration::ZERO)).await.err(),
    ];
    let is_refused = |error: &Option<_>| matches!(error, Some(ChangeError::HoldsState));
    assert!(refusals.iter().all(is_refused), "{}: {refusals:?}", log.name());
    log.set(Setting::SegmentBytes(1 << 20)).await.expect("this deletes nothing");
}

#[test]
fn state_survives_ordinary_calls_and_the_default_retention() -> Outcome {
    let world = SimulatedWorld::new(1);
    let open = || world.open_as(|config| config.settings = limited());
    let engine = open()?;
    world.run(async {
        engine.state("meta").await?.put("vote", "7").await?;
        engine.groups("orders").await?.reset("billing", vec![(0, Offset(7))]).await?;
        engine.producer("billing").await?;
        let jobs = engine.open_partition(&name("jobs/0")).await?;
        Queue::open(jobs, QueueSettings::default())
            .await?
            .send(RecordBatch::single(b"job")?)
            .await?;
        Outcome::Ok(())
    })?;
    world.kill(engine);

    let engine = open()?;
    world.run(async {
        for log in ["meta/0", "orders-groups/0", "__transactions/0"] {
            let log = engine.open_partition(&name(log)).await?;
            assert_refuses_deletions(&log).await;
            let stray = log.append(RecordBatch::single(b"stray")?, AppendOptions::default()).await;
            assert!(matches!(stray, Err(AppendError::HoldsState)), "{stray:?}");
        }
        assert_refuses_deletions(&engine.open_partition(&name("jobs/0")).await?).await;
        let refused = engine.open_partition_with(&name("meta/0"), limited()).await;
        assert!(matches!(refused, Err(CreateError::Settings(ChangeError::HoldsState))));
        assert!(matches!(
            engine.delete_stream("__transactions").await,
            Err(ChangeError::HoldsState)
        ));
        assert_eq!(engine.streams().len(), 3);
        Outcome::Ok(())
    })?;
    world.runtime().run_for(Duration::from_secs(100));

    world.run(async {
        assert_eq!(engine.state("meta").await?.get("vote").await?.unwrap(), "7");
        let joined = engine.groups("orders").await?.join("billing", vec![0]).await?;
        assert_eq!(joined.offsets, [Some(Offset(7))]);
        let jobs = Queue::reopen(engine.open_partition(&name("jobs/0")).await?).await?;
        assert_eq!(jobs.receive(1, Duration::from_secs(1)).await?.len(), 1);
        Ok(())
    })
}

#[test]
fn handles_share_one_state_which_outlives_a_close_of_its_partition() -> Outcome {
    let world = SimulatedWorld::new(1);
    let engine = world.open();
    world.run(async {
        let first = engine.state("meta").await?;
        first.put("key", "1").await?;
        assert_eq!(engine.state("meta").await?.get("key").await?.unwrap(), "1");

        engine.find(&name("meta/0")).unwrap().close_partition().await?;

        assert_eq!(engine.state("meta").await?.get("key").await?.unwrap(), "1");
        assert!(first.is_closed());
        engine.delete_stream("meta").await?;
        assert_eq!(engine.state("meta").await?.get("key").await?, None);
        Ok(())
    })
}

#[test]
fn failed_open_leaves_a_log_ordinary() -> Outcome {
    let world = SimulatedWorld::new(1);
    let log = world.partition(&world.open());
    world.run(async {
        log.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;

        assert!(matches!(Queue::reopen(log.clone()).await, Err(QueueError::NoSettings)));

        assert_eq!(log.trim(Offset(1)).await?, Offset(1));
        Ok(())
    })
}
