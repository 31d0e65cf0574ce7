//! The disk reads of background work.

use palisade_engine_io::AnyDisk;
use palisade_engine_io::disk::Disk;

use crate::parts::device::gate::ReadPriority;
use crate::parts::segment::chunk::ChunkMemory;
use crate::parts::segment::reader::SegmentRuns;
use crate::parts::segment::{
    SegmentRead, SegmentReadAnswer, SegmentReadError, SegmentReader, chunk_bytes_for,
};
use crate::store::Store;

/// Reads from a segment file at a low priority, and waits for memory if the arena can provide it.
pub(crate) async fn read_in_background(
    store: &Store,
    reader: &SegmentReader<AnyDisk>,
    read: SegmentRead,
) -> Result<SegmentReadAnswer, SegmentReadError> {
    loop {
        let permit = store.env.gate.acquire(chunk_bytes_for(&read), ReadPriority::Background).await;
        let answer =
            reader.read_in_chunks(read, chunk_bytes_for(&read), ChunkMemory::ArenaOrHeap).await;
        drop(permit);
        match answer {
            Err(SegmentReadError::ArenaFull { bytes })
                if store.env.disk.arena().could_lend(bytes) =>
            {
                store.memory.wait_for_memory(bytes).await
            }
            answer => return answer.map(SegmentRuns::decode),
        }
    }
}
