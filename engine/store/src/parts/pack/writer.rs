//! Writes one pack. The batches arrive sorted by segment and offset.

use std::ops::Range;
use std::path::PathBuf;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{Position, SegmentId};
use palisade_engine_format::pack::{
    PackEntry, PackId, PackSummary, RUNS_PER_BLOCK, Run, encode_index_block, index_bytes_max,
};
use palisade_engine_format::{BatchHeader, BatchKind, WallTime};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode};

use super::Pacer;
use super::data_writer::DataWriter;
use crate::parts::files::file_io::FileIo;
use crate::parts::files::layout::ShardDirectory;
use crate::parts::journal::{Entry, LiveFrames};

/// A run takes no more batches once it has this size. A lookup reads a whole run.
const RUN_BYTES_TARGET: usize = 8 << 10;

/// Up to this size, batches that are added together stay in one run, which saves decoding them.
const UNSPLIT_BYTES_MAX: usize = RUN_BYTES_TARGET / 4;

/// The identity of a pack that is about to be written.
#[derive(Clone, Debug)]
pub(crate) struct NewPack {
    pub(crate) id: PackId,
    pub(crate) sequence: u64,
    pub(crate) path: PathBuf,
}

impl NewPack {
    pub(crate) fn in_directory(directory: &ShardDirectory, id: PackId, sequence: u64) -> NewPack {
        NewPack { id, sequence, path: directory.pack_path(id) }
    }
}

/// Yields the headers of valid, consecutive batches.
pub(crate) fn headers_of(mut batches: &[u8]) -> impl Iterator<Item = BatchHeader> {
    std::iter::from_fn(move || {
        if batches.is_empty() {
            return None;
        }
        let header = BatchHeader::decode_own(batches).expect("the batches were validated");
        batches = &batches[header.total_bytes()..];
        Some(header)
    })
}

/// Describes one batch as a run without a position.
pub(crate) fn describe_batch(segment: SegmentId, header: &BatchHeader) -> Run {
    Run {
        segment,
        base_offset: header.stamp.base_offset,
        next_offset: header.next_offset(),
        position: Position::ZERO,
        bytes: u32::try_from(header.total_bytes()).expect("a batch is short"),
        last_time: header.stamp.append_time,
        has_state: header.kind == BatchKind::Marker || header.stamp.producer.id != 0,
    }
}

/// Describes valid, consecutive batches as a run without a position. Also returns the append time
/// of the first one.
pub(crate) fn describe_batches(segment: SegmentId, batches: &[u8]) -> (WallTime, Run) {
    let mut runs = headers_of(batches).map(|header| describe_batch(segment, &header));
    let first = runs.next().expect("there is a batch");
    let all = runs.fold(first, |all, run| Run {
        base_offset: all.base_offset,
        bytes: all.bytes + run.bytes,
        has_state: all.has_state || run.has_state,
        ..run
    });
    (first.last_time, all)
}

/// Like [`describe_batches`], for a journal entry.
pub(crate) fn describe_entry<O>(
    segment: SegmentId,
    frames: &LiveFrames<O>,
    entry: &Entry<O>,
) -> (WallTime, Run) {
    match entry.in_file() {
        Some(batches) => (batches.first_time, Run { segment, ..batches.run }),
        None => describe_batches(segment, frames.batches(entry)),
    }
}

/// Describes each batch of `run` as a run. Returns `None` if there is only one, or if a header is
/// damaged.
fn split(run: &Run, mut batches: &[u8]) -> Option<Vec<Run>> {
    let mut parts = Vec::new();
    let mut position = run.position;
    let mut offset = run.base_offset;
    while !batches.is_empty() {
        let header = BatchHeader::decode(batches).ok()?;
        if header.stamp.base_offset != offset || header.total_bytes() == run.bytes as usize {
            return None;
        }
        batches = batches.get(header.total_bytes()..)?;
        parts.push(Run { position, ..describe_batch(run.segment, &header) });
        position = position.plus(header.total_bytes() as u64);
        offset = header.next_offset();
    }
    (offset == run.next_offset).then_some(parts)
}

/// A pack that is being written. If that fails, the caller removes its file.
pub(crate) struct PackWriter<'a> {
    io: &'a FileIo,
    pack: &'a NewPack,
    file: AnyFile,
    runs: Vec<Run>,
    data_start: Position,
    data: DataWriter<'a>,
    /// The count of failed syncs before the first write.
    failed_syncs: u64,
    has_frames: bool,
}

/// The space for the index of `bytes` of batches in at most `stretches` gapless ranges of offsets,
/// and its number of runs.
fn index_space(stretches: usize, bytes: u64) -> (Position, usize) {
    let full_runs = usize::try_from(bytes / RUN_BYTES_TARGET as u64);
    let runs_max = stretches + full_runs.expect("the runs fit in memory");
    (Position(index_bytes_max(runs_max)), runs_max)
}

