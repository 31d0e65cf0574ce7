//! Extends growing packed segments by the packs that were written after their rows. It writes
//! nothing.
//!
//! Only indexes are read, and the runs that hold a marker or a producer's batch.

use std::collections::HashMap;
use std::ops::Range;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{Offset, Position};
use palisade_engine_format::pack::Run;
use palisade_engine_format::{BatchHeader, PackedSegment};

use super::Pack;
use super::reader::{PackReader, RunCursor};
use super::run_parts::run_parts;
use crate::parts::files::error::SharedError;
use crate::parts::journal::DamagedRange;

/// A growing segment during recovery.
#[derive(Debug)]
pub struct PackedTail {
    pub segment: PackedSegment,
    /// The records that are lost, each range with its cause.
    pub(crate) holes: Vec<(Range<Offset>, DamagedRange)>,
    /// An unreadable pack that may have held records after the segment's end.
    pub doubt: Option<DamagedRange>,
    /// A marker may be lost, so only the later batches show its epoch.
    reads_every_run: bool,
}

impl PackedTail {
    pub fn new(segment: PackedSegment) -> PackedTail {
        PackedTail { segment, holes: Vec::new(), doubt: None, reads_every_run: false }
    }

    fn lose(&mut self, offsets: Range<Offset>, place: DamagedRange) {
        self.reads_every_run = true;
        if !offsets.is_empty() {
            self.holes.push((offsets, place));
        }
    }

    fn extend(&mut self, pack: &Pack, run: &Run) {
        let unknown = || DamagedRange {
            path: pack.path.with_file_name(""),
            positions: Position::ZERO..Position::ZERO,
        };
        let doubt = self.doubt.take();
        if self.segment.end_offset < run.base_offset || doubt.is_some() {
            self.lose(self.segment.end_offset..run.base_offset, doubt.unwrap_or_else(unknown));
        }
        self.segment.extend(pack.entry.sequence, run.last_time, run);
    }
}

/// Extends `tails` by the uncovered `packs`. Calls `note` with the index of a tail for each batch
/// header that was read.
///
/// An I/O error fails the replay. The error may be transient, but a recorded loss is permanent.
pub fn replay_packs<'a>(
    reader: &'a PackReader,
    packs: &'a [Rc<Pack>],
    tails: &'a mut [PackedTail],
    note: &'a mut dyn FnMut(usize, &BatchHeader),
) -> LocalBoxFuture<'a, Result<(), SharedError>> {
    Box::pin(async move {
        let indexes: HashMap<_, _> =
            tails.iter().map(|tail| tail.segment.segment).zip(0..).collect();
        let saved: Vec<_> = tails.iter().map(|tail| tail.segment.last_pack).collect();
        let Some(oldest) = saved.iter().min() else { return Ok(()) };
        for pack in packs.iter().filter(|pack| !pack.is_covered() && pack.entry.sequence > *oldest)
        {
            let is_new = |index: &usize| saved[*index] < pack.entry.sequence;
            let mut runs = Vec::new();
            let keep = |run: Run| {
                runs.extend(indexes.get(&run.segment).copied().filter(is_new).map(|it| (it, run)));
            };
            let listed = reader.for_each_run(pack, keep).await;
            let mut cursor = RunCursor::default();
            for (index, run) in runs {
                let tail = &mut tails[index];
                if run.base_offset < tail.segment.end_offset {
                    tracing::error!(path = %pack.path.display(), ?run, "a run overlaps earlier records");
                    let path = pack.path.clone();
                    let positions = run.positions();
                    tail.doubt.get_or_insert(DamagedRange { path, positions });
                    continue;
                }
                tail.extend(pack, &run);
                if !run.has_state && !tail.reads_every_run {
                    continue;
                }
                let bytes = match cursor.read(reader, pack, &run).await {
                    Err(error) if !error.is_missing() => return Err(error.into()),
                    read => read.unwrap_or_default(),
                };
                for part in run_parts(&run, bytes) {
                    match &part.header {
                        Some(header) => note(index, header),
                        None => {
                            let path = pack.path.clone();
                            let positions = part.positions(&run);
                            tail.lose(part.offsets, DamagedRange { path, positions });
                        }
                    }
                }
            }
            match listed {
                Err(SharedError::Disk(error)) if !error.is_missing() => return Err(error.into()),
                Err(error) if error.is_inconclusive() => return Err(error),
                Err(error) => {
                    tracing::error!(%error, "cannot read the index of a pack; its records are lost");
                    for index in (0..tails.len()).filter(is_new) {
                        tails[index].doubt.get_or_insert_with(|| error.place());
                    }
                }
                Ok(()) => {}
            }
        }
        Ok(())
    })
}
