//! Ids and names: an id is never reused, a name refers to one partition, and a deleted stream
//! leaves no files.

use std::fs;
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use palisade_engine::error::CreateError;
use palisade_engine::id::{PartitionIndex, StreamId};
use palisade_engine::offline::{self, OfflineError};
use palisade_engine::{AppendOptions, Engine, IoChoice, Partition, PartitionId, PartitionSpec};
use palisade_tests::rows::convert_to_format_1;
use palisade_tests::world::{name, small_segments};
use palisade_tests::{
    RealWorld, SimulatedWorld, World, batch, crash_everywhere, crash_in, read_log,
};

use crate::TARGET;

/// Opens a partition and appends one record to it.
pub(crate) fn put(
    world: &impl World,
    engine: &Engine,
    text: &str,
    record: &'static str,
) -> Partition {
    let partition = world.run(engine.open_partition(&name(text))).expect("the open succeeds");
    let append = partition.append(batch(&[record.into()]), AppendOptions::default());
    world.run(append).expect("no fault occurs");
    partition
}

pub(crate) fn records(world: &impl World, engine: &Engine, text: &str) -> Vec<bytes::Bytes> {
    let partition = engine.find(&name(text)).expect("it exists");
    world.run(read_log(&partition)).expect("the read succeeds").whole()
}

pub(crate) fn streams_left(directory: &Path) -> usize {
    fs::read_dir(directory.join("streams")).expect("it exists").count()
}

fn delete(world: &impl World, engine: &Engine, id: PartitionId) {
    world.run(engine.delete_partition(id)).expect("no fault occurs");
}

fn spec(stream: u128, index: u32, text: &str) -> PartitionSpec {
    let id = PartitionId { stream: StreamId(stream), index: PartitionIndex(index) };
    PartitionSpec { id, name: name(text), settings: small_segments() }
}

/// Every run has the same seed, so that random ids alone would repeat.
#[test]
fn repeated_deletion_spares_the_next_partition_of_the_name() {
    for (has_sibling, is_restarted) in [(false, false), (false, true), (true, false), (true, true)]
    {
        let world = SimulatedWorld::new(1);
        let open = || world.open_as(|config| config.seed = Some(7)).expect("the engine opens");
        let mut engine = open();
        let mut used = vec![put(&world, &engine, "s/0", "old").id()];
        if has_sibling {
            assert_eq!(put(&world, &engine, "s/1", "sibling").id().stream, used[0].stream);
        }
        for _ in 0..3 {
            delete(&world, &engine, *used.last().expect("there is one"));
            if is_restarted {
                world.kill(engine);
                engine = open();
            }

            let new = put(&world, &engine, "s/0", "new").id();
            used.iter().for_each(|old| delete(&world, &engine, *old));

            assert!(!used.contains(&new), "{new} was reused");
            assert_eq!(records(&world, &engine, "s/0"), ["new"]);
            used.push(new);
        }
        assert_eq!(engine.partitions().len(), 1 + usize::from(has_sibling));
    }
}

#[test]
fn crash_in_a_deletion_does_not_free_the_id() {
    crash_everywhere(|world, operation, crash| {
        let engine = world.open_as(|config| config.limits.journal_bytes = 256 << 10);
        let engine = engine.expect("the engine opens");
        let old = put(world, &engine, "s/0", "old").id();
        put(world, &engine, "s/1", "sibling");
        world.runtime().run_for(Duration::from_secs(5));
        crash_in(world, operation);
        let has_crashed = world.run_to_crash(async {
            engine.delete_partition(old).await.expect("no fault occurs");
        });
        world.crash(crash);
        drop(engine);

        let engine = world.open();
        let is_kept = put(world, &engine, "s/0", "new").id() == old;

        let expected = if is_kept { vec!["old", "new"] } else { vec!["new"] };
        assert_eq!(records(world, &engine, "s/0"), expected);
        assert_eq!(records(world, &engine, "s/1"), ["sibling"]);
        has_crashed
    });
}

#[test]
fn partitions_added_after_a_restart_share_their_stream_id() {
    let world = SimulatedWorld::new(2);
    let engine = world.open();
    let first = put(&world, &engine, "s/0", "one").id();
    world.close(engine);

    let second = put(&world, &world.open(), "s/1", "two").id();

    assert_eq!(second.stream, first.stream);
}

#[test]
fn name_that_is_opened_during_its_deletion_gets_a_new_partition() {
    let world = SimulatedWorld::new(3);
    let engine = world.open();
    let old = put(&world, &engine, "s/0", "old").id();

    let open = async {
        while engine.partitions().iter().any(|partition| !partition.is_closed) {
            palisade_engine::io::runtime::Runtime::sleep(world.runtime(), Duration::from_micros(5))
                .await;
        }
        engine.open_partition(&name("s/0")).await
    };
    let (deleted, opened) = world.run(join(engine.delete_partition(old), open));

    deleted.expect("no fault occurs");
    assert_ne!(opened.expect("the name is free").id(), old);
}

