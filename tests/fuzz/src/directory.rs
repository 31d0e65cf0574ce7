//! Damages a whole data directory, and then opens, reads, appends to and closes a simulated engine.
//!
//! The engine must never panic or hang. Unless a checksum was forged, it must also never return a
//! record that was not appended.

use std::path::Path;
use std::sync::LazyLock;

use palisade_engine::error::ReadError;
use palisade_engine::{AppendOptions, Partition, Read};
use palisade_tests::slow_partitions::{FEW_PARTITIONS, small_journal};
use palisade_tests::world::name;
use palisade_tests::{SimulatedWorld, SlowPartitions, World, batch};

use crate::edits::{self, Files};

const PARTITIONS: usize = 3;
const RECORD_BYTES: usize = 700;

/// The files that a target damages.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Part {
    Segments,
    Journals,
    Packs,
    Tables,
    Everything,
}

/// A directory after a clean close, and one after a kill.
static DIRECTORIES: LazyLock<[Files; 2]> = LazyLock::new(|| [false, true].map(build));

/// Fills one partition with segment files, and two that are packed.
fn build(is_killed: bool) -> Files {
    let (world, slow) = (SimulatedWorld::new(1), SlowPartitions::new(PARTITIONS, RECORD_BYTES));
    let engine = world.open_as(small_journal).expect("the engine opens");
    let partitions = world.run(async {
        let first = engine.open_partition(&SlowPartitions::name(0)).await.expect("it opens");
        for index in 1..FEW_PARTITIONS {
            engine.open_partition(&name(&format!("empty/{index}"))).await.expect("it opens");
        }
        slow.append_rounds(std::slice::from_ref(&first), 3).await;
        first.roll().await.expect("no fault occurs");
        let partitions = slow.open(&engine).await;
        slow.append_rounds(&partitions, 20).await;
        slow.trim(&partitions[1], 2).await;
        slow.append_rounds(&partitions, 3).await;
        partitions
    });
    drop(partitions);
    if is_killed {
        world.kill(engine)
    } else {
        world.close(engine)
    }
    world.files().into_iter().map(|path| (path.clone(), world.read_file(&path))).collect()
}

impl Part {
    fn has(self, path: &Path) -> bool {
        let path = path.to_string_lossy();
        match self {
            Part::Segments => path.ends_with(".segment"),
            Part::Journals => path.contains("journal"),
            Part::Packs => path.ends_with(".pack"),
            Part::Tables => path.ends_with(".table"),
            Part::Everything => true,
        }
    }
}

pub(crate) fn recover(part: Part, input: &[u8]) {
    let Some((which, edits)) = input.split_first() else { return };
    let mut files = DIRECTORIES[usize::from(which % 2)].clone();
    let has_forged = edits::apply(&mut files, |path| part.has(path), edits);
    let world = SimulatedWorld::new(2);
    files.iter().for_each(|(path, bytes)| world.create_file(path, bytes));

    let Ok(engine) = world.open_as(small_journal) else { return };
    let slow = SlowPartitions::new(PARTITIONS, RECORD_BYTES);
    for index in 0..PARTITIONS {
        let Some(partition) = engine.find(&SlowPartitions::name(index)) else { continue };
        let check = |offset, record: &[u8]| {
            assert!(has_forged || record == slow.record(index, offset), "s/{index} at {offset}");
        };
        world.run(read_all(&partition, check));
        // The partition may refuse, but it must answer.
        drop(world.run(partition.append(batch(&["new".into()]), AppendOptions::default())));
    }
    drop(world.run(engine.close()));
}

/// Reads up to the end or to an error other than damage. Every step must make progress.
async fn read_all(partition: &Partition, check: impl Fn(u64, &[u8])) {
    let mut from = partition.watermarks().log_start;
    while from < partition.watermarks().committed {
        let next = match partition.read(Read::from(from)).await {
            Ok(answer) => {
                let records = answer.batches.iter().flat_map(|batch| batch.iter());
                records.for_each(|(offset, record)| check(offset.0, record));
                answer.next_offset
            }
            Err(ReadError::Corrupt { offsets, .. }) => offsets.end,
            Err(_) => return,
        };
        assert!(next > from, "a read at {from} does not advance");
        from = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_target_has_files_to_damage() {
        for part in [Part::Segments, Part::Journals, Part::Packs, Part::Tables] {
            let paths: Vec<_> = DIRECTORIES[1].iter().map(|(path, _)| path).collect();

            assert!(paths.iter().any(|path| part.has(path)), "{part:?} in {paths:?}");
        }
    }
}
