//! Searches in packs whose times lie after those that release 0.2.0 recorded for their segment.

use std::path::Path;
use std::rc::Rc;

use palisade_engine_format::id::{Epoch, NodeId, Offset, SegmentId};
use palisade_engine_format::pack::{PackId, Run};
use palisade_engine_format::{BATCH_HEADER_BYTES, BatchStamp, WallTime};
use palisade_engine_io::AnyDisk;
use palisade_engine_io::arena::Arena;
use palisade_engine_io::runtime::Runtime;
use palisade_engine_simulation::{SimulatedRuntime, SimulatedStorage};

use super::Pack;
use super::reader::PackReader;
use super::search::PackedRead;
use super::writer::{NewPack, PackWriter, describe_batches};
use crate::parts::files::file_io::FileIo;
use crate::parts::files::layout::ShardDirectory;
use crate::parts::segment::test_segments::write_batch;

const SEGMENT: SegmentId = SegmentId(7);
const RECORDS: u64 = 4;

fn time_of(offset: u64) -> WallTime {
    WallTime(100 + offset)
}

/// Writes a pack with the record at `offset`, whose run has the time `last_time`.
async fn write_pack(io: &FileIo, offset: u64, last_time: WallTime) -> Rc<Pack> {
    let stamp = BatchStamp {
        base_offset: Offset(offset),
        epoch: Epoch::named(1, NodeId::STANDALONE),
        append_time: time_of(offset),
        ..BatchStamp::default()
    };
    let mut batch = vec![0; BATCH_HEADER_BYTES + 8192];
    let bytes = write_batch(&mut batch, 1, &stamp);
    let (_, run) = describe_batches(SEGMENT, &batch[..bytes]);
    let path = "/".into();
    let creation = Default::default();
    let directory = ShardDirectory { path, shard: 0, shards: 1, creation };
    let pack = NewPack::in_directory(&directory, PackId(offset + 1), offset + 1);
    let mut writer = PackWriter::create(io, &pack, 1, bytes as u64).await.unwrap();
    writer.push(&Run { last_time, ..run }, &batch[..bytes]);
    Rc::new(Pack::new(&directory, writer.finish(true).await.unwrap()))
}

fn read_from(offset: u64) -> PackedRead {
    let times = time_of(0)..=time_of(RECORDS - 1);
    let offsets = Offset(offset)..Offset(RECORDS);
    PackedRead { segment: SEGMENT, times, offsets, bytes_max: 1 << 20 }
}

#[test]
fn records_are_found_whichever_packs_are_later_than_their_segment() {
    for late_packs in 0..1 << RECORDS {
        let runtime = Rc::new(SimulatedRuntime::new(1));
        let disk = AnyDisk::new(SimulatedStorage::new(&runtime).disk(Arena::new(16 << 20)));
        let reader =
            PackReader::new(FileIo::new(&disk, &(runtime.clone() as Rc<dyn Runtime>), None));
        runtime.block_on(async {
            let mut packs = Vec::new();
            for offset in 0..RECORDS {
                let delay = 1000 * (late_packs >> offset & 1);
                packs.push(write_pack(&reader.io, offset, time_of(offset + delay)).await);
            }
            let packs = read_from(0).candidates(&packs);
            let mut bytes = 0;
            for offset in 0..RECORDS {
                let batches =
                    read_from(offset).read(&reader, &packs, Path::new("/")).await.unwrap();
                let batches = batches.0.decode();
                assert_eq!(batches[0].base_offset(), Offset(offset), "{late_packs:04b}");
                bytes += batches[0].bytes().len() as u64;

                let start = read_from(0).skip_before(&reader, &packs, time_of(offset)).await;
                let start = start.unwrap().expect("a record has that time");
                assert!(start <= Offset(offset), "{late_packs:04b}: {offset} is skipped");
                assert!(late_packs != 0 || start == Offset(offset));
            }
            assert_eq!(read_from(0).stored_bytes(&reader, &packs).await, bytes);
        });
    }
}
