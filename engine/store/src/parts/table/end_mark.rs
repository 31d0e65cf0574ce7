//! The end mark of a table: an empty file whose name says how far the table has been durable.
//!
//! A table that has lost its last commits looks like one that a crash has torn. The mark tells the
//! two apart. It is renamed after each commit and never synced, so it may lag but is never ahead.

use std::path::PathBuf;

use palisade_engine_format::id::Position;
use palisade_engine_io::disk::{Disk, DiskError, OpenMode};

use crate::parts::files::file_io::FileIo;
use crate::parts::files::layout::ShardDirectory;
use crate::parts::files::listing::Listing;

const EXTENSION: &str = ".end";

/// The end of a durable commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EndMark {
    pub(super) generation: u64,
    pub(super) position: Position,
}

impl EndMark {
    fn parse(name: &str) -> Option<EndMark> {
        let (generation, position) = name.strip_suffix(EXTENSION)?.split_once('.')?;
        Some(EndMark {
            generation: generation.parse().ok()?,
            position: Position(position.parse().ok()?),
        })
    }

    fn path(self, directory: &ShardDirectory) -> PathBuf {
        directory.path.join(format!("{}.{}{EXTENSION}", self.generation, self.position.0))
    }

    /// A directory's marks, oldest first. Release 0.2.0 wrote none, and a crash can leave two.
    pub(super) fn all_in(listing: &Listing) -> Vec<EndMark> {
        let mut marks: Vec<_> = listing.names().filter_map(EndMark::parse).collect();
        marks.sort();
        marks
    }

    /// Makes this the directory's only mark. `last` is the current one, if it is known.
    pub(super) async fn write(
        self,
        io: &FileIo,
        directory: &ShardDirectory,
        mut last: Option<EndMark>,
    ) -> Result<(), DiskError> {
        if last.is_none() {
            let mut found = EndMark::all_in(&io.listing(&directory.path).await?);
            last = found.pop();
            for older in found {
                io.remove(&older.path(directory)).await?;
            }
        }
        match last {
            Some(last) if last == self => Ok(()),
            Some(last) => io.disk.rename(&last.path(directory), &self.path(directory)).await,
            None => io.open(&self.path(directory), OpenMode::CreateNew).await.map(drop),
        }
    }
}
