//! Writes one partition's checkpoints to its row of the shard's table.

use palisade_engine_format::Checkpoint;
use palisade_engine_format::id::Offset;
use palisade_engine_format::row::RowTail;
use palisade_engine_format::usage::Usage;
use palisade_engine_io::disk::{Disk, DiskError};

use crate::parts::files::streams::{CHECKPOINT, partition_directory, unless_missing};
use crate::parts::table::state::{Row, TableChange};
use crate::store::Store;

#[derive(Debug, Default)]
enum State {
    #[default]
    Current,
    /// The partition has this checkpoint in a file of release 0.1.0, and no row yet.
    Unimported(Box<Checkpoint>),
    /// The row was deleted or belongs to a reopened log, and must not be written again.
    Retired,
}

/// Writes one partition's row, and tracks its sequence number. The default is for a new partition.
#[derive(Debug, Default)]
pub(crate) struct RowWriter {
    /// The sequence number of the last checkpoint written.
    sequence: u64,
    /// The committed offset in that checkpoint.
    committed: Offset,
    state: State,
}

impl RowWriter {
    /// For a partition that has `row` in the table.
    pub(crate) fn of_row(row: &Checkpoint) -> RowWriter {
        RowWriter { sequence: row.sequence, committed: row.committed, state: State::Current }
    }

    /// For a partition that has `checkpoint` in a file. The first write imports the file.
    pub(crate) fn of_file(checkpoint: &Checkpoint) -> RowWriter {
        let state = State::Unimported(Box::new(checkpoint.clone()));
        RowWriter { state, ..RowWriter::of_row(checkpoint) }
    }

    pub(crate) fn has_row(&self) -> bool {
        !matches!(self.state, State::Unimported(_))
    }

    /// Makes all further writes do nothing.
    pub(crate) fn retire(&mut self) {
        self.state = State::Retired;
    }

    pub(crate) fn is_retired(&self) -> bool {
        matches!(self.state, State::Retired)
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
        if self.sequence == 0 && self.has_row() && store.env.is_standalone() {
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
        match &self.state {
            State::Current => {}
            State::Retired => return Ok(()),
            // Boxed, or the future of each of thousands of rows would include this one's size.
            State::Unimported(found) => Box::pin(import_late(store, found)).await?,
        }
        self.state = State::Current;
        self.sequence += 1;
        let row = TableChange::Row(checkpoint.partition, Row::with_tail(checkpoint, tail));
        store.packs.table.commit([row]).await?;
        self.committed = checkpoint.committed;
        store.env.counters.checkpoints.add(1);
        Ok(())
    }
}

/// Imports the file of one partition, for which the disk had no space at the open.
async fn import_late(store: &Store, checkpoint: &Checkpoint) -> Result<(), DiskError> {
    let row = TableChange::Row(checkpoint.partition, Row::of(checkpoint));
    store.packs.table.commit([row]).await?;
    let directory = partition_directory(&store.env.directory, &checkpoint.partition);
    unless_missing(store.env.disk.remove(&directory.join(CHECKPOINT)).await)?;
    // The row must not change while a power cut can bring the file back.
    store.env.with_file_descriptor(async || store.env.disk.sync_directory(&directory).await).await
}
