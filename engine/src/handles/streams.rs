//! Lists and deletes partitions by the name of their stream.

use std::collections::HashSet;

use futures_util::stream::{self, StreamExt};
use palisade_engine_format::id::{PartitionId, StreamName};
use palisade_engine_store::ChangeError;

use super::restoring::is_marker;
use super::{Engine, Partition, Restoring};
use crate::shard::PartitionRecord;

/// The deletions in flight, which share their commits of the table.
const DELETED_AT_ONCE: usize = 256;

impl Engine {
    /// Returns the names of the streams that have a partition in this engine, in order. A stream
    /// is not listed while it is being restored from a backup, and neither is the engine's own log
    /// of its transactions.
    #[must_use]
    pub fn streams(&self) -> Vec<StreamName> {
        self.shared.catalog(|catalog| {
            let is_own = |record: &PartitionRecord| {
                crate::transactions::is_own_log(&record.name, record.status.usage())
            };
            let names: HashSet<_> = catalog
                .records()
                .filter(|record| !is_own(record))
                .map(|record| &record.name.stream)
                .collect();
            let is_listed = |name: &&StreamName| !is_marker(name) && !catalog.is_restoring(name);
            let mut names: Vec<_> = names.into_iter().filter(is_listed).cloned().collect();
            names.sort();
            names
        })
    }

    /// Returns the partitions of a stream, ordered by index.
    #[must_use]
    pub fn stream_partitions(&self, stream: &str) -> Vec<Partition> {
        let mut partitions = self.stored_partitions(stream);
        let is_restoring =
            |it: &Partition| self.shared.catalog(|catalog| catalog.is_restoring(&it.name().stream));
        if partitions.first().is_some_and(is_restoring) {
            partitions.clear();
        }
        partitions
    }

    pub(crate) fn offline_stream(&self, id: PartitionId) -> Option<StreamName> {
        self.shared.catalog(|catalog| Some(catalog.offline_name(id)?.stream.clone()))
    }

    /// Also returns the partitions of a stream that is being restored.
    pub(super) fn stored_partitions(&self, stream: &str) -> Vec<Partition> {
        let mut records: Vec<_> = self.shared.catalog(|catalog| {
            catalog.records().filter(|it| it.name.stream.as_str() == stream).cloned().collect()
        });
        records.sort_by_key(|record| record.name.index);
        records.into_iter().map(|record| self.handle(record)).collect()
    }

    /// Deletes all partitions of a stream, and returns how many there were.
    ///
    /// The deletion is not atomic: after an error or a crash, call it again. A partition that is
    /// [missing](super::OpenReport::missing) must be deleted by its id.
    ///
    /// # Errors
    ///
    /// Returns the first [`ChangeError`] of [`delete_partition`](Self::delete_partition).
    pub async fn delete_stream(&self, stream: &str) -> Result<usize, ChangeError> {
        let ids: Vec<_> = self.stored_partitions(stream).iter().map(Partition::id).collect();
        let count = ids.len();
        let deletions = stream::iter(ids).map(|id| self.delete_partition(id));
        let results: Vec<_> = deletions.buffer_unordered(DELETED_AT_ONCE).collect().await;
        results.into_iter().collect::<Result<(), _>>()?;
        if let Ok(stream) = StreamName::new(stream) {
            Restoring::new(self.clone(), stream).finish().await?;
        }
        Ok(count)
    }
}
