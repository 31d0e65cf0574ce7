//! Keyed state and consumer groups in a standalone engine.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join, join_all, try_join_all};
use palisade_engine::error::AppendError;
use palisade_engine::groups::{GroupError, Groups};
use palisade_engine::keyed::{
    KEY_BYTES_MAX, KeyedState, STATE_BYTES_MAX, StateBatch, StateError, VALUE_BYTES_MAX,
};
use palisade_engine::{AppendOptions, Offset, RecordBatch, Setting};
use palisade_tests::world::name;
use palisade_tests::{RealWorld, SimulatedWorld, World};

use crate::TARGET;

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn pairs(pairs: &[(&'static str, &'static str)]) -> Vec<(Bytes, Bytes)> {
    pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect()
}

#[test]
fn confirmed_changes_survive_a_kill() -> Outcome {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let state = world.run(KeyedState::open(world.partition(&engine)))?;
    world.run(async {
        state
            .write(StateBatch::new().put("a/1", "x").put("a/2", "").put("b", "y").put("c", "z"))
            .await?;
        state.delete("c").await?;
        state.compare_and_set("b", Some(b"y"), Some(b"w")).await?;
        state.close().await;
        Ok::<_, StateError>(())
    })?;

    drop(state);
    world.kill(engine);

    let state = world.run(KeyedState::open(world.partition(&world.open())))?;
    assert_eq!(world.run(state.scan(""))?, pairs(&[("a/1", "x"), ("a/2", ""), ("b", "w")]));
    assert_eq!(world.run(state.scan("a/"))?.len(), 2);
    assert_eq!(world.run(state.get("c"))?, None);
    Ok(())
}

#[test]
fn refused_batch_changes_nothing_and_leaves_the_state_open() -> Outcome {
    let world = SimulatedWorld::new(1);
    let engine = world.open();
    let state = world.run(KeyedState::open(world.partition(&engine)))?;
    world.run(state.put("key", "old"))?;
    let batch = || StateBatch::new().put("key", "new");
    let large = vec![0; VALUE_BYTES_MAX];

    let mismatch = world.run(state.write(batch().expect("key", None)));
    let key = world.run(state.write(batch().put(vec![0; KEY_BYTES_MAX + 1], "")));
    let value = world.run(state.write(batch().put("other", vec![0; VALUE_BYTES_MAX + 1])));
    let all =
        world.run(state.write((0..40_u8).fold(batch(), |batch, key| batch.put([key], &large))));

    assert!(
        matches!(mismatch, Err(StateError::Mismatch { found: Some(found), .. }) if found == "old")
    );
    for (refused, part) in [(key, "key"), (value, "value"), (all, "batch")] {
        assert!(
            matches!(refused, Err(StateError::TooLarge { what, .. }) if what == part),
            "{refused:?}"
        );
    }
    assert_eq!(world.run(state.scan(""))?, pairs(&[("key", "old")]));
    Ok(())
}

#[test]
fn snapshots_keep_the_log_short() -> Outcome {
    let world = SimulatedWorld::new(2);
    let engine = world.open();
    let partition = world.partition(&engine);
    let state = world.run(KeyedState::open(partition.clone()))?;

    for round in 0..1000_u32 {
        world.run(state.put((round % 50).to_be_bytes(), round.to_be_bytes().repeat(2048)))?;
    }

    let marks = partition.watermarks();
    assert!(marks.log_end.0 - marks.log_start.0 < 200, "{marks:?}");
    world.kill(engine);
    let state = world.run(KeyedState::open(world.partition(&world.open())))?;
    let values: Vec<_> =
        world.run(state.scan(""))?.into_iter().map(|(_, value)| value.to_vec()).collect();
    assert!(values.into_iter().eq((950..1000_u32).map(|round| round.to_be_bytes().repeat(2048))));
    Ok(())
}

#[test]
fn concurrent_writes_share_entries() -> Outcome {
    let world = SimulatedWorld::new(3);
    let engine = world.open();
    let partition = world.partition(&engine);
    let state = world.run(KeyedState::open(partition.clone()))?;

    world.run(try_join_all((0..5000_u32).map(|key| state.put(key.to_be_bytes(), "value"))))?;

    assert_eq!(world.run(state.scan(""))?.len(), 5000);
    assert!(partition.watermarks().log_end < Offset(500));
    Ok(())
}

