//! Refuses a data directory on a disk whose syncs are known not to flush.

use std::io;
use std::path::{Path, PathBuf};

use crate::file_system::StorageFinding;

/// A data directory is on a disk where a successful sync does not make data durable.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the data directory {} {finding}; {}", path.display(), finding.advice())]
#[non_exhaustive]
pub struct UnflushedSyncs {
    /// The data directory.
    pub path: PathBuf,
    /// What is known about its disk.
    pub finding: StorageFinding,
}

impl UnflushedSyncs {
    /// Examines `directory` with `probe`, which is normally
    /// [`probe_storage`](crate::probe_storage). If the directory does not exist yet, this examines
    /// the one in which it would be created. Nothing is written.
    ///
    /// # Errors
    ///
    /// One of the findings [skips flushes](StorageFinding::skips_flushes).
    pub fn check(
        directory: &Path,
        probe: impl Fn(&Path) -> io::Result<Vec<StorageFinding>>,
    ) -> Result<(), UnflushedSyncs> {
        // The last ancestor of a relative path is empty, and stands for the working directory.
        let mut ancestors = directory.ancestors().map(|ancestor| Path::new(".").join(ancestor));
        // If none can be examined, the caller's own open fails and reports why.
        let findings = ancestors.find_map(|ancestor| probe(&ancestor).ok()).unwrap_or_default();
        match findings.into_iter().find(StorageFinding::skips_flushes) {
            Some(finding) => Err(UnflushedSyncs { path: directory.to_owned(), finding }),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_directory_is_judged_by_its_nearest_existing_ancestor() {
        let probe = |path: &Path| match path.to_str().unwrap() {
            "./" | "/unsafe" => Ok(vec![StorageFinding::CacheNotFlushed]),
            "/unsafe/memory" => Ok(vec![StorageFinding::InMemory { file_system: "tmpfs" }]),
            _ => Err(io::ErrorKind::NotFound.into()),
        };
        let is_refused = |path: &str| UnflushedSyncs::check(path.as_ref(), probe).is_err();

        assert!(is_refused("/unsafe/new/data"));
        assert!(is_refused("data"));
        assert!(!is_refused("/unsafe/memory/data"));
    }
}
