//! Retention and compaction follow need: in short runs, on quiet packed partitions, beside each
//! other, and on a full disk.

use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::future::join;
use palisade_engine::compaction::{Compaction, OpaqueFormat, RecordKey};
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{AppendOptions, Engine, Offset, Partition, Record, RecordBatch, Setting};
use palisade_engine_simulation::{Fault, FaultKind, SimulatedClockKind};
use palisade_tests::keyed_log::{Triples, compacted};
use palisade_tests::{KeyedLog, RealWorld, SimulatedWorld, World};

use crate::TARGET;

const SEGMENT_BYTES: u64 = 256 << 10;

fn open(world: &impl World, is_packed: bool, settings: &[Setting]) -> (Engine, Partition) {
    let engine = world.open_as(|config| {
        config.limits.journal_bytes = if is_packed { 8 << 20 } else { 0 };
        config.limits.recycled_bytes_max = 0;
        config.rules = config.rules.packing_few_partitions();
    });
    let engine = engine.expect("the engine opens");
    let partition = world.partition(&engine);
    for setting in settings {
        world.run(partition.set(*setting)).expect("the setting is stored");
    }
    (engine, partition)
}

/// Compaction whose passes run only on request.
fn compacted_on_request() -> Setting {
    let mut settings = Compaction::default();
    settings.dirty_percent = u8::MAX;
    Setting::Compaction(Some(settings))
}

/// Appends one record of 10 kB for each key.
fn append(
    world: &impl World,
    partition: &Partition,
    keys: impl IntoIterator<Item = u64>,
) -> Result<(), AppendError> {
    for key in keys {
        let mut batch = RecordBatch::builder();
        let key = key.to_le_bytes();
        batch.push_record(&Record::new(&[7; 10_000]).with_key(&key)).expect("the batch is small");
        world.run(partition.append(batch.finish(), AppendOptions::default()))?;
    }
    Ok(())
}

fn count_records(world: &impl World, partition: &Partition) -> u64 {
    let records = partition.reader(partition.watermarks().log_start).into_records();
    world.run(records.try_collect::<Vec<_>>()).expect("the read succeeds").len() as u64
}

#[test]
fn overdue_retention_and_compaction_start_at_the_open() {
    for setting in [Setting::RetentionBytes(Some(100_000)), compacted(Duration::ZERO)] {
        let world = SimulatedWorld::new(1);
        let (engine, partition) = open(&world, false, &[setting]);
        append(&world, &partition, [0; 200]).unwrap();
        world.close(engine);

        let (_engine, partition) = open(&world, false, &[]);
        world.runtime().run_for(Duration::from_secs(1));

        assert!(count_records(&world, &partition) < 50, "{setting:?}");
    }
}

/// A local engine's shard is paused like this between its caller's calls.
#[test]
fn retention_and_compaction_are_due_after_the_shard_was_paused() {
    for setting in [Setting::RetentionBytes(Some(100_000)), compacted(Duration::ZERO)] {
        let world = SimulatedWorld::new(1);
        let (_engine, partition) = open(&world, false, &[setting]);
        append(&world, &partition, [0; 200]).unwrap();
        assert_eq!(count_records(&world, &partition), 200);

        world.machine().clock().jump(SimulatedClockKind::Boottime, Duration::from_secs(20));
        world.runtime().run_for(Duration::from_secs(1));

        assert!(count_records(&world, &partition) < 100, "{setting:?}");
    }
}

#[test]
fn overdue_compaction_of_opaque_batches_starts_with_their_format() {
    let world = SimulatedWorld::new(1);
    let (engine, partition) = open(&world, false, &[compacted(Duration::ZERO)]);
    for _ in 0..100 {
        let batch = RecordBatch::opaque([0, 1, 1][..].into(), 1).unwrap();
        world.run(partition.append(batch, AppendOptions::default())).unwrap();
    }
    world.close(engine);
    let (engine, partition) = open(&world, false, &[]);
    world.runtime().run_for(Duration::from_millis(500));

    engine.set_opaque_format(Arc::new(Triples));
    world.runtime().run_for(Duration::from_secs(1));

    assert!(world.run(partition.compaction()).unwrap().cleaned > Offset::ZERO);
}

#[test]
fn quiet_packed_partition_is_trimmed_and_compacted_by_its_segment_size() {
    for setting in [Setting::RetentionBytes(Some(100_000)), compacted(Duration::ZERO)] {
        let world = SimulatedWorld::new(1);
        let (engine, partition) = open(&world, true, &[Setting::SegmentBytes(64 << 10), setting]);
        append(&world, &partition, [0; 30]).unwrap();

        world.runtime().run_for(Duration::from_secs(25));

        assert_eq!(engine.metrics().shards[0].promotions, 0);
        let records = count_records(&world, &partition);
        assert!(records <= (100_000 + (64 << 10)) / 10_000 + 1, "{records} with {setting:?}");
    }
}

#[test]
fn pass_continues_beside_retention() {
    let world = SimulatedWorld::new(1);
    let settings = [compacted(Duration::ZERO), Setting::RetentionBytes(Some(3 * SEGMENT_BYTES))];
    let (_engine, partition) = open(&world, false, &settings);

    for round in 0..5 {
        let end = partition.watermarks().log_end;
        append(&world, &partition, (0..200).map(|at| at % 4)).unwrap();
        world.runtime().run_for(Duration::from_secs(10));

        assert!(partition.watermarks().log_start > end);
        assert!(world.run(partition.compaction()).unwrap().cleaned > end, "round {round}");
    }
}

