//! The files of a directory at one moment, for finding those that are missing or too short.

use std::collections::HashMap;
use std::path::Path;

use palisade_engine_io::AnyDisk;
use palisade_engine_io::disk::{DirectoryEntry, Disk, DiskError, Listed};

/// The names and lengths of a directory's files.
#[derive(Debug, Default)]
pub(crate) struct Listing(HashMap<String, u64>);

impl Listing {
    pub(crate) fn of(entries: Vec<DirectoryEntry>) -> Listing {
        Listing(entries.into_iter().map(|entry| (entry.name, entry.length_bytes)).collect())
    }

    /// A directory that does not exist has no files.
    pub(crate) fn from_result(listed: Listed) -> Result<Listing, DiskError> {
        match listed {
            Err(error) if error.is_missing() => Ok(Listing::default()),
            entries => entries.map(Listing::of),
        }
    }

    pub(crate) async fn read(disk: &AnyDisk, directory: &Path) -> Result<Listing, DiskError> {
        Listing::from_result(disk.list(directory).await)
    }

    /// The names, in no particular order.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub(crate) fn length_bytes(&self, file: &Path) -> Option<u64> {
        self.0.get(file.file_name()?.to_str()?).copied()
    }

    /// Returns whether a file is missing, or shorter than `bytes_min`.
    pub(crate) fn lacks(&self, file: &Path, bytes_min: u64) -> bool {
        self.length_bytes(file).is_none_or(|bytes| bytes < bytes_min)
    }
}
