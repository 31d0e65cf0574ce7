//! Opens a shard's table: recovers its packed partitions, and matches its rows with the partition
//! directories.

use std::collections::{BTreeMap, BTreeSet};

use palisade_engine_format::id::{PartitionId, StreamId};
use palisade_engine_format::{Checkpoint, PackedSegment};
use palisade_engine_io::disk::DiskError;

use super::error::OpenLogError;
use super::found::FoundPartition;
use super::open::FoundStreams;
use super::recover_packed::{needs_packed_recovery, recover_packed};
use crate::parts::files::streams::delete_partition_directory;
use crate::parts::table::load::{RowTails, StoredTable, load_table};
use crate::parts::table::state::{Row, TableChange, TableState};
use crate::store::Store;

impl Store {
    /// Adds the partitions of the shard's table to those that `found` has from the directories.
    pub(super) async fn open_table(&self, found: &mut FoundStreams) -> Result<(), OpenLogError> {
        let packs = &self.packs;
        let io = &packs.reader.io;
        let directory = packs.table.directory();
        if let Some(table) = load_table(io, directory).await? {
            table.orphans().into_iter().for_each(|it| packs.add_orphan(directory.pack_path(it)));
            self.recoverer.set_missed_packs(table.lacks_packs(directory));
            packs.table.adopt_end_mark(&table.listing);
            Box::pin(self.adopt_table(table, found)).await?;
        }
        Ok(())
    }

    async fn adopt_table(
        &self,
        table: StoredTable,
        found: &mut FoundStreams,
    ) -> Result<(), OpenLogError> {
        let packs = &self.packs;
        let StoredTable {
            version,
            rows,
            deleted,
            lost,
            packs: entries,
            damaged_copy,
            spare_copy,
            ..
        } = table;
        if let Some(path) = damaged_copy {
            tracing::warn!(path = %path.display(),
                "one copy of the table is damaged; rewriting it");
        }
        let actives = rows.iter().filter_map(|row| PackedSegment::of_active(row.active.as_ref()?));
        let sequences = actives.map(|it| it.last_pack).chain(entries.iter().map(|it| it.sequence));
        packs.use_sequence(sequences.max().unwrap_or(0));
        let mut state = TableState::new(packs.table.directory().clone());
        entries.into_iter().for_each(|pack| state.apply(TableChange::Pack(pack)));
        deleted.iter().for_each(|id| state.apply(TableChange::Deleted(*id)));
        lost.into_iter().for_each(|(id, lost)| state.apply(TableChange::Lost(id, lost)));
        // Nothing records how long the garbage has been there.
        self.collector.request_erasure();
        packs.table.restore(state, Some(version), spare_copy);

        let mut directories: BTreeMap<_, _> =
            found.partitions.drain(..).map(|it| (it.id, it)).collect();
        let mut kept = Vec::new();
        found.partitions.reserve_exact(rows.len() + directories.len());
        for row in rows {
            let directory = directories.remove(&row.partition);
            if directory.as_ref().is_some_and(|it| it.conflicts_with(&row)) {
                packs.note_unrecovered();
                kept.push(table.tails.row(&row));
            }
            found.partitions.push(FoundPartition::of_row(self, row, directory));
        }
        kept.into_iter().for_each(|row| packs.table.state_mut().apply(row));
        self.recover_rows(&mut found.partitions, &table.tails).await?;
        self.replace_table().await?;

        for (id, directory) in directories {
            if !deleted.contains(&id) || directory.has_checkpoint_file() {
                found.partitions.push(directory);
            } else if let Err(error) =
                delete_partition_directory(&self.env.disk, directory.path()).await
            {
                tracing::warn!(%error,
                    "cannot remove a deleted partition's files; the next open will retry");
            }
        }
        found.deleted.extend(deleted);
        found.had_streams = true;
        Ok(())
    }

