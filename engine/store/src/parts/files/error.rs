//! Why a table or a pack could not be read.

use std::ops::Range;
use std::path::{Path, PathBuf};

use palisade_engine_format::FormatError;
use palisade_engine_format::id::Position;
use palisade_engine_io::disk::DiskError;

use crate::parts::journal::DamagedRange;

#[derive(Debug, thiserror::Error)]
pub enum SharedError {
    /// The bytes are damaged, belong to another file, or were written by a newer release.
    #[error("{} at {}: {source}", path.display(), positions.start)]
    Invalid { path: PathBuf, positions: Range<Position>, source: FormatError },
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl SharedError {
    pub(crate) fn invalid(path: &Path, positions: Range<u64>, source: FormatError) -> SharedError {
        let positions = Position(positions.start)..Position(positions.end);
        SharedError::Invalid { path: path.to_owned(), positions, source }
    }

    /// Returns whether the error says nothing against the file: a newer release wrote it, or the
    /// process has no free descriptor.
    pub fn is_inconclusive(&self) -> bool {
        match self {
            SharedError::Invalid { source, .. } => {
                matches!(source, FormatError::NewerVersion { .. })
            }
            SharedError::Disk(error) => error.is_out_of_files(),
        }
    }

    /// Returns whether the error proves that `file` is missing or invalid.
    pub(crate) fn is_damage_of(&self, file: &Path) -> bool {
        match self {
            SharedError::Invalid { path, .. } => path == file && !self.is_inconclusive(),
            SharedError::Disk(error) => error.path == file && error.is_missing(),
        }
    }

    /// The file and the bytes that could not be read.
    pub fn place(&self) -> DamagedRange {
        match self {
            SharedError::Invalid { path, positions, .. } => {
                DamagedRange { path: path.clone(), positions: positions.clone() }
            }
            SharedError::Disk(DiskError { path, position, .. }) => {
                let position = position.unwrap_or_default();
                DamagedRange { path: path.clone(), positions: position..position }
            }
        }
    }
}
