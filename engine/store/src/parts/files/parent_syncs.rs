//! Remembers a failed fsync of a directory in which others create entries too.
//!
//! After such a failure any new entry in the directory may be lost, and a later fsync would not
//! reveal that. So nothing more is created there until the next open.

use std::sync::OnceLock;

use palisade_engine_io::disk::{DiskError, DiskOperation};

/// The first failure among the fsyncs of some directories.
#[derive(Debug, Default)]
pub struct ParentSyncs {
    failure: OnceLock<DiskError>,
}

impl ParentSyncs {
    /// Fails if an fsync has failed.
    pub(crate) fn check(&self) -> Result<(), DiskError> {
        self.failure.get().map_or(Ok(()), |error| Err(error.duplicate()))
    }

    /// Records the result of an operation. Fails if it failed, or if any fsync has.
    pub(crate) fn note(&self, result: Result<(), DiskError>) -> Result<(), DiskError> {
        if let Err(error) = &result
            && error.operation == DiskOperation::SyncDirectory
            && !error.is_out_of_files()
        {
            self.failure.get_or_init(|| error.duplicate());
        }
        result.and_then(|()| self.check())
    }
}