    /// Recovers the packed partitions, and puts all rows into the table's state.
    async fn recover_rows(
        &self,
        found: &mut [FoundPartition],
        tails: &RowTails,
    ) -> Result<(), OpenLogError> {
        let packs = &self.packs;
        let is_due = |found: &&mut FoundPartition| found.row().is_some_and(needs_packed_recovery);
        let mut due: Vec<_> = found.iter_mut().filter(is_due).collect();
        let mut rows: Vec<_> = due.iter_mut().filter_map(|found| found.checkpoint_mut()).collect();
        let recovered = if rows.is_empty() {
            Ok((Vec::new(), None))
        } else {
            recover_packed(self, &mut rows).await
        };
        let mut state = packs.table.state_mut();
        match recovered {
            Ok((reports, pack)) => {
                due.into_iter().zip(reports).for_each(|(found, it)| found.note_recovered(it));
                pack.into_iter().for_each(|pack| state.apply(TableChange::Pack(pack)));
            }
            // The other partitions stay usable, so that a trim can free the space.
            Err(OpenLogError::Disk(error)) if error.is_full() => {
                packs.note_unrecovered();
                self.recoverer.note_unsaved();
                for found in due {
                    let row = found.row().expect("the partition has a row");
                    state.apply(tails.row(row));
                    found.take_offline(error.duplicate());
                }
            }
            Err(error) => return Err(error),
        }
        for row in found.iter().filter_map(FoundPartition::row) {
            state.apply(tails.row(row));
        }
        if !packs.has_unrecovered() {
            state.apply(TableChange::Covered(packs.next_sequence()));
        }
        Ok(())
    }

    /// Writes the table to new files, which a killed process cannot write to. Then removes the
    /// packs that it does not name.
    async fn replace_table(&self) -> Result<(), DiskError> {
        let packs = &self.packs;
        match self.with_room(async || packs.table.write_snapshot().await).await {
            Ok(()) => packs.remove_files(packs.take_orphans()).await,
            Err(error) if error.is_full() => {
                tracing::warn!(%error, "the disk is full: the next open recovers the table again");
                self.recoverer.note_unsaved();
                packs.table.sync_found().await?;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Runs a write of recovery. If the disk is full, frees the packs and the unused journal space
    /// that a crash left, and tries again.
    pub(super) async fn with_room<T>(
        &self,
        write: impl AsyncFn() -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        let packs = &self.packs;
        match write().await {
            Err(error) if error.is_full() && self.env.waits.is_opening() => {
                packs.table.sync_found().await?;
                packs.remove_files(packs.take_orphans()).await;
                self.recoverer.release_unused_space().await?;
                write().await
            }
            written => written,
        }
    }

    /// Recovers the row of one partition while the shard runs.
    pub(super) async fn recover_row(&self, found: &mut FoundPartition) -> Result<(), OpenLogError> {
        let packs = &self.packs;
        let Some(row) = found.checkpoint_mut().filter(|row| needs_packed_recovery(row)) else {
            return Ok(());
        };
        let (mut reports, pack) = recover_packed(self, &mut [&mut *row]).await?;
        let path = pack.as_ref().map(|pack| packs.table.directory().pack_path(pack.id));
        let tail = packs.table.state().row_tail(&row.partition);
        let row = TableChange::Row(row.partition, Row::with_tail(row, tail));
        packs.commit(pack.map(TableChange::Pack).into_iter().chain([row]).collect(), path).await?;
        found.note_recovered(reports.remove(0));
        Ok(())
    }

    /// The row of a partition, if the table has one.
    pub(super) fn row_of(&self, partition: &PartitionId) -> Option<Checkpoint> {
        self.packs.table.state().checkpoint(partition)
    }

    /// Forgets the deleted partitions of streams whose ids are never used again.
    pub fn forget_streams(&self, streams: &BTreeSet<StreamId>) {
        self.packs.table.state_mut().forget_streams(|stream| streams.contains(&stream));
    }
}