#[test]
fn id_that_disagrees_with_its_name_is_refused() {
    let world = SimulatedWorld::new(4);
    let mut engine = world.open();
    world.run(engine.create_partition(spec(1, 0, "orders/0"))).expect("they agree");

    for _ in 0..2 {
        let refusal = |spec| world.run(engine.create_partition(spec)).expect_err("they disagree");
        assert!(matches!(refusal(spec(1, 1, "clicks/0")), CreateError::IndexMismatch { .. }));
        assert!(matches!(refusal(spec(2, 0, "orders/1")), CreateError::IndexMismatch { .. }));
        assert!(matches!(refusal(spec(1, 0, "clicks/0")), CreateError::IdTaken { .. }));
        assert!(matches!(refusal(spec(1, 1, "clicks/1")), CreateError::IdTaken { .. }));
        assert!(matches!(refusal(spec(2, 0, "orders/0")), CreateError::NameTaken { .. }));
        world.run(engine.create_partition(spec(1, 0, "orders/0"))).expect("it is the same");
        assert_eq!(engine.partitions().len(), 1);
        world.close(engine);
        engine = world.open();
    }
}

#[test]
fn creation_that_is_not_awaited_is_listed() {
    let world = SimulatedWorld::new(5);
    let engine = world.open();

    world.run(async {
        let wanted = name("s/0");
        assert!(pin!(engine.open_partition(&wanted)).now_or_never().is_none());
    });
    world.runtime().run_for(Duration::from_secs(1));

    assert!(engine.find(&name("s/0")).is_some());
}

#[test]
fn duplicate_name_is_refused_until_one_partition_is_deleted() {
    let world = RealWorld::new(TARGET);
    let backup = RealWorld::new(TARGET);
    let restored = put(&backup, &backup.open(), "s/0", "restored").id();
    let newer = put(&world, &world.open(), "s/0", "newer").id();
    // Only a partition of format 1 can be moved by itself.
    convert_to_format_1(&backup);
    let place = |world: &RealWorld| world.directory().join(format!("streams/{}", restored.stream));
    fs::rename(place(&backup), place(&world)).expect("it can be moved");
    let read =
        |text: &str| {
            offline::read(&world.directory(), &name(text), None, |_| {
                std::ops::ControlFlow::Continue(())
            })
        };

    let report = offline::verify(&world.directory(), None).expect("verification runs");
    assert!(report.has_damage());
    assert!(report.partitions.iter().all(|it| it.faults[0].kind.word() == "duplicate_name"));
    assert!(matches!(read("s/0"), Err(OfflineError::AmbiguousName { .. })));
    assert_eq!(read(&restored.to_string()).expect("the id is unique").end.0, 1);
    let engine = world.open_as(|config| config.shards = 2).expect("the engine opens");
    let refused =
        world.run(engine.open_partition(&name("s/0"))).expect_err("the name is ambiguous");
    assert!(matches!(&refused, CreateError::NameAmbiguous { ids, .. } if ids.len() == 2));
    assert!(engine.find(&name("s/0")).is_none());

    delete(&world, &engine, newer);

    assert_eq!(records(&world, &engine, "s/0"), ["restored"]);
}

#[test]
fn stream_directory_is_removed_with_its_last_partition() {
    for io in [IoChoice::Auto, IoChoice::Blocking] {
        let world = RealWorld::with_io(TARGET, io);
        let open = || world.open_as(|config| config.shards = 3).expect("the engine opens");
        let engine = open();
        let ids = ["s/0", "s/1", "s/2", "s/3"].map(|it| put(&world, &engine, it, "kept").id());
        delete(&world, &engine, ids[0]);
        world.close(engine);
        let engine = open();
        assert_eq!(records(&world, &engine, "s/3"), ["kept"]);

        let deleted = world.run(join_all(ids.map(|id| engine.delete_partition(id))));

        assert!(deleted.iter().all(Result::is_ok), "{deleted:?}");
        assert_eq!(streams_left(&world.directory()), 0);
    }
}

#[test]
fn open_removes_the_directories_of_streams_that_were_deleted_before() {
    let world = RealWorld::new(TARGET);
    put(&world, &world.open(), "s/0", "kept");
    for stream in 1..20 {
        let left = if stream % 2 == 0 { "" } else { "3.deleted" };
        let path = world.directory().join(format!("streams/{}/{left}", StreamId(stream)));
        fs::create_dir_all(path).expect("the directory is writable");
    }

    let engine = world.open_as(|config| config.shards = 3).expect("the engine opens");

    // They are removed in the background.
    world.run(async {
        while streams_left(&world.directory()) > 1 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });
    assert_eq!(records(&world, &engine, "s/0"), ["kept"]);
}
