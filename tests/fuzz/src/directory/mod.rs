//! Damages a whole data directory, and then opens and uses a simulated engine on it.
//!
//! The engine must never panic or hang. Unless a checksum was forged, it must also return no wrong
//! record, skip none without an error, and keep a record that it acknowledges after the damage.

pub(crate) mod edits;
pub(crate) mod samples;
mod structures;
pub(crate) mod transactions;

use std::path::Path;
use std::time::Duration;

use palisade_engine::error::ReadError;
use palisade_engine::io::clock::WallTime;
use palisade_engine::{AppendOptions, Engine, Offset, Partition, Read};
use palisade_tests::{SimulatedWorld, SlowPartitions, World, batch};

use self::edits::Edited;
use self::samples::{PARTITIONS, Workload};

/// The flags in the first byte of an input.
const WAS_KILLED: u8 = 1;
const SHORTENS: u8 = 2;
const RESTARTS: u8 = 4;
const KILLS: u8 = 8;

/// The files that a target damages.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Part {
    Segments,
    Journals,
    Packs,
    Tables,
    /// Bulk files, and the packs that they have become.
    BulkFiles,
    Everything,
}

impl Part {
    fn has(self, path: &Path) -> bool {
        let path = path.to_string_lossy();
        match self {
            Part::Segments => path.ends_with(".segment"),
            Part::Journals => path.contains("journal"),
            Part::Packs => path.ends_with(".pack"),
            Part::Tables => path.ends_with(".table"),
            Part::BulkFiles => path.ends_with(".bulk") || path.ends_with(".pack"),
            Part::Everything => true,
        }
    }

    fn workload(self) -> Workload {
        if let Part::BulkFiles = self { Workload::Long } else { Workload::Short }
    }
}

pub(crate) fn recover(part: Part, input: &[u8]) {
    let Some((&flags, edits)) = input.split_first() else { return };
    let workload = part.workload();
    let Edited { files, is_forged } =
        Edited::new(workload.sample(flags & WAS_KILLED != 0), |path| part.has(path), edits);
    let world = SimulatedWorld::new(2);
    files.iter().for_each(|(sample, bytes)| world.create_file(&sample.path, bytes));

    let Ok(engine) = world.open_as(|config| workload.configure(config)) else { return };
    let acknowledged = partitions(&engine).map(|partition| {
        let partition = partition?;
        world.run(read_all(&partition, workload, is_forged));
        if flags & SHORTENS != 0 {
            world.run(shorten(&partition));
        }
        let new = batch(&[workload.record(&partition, partition.watermarks().log_end)]);
        Some(world.run(partition.append(new, AppendOptions::default())).ok()?.base_offset)
    });
    if flags & SHORTENS != 0 {
        // The garbage in packs is collected once a second.
        world.runtime().run_for(Duration::from_millis(1_100));
    }
    match flags & KILLS {
        0 => drop(world.run(engine.close())),
        _ => world.kill(engine),
    }
    if flags & RESTARTS == 0 {
        return;
    }

    let reopened = world.open_as(|config| workload.configure(config));
    let found = reopened.as_ref().map(partitions).unwrap_or_default();
    for (partition, acknowledged) in found.iter().zip(acknowledged) {
        let last = partition.as_ref().and_then(|it| world.run(read_all(it, workload, is_forged)));
        assert!(is_forged || last >= acknowledged, "{acknowledged:?} is lost in {partition:?}");
    }
}

fn partitions(engine: &Engine) -> [Option<Partition>; PARTITIONS] {
    std::array::from_fn(|index| engine.find(&SlowPartitions::name(index)))
}

/// The partition may refuse each of these calls, but it must answer.
async fn shorten(partition: &Partition) {
    let watermarks = partition.watermarks();
    drop(partition.offset_at(WallTime(1)).await);
    drop(partition.truncate(Offset(watermarks.log_end.0.saturating_sub(4))).await);
    drop(partition.trim(Offset(watermarks.log_start.0.midpoint(watermarks.log_end.0))).await);
    drop(partition.apply_retention().await);
}

/// Reads up to the end or to an error other than damage, and returns the last record's offset.
async fn read_all(partition: &Partition, workload: Workload, is_forged: bool) -> Option<Offset> {
    let mut from = partition.watermarks().log_start;
    let mut last = None;
    while from < partition.watermarks().committed {
        let next = match partition.read(Read::from(from)).await {
            Ok(answer) => {
                let records: Vec<_> = answer.batches.iter().flat_map(|it| it.iter()).collect();
                let is_complete = records.iter().map(|it| it.0.0).eq(from.0..answer.next_offset.0);
                let is_right =
                    records.iter().all(|(at, bytes)| *bytes == workload.record(partition, *at));
                assert!(is_forged || (is_complete && is_right), "{}@{from}", partition.name());
                last = records.last().map(|(offset, _)| *offset);
                answer.next_offset
            }
            Err(ReadError::Corrupt { offsets, .. }) => offsets.end,
            // A missing file has no range of offsets.
            Err(ReadError::Disk(_)) if !is_forged => Offset(from.0 + 1),
            Err(_) => break,
        };
        assert!(next > from, "a read at {from} does not advance");
        from = next;
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_target_has_structures_to_damage() {
        for part in [Part::Segments, Part::Journals, Part::Packs, Part::Tables, Part::BulkFiles] {
            let mut files = part.workload().sample(true).iter().filter(|file| part.has(&file.path));

            assert!(files.any(|file| file.structures.len() > 2), "{part:?}");
        }
    }

    #[test]
    fn long_records_are_in_a_bulk_file_and_in_a_pack_that_was_one() {
        for extension in ["bulk", "pack"] {
            let files = Workload::Long.sample(true).iter();
            let mut files = files.filter(|file| file.path.extension() == Some(extension.as_ref()));

            let has_frame = files.any(|file| file.bytes.windows(4).any(|it| it == b"PJFR"));

            assert!(has_frame, "{extension}");
        }
    }
}
