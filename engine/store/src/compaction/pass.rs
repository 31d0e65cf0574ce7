//! One pass: maps the keys that are new since the last one, and rewrites the log up to there.
//!
//! The horizon is durable before any record goes, and `cleaned` rises only after all have gone.
//! A crash in between therefore leaves marks that are still true.

use std::collections::HashSet;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::compaction::{CompactionState, Gap};
use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::{ClosedSegment, ProducerEntry, StoredBatch};
use palisade_engine_io::disk::Disk;

use super::chunk_gaps::ChunkGaps;
use super::filter::{Filter, Filtered, listed_batches};
use super::input::Input;
use super::key_map::KeyMap;
use super::keys::Formats;
use super::output::Output;
use super::{CompactionError, OpaqueFormat};
use crate::error::ChangeError;
use crate::log::StoredLog;
use crate::repair::rebuild_segment::RepairError;
use crate::repair::replacement_file::ReplacementFile;

/// What the log above the store knows at the start of a pass.
pub struct Pass {
    /// The pass cleans up to here if the keys fit into its map. The records are in closed segments.
    pub end: Offset,
    pub committed: Offset,
    pub loss_generation: u64,
    /// The producer table at `committed`.
    pub producers: Vec<ProducerEntry>,
    pub opaque_format: Option<Arc<dyn OpaqueFormat>>,
}

impl Pass {
    pub fn run(self, log: &Rc<StoredLog>) -> LocalBoxFuture<'_, Result<(), CompactionError>> {
        assert!(self.end <= self.committed, "only a committed record replaces another");
        let cleaner = Cleaner { log, truncations: log.offsets.truncations() };
        Box::pin(async move {
            let _turn = log.store.compacting.lock().await;
            let _files = log.files.repairs.lock_files().await;
            cleaner.clean(self).await
        })
    }
}

/// A pass in progress.
struct Cleaner<'a> {
    log: &'a Rc<StoredLog>,
    truncations: u64,
}

