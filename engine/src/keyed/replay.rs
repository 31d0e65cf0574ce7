//! Rebuilds keyed state from the last snapshot in a log and the changes after it.

use std::ops::Range;

use palisade_engine_format::StoredBatch;
use palisade_engine_format::id::Offset;
use palisade_engine_store::ReadError;

use super::entry::{Entry, Kind, NOTE_MAGIC, Purpose};
use super::error::StateError;
use super::table::Table;
use crate::handles::Partition;

/// The state at the end of a log.
#[derive(Debug)]
pub(crate) struct Replayed {
    pub(crate) table: Table,
    /// The offset of the snapshot's first part.
    pub(crate) snapshot_start: Offset,
    /// The size of the log after the snapshot.
    pub(super) replay_bytes: usize,
    /// The notes that follow the last change.
    pub(crate) notes: Vec<Vec<u8>>,
}

/// Returns the state as of `end`, or `None` if the log has never had any.
///
/// Nothing points to the last snapshot, so this replays a suffix of the log, and doubles the suffix
/// until it contains a snapshot.
pub(super) async fn replay(
    partition: &Partition,
    purpose: Purpose,
    end: Offset,
) -> Result<Option<Replayed>, StateError> {
    let mut offsets = 1_u64;
    loop {
        let log_start = partition.watermarks().log_start.min(end);
        let start = Offset(end.0.saturating_sub(offsets)).max(log_start);
        let mut replay = Replay::new(purpose);
        replay.read(partition, start..end).await?;
        if replay.state.is_some() || start == log_start {
            return replay.finish();
        }
        offsets = offsets.saturating_mul(2);
    }
}

/// One pass over a suffix of the log.
#[derive(Debug)]
pub(crate) struct Replay {
    purpose: Purpose,
    state: Option<Replayed>,
    /// A snapshot whose last part has not been read yet.
    unfinished: Option<Replayed>,
    /// Why `state` is `None` although the log has, or may have, some.
    gap: Option<StateError>,
}

impl Replay {
    pub(crate) fn new(purpose: Purpose) -> Replay {
        Replay { purpose, state: None, unfinished: None, gap: None }
    }

    pub(crate) fn finish(self) -> Result<Option<Replayed>, StateError> {
        self.gap.filter(|_| self.state.is_none()).map_or(Ok(self.state), Err)
    }

    async fn read(
        &mut self,
        partition: &Partition,
        range: Range<Offset>,
    ) -> Result<(), StateError> {
        let mut reader = partition.reader(range.start);
        while reader.next_offset() < range.end {
            match reader.next().await.ok_or(StateError::Closed)? {
                Ok(batch) => self.apply(&batch, partition.watermarks().log_start)?,
                // The previous writer's trim is still in progress. It ends at a snapshot.
                Err(ReadError::BelowLogStart { log_start, .. }) => {
                    (self.state, self.unfinished) = (None, None);
                    reader.seek(log_start);
                }
                // Damage before the last snapshot does not matter.
                Err(ref error @ ReadError::Corrupt { ref offsets, .. }) => {
                    (self.state, self.unfinished) = (None, None);
                    self.gap = Some(error.clone().into());
                    reader.seek(offsets.end.max(Offset(reader.next_offset().0 + 1)));
                }
                // State is never compressed, so these are a queue's records.
                Err(ReadError::Undecodable { offsets, .. }) if self.purpose == Purpose::Queue => {
                    reader.seek(offsets.end);
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    pub(crate) fn apply(
        &mut self,
        batch: &StoredBatch,
        log_start: Offset,
    ) -> Result<(), StateError> {
        let offset = batch.base_offset();
        if let Some(state) = &mut self.state {
            state.replay_bytes += batch.bytes().len();
        }
        let entry = match Entry::of(batch) {
            Some(entry) if entry.purpose == self.purpose as u8 => entry,
            None if self.purpose == Purpose::Queue => return Ok(()),
            _ => return Err(StateError::Foreign { offset }),
        };
        let undecodable = StateError::Undecodable { offset };
        match entry.kind {
            _ if !entry.is_current => {}
            None => return Err(undecodable),
            Some(Kind::Attachment) => {
                if let Some(state) = &mut self.state {
                    state.notes.extend(entry.body.strip_prefix(NOTE_MAGIC).map(<[u8]>::to_vec));
                }
            }
            Some(Kind::Changes) => match &mut self.state {
                Some(state) => {
                    state.table.apply(&entry.body).ok_or(undecodable)?;
                    state.notes.clear();
                }
                None => drop(self.gap.get_or_insert(StateError::SnapshotMissing { log_start })),
            },
            Some(Kind::SnapshotPart { is_first, is_last }) => {
                if is_first {
                    let (table, notes) = Default::default();
                    self.unfinished =
                        Some(Replayed { table, snapshot_start: offset, replay_bytes: 0, notes });
                }
                match &mut self.unfinished {
                    Some(snapshot) => snapshot.table.apply(&entry.body).ok_or(undecodable)?,
                    None => drop(self.gap.get_or_insert(StateError::SnapshotMissing { log_start })),
                }
                if is_last {
                    self.state = self.unfinished.take();
                }
            }
        }
        Ok(())
    }
}
