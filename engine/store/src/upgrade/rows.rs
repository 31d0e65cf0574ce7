//! Imports a shard's checkpoint files and its entries of the replica lists, in one commit.
//!
//! Each checkpoint becomes a row unchanged, and its file is then removed. After a crash in between,
//! the next open finds a file that equals its row, and removes it.

use std::collections::BTreeSet;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use palisade_engine_format::id::PartitionId;
use palisade_engine_format::{CopyList, GENERATION_UNKNOWN};

use super::replica_lists::{listed_replicas, replica_lists};
use super::{EMPTY_TABLE_BYTES, lack_of_space};
use crate::jobs::recovery::error::OpenLogError;
use crate::jobs::recovery::found::FoundPartition;
use crate::jobs::recovery::open::FoundStreams;
use crate::parts::table::state::{Row, TableChange};
use crate::store::Store;

/// The checkpoint files that are removed concurrently.
const REMOVED_AT_ONCE: usize = 16;

impl Store {
    /// Gives a row to each partition with a checkpoint file, and adds the replicas without any
    /// state to `found.missing`.
    pub(crate) async fn import(
        &self,
        found: &mut FoundStreams,
        is_ours: impl Fn(&PartitionId) -> bool,
    ) -> Result<(), OpenLogError> {
        let table = &self.packs.table;
        let lost = self.replicas_without_state(&found.partitions, is_ours).await?;
        let checkpoints = found.partitions.iter().filter_map(FoundPartition::file_checkpoint);
        let rows = checkpoints.map(|it| TableChange::Row(it.partition, Row::of(it)));
        let changes: Vec<_> =
            rows.chain(lost.iter().map(|(id, lost)| TableChange::Lost(*id, *lost))).collect();
        if !changes.is_empty() {
            match table.commit(changes).await {
                Ok(()) => found.partitions.iter_mut().for_each(FoundPartition::note_imported),
                Err(error) if error.is_full() => self.require_no_old_files(found).await?,
                Err(error) => return Err(error.into()),
            }
        }
        let mut lost = lost;
        lost.extend(table.state().lost());
        if !lost.is_empty() {
            found.partitions.iter().for_each(|found| _ = lost.remove(&found.id));
            found.missing.extend(lost);
        }
        let leftovers = found.partitions.iter().filter(|found| found.has_imported_file());
        let removals = stream::iter(leftovers).map(|found| found.remove_imported_file(self));
        Ok(removals.buffer_unordered(REMOVED_AT_ONCE).try_collect().await?)
    }

    /// Refuses an open that has no space to import its files. Without such files, it has only found
    /// replicas without any state, and the next open finds those again.
    async fn require_no_old_files(&self, found: &FoundStreams) -> Result<(), OpenLogError> {
        let checkpoints = found.partitions.iter().filter_map(FoundPartition::file_checkpoint);
        let row_bytes: usize = checkpoints.map(|checkpoint| 2 * checkpoint.encode().len()).sum();
        if row_bytes == 0 && replica_lists(&self.env.disk, &self.env.directory).await?.is_empty() {
            return Ok(());
        }
        Err(lack_of_space(&self.env.directory, row_bytes as u64 + EMPTY_TABLE_BYTES))
    }

    /// Returns the replicas that this storage has had, but that have no readable checkpoint and no
    /// entry in the table. Each comes with the highest loss generation that it may have promised.
    async fn replicas_without_state(
        &self,
        found: &[FoundPartition],
        is_ours: impl Fn(&PartitionId) -> bool,
    ) -> Result<CopyList, OpenLogError> {
        if self.env.is_standalone() {
            return Ok(CopyList::new());
        }
        let mut replicas = listed_replicas(&self.env.disk, &self.env.directory).await?;
        let mut imported = BTreeSet::new();
        for found in found.iter().filter(|found| found.row().is_none()) {
            if found.file_checkpoint().is_some() {
                imported.insert(found.id);
            }
            replicas.entry(found.id).or_insert(GENERATION_UNKNOWN);
        }
        let state = self.packs.table.state();
        replicas.retain(|id, _| is_ours(id) && !imported.contains(id) && !state.knows(id));
        Ok(replicas)
    }
}
