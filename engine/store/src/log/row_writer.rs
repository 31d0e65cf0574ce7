//! Writes one partition's checkpoints to its row of the shard's table.

use palisade_engine_format::Checkpoint;
use palisade_engine_format::id::Offset;
use palisade_engine_format::row::RowTail;
use palisade_engine_format::usage::Usage;
use palisade_engine_io::disk::DiskError;

use crate::parts::table::state::{Row, TableChange};
use crate::store::Store;

/// Writes one partition's row, and tracks its sequence number. The default is for a new partition.
#[derive(Debug, Default)]
pub(crate) struct RowWriter {
    /// The sequence number of the last checkpoint written.
    sequence: u64,
    /// The committed offset in that checkpoint.
    committed: Offset,
    /// The row was deleted or belongs to a reopened log, and must not be written again.
    is_retired: bool,
}

impl RowWriter {
    /// For a partition that has `row` in the table.
    pub(crate) fn of_row(row: &Checkpoint) -> RowWriter {
        RowWriter { sequence: row.sequence, committed: row.committed, is_retired: false }
    }

    /// Makes all further writes do nothing.
    pub(crate) fn retire(&mut self) {
        self.is_retired = true;
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.is_retired
    }

    /// The sequence number of the next checkpoint.
    pub(crate) fn next_sequence(&self) -> u64 {
        self.sequence + 1
    }

    /// The committed offset that a restart would start with.
    pub(crate) fn committed(&self) -> Offset {
        self.committed
    }

    /// Writes the checkpoint of a log that is not open, and keeps the rest of its row.
    pub(crate) async fn write(
        &mut self,
        store: &Store,
        checkpoint: &Checkpoint,
    ) -> Result<(), DiskError> {
        let mut tail = store.packs.table.state().row_tail(&checkpoint.partition);
        if self.sequence == 0 && store.env.is_standalone() {
            // This is the first row of a new partition.
            tail.usage = Usage::Records;
        }
        self.write_with_tail(store, checkpoint, tail).await
    }

    /// Makes a checkpoint durable. After an error, either the old or the new one may be on disk.
    pub(crate) async fn write_with_tail(
        &mut self,
        store: &Store,
        checkpoint: &Checkpoint,
        tail: RowTail,
    ) -> Result<(), DiskError> {
        assert!(checkpoint.sequence == self.next_sequence());
        if self.is_retired {
            return Ok(());
        }
        self.sequence += 1;
        let row = TableChange::Row(checkpoint.partition, Row::with_tail(checkpoint, tail));
        store.packs.table.commit([row]).await?;
        self.committed = checkpoint.committed;
        store.env.counters.checkpoints.add(1);
        Ok(())
    }
}