#[test]
fn unsuitable_partitions_are_refused() -> Outcome {
    let world = SimulatedWorld::new(4);
    let engine = world.open();
    world.run(async {
        let open = async |partition| {
            KeyedState::open(engine.open_partition(&name(partition)).await.expect("no fault")).await
        };
        let records = engine.open_partition(&name("records/0")).await?;
        records.append(RecordBatch::single(b"precious")?, AppendOptions::default()).await?;
        engine
            .open_partition(&name("retained/0"))
            .await?
            .set(Setting::RetentionBytes(Some(1 << 30)))
            .await?;
        Groups::open(engine.open_partition(&name("groups/0")).await?).await?.close().await;
        let emptied = engine.open_partition(&name("emptied/0")).await?;
        emptied.start_at(Offset(7)).await?;

        assert!(matches!(open("records/0").await, Err(StateError::Foreign { offset: Offset(0) })));
        assert!(matches!(open("groups/0").await, Err(StateError::Foreign { .. })));
        assert!(matches!(open("retained/0").await, Err(StateError::HasRetention)));
        assert!(matches!(open("emptied/0").await, Err(StateError::SnapshotMissing { .. })));
        assert_eq!(records.watermarks().log_end, Offset(1));
        records.append(RecordBatch::single(b"more")?, AppendOptions::default()).await?;
        Ok(())
    })
}

#[test]
fn replaced_consumer_stays_fenced() -> Outcome {
    let world = SimulatedWorld::new(5);
    let engine = world.open();
    let groups = world.run(Groups::open(world.partition(&engine)))?;
    let is_fenced = |result| matches!(result, Err(GroupError::Fenced { partition: 1 }));
    let first = world.run(groups.join("g", vec![0, 1]))?.generation;
    world.run(groups.commit("g", first, vec![(0, Offset(3)), (1, Offset(4))]))?;
    world.kill(engine);
    let groups = world.run(Groups::open(world.partition(&world.open())))?;

    world.run(async {
        let second = groups.join("g", vec![1, 2]).await?;
        assert_eq!(second.offsets, [Some(Offset(4)), None]);
        assert!(is_fenced(groups.commit("g", first, vec![(0, Offset(9)), (1, Offset(9))]).await));
        assert_eq!(groups.positions(Some("g"), None, 1).await?[0].offset, Some(Offset(3)));
        groups.commit("g", first, vec![(0, Offset(5))]).await?;

        groups.delete("g").await?;
        assert!(matches!(groups.delete("g").await, Err(GroupError::NotFound)));
        groups.reset("g", vec![(1, Offset(2))]).await?;
        groups.reset("gg", vec![(0, Offset(7))]).await?;
        assert!(is_fenced(groups.commit("g", second.generation, vec![(1, Offset(9))]).await));
        let rest = groups.positions(None, Some(("g", 1)), 10).await?;
        assert_eq!(
            rest.iter().map(|it| (it.group.as_str(), it.offset)).collect::<Vec<_>>(),
            [("gg", Some(Offset(7)))]
        );
        assert!(matches!(groups.join("a b", vec![0]).await, Err(GroupError::BadName)));
        Ok(())
    })
}

#[test]
fn full_state_refuses_a_new_key_until_one_is_deleted() -> Outcome {
    let world = RealWorld::new(TARGET);
    let engine = world.open_as(|config| config.settings = Default::default())?;
    let state = world.run(KeyedState::open(world.partition(&engine)))?;
    let value = vec![7; VALUE_BYTES_MAX];
    for number in 1..STATE_BYTES_MAX / VALUE_BYTES_MAX {
        world.run(state.put(number.to_string(), &value))?;
    }

    let refused = world.run(state.put("new", &value));

    assert!(matches!(refused, Err(StateError::Full { bytes_max: STATE_BYTES_MAX })), "{refused:?}");
    world.run(state.put("1", &value))?;
    world.run(state.delete("1"))?;
    Ok(world.run(state.put("new", &value))?)
}

/// Each read follows several writes in flight, of which the disk may refuse the later ones.
#[test]
fn full_disk_refuses_writes_and_leaves_the_state_open() -> Outcome {
    let world = SimulatedWorld::new(6);
    let engine = world.open();
    let state = world.run(KeyedState::open(world.partition(&engine)))?;
    let space = world.storage().space();
    world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes + (1 << 20));
    let write =
        |key: u8| state.write(StateBatch::new().put([0], [key]).put([key], vec![0; 40_000]));
    let keys = |pairs: &[(Bytes, Bytes)]| Vec::from_iter(pairs.iter().map(|(key, _)| key[0]));
    let mut stored = vec![0];
    let mut refusals = 0;

    for first in (1..250).step_by(5) {
        let (written, read) =
            world.run(join(join_all((first..first + 5).map(write)), state.scan("")));

        for (key, written) in (first..=u8::MAX).zip(written) {
            match written {
                Err(StateError::Append(AppendError::DiskFull { .. })) => refusals += 1,
                written => stored.push(written.map(|()| key)?),
            }
        }
        let read = read?;
        assert_eq!((&keys(&read), read[0].1.first()), (&stored, stored.last()));
    }

    assert!(refusals > 0);
    world.storage().set_capacity_bytes(space.total_bytes);
    world.runtime().run_for(Duration::from_secs(5));
    world.run(write(255))?;
    stored.push(255);
    world.kill(engine);
    let state = world.run(KeyedState::open(world.partition(&world.open())))?;
    assert_eq!(keys(&world.run(state.scan(""))?), stored);
    Ok(())
}
