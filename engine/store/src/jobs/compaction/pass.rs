//! One pass: maps the keys that are new since the last one, and rewrites the segments up to there
//! that lose a record.
//!
//! The horizon is durable before any record goes, and `cleaned` rises only after all have gone.
//! A crash in between therefore leaves marks that are still true.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::compaction::CompactionState;
use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::transaction::Aborts;
use palisade_engine_format::{ClosedSegment, ProducerEntry, StoredBatch};
use palisade_engine_io::disk::Disk;

use super::filter::{Filter, Filtered, listed_batches};
use super::input::Input;
use super::keys::Formats;
use super::mapper::Mapper;
use super::offloaded::Offloaded;
use super::output::Output;
use super::sizes::{choose_join, may_extend, needed_bytes};
use super::{CompactionError, OpaqueFormat};
use crate::error::ChangeError;
use crate::jobs::repair::rebuild_segment::RepairError;
use crate::jobs::repair::replacement_file::ReplacementFile;
use crate::log::StoredLog;

/// What the log above the store knows at the start of a pass.
pub struct Pass {
    /// The pass cleans up to here if the keys fit into its map. The records are in closed segments.
    pub end: Offset,
    pub committed: Offset,
    pub loss_generation: u64,
    /// The producer table at `committed`.
    pub producers: Vec<ProducerEntry>,
    /// The aborted transactions below `end`. All others below it are committed.
    pub aborts: Aborts,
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

/// What a pass does with a segment.
enum Verdict {
    Keep,
    /// It loses no record, but is joined with its neighbours up to this offset.
    Join(Offset),
    Clean,
    /// It loses records, but the disk has no space for the others.
    Postpone(ChangeError),
}

impl Cleaner<'_> {
    async fn clean(&self, pass: Pass) -> Result<(), CompactionError> {
        let log = self.log;
        let state = self.log.compaction();
        let cleaned = state.marks.cleaned;
        if state.marks.horizon > pass.committed {
            return Err(CompactionError::Interrupted);
        }
        let formats = Formats(pass.opaque_format);
        let listed = listed_batches(&pass.producers);
        let hash_key = log.store.env.new_hash_key();
        let mapper = Mapper::new(formats, listed, pass.aborts, hash_key, pass.end.max(cleaned));
        let filter = self.map_keys(mapper, cleaned).await?.into_filter(state.marks.purged);
        self.save(|it| {
            it.marks.horizon = it.marks.horizon.max(pass.committed);
            it.marks.generation = pass.loss_generation;
        })
        .await?;
        log.evict_for_compaction();

        let from = if filter.end > cleaned { Offset::ZERO } else { state.first_tombstone };
        self.clean_segments(Offloaded::new(filter), from).await
    }

    /// Maps the keys from `next` on, until the mapper has reached its end.
    async fn map_keys(&self, mapper: Mapper, mut next: Offset) -> Result<Mapper, CompactionError> {
        let mut mapper = Offloaded::new(mapper);
        while let Some(segment) = self.first_segment(next..mapper.get().end())? {
            let mut input = Input::new(self.log, segment, next);
            let map = async {
                while input.has_more() && input.next < mapper.get().end() {
                    self.decode(&mut input, &mut mapper, Mapper::add).await?;
                }
                Ok(())
            };
            self.unless_trimmed(map).await?;
            next = input.next;
        }
        Ok(mapper.into_inner())
    }

    /// Applies the filter to the segments from `next` on, and then raises `cleaned`.
    ///
    /// Without space for a segment, it goes on with the later ones and leaves `cleaned` as it is.
    /// If they have freed anything, the caller runs another pass.
    async fn clean_segments(
        &self,
        mut filter: Offloaded<Filter>,
        mut next: Offset,
    ) -> Result<(), CompactionError> {
        let end = filter.get().end;
        let mut lack_of_space = None;
        let mut has_freed = false;
        while let Some(first) = self.first_segment(next..end)? {
            let step = async {
                match self.judge(&mut filter, first, None).await? {
                    Verdict::Keep => Ok(first.end_offset),
                    Verdict::Join(end) => self.replace(&mut filter, first, end).await,
                    Verdict::Clean => {
                        let replaced = self.replace(&mut filter, first, first.end_offset).await;
                        replaced.inspect(|_| has_freed = true)
                    }
                    Verdict::Postpone(error) => {
                        lack_of_space.get_or_insert(error);
                        // A tombstone must outlive the older records of its key.
                        filter.get().purged = Offset::ZERO;
                        Ok(first.end_offset)
                    }
                }
            };
            next = self.unless_trimmed(step).await?.unwrap_or(next);
        }
        match lack_of_space {
            Some(_) if has_freed => Ok(()),
            Some(error) => Err(error.into()),
            None => {
                let first_tombstone = filter.get().first_tombstone;
                self.save(|it| (it.marks.cleaned, it.first_tombstone) = (end, first_tombstone))
                    .await
            }
        }
    }

