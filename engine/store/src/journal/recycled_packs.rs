//! The files of deleted packs that wait to become bulk files. No I/O.
//!
//! They keep their names, which no table has, so an open after a crash deletes them.

use std::ops::Range;
use std::path::PathBuf;

use palisade_engine_format::id::Position;

/// The pool is wanted until this many checks have passed without a frame that could use it.
const IDLE_CHECKS_MAX: u8 = 2;

/// The file of a pack that has left the table.
#[derive(Debug)]
pub(crate) struct RecycledPack {
    pub(crate) path: PathBuf,
    /// The blocks that held its batches.
    pub(crate) data: Range<Position>,
}

impl RecycledPack {
    pub(crate) fn bytes(&self) -> u64 {
        self.data.end.0
    }
}

#[derive(Debug, Default)]
pub(crate) struct RecycledPacks {
    files: Vec<RecycledPack>,
    checks_left: u8,
}

impl RecycledPacks {
    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    pub(super) fn note_demand(&mut self) {
        self.checks_left = IDLE_CHECKS_MAX;
    }

    pub(super) fn has_demand(&self) -> bool {
        self.checks_left > 0
    }

    /// Counts one periodic check. Returns whether there are files that should be deleted.
    pub(crate) fn check_idle(&mut self) -> bool {
        self.checks_left = self.checks_left.saturating_sub(1);
        !self.has_demand() && !self.is_empty()
    }

    pub(crate) fn push(&mut self, pack: RecycledPack) {
        self.files.push(pack);
    }

    pub(super) fn pop(&mut self) -> Option<RecycledPack> {
        self.files.pop()
    }

    pub(crate) fn take_all(&mut self) -> Vec<RecycledPack> {
        std::mem::take(&mut self.files)
    }
}
