//! Aborts that no longer fit into a log's row, and are read from the lists in the log.

use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::error::ReadError;
use palisade_engine::transactions::{Decision, TransactionId};
use palisade_engine::{
    AppendOptions, Isolation, Offset, Partition, Producer, Read, Record, RecordBatch,
};
use palisade_engine_format::row_patch;
use palisade_engine_format::table::{Commit, TableEntry};
use palisade_tests::keyed_log::compacted;
use palisade_tests::{SimulatedWorld, World};

use super::values;

const PRODUCERS: u64 = 50;

/// Runs rounds of concurrent transactions. The first producer commits, and the others abort.
/// Returns the committed values.
async fn abort_many(partition: &Partition, rounds: std::ops::Range<u32>) -> Vec<String> {
    let run = async |id: u64, number: u32| {
        let (decision, outcome) =
            if id == 1 { (Decision::Commit, "committed") } else { (Decision::Abort, "aborted") };
        let value = format!("{outcome} {number}");
        let mut builder = RecordBatch::builder();
        let record = Record::new(value.as_bytes()).with_key(value.as_bytes());
        builder.push_record(&record).expect("it is small");
        let producer = Producer { id, epoch: number, sequence: 0 };
        let writer = partition.ticket().await.expect("it is open").for_transaction(number);
        let options = AppendOptions { producer, ..AppendOptions::default() };
        writer.append(builder.finish(), options).await.expect("the append succeeds");
        partition.end_transaction(TransactionId::new(id, number), decision).await.expect("it ends");
    };
    for number in rounds.clone() {
        join_all((1..=PRODUCERS).map(|id| run(id, number))).await;
    }
    rounds.map(|number| format!("committed {number}")).collect()
}

/// Returns the size of the only partition's row.
fn row_bytes(world: &impl World) -> usize {
    let is_table = |path: &std::path::PathBuf| path.extension().is_some_and(|it| it == "table");
    let latest_row = |path: std::path::PathBuf| {
        let file = world.read_file(&path);
        let mut row = Vec::new();
        let mut generation = 0;
        let mut at = 0;
        while let Ok((commit, bytes)) = Commit::decode(&file, at) {
            for entry in commit.entries {
                match entry {
                    TableEntry::Row(_, new) => row = new.into_owned(),
                    TableEntry::Patch(_, it) => row = row_patch::apply(&row, it).expect("it fits"),
                    _ => {}
                }
            }
            generation = commit.version.generation;
            at += bytes;
        }
        (generation, row.len())
    };
    world.files().into_iter().filter(is_table).map(latest_row).max().expect("there is a table").1
}

on_both_disks!(early_aborts_stay_hidden_after_a_restart, trim_and_compaction_take_the_lists_away,);

fn early_aborts_stay_hidden_after_a_restart(world: &impl World) {
    let engine = world.open();
    let partition = world.partition(&engine);
    let mut expected = world.run(abort_many(&partition, 0..30));
    assert_eq!(world.run(values(&partition)), expected);

    world.close(engine);
    let engine = world.open();
    expected.extend(world.run(abort_many(&world.partition(&engine), 30..45)));
    world.kill(engine);

    let engine = world.open();
    let partition = world.partition(&engine);
    world.run(async {
        assert_eq!(values(&partition).await, expected);
        for from in (0..partition.stable_offset().0).step_by(97) {
            let read = Read { bytes_max: 1, ..Read::from(Offset(from)) };
            let batches = partition.read(read).await.unwrap().batches;
            assert!(batches.iter().flatten().all(|(_, value)| value.starts_with(b"committed")));
        }
    });
}

fn trim_and_compaction_take_the_lists_away(world: &impl World) {
    let engine = world.open();
    let partition = world.partition(&engine);
    world.run(async {
        let expected = abort_many(&partition, 0..35).await;

        // Each round takes two offsets for each producer.
        partition.trim(Offset(3 * 2 * PRODUCERS)).await.unwrap();
        assert_eq!(values(&partition).await, expected[3..]);
        partition.set(compacted(Duration::ZERO)).await.unwrap();
        partition.compact().await.unwrap();

        assert_eq!(values(&partition).await, expected[3..]);
        assert_eq!(values(&partition.clone().with_isolation(Isolation::Raw)).await, expected[3..]);
    });
    world.close(engine);
    // The rest is the producer table.
    assert!((1..16 << 10).contains(&row_bytes(world)), "{}", row_bytes(world));
}

#[test]
fn row_does_not_grow_with_the_aborts() {
    let world = SimulatedWorld::new(1);
    let engine = world.open();

    world.run(abort_many(&world.partition(&engine), 0..200));

    world.close(engine);
    // The 9,800 aborts alone would take 268 KiB.
    assert!((1..32 << 10).contains(&row_bytes(&world)), "{}", row_bytes(&world));
}

#[test]
fn damaged_list_makes_its_records_unreadable_instead_of_visible() {
    let world = SimulatedWorld::new(1);
    let engine = world.open();
    let partition = world.partition(&engine);
    let expected = world.run(abort_many(&partition, 0..15));
    world.run(partition.roll()).unwrap();
    world.close(engine);
    for path in world.files() {
        let bytes = world.read_file(&path);
        let is_list = |at: &usize| bytes[*at..].starts_with(b"PBAT") && bytes[at + 78] == 4;
        for at in (0..bytes.len().saturating_sub(80)).filter(is_list) {
            world.flip(&path, at as u64 + 200, 1);
        }
    }
    let engine = world.open();
    let partition = world.partition(&engine);

    let mut found = Vec::new();
    let mut from = Offset(0);
    while from < partition.stable_offset() {
        from = match world.run(partition.read(Read { bytes_max: 4_000, ..Read::from(from) })) {
            Ok(answer) => {
                found.extend(answer.batches.iter().flatten().map(|(_, value)| value.to_vec()));
                answer.next_offset
            }
            Err(ReadError::Corrupt { offsets, .. }) if offsets.contains(&from) => offsets.end,
            Err(error) => panic!("{error}"),
        };
    }

    assert!((1..expected.len()).contains(&found.len()), "{} records", found.len());
    assert!(found.iter().all(|value| value.starts_with(b"committed")));
}