    /// Runs a step of the pass. Returns `None` if a trim has taken one of its inputs away, so that
    /// the pass continues at the new log start.
    async fn unless_trimmed<T>(
        &self,
        step: impl Future<Output = Result<T, CompactionError>>,
    ) -> Result<Option<T>, CompactionError> {
        let start = self.log.offsets.start();
        match step.await {
            Err(CompactionError::Interrupted) if self.log.offsets.start() > start => Ok(None),
            result => result.map(Some),
        }
    }

    /// Decides whether `segment` is rewritten, alone or after the inputs of `output`.
    async fn judge(
        &self,
        filter: &mut Offloaded<Filter>,
        segment: ClosedSegment,
        output: Option<&Output<'_>>,
    ) -> Result<Verdict, CompactionError> {
        let unwritten_bytes = output.map_or(0, Output::unwritten_bytes);
        if !self.loses_records(filter, segment).await? {
            let later = self.segments_after(segment, filter.get().end);
            let earlier_bytes = output.map_or(0, Output::bytes);
            let join = choose_join(&self.log.settings.get(), earlier_bytes, &segment, &later);
            let Some((end, bytes)) = join else { return Ok(Verdict::Keep) };
            let fits = self.lack_of_space(&segment, unwritten_bytes + bytes).await?.is_none();
            return Ok(if fits { Verdict::Join(end) } else { Verdict::Keep });
        }
        if self.lack_of_space(&segment, unwritten_bytes + segment.end_position.0).await?.is_none() {
            return Ok(Verdict::Clean);
        }
        self.log.store.release_recycled().await;
        let output_bytes = unwritten_bytes + self.measure_output(filter, segment).await?;
        Ok(self
            .lack_of_space(&segment, output_bytes)
            .await?
            .map_or(Verdict::Clean, Verdict::Postpone))
    }

