//! Reads the promise batches that release 0.1.0 left: files with the promises of many partitions,
//! which their checkpoints may lack.

use std::cell::RefCell;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::PartitionId;
use palisade_engine_format::{Checkpoint, LedgerEntry, decode_ledger};
use palisade_engine_io::disk::{Disk, DiskFile, OpenMode};

use crate::jobs::recovery::error::OpenLogError;
use crate::store::Store;

/// The subdirectory of the data directory that holds the promise batches.
const PROMISES: &str = "promises";
const EXTENSION: &str = "ledger";
/// The extension of a file that was still being written.
const UNFINISHED: &str = "new";

/// The highest batched promise of each partition.
#[derive(Debug, Default)]
pub(crate) struct FoundPromises(RefCell<HashMap<PartitionId, LedgerEntry>>);

impl FoundPromises {
    fn note(&self, entry: LedgerEntry) {
        let mut found = self.0.borrow_mut();
        if found.get(&entry.partition).is_none_or(|known| known.epoch < entry.epoch) {
            found.insert(entry.partition, entry);
        }
    }

    /// Raises a checkpoint's promise to a higher one from a promise batch. Returns whether there
    /// was one.
    pub(crate) fn raise_promise(&self, checkpoint: &mut Checkpoint) -> bool {
        let found = self.0.borrow();
        let entry = found.get(&checkpoint.partition);
        let Some(entry) = entry.filter(|entry| entry.epoch > checkpoint.promise) else {
            return false;
        };
        checkpoint.promise = entry.epoch;
        checkpoint.descriptor = Some(entry.descriptor.clone());
        true
    }
}

impl Store {
    /// Deletes promise batches or replica lists whose content is in the tables. A file that stays
    /// behind is harmless.
    pub async fn remove_imported_files(&self, paths: &[PathBuf]) {
        for path in paths {
            match self.env.disk.remove(path).await {
                Err(error) if !error.is_missing() => {
                    tracing::warn!(%error, "cannot delete a file that has been imported");
                }
                _ => {}
            }
        }
    }

    /// Reads the promise batches of earlier incarnations. Returns their paths, which can be deleted
    /// once all partitions have opened.
    pub fn read_promise_batches(&self) -> LocalBoxFuture<'_, Result<Vec<PathBuf>, OpenLogError>> {
        Box::pin(async move {
            let directory = self.env.directory.join(PROMISES);
            let entries = match self.env.disk.list(&directory).await {
                Err(error) if error.is_missing() => return Ok(Vec::new()),
                entries => entries?,
            };
            let paths: Vec<_> = entries.iter().map(|entry| directory.join(&entry.name)).collect();
            let has_extension = |path: &&PathBuf, expected| {
                path.extension().is_some_and(|extension| extension == expected)
            };
            let unfinished = paths.iter().filter(|path| has_extension(path, UNFINISHED));
            self.remove_imported_files(&unfinished.cloned().collect::<Vec<_>>()).await;
            let whole: Vec<_> =
                paths.iter().filter(|path| has_extension(path, EXTENSION)).cloned().collect();
            for path in &whole {
                self.read_promise_batch(path).await?;
            }
            Ok(whole)
        })
    }

    async fn read_promise_batch(&self, path: &Path) -> Result<(), OpenLogError> {
        // A killed process may not have fsynced the file, and a promise that has been acted on must
        // never be lost.
        self.env.disk.open(path, OpenMode::Read).await?.sync().await?;
        let bytes = self.env.disk.read_file(path).await?;
        let entries = decode_ledger(&bytes)
            .map_err(|source| OpenLogError::Promises { path: path.to_owned(), source })?;
        entries.into_iter().for_each(|entry| self.recoverer.found_promises.note(entry));
        Ok(())
    }
}