impl<'a> PackWriter<'a> {
    /// Creates the file for `bytes` of batches, in at most `stretches` gapless ranges of offsets.
    pub(crate) async fn create(
        io: &'a FileIo,
        pack: &'a NewPack,
        stretches: usize,
        bytes: u64,
    ) -> Result<PackWriter<'a>, DiskError> {
        let (data_start, runs_max) = index_space(stretches, bytes);
        let file = io.open(&pack.path, OpenMode::CreateNew).await?;
        Ok(PackWriter::new(io, pack, file, data_start..data_start, runs_max))
    }

    /// Makes a bulk file the pack, by giving it a second name. The file's `frames` are durable and
    /// stay as they are. Returns `None` if the index would not fit before them.
    pub(crate) async fn adopt(
        io: &'a FileIo,
        pack: &'a NewPack,
        (file, frames): (&AnyFile, Range<Position>),
        stretches: usize,
        bytes: u64,
    ) -> Result<Option<PackWriter<'a>>, DiskError> {
        let (index_end, runs_max) = index_space(stretches, bytes);
        if index_end > frames.start {
            return Ok(None);
        }
        io.disk.link(file.path(), &pack.path).await?;
        Ok(Some(PackWriter::new(io, pack, file.clone(), frames, runs_max)))
    }

    fn new(
        io: &'a FileIo,
        pack: &'a NewPack,
        file: AnyFile,
        frames: Range<Position>,
        runs_max: usize,
    ) -> PackWriter<'a> {
        PackWriter {
            file,
            runs: Vec::with_capacity(runs_max),
            data_start: frames.start,
            data: DataWriter::new(io, frames.end),
            failed_syncs: io.disk.failed_syncs().count(),
            has_frames: !frames.is_empty(),
            io,
            pack,
        }
    }

    /// Adds the batches of `run`, whose position is ignored.
    pub(crate) fn push(&mut self, run: &Run, batches: &[u8]) {
        assert!(batches.len() == run.bytes as usize);
        let position = self.data.end();
        self.data.push(batches);
        let run = Run { position, ..*run };
        match (batches.len() > UNSPLIT_BYTES_MAX).then(|| split(&run, batches)).flatten() {
            Some(parts) => parts.iter().for_each(|part| self.push_in_place(part)),
            None => self.push_in_place(&run),
        }
    }

    /// Adds a run whose batches are already at its position.
    pub(crate) fn push_in_place(&mut self, run: &Run) {
        let last_end = self.runs.last().map(|last| (last.segment, last.next_offset));
        assert!(last_end <= Some((run.segment, run.base_offset)), "sorted");
        run.push_joined(&mut self.runs, RUN_BYTES_TARGET);
    }

    /// Returns whether enough has been pushed for one write.
    pub(crate) fn is_write_due(&self) -> bool {
        self.data.is_write_due()
    }

    /// Writes the whole chunks that have been pushed. A write must be due.
    pub(crate) async fn write(&mut self) -> Result<(), DiskError> {
        self.data.write_chunks(&self.file).await
    }

    /// Writes the index, and makes the file and its name durable. The pack must have a run.
    pub(crate) fn finish(
        self,
        is_covered: bool,
    ) -> LocalBoxFuture<'a, Result<PackEntry, DiskError>> {
        Box::pin(async move {
            let PackWriter { io, pack, file, runs, data_start, data, .. } = self;
            let data_end = data.finish(&file).await?;
            let mut index = PackSummary::of(&runs).encode(pack.id);
            let summary_bytes = index.len() as u64;
            let mut pacer = Pacer::new(io.runtime.as_ref());
            for (number, block) in (0..).zip(runs.chunks(RUNS_PER_BLOCK)) {
                encode_index_block(&mut index, pack.id, number, block);
                pacer.step(block.len() / 8).await;
            }
            assert!(index.len() as u64 <= data_start.0, "the index fits in its reserved space");
            let times = runs.iter().map(|run| run.last_time);
            let (first, last) = times.clone().min().zip(times.max()).expect("a pack has a run");
            let entry = PackEntry {
                id: pack.id,
                sequence: pack.sequence,
                runs: runs.len() as u64,
                summary_bytes,
                data: data_start..data_end,
                times: first..=last,
                is_covered,
                has_frames: self.has_frames,
            };
            for position in entry.index_copies() {
                io.write_in_background(&file, position, &index).await?;
            }
            io.yield_to_appends().await;
            file.sync().await?;
            let is_synced = io.disk.failed_syncs().check_since(self.failed_syncs, &pack.path).await;
            if entry.has_frames && is_synced.is_ok() {
                // While a bulk file has its journal header, a shorter length would count as damage.
                file.set_length(entry.index_copies()[1].0 + index.len() as u64).await?;
            }
            drop(file);
            io.sync_directory(pack.path.parent().expect("a pack is in a directory")).await?;
            io.disk.failed_syncs().check_since(self.failed_syncs, &pack.path).await?;
            Ok(entry)
        })
    }
}