    /// Reads a segment up to the first record that the filter removes.
    async fn loses_records(
        &self,
        filter: &mut Offloaded<Filter>,
        segment: ClosedSegment,
    ) -> Result<bool, CompactionError> {
        let mut input = Input::new(self.log, segment, segment.base_offset);
        let end = segment.end_offset.min(filter.get().end);
        if filter.get().map.has_replaced(input.next..end) {
            return Ok(true);
        }
        while input.next < end {
            if !self.decode(&mut input, filter, Filter::keeps_all).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the size of the batches that the filter leaves of a segment.
    async fn measure_output(
        &self,
        filter: &mut Offloaded<Filter>,
        segment: ClosedSegment,
    ) -> Result<u64, CompactionError> {
        let mut bytes = 0;
        let mut input = Input::new(self.log, segment, segment.base_offset);
        while input.has_more() {
            for filtered in self.decode(&mut input, filter, Filter::apply_all).await? {
                if let Filtered::Batch(batch) = filtered {
                    bytes += batch.bytes().len() as u64;
                }
            }
        }
        Ok(bytes)
    }

    /// Replaces the segments from `first` to `end`, and as many more as are worth it. Returns their
    /// end.
    async fn replace(
        &self,
        filter: &mut Offloaded<Filter>,
        first: ClosedSegment,
        end: Offset,
    ) -> Result<Offset, CompactionError> {
        let segment = self.log.store.env.new_segment_id();
        let rewritten = self.rewrite(filter, first, end, segment).await;
        match &rewritten {
            Ok(_) => self.log.note_drop(),
            Err(_) => ReplacementFile::remove(self.log, segment).await,
        }
        if matches!(&rewritten, Err(CompactionError::Disk(error)) if error.is_full())
            && let Some(error) = self.lack_of_space(&first, first.end_position.0).await?
        {
            return Err(error.into());
        }
        rewritten
    }

    async fn rewrite(
        &self,
        filter: &mut Offloaded<Filter>,
        first: ClosedSegment,
        mut end: Offset,
        segment: SegmentId,
    ) -> Result<Offset, CompactionError> {
        let mut output = Output::new(self.log, segment);
        let mut last = first;
        self.copy(filter, first, &mut output).await?;
        while let Some(&next) = self.segments_after(last, filter.get().end).first()
            && may_extend(&self.log.settings.get(), &first, output.bytes(), &next)
        {
            if next.base_offset >= end {
                end = match self.judge(filter, next, Some(&output)).await? {
                    Verdict::Join(end) => end,
                    Verdict::Clean => next.end_offset,
                    Verdict::Keep | Verdict::Postpone(_) => break,
                };
            }
            // The copy would begin at the new log start, and leave a hole in the output.
            if self.log.offsets.start() > next.base_offset {
                return Err(CompactionError::Interrupted);
            }
            self.copy(filter, next, &mut output).await?;
            last = next;
        }
        output.finish().await?;
        Ok(last.end_offset)
    }

    /// Adds to `output` what the filter leaves of a segment.
    async fn copy(
        &self,
        filter: &mut Offloaded<Filter>,
        segment: ClosedSegment,
        output: &mut Output<'_>,
    ) -> Result<(), CompactionError> {
        output.add_input(segment);
        let mut input = Input::new(self.log, segment, segment.base_offset);
        // Only the start of a segment is skipped, because each jump wastes the read-ahead.
        while input.has_more()
            && let Some(gap) = filter.get().gap_at(input.next)
        {
            input.next = gap.offsets().end;
            output.push(Filtered::Gap(gap)).await?;
            self.log.store.env.runtime.busy_turn().await;
        }
        while input.has_more() {
            for filtered in self.decode(&mut input, filter, Filter::apply_all).await? {
                output.push(filtered).await?;
            }
        }
        Ok(())
    }

    /// Reads the next chunk, and passes it to `work` on a helper thread.
    async fn decode<T: Send + 'static, R: Send + 'static>(
        &self,
        input: &mut Input<'_>,
        state: &mut Offloaded<T>,
        work: fn(&mut T, &[StoredBatch]) -> Result<R, CompactionError>,
    ) -> Result<R, CompactionError> {
        let read = input.read().await;
        let chunk = self.check_unchanged().and(read)?;
        state.run(self.log.store.env.runtime.as_ref(), move |state| work(state, &chunk)).await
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

    /// The segments that follow `segment` without a hole, and begin below `end`.
    fn segments_after(&self, segment: ClosedSegment, end: Offset) -> Vec<ClosedSegment> {
        let segments = &self.log.state.borrow().segments;
        let pairs = segments.closed().windows(2).skip_while(|pair| pair[0] != segment);
        let is_next = |pair: &&[ClosedSegment]| {
            pair[1].base_offset == pair[0].end_offset && pair[1].base_offset < end
        };
        pairs.take_while(is_next).map(|pair| pair[1]).collect()
    }

    /// Returns the error for the caller if the disk cannot take `output_bytes` in place of `input`.
    async fn lack_of_space(
        &self,
        input: &ClosedSegment,
        output_bytes: u64,
    ) -> Result<Option<ChangeError>, RepairError> {
        let store = &self.log.store;
        let space = store.env.disk.space(&store.env.directory).await?;
        let available_bytes = space.available_bytes;
        let needed_bytes = needed_bytes(input, output_bytes, space);
        let path = store.env.directory.as_path().into();
        let error = ChangeError::DiskFull { path, available_bytes, needed_bytes };
        Ok((available_bytes < needed_bytes).then_some(error))
    }

    fn check_unchanged(&self) -> Result<(), CompactionError> {
        let log = self.log;
        match log.has_ended()
            || log.store.env.is_closing()
            || log.offsets.truncations() != self.truncations
        {
            true => Err(CompactionError::Interrupted),
            false if !log.needs_keys() => Err(CompactionError::NotEnabled),
            false => Ok(()),
        }
    }

    async fn save(&self, change: impl FnOnce(&mut CompactionState)) -> Result<(), CompactionError> {
        let guard = self.log.change().await;
        self.check_unchanged()?;
        Ok(guard.set_compaction(change).await?)
    }
}