/// A trim into the middle of a segment arrives at every stage of the pass.
#[test]
fn pass_continues_after_a_trim_at_any_moment() {
    for delay_us in (0..12_000).step_by(150) {
        let world = SimulatedWorld::new(1);
        let (_engine, partition) = open(&world, false, &[compacted_on_request()]);
        for keys in [[0, 0, 0, 1], [2, 3, 4, 5], [6, 7, 8, 9], [10, 11, 12, 13]] {
            append(&world, &partition, keys).unwrap();
            world.run(partition.roll()).unwrap();
        }
        let trim = async {
            world.runtime().sleep(Duration::from_micros(delay_us)).await;
            partition.trim(Offset(6)).await
        };

        let (cleaned, trimmed) = world.run(join(partition.compact(), trim));

        assert_eq!([cleaned.unwrap(), trimmed.unwrap()], [Offset(16), Offset(6)]);
        assert_eq!(count_records(&world, &partition), 10);
    }
}

#[test]
fn append_that_waits_for_a_packed_roll_survives_a_change_of_the_settings() {
    let world = SimulatedWorld::new(1);
    let settings = [Setting::SegmentBytes(64 << 10), Setting::RetentionBytes(Some(1 << 30))];
    let (_engine, partition) = open(&world, true, &settings);
    append(&world, &partition, [0; 7]).unwrap();
    let slow = Fault::new(DiskOperation::Write, FaultKind::Delay(Duration::from_secs(1)));
    world.storage().inject(slow.with_extension("pack"));
    let waiting = partition.append(RecordBatch::single(b"r").unwrap(), AppendOptions::default());

    world.run(partition.set(Setting::RetentionBytes(None))).unwrap();

    assert_eq!(partition.watermarks().log_end, Offset(8), "the change waits for its turn");
    world.run(waiting).unwrap();
}

#[test]
fn pass_keeps_the_segments_in_which_it_removes_nothing() {
    let world = SimulatedWorld::new(1);
    let (engine, partition) = open(&world, false, &[compacted_on_request()]);
    append(&world, &partition, 0..300).unwrap();
    world.run(partition.compact()).unwrap();
    let segments_before = engine.partitions()[0].segments;
    let written_before = world.storage().written_bytes();

    for key in 300..330 {
        append(&world, &partition, [key]).unwrap();
        world.run(partition.compact()).unwrap();
    }

    // The log has twelve segments, and each roll zero-fills a new one.
    let written_per_pass = (world.storage().written_bytes() - written_before) / 30;
    assert!(written_per_pass < 2 * SEGMENT_BYTES, "{written_per_pass} bytes");
    assert!(engine.partitions()[0].segments <= segments_before + 6, "small segments are joined");
    append(&world, &partition, [7, 150]).unwrap();
    world.run(partition.compact()).unwrap();
    assert_eq!(count_records(&world, &partition), 330);
}

/// With `lasting_keys`, the first segments stay nearly whole, so their copies do not fit at first.
#[test]
fn pass_frees_a_full_disk() {
    for (is_packed, lasting_keys) in [(false, 0), (false, 60), (true, 0)] {
        let world = SimulatedWorld::new(1);
        let (_engine, partition) = open(&world, is_packed, &[compacted_on_request()]);
        append(&world, &partition, 0..=lasting_keys).unwrap();
        append(&world, &partition, (0..lasting_keys).step_by(20)).unwrap();
        let space = world.storage().space();
        world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes + (4 << 20));
        let full = append(&world, &partition, std::iter::repeat_n(0, 1000));
        assert!(matches!(full, Err(AppendError::DiskFull { .. })), "{full:?}");

        world.run(partition.compact()).unwrap();
        world.runtime().run_for(Duration::from_secs(15));

        assert_eq!(count_records(&world, &partition), lasting_keys + 1);
        append(&world, &partition, [0; 50]).unwrap();
    }
}

/// [`Triples`], which records the names of the threads that it runs on.
#[derive(Debug, Default)]
struct WatchedTriples(Mutex<Vec<Option<String>>>);

impl WatchedTriples {
    fn note_thread(&self) {
        let name = std::thread::current().name().map(str::to_owned);
        self.0.lock().expect("no call has panicked").push(name);
    }
}

impl OpaqueFormat for WatchedTriples {
    fn keys(
        &self,
        payload: &Bytes,
        each: &mut dyn FnMut(RecordKey<'_>),
    ) -> Result<(), Box<dyn Error + Send + Sync>> {
        self.note_thread();
        Triples.keys(payload, each)
    }

    fn retain(
        &self,
        payload: &Bytes,
        keep: &[bool],
    ) -> Result<Bytes, Box<dyn Error + Send + Sync>> {
        self.note_thread();
        Triples.retain(payload, keep)
    }
}

#[test]
fn pass_decodes_batches_on_another_thread_than_the_shards() {
    let world = RealWorld::new(TARGET);
    let (engine, partition) = open(&world, false, &[compacted_on_request()]);
    let format = Arc::new(WatchedTriples::default());
    engine.set_opaque_format(format.clone());
    let log = KeyedLog::new(10);
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..50 {
        world.run(log.append_random(&partition, &mut random, 30)).unwrap();
    }

    world.run(partition.compact()).unwrap();

    world.run(log.check(&partition)).unwrap();
    let threads = format.0.lock().unwrap();
    assert!(!threads.is_empty());
    assert!(!threads.contains(&Some("palisade-0".to_owned())), "{threads:?}");
}