impl Cleaner<'_> {
    async fn clean(&self, pass: Pass) -> Result<(), CompactionError> {
        let log = self.log;
        let state = self.log.compaction();
        let formats = Formats(pass.opaque_format);
        let cleaned = state.marks.cleaned;
        let purged = state.marks.purged;
        if state.marks.horizon > pass.committed {
            return Err(CompactionError::Interrupted);
        }
        let listed = listed_batches(&pass.producers);
        let (map, gaps, end) =
            self.map_keys(&formats, &listed, cleaned..pass.end.max(cleaned)).await?;
        self.save(|it| {
            it.marks.horizon = it.marks.horizon.max(pass.committed);
            it.marks.generation = pass.loss_generation;
        })
        .await?;
        log.evict_for_compaction();

        let mut filter = Filter { formats, map, gaps, end, purged, listed, first_tombstone: end };
        let mut next = if end > cleaned { Offset::ZERO } else { state.first_tombstone };
        while let Some(first) = self.first_segment(next..end)? {
            let segment = log.store.new_segment_id();
            let rewritten = self.rewrite(&mut filter, first, segment).await;
            if rewritten.is_err() {
                ReplacementFile::remove(log, segment).await;
            }
            if matches!(&rewritten, Err(CompactionError::Disk(error)) if error.is_full()) {
                self.check_space(first.end_position.0).await?;
            }
            next = rewritten?;
            log.note_drop();
        }
        self.save(|it| (it.marks.cleaned, it.first_tombstone) = (end, filter.first_tombstone)).await
    }

    /// Returns the keys at the start of `offsets`, and the offset up to which it has all of them.
    async fn map_keys(
        &self,
        formats: &Formats,
        listed: &HashSet<Offset>,
        offsets: Range<Offset>,
    ) -> Result<(KeyMap, ChunkGaps, Offset), CompactionError> {
        let mut next = offsets.start;
        let mut map = None;
        let mut gaps = ChunkGaps::default();
        let new_map = |start| KeyMap::new(start..offsets.end, self.log.store.new_hash_key());
        while let Some(segment) = self.first_segment(next..offsets.end)? {
            let mut input = Input::new(self.log, segment, next);
            while input.has_more() && input.next < offsets.end {
                let batches = self.read(&mut input).await?;
                gaps.add(
                    batches.iter().map(|it| Gap::replacing(it, listed.contains(&it.base_offset()))),
                );
                for batch in batches.into_iter().take_while(|it| it.base_offset() < offsets.end) {
                    let base = batch.base_offset();
                    let mut fits = true;
                    let mut keys = map.take().unwrap_or_else(|| new_map(base));
                    formats.keys(&batch, |record| {
                        let offset = Offset(base.0 + u64::from(record.offset_delta));
                        fits &= record
                            .key
                            .is_none_or(|key| offset >= offsets.end || keys.insert(key, offset));
                    })?;
                    if !fits {
                        return Ok((keys, gaps, base));
                    }
                    map = Some(keys);
                }
            }
            next = segment.end_offset;
        }
        Ok((map.unwrap_or_else(|| new_map(offsets.end)), gaps, offsets.end))
    }

    /// Replaces `first` and as many of its neighbours as fit by `segment`, and returns their end.
    async fn rewrite(
        &self,
        filter: &mut Filter,
        first: ClosedSegment,
        segment: SegmentId,
    ) -> Result<Offset, CompactionError> {
        let mut output = Output::new(self.log, segment);
        let mut next = Some(first);
        let mut end = first.end_offset;
        while let Some(old) = next.filter(|it| it.base_offset < filter.end && output.add_input(*it))
        {
            let mut input = Input::new(self.log, old, old.base_offset);
            self.check_space(old.end_position.0).await?;
            // Only the start of a segment is skipped, because each jump wastes the read-ahead.
            while input.has_more()
                && let Some(gap) = filter.gap_at(input.next)
            {
                input.next = gap.offsets().end;
                output.push(Filtered::Gap(gap)).await?;
                self.log.store.runtime.busy_turn().await;
            }
            while input.has_more() {
                let batches = self.read(&mut input).await?;
                let filtered: Result<Vec<_>, _> =
                    batches.into_iter().map(|it| filter.apply(&it)).collect();
                for batch in filtered? {
                    output.push(batch).await?;
                }
            }
            end = old.end_offset;
            next = self
                .log
                .state
                .borrow()
                .segments
                .closed()
                .iter()
                .skip_while(|it| **it != old)
                .nth(1)
                .copied()
                .filter(|it| it.base_offset == end);
        }
        output.finish().await?;
        Ok(end)
    }

    async fn read(&self, input: &mut Input<'_>) -> Result<Vec<StoredBatch>, CompactionError> {
        let read = input.read().await;
        self.check_unchanged().and(read)
    }

    /// The first segment with untrimmed records among `offsets`.
    fn first_segment(
        &self,
        offsets: Range<Offset>,
    ) -> Result<Option<ClosedSegment>, CompactionError> {
        self.check_unchanged()?;
        let start = offsets.start.max(self.log.offsets.start());
        if start >= offsets.end {
            return Ok(None);
        }
        let segments = &self.log.state.borrow().segments;
        let found = segments.closed().iter().find(|it| it.end_offset > start.max(it.base_offset));
        found.copied().map(Some).ok_or(CompactionError::Interrupted)
    }

    /// A pass must not take the space that keeps appends and checkpoints working.
    async fn check_space(&self, input_bytes: u64) -> Result<(), RepairError> {
        let store = &self.log.store;
        let available_bytes = store.disk.space(&store.directory).await?.available_bytes;
        let needed_bytes = input_bytes + store.shared.reserve_bytes();
        if available_bytes < needed_bytes {
            let path = store.directory.as_path().into();
            return Err(ChangeError::DiskFull { path, available_bytes, needed_bytes }.into());
        }
        Ok(())
    }

    fn check_unchanged(&self) -> Result<(), CompactionError> {
        let log = self.log;
        match log.has_ended()
            || log.store.is_closing()
            || log.offsets.truncations() != self.truncations
        {
            true => Err(CompactionError::Interrupted),
            false if !log.needs_keys() => Err(CompactionError::NotEnabled),
            false => Ok(()),
        }
    }

    async fn save(&self, change: impl FnOnce(&mut CompactionState)) -> Result<(), CompactionError> {
        let _changing = self.log.changing.lock().await;
        self.check_unchanged()?;
        Ok(self.log.persist_compaction(change).await?)
    }
}
