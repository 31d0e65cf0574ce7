//! What a journal of an earlier run holds of each partition, and what it has lost of it. Nothing is written here.

use std::ops::Range;
use std::path::{Path, PathBuf};

use super::fault::JournalFault;
use super::judge::{JudgedJournal, judge};
use super::making::{has_trace, journal_path};
use super::walk::{PartContent, ReplayError, walk};
use crate::format::{BatchHeader, FrameSequence};
use crate::id::{JournalId, Offset, PartitionId, Position};
use crate::io::disk::{Disk, OpenMode};
use crate::io::runtime::Runtime;

/// A place where records had been, or may have been, and cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DamagedPlace {
    pub(crate) path: PathBuf,
    /// Empty for a file that is gone.
    pub(crate) positions: Range<Position>,
}

/// Something that goes on where a log ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Following<'a> {
    /// A whole batch.
    Batch(BatchHeader, &'a [u8]),
    /// Records that had been durable and cannot be read.
    Lost { offsets: Range<Offset>, place: DamagedPlace },
}

/// What follows the end of a partition's segments.
#[derive(Debug)]
pub(crate) struct Behind<'a> {
    /// Each goes on where the one before ends.
    pub(crate) following: Vec<Following<'a>>,
    /// The end of the log with them.
    pub(crate) end: Offset,
    /// A damaged place that may have held records from `end` on; nobody can tell whether, or how many.
    pub(crate) doubt: Option<DamagedPlace>,
}

impl Behind<'_> {
    fn lose(&mut self, until: Offset, place: DamagedPlace) {
        if until > self.end {
            self.following.push(Following::Lost { offsets: self.end..until, place });
            self.end = until;
        }
    }
}

/// What one journal of an earlier run holds.
#[derive(Debug)]
pub(crate) struct Replay {
    journal: JournalId,
    path: PathBuf,
    /// `None` if the file is gone.
    judged: Option<JudgedJournal>,
    /// Whether it has left a trace. Those of earlier releases left none.
    was_made: bool,
}

impl Replay {
    /// The journal's file.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn place(&self, positions: &Range<Position>) -> DamagedPlace {
        DamagedPlace { path: self.path.clone(), positions: positions.clone() }
    }

    /// What it holds of a partition behind `end`, where its segments end, from the frame `from` on. A `gap` is where the
    /// last of them had held more, or may have.
    pub(crate) fn behind(
        &self,
        partition: PartitionId,
        from: FrameSequence,
        end: Offset,
        mut gap: Option<DamagedPlace>,
    ) -> Behind<'_> {
        let mut behind = Behind { following: Vec::new(), end, doubt: None };
        let Some(journal) = &self.judged else {
            // Or frames below the mark had been written, so the file was there.
            let was_there = self.was_made || from > FrameSequence(1);
            let gone = was_there.then(|| self.place(&(Position::ZERO..Position::ZERO)));
            behind.doubt = gap.or(gone);
            return behind;
        };
        let parts = journal.parts.get(&partition).map(Vec::as_slice).unwrap_or_default();
        let first = parts.partition_point(|part| part.sequence < from);
        let mut lost = journal.lost.iter().filter(|lost| lost.sequence >= from).peekable();
        // A damaged place since the last part. What it held of this partition ends where the next part begins.
        let mut doubt: Option<DamagedPlace> = None;
        for part in &parts[first..] {
            while let Some(frame) = lost.next_if(|lost| lost.sequence < part.sequence) {
                doubt.get_or_insert_with(|| self.place(&frame.positions));
            }
            if part.base_offset > behind.end {
                // Behind a group that never became durable: nobody was told of it. Unless something was damaged.
                let Some(place) = gap.take().or(doubt) else { return behind };
                behind.lose(part.base_offset, place);
            }
            doubt = None;
            match &part.content {
                PartContent::Whole(batches) => take_batches(&mut behind, batches),
                PartContent::Damaged { next_offset: Some(next), positions } => {
                    behind.lose(*next, self.place(positions));
                }
                PartContent::Damaged { next_offset: None, positions } => {
                    doubt = Some(self.place(positions));
                }
            }
            if behind.end > end {
                // It goes on where the segments end: nothing is missing between them.
                gap = None;
            }
        }
        let lost = || lost.next().map(|lost| self.place(&lost.positions));
        behind.doubt = gap.or(doubt).or_else(lost);
        behind
    }

    /// Tells whether it ends in a frame that is not whole.
    pub(crate) fn is_end_broken(&self) -> bool {
        self.judged.as_ref().is_some_and(|judged| judged.broken_end.is_some())
    }

    /// Tells whether it ends in a frame that is not whole, with which something of a partition may be dropped.
    pub(crate) fn has_broken_end(&self, partition: PartitionId) -> bool {
        let end = self.judged.as_ref().and_then(|judged| judged.broken_end.as_ref());
        end.is_some_and(|end| end.may_concern(partition))
    }

    /// Tells whether it may hold something of a partition.
    pub(crate) fn may_hold(&self, partition: &PartitionId) -> bool {
        let holds = |judged: &JudgedJournal| {
            judged.parts.contains_key(partition) || !judged.lost.is_empty()
        };
        self.judged.as_ref().is_some_and(holds)
    }

    /// Everything in it that is not as it was written.
    pub(crate) fn faults(&self) -> impl Iterator<Item = JournalFault> {
        let faults = self.judged.iter().flat_map(|judged| &judged.faults);
        faults.map(|(positions, kind)| JournalFault {
            journal: self.journal,
            path: self.path.clone(),
            positions: positions.clone(),
            kind: *kind,
        })
    }
}

fn take_batches<'a>(behind: &mut Behind<'a>, mut batches: &'a [u8]) {
    while !batches.is_empty() {
        let header = BatchHeader::decode(batches).expect("checked when it was read");
        let (batch, rest) = batches.split_at(header.total_bytes());
        batches = rest;
        if header.stamp.base_offset == behind.end {
            behind.end = header.next_offset();
            behind.following.push(Following::Batch(header, batch));
        }
    }
}

/// Reads one journal of a data directory. One that is gone is missed by the partitions that need it.
///
/// # Errors
///
/// [`ReplayError`]: what it holds is unknown, so nothing that needs it may be opened.
pub(crate) async fn replay<D: Disk>(
    disk: &D,
    runtime: &dyn Runtime,
    directory: &Path,
    journal: JournalId,
) -> Result<Replay, ReplayError> {
    let path = journal_path(directory, journal);
    let (judged, was_made) = match disk.open(&path, OpenMode::Read).await {
        Ok(file) => (Some(judge(walk(disk, runtime, file, journal).await?)), true),
        Err(error) if error.is_missing() => (None, has_trace(disk, directory, journal).await?),
        Err(error) => return Err(error.into()),
    };
    Ok(Replay { journal, path, judged, was_made })
}

#[cfg(test)]
#[path = "replay_tests.rs"]
mod tests;
